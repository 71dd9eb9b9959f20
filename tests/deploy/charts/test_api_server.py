"""Tests that run the guide's commands against a real API server, under the restricted Pod Security level."""

import re
import shlex
import shutil
import subprocess
from collections import Counter
from pathlib import Path

import pytest
import yaml

from cluster.process import StartError
from deploy.init import main as init
from tests.deploy.charts.control_plane import PATIENCE, control_plane
from tests.deploy.charts.helm import CHECKOUT, VALUES, chart_and_values
from tests.deploy.programs import HELM, KUBERNETES
from tests.upgrade.checkout import export, resolve
from tests.vertices.outside import until
from vertex.version import VERSION

pytestmark = pytest.mark.long
GUIDE = (CHECKOUT / "docs/run/kubernetes.md").read_text()
FIRST_CHARTS = "c41db5d5"
OF_GUIDE = {"migrate": 1, "web": 2, "worker": 1, "listen": 2}


@pytest.fixture(scope="module")
def plane(tmp_path_factory):
    try:
        for programs in (HELM, KUBERNETES):
            programs.folder()
    except StartError as error:
        pytest.skip(str(error))
    with control_plane(tmp_path_factory.mktemp("kubernetes")) as started:
        yield started


@pytest.fixture
def namespace(plane, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    return plane.restricted_namespace(tmp_path)


@pytest.fixture
def prepared(namespace):
    """The namespace, with the files that the guide's reader has made before the first command."""
    options = ["--url", "https://vertex.example.org", "--name", "alpha", "--operator", "ann ben", "--uncopied"]
    assert init(["relay", "relay", "--url", "https://relay.example.org", "--vertex", "alpha"]) == 0
    assert init(["vertex", "alpha", *options, "--relay", "relay/vertices/alpha.json"]) == 0
    Path("alpha.yaml").write_text(re.search(r"```yaml\n(.*?)```", GUIDE, re.DOTALL)[1])
    shutil.copy(VALUES / "relay.yaml", "relay.yaml")
    return namespace


def lines_of(words):
    """Return the commands of the guide's block that contains `words`, except those that need a running container."""
    [block] = [each for each in re.findall(r"```sh\n(.*?)```", GUIDE, re.DOTALL) if words in each]
    return [line for line in block.splitlines() if not line.startswith("kubectl exec")]


def follow(namespace, lines):
    for line in lines:
        if line.startswith("vertex init"):
            assert init(shlex.split(line)[2:]) == 0
        else:
            namespace.run(line)


def wait_for_pods(namespace, version, counts):
    """Wait until the namespace has exactly these numbers of pods, all with the image of `version`."""

    def found():
        containers = [pod["spec"]["containers"][0] for pod in namespace.get("pods")["items"]]
        return Counter((each["name"], each["image"].rpartition(":")[2]) for each in containers)

    until(found, {(process, version): count for process, count in counts.items()}, PATIENCE)


def test_guide_installs_both_charts_changes_values_and_copies_a_worker(prepared):
    follow(prepared, lines_of("helm install alpha") + lines_of("helm install relay"))
    wait_for_pods(prepared, VERSION, OF_GUIDE | {"relay": 1})
    for pod in prepared.get("pods")["items"]:
        for source in pod["spec"]["volumes"][0]["projected"]["sources"]:
            assert source["secret"]["items"][0]["key"] in prepared.get(f"secrets/{source['secret']['name']}")["data"]

    *copying, deletion = lines_of("--copy-to")
    follow(prepared, copying)
    copy, worker = prepared.get("pods/retry"), prepared.get("pods/alpha-worker-0")
    [sleeping], [working] = copy["spec"]["containers"], worker["spec"]["containers"]
    assert sleeping["command"] == ["sleep", "infinity"]
    assert not [name for name in sleeping if name.endswith("Probe")], "a failed probe could interrupt the login"
    assert sleeping["securityContext"].items() >= working["securityContext"].items()
    assert (sleeping["env"], copy["spec"]["volumes"]) == (working["env"], worker["spec"]["volumes"])
    assert copy["metadata"]["annotations"] == worker["metadata"]["annotations"], "Velero would copy the keystore"
    prepared.run(deletion)

    prepared.run("helm upgrade alpha charts/vertex --values alpha.yaml --set web.replicas=3")
    prepared.run("helm upgrade relay charts/relay --values relay.yaml --set relay.replicas=2,routesByRoom=true")
    wait_for_pods(prepared, VERSION, OF_GUIDE | {"web": 3, "relay": 2})


def test_guide_upgrades_the_first_charts_and_the_keystore_outlives_the_release(prepared):
    release = export(resolve(FIRST_CHARTS), Path.cwd() / "release")
    subprocess.run(release.command("manage.py", "init", "charts", "charts"), check=True)
    (release.source / "charts").rename("charts")
    old = yaml.safe_load(Path("charts/vertex/Chart.yaml").read_text())["appVersion"]
    assert old != VERSION
    follow(prepared, lines_of("helm install alpha")[1:] + lines_of("helm install relay"))
    wait_for_pods(prepared, old, OF_GUIDE | {"relay": 1})
    claim = prepared.get("persistentvolumeclaims/alpha-keystore")["metadata"]["uid"]

    follow(prepared, lines_of("paused=true"))
    assert {pod["spec"]["containers"][0]["name"] for pod in prepared.get("pods")["items"]} == {"migrate", "relay"}
    follow(prepared, lines_of("helm upgrade relay"))
    wait_for_pods(prepared, VERSION, OF_GUIDE | {"relay": 1})

    prepared.run("helm uninstall alpha relay")
    wait_for_pods(prepared, VERSION, {"migrate": 1})
    kept = prepared.get("persistentvolumeclaims/alpha-keystore")["metadata"]
    assert (kept["uid"], kept.get("deletionTimestamp")) == (claim, None)
    assert prepared.run("kubectl get networkpolicy -o jsonpath='{.items[*].metadata.name}'") == "alpha-migrate"


@pytest.mark.parametrize(
    ("name", "counts"), [("pkcs11", {}), ("shared", {"worker": 3}), ("vault", {"web": 4, "worker": 3})]
)
def test_pods_of_each_keystore_are_admitted(namespace, name, counts):
    without_operator = "serviceMonitor.enabled=false,prometheusRule.enabled=false,image.digest="
    namespace.run(f"helm install alpha {shlex.join(map(str, chart_and_values(name)))} --set {without_operator}")
    wait_for_pods(namespace, VERSION, OF_GUIDE | counts)


def test_pod_that_keeps_its_capabilities_is_refused(namespace):
    """The baseline level would admit this pod, so the refusal shows that the restricted level is enforced."""
    namespace.run(f"helm install relay {shlex.join(map(str, chart_and_values('relay')))}")
    wait_for_pods(namespace, VERSION, {"relay": 1})
    spec = namespace.get("pods")["items"][0]["spec"]
    del spec["containers"][0]["securityContext"]["capabilities"]
    answer = namespace.api.post(f"{namespace.path}/pods", json={"metadata": {"name": "capable"}, "spec": spec})
    assert answer.status_code == 403
    assert 'violates PodSecurity "restricted:latest": unrestricted capabilities' in answer.json()["message"]
