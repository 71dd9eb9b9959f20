"""Tests of a vertex and a relay that run from the rendered charts, with HAProxy in place of an ingress controller."""

import json
from contextlib import ExitStack
from copy import deepcopy
from urllib.parse import urlsplit

import pytest
from coincurve import PublicKey

from deploy.credentials import new_secret
from deploy.directory import url_of
from deploy.init import main as init
from server.settings.env_files import read_env
from tests.deploy.charts.helm import render
from tests.deploy.charts.pods import PROBES, Node, as_root, podman
from tests.image.engine import EngineError, ensure_proxy_image, free_ports, keep_bridges, run
from tests.packages import need
from tests.vertices.outside import Caller, keygen, new_party, parallel_map, sign, until

pytestmark = [pytest.mark.long, pytest.mark.timeout(1800)]

IMAGE = {"image": {"repository": "localhost/vertex", "pullPolicy": "Never"}}
RELAY_URL = "https://relay-ingress:8443"
EKS = "/var/run/secrets/eks.amazonaws.com/serviceaccount"
PROCESSES = ("relay", "web", "worker", "listen")


@pytest.fixture(scope="module")
def node(tmp_path_factory):
    """A node with the Secrets that `vertex init` generates, and the servers that the charts expect."""
    need("podman", "catatonit", "aardvark-dns")
    try:
        podman("info")
    except EngineError as error:
        pytest.skip(str(error))
    run("make", "image", "ENGINE=podman", "PULL=0")
    ensure_proxy_image("podman")
    folder, port = tmp_path_factory.mktemp("node"), free_ports(1)
    with ExitStack() as cleanup, pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        assert init(["relay", "relay", "--url", RELAY_URL, "--vertex", "alpha"]) == 0
        options = ["--url", f"https://localhost:{port}", "--name", "alpha", "--operator", "ann ben", "--copied"]
        assert init(["vertex", "alpha", *options, "--relay", "relay/vertices/alpha.json"]) == 0
        node = Node(folder, cleanup)
        for name in ("alpha", "relay"):
            start_redis(node, name)
        keep_bridges("podman")
        start_postgres(node)
        yield node


def start_redis(node, name):
    url = node.folder / name / "secrets/redis_url"
    url.write_text(url.read_text().replace("@redis:", f"@{name}-redis:"))
    mount = f"--volume={node.folder / name}/redis.conf:/redis.conf:ro"
    node.run_server(f"{name}-redis", mount, "docker.io/library/redis:8", "redis-server", "/redis.conf")


def start_postgres(node):
    """Start PostgreSQL as a provider would: it archives its changes, and the database's owner is no superuser."""
    command = ["postgres", "--max_connections=200", "--archive_mode=on", "--archive_command=true"]
    password = f"--env=POSTGRES_PASSWORD={new_secret()}"
    server = node.run_server("postgres", password, "docker.io/library/postgres:18", *command)
    podman("exec", server, "timeout", "120", "sh", "-c", "until pg_isready -h 127.0.0.1; do sleep 1; done")
    urls = [urlsplit(secret(node, name)) for name in ("owner_database_url", "database_url")]
    roles = [f"--command=CREATE USER {url.username} PASSWORD '{url.password}'" for url in urls]
    podman("exec", server, "psql", "-U", "postgres", *roles, "--command=CREATE DATABASE vertex OWNER vertex_owner")


def start_ingress(node, name, *options):
    folder = node.folder / name
    variables = read_env((folder / "proxy.env").read_text(), "proxy.env")
    node.run_server(
        f"{name}-ingress",
        *(f"--env={variable}={value}" for variable, value in variables.items()),
        f"--volume={folder}/proxy.cfg:/usr/local/etc/haproxy/haproxy.cfg:ro",
        f"--volume={folder}/secrets:/run/secrets:ro",
        *options,
        "docker.io/library/haproxy:3.2",
    )


def secret(node, name):
    return (node.folder / "alpha/secrets" / name).read_text().strip()


def vertex_release(node, name="least", **changes):
    files = {"admin_token": True, "relay_certificate": True}
    values = {"url": url_of(node.folder / "alpha"), "relayUrl": RELAY_URL, "files": files}
    return render(name, json.dumps(IMAGE | values | changes))


@pytest.fixture(scope="module")
def pods(node):
    """One pod of each process, started in Helm's order."""
    release = vertex_release(node)
    pods = {"relay": node.play(render("relay", json.dumps(IMAGE)), "relay")}
    start_ingress(node, "relay")
    assert node.play(release, "migrate").exit_code() == 0
    pods |= {process: node.play(release, process) for process in ("web", "worker", "listen")}
    start_ingress(node, "alpha", f"--publish=127.0.0.1:{urlsplit(url_of(node.folder / 'alpha')).port}:8443")
    for pod in pods.values():
        pod.wait_started()
    return pods


@pytest.fixture(scope="module")
def parties(node, pods):
    """The parties of a 2-of-2 key. Both are users of the one vertex, and they talk through the relay."""
    url = url_of(node.folder / "alpha")
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("SSL_CERT_FILE", str(node.folder / "alpha/secrets/certificate"))
        wait_ready(Caller(url, None))
        parties = [new_party(url, secret(node, "admin_token")) for _ in range(2)]
    keygen(parties, 2)
    return parties


def wait_ready(caller):
    until(lambda: caller.call("GET /health/ready").status, 200, pause=1)


def assert_signs(parties):
    wait_ready(parties[0].user)
    signature = bytes.fromhex(sign(parties, msg=b"hello".hex())["der"])
    assert PublicKey(bytes.fromhex(parties[0].key["public_key"])).verify(signature, b"hello")


def test_vertex_becomes_ready_and_signs(parties):
    assert_signs(parties)


def test_console_is_served_with_its_static_files(parties):
    for path in ("/console/login/", "/static/console/console.css"):
        parties[0].user.ok(f"GET {path}")


def test_doctor_finds_nothing_wrong(pods, parties):
    assert "nothing is wrong" in pods["worker"].exec("vertex", "doctor")


@pytest.mark.parametrize("process", PROCESSES)
def test_all_probes_pass(pods, process):
    assert [kind for kind in PROBES if kind in pods[process].container and not pods[process].passes(kind)] == []


@pytest.mark.parametrize("process", PROCESSES)
def test_security_settings_are_in_effect(pods, process):
    lines = pods[process].exec("cat", "/proc/1/status").splitlines()
    status = {name: set(values) for name, *values in map(str.split, lines)}
    expected = {"Uid:": {"10001"}, "Gid:": {"10001"}, "CapBnd:": {"0" * 16}, "NoNewPrivs:": {"1"}, "Seccomp:": {"2"}}
    assert {name: status[name] for name in expected} == expected
    mounts = map(str.split, pods[process].exec("cat", "/proc/mounts").splitlines())
    writable = {path for _, path, _, options, *_ in mounts if options.startswith("rw")}
    of_runtime = {path for path in writable if path.startswith(("/proc", "/sys", "/dev", "/etc/", "/run/."))}
    assert writable - of_runtime == ({"/tmp", "/keystore"} if process == "worker" else {"/tmp"})


def test_standby_listener_passes_its_probes_and_stops_cleanly(node, parties):
    standby = node.play(vertex_release(node), "listen")
    standby.wait_started()
    assert (standby.passes("livenessProbe"), standby.stop()) == (True, 0)


def test_pods_with_a_wrong_password_stay_alive_but_never_become_ready(node, parties):
    file = node.folder / "alpha/secrets/database_url"
    right = file.read_text()
    file.write_text(right.replace(urlsplit(right).password, "wrong"))
    try:
        job, *pods = (node.play(vertex_release(node), process) for process in ("migrate", "web", "worker", "listen"))
    finally:
        file.write_text(right)
    assert job.exit_code() == 1
    for pod in pods:
        until(lambda pod=pod: pod.passes("startupProbe"), True, pause=1)
        assert (pod.passes("livenessProbe"), pod.passes("readinessProbe"), pod.stop()) == (True, False, 0)
        podman("pod", "stop", pod.name)  # frees its DNS name


def test_restarted_container_does_not_pass_on_its_predecessors_heartbeat(node):
    """An emptyDir outlives a container. `sleep` stands in for a process that is still starting."""
    pod = node.play(vertex_release(node), "listen", command=["sleep", "infinity"])
    pod.exec("python", "-c", "from vertex import probe; probe.touch()")
    assert pod.passes("startupProbe")
    # Podman stops a pod when its last container exits, which would race with a restart of only the container.
    podman("pod", "stop", "--time=0", pod.name)
    podman("pod", "start", pod.name)
    assert pod.exec("ls", "/tmp").split() == ["vertex-alive"]
    assert not pod.passes("startupProbe")


def with_eks_token(release):
    """Return the release with the read-only volume that EKS adds to a worker for its token."""
    release = deepcopy(release)
    release.pods["worker"]["spec"]["volumes"].append({"name": "aws-iam-token", "projected": {"sources": []}})
    release.container("worker")["volumeMounts"].append({"name": "aws-iam-token", "mountPath": EKS, "readOnly": True})
    return release


def test_worker_with_a_service_account_starts_beside_the_clouds_token(node, parties):
    """`cat` stands in for the program that asks the KMS."""
    (node.folder / "alpha/secrets/master_key_encrypted").write_text(secret(node, "master_key"))
    keystore = {"settings": {"VERTEX_MASTER_KEY_COMMAND": "cat /run/secrets/master_key_encrypted"}}
    worker = node.play(with_eks_token(vertex_release(node, "kms", keystore=keystore)), "worker")
    worker.wait_started()
    assert EKS.removeprefix("/var") in worker.exec("cat", "/proc/mounts")
    assert worker.stop() == 0


def test_clouds_token_can_not_be_mounted_without_a_service_account(node):
    """This shows that Podman fails as a kubelet does, which the previous test relies on."""
    with pytest.raises(EngineError, match="read-only file system"):
        node.play(with_eks_token(vertex_release(node)), "worker")


def test_two_workers_share_an_existing_keystore(node, pods, parties):
    assert pods["worker"].stop() == 0
    # Without this bit, the volume counts as never mounted, so its files are opened to the pod's group.
    as_root("chmod", "g-s", node.volumes / "alpha-keystore")
    (node.volumes / "disk").symlink_to("alpha-keystore")
    first, pods["worker"] = (node.play(vertex_release(node, "shared"), "worker") for _ in range(2))
    first.wait_started()
    pods["worker"].wait_started()
    assert_signs(parties)
    assert first.stop() == 0
    assert_signs(parties)


def test_pods_stop_within_their_grace_periods_and_their_successors_sign(node, pods, parties):
    codes = dict(zip(pods, parallel_map(pods.values(), lambda pod: pod.stop()), strict=True))
    assert codes == dict.fromkeys(PROCESSES, 0)
    for pod in pods.values():
        podman("pod", "stop", pod.name)  # frees its DNS name
    pods["relay"] = node.play(render("relay", json.dumps(IMAGE)), "relay")
    assert node.play(vertex_release(node), "migrate").exit_code() == 0
    pods |= {process: node.play(vertex_release(node), process) for process in ("web", "worker", "listen")}
    for pod in pods.values():
        pod.wait_started()
    assert_signs(parties)
