"""Tests of the objects that the charts render: Kubernetes' schemas, and what the charts promise."""

import json
import re

import kubernetes_validate
import pytest
import yaml

from tests.deploy.charts.helm import CHARTS, CHECKOUT, SETS, chart_and_values, helm, render
from vertex.version import VERSION

pytestmark = pytest.mark.long

OLDEST, NEWEST = "1.27", "1.37"
OF_OPERATOR = ("ServiceMonitor", "PrometheusRule")  # Kubernetes has no schemas of these
each_set = pytest.mark.parametrize("name", SETS)


@each_set
def test_helm_lint_finds_nothing(name):
    done = helm("lint", "--strict", *chart_and_values(name))
    assert done.returncode == 0, done.stdout
    assert 'level=INFO msg="funcMap fail"' not in done.stderr  # lint only logs a refusal


@pytest.mark.parametrize(
    ("name", "version"), [*((name, NEWEST) for name in SETS), ("least", OLDEST), ("relays", OLDEST)]
)
def test_objects_match_the_schemas_of_kubernetes(name, version):
    objects = [each for each in render(name).objects if each["kind"] not in OF_OPERATOR]
    assert {kubernetes_validate.validate(each, version, strict=True) for each in objects} == {version}


def test_validation_notices_a_misspelt_field():
    web = json.loads(json.dumps(render("least").workloads["web"]).replace("readOnlyRoot", "readonlyRoot"))
    with pytest.raises(kubernetes_validate.ValidationError, match="readonlyRootFilesystem"):
        kubernetes_validate.validate(web, NEWEST, strict=True)


@pytest.mark.parametrize("chart", ["vertex", "relay"])
def test_chart_has_the_version_of_the_release(chart):
    described = yaml.safe_load((CHARTS / chart / "Chart.yaml").read_text())
    assert (described["version"], described["appVersion"]) == (VERSION, VERSION)
    assert described["kubeVersion"] == f">={OLDEST}.0-0"


def test_image_has_the_version_of_the_release_unless_a_digest_is_given():
    assert render("least").container("web")["image"] == f"registry.example.org/vertex:{VERSION}"
    assert render("vault").container("web")["image"].startswith("registry.example.org/vertex@sha256:0123")


@each_set
def test_pods_have_no_privileges(name):
    release = render(name)
    for process, pod in release.pods.items():
        context = pod["spec"]["securityContext"]
        assert (context["runAsNonRoot"], context["runAsUser"]) == (True, 10001)
        assert context["seccompProfile"] == {"type": "RuntimeDefault"}
        assert pod["spec"]["automountServiceAccountToken"] is False
        assert release.container(process)["securityContext"] == {
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
            "capabilities": {"drop": ["ALL"]},
        }
    assert not release.by_process("Secret", "ConfigMap")


@each_set
def test_each_selector_finds_only_the_pods_of_its_process(name):
    release = render(name)
    for kind in ("Deployment", "StatefulSet", "PodDisruptionBudget", "NetworkPolicy", "Service", "ServiceMonitor"):
        for process, each in release.by_process(kind).items():
            selector = each["spec"].get("selector") or each["spec"]["podSelector"]
            wanted = selector.get("matchLabels", selector).items()
            assert [other for other, pod in release.pods.items() if wanted <= pod["metadata"]["labels"].items()] == [
                process
            ]
    assert release.by_process("PodDisruptionBudget").keys() == release.pods.keys() - {"migrate"}


@pytest.mark.parametrize(
    ("name", "process", "routes"), [("least", "web", "live started live"), ("relay", "relay", "ready live live")]
)
def test_server_joins_its_service_after_reaching_its_servers_and_stays_during_outages(name, process, routes):
    container = render(name).container(process)
    paths = [container[probe]["httpGet"]["path"] for probe in ("startupProbe", "readinessProbe", "livenessProbe")]
    assert paths == [f"/health/{route}" for route in routes.split()]


@pytest.mark.parametrize("process", ["worker", "listen"])
def test_process_that_waits_for_its_servers_is_not_ready_and_not_restarted(process):
    probes = {name: each for name, each in render("least").container(process).items() if name.endswith("Probe")}
    assert [name for name, probe in probes.items() if "--started" in probe["exec"]["command"]] == ["readinessProbe"]


@pytest.mark.parametrize(("name", "replicas"), [("least", 1), ("pkcs11", 1), ("shared", 3)])
def test_workers_with_a_directory_share_one_volume_on_one_node_and_never_surge(name, replicas):
    release = render(name)
    workers, pod = release.workloads["worker"], release.pods["worker"]["spec"]
    assert (workers["kind"], workers["spec"]["replicas"]) == ("StatefulSet", replicas)
    assert "volumeClaimTemplates" not in workers["spec"]
    [together] = pod["affinity"]["podAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]
    assert together == {"topologyKey": "kubernetes.io/hostname", "labelSelector": workers["spec"]["selector"]}
    assert pod["securityContext"]["fsGroupChangePolicy"] == "OnRootMismatch"
    assert release.environment("worker")["VERTEX_KEYSTORE"] == "/keystore/vertex"
    assert claims(release) == {"worker": "disk" if name == "shared" else "alpha-keystore"}


def claims(release):
    return {
        process: volume["persistentVolumeClaim"]["claimName"]
        for process, pod in release.pods.items()
        for volume in pod["spec"]["volumes"]
        if "persistentVolumeClaim" in volume
    }


def test_volume_of_the_keystore_outlives_the_release():
    claim = render("least").by_process("PersistentVolumeClaim")["keystore"]
    assert claim["metadata"]["name"] == "alpha-keystore"
    assert claim["metadata"]["annotations"]["helm.sh/resource-policy"] == "keep"
    assert claim["spec"]["accessModes"] == ["ReadWriteOnce"]
    assert not render("shared").by_process("PersistentVolumeClaim")


def test_web_and_workers_scale_out_with_vault():
    release = render("vault")
    scaled = {process: each["spec"]["replicas"] for process, each in release.by_process("Deployment").items()}
    assert scaled == {"web": 4, "worker": 3, "listen": 2}
    assert not claims(release)
    assert not release.by_process("PersistentVolumeClaim")
    assert "affinity" not in release.pods["worker"]["spec"]


def test_paused_vertex_runs_no_process_and_keeps_its_volume():
    release = render("least", "paused: true")
    assert [each["spec"]["replicas"] for each in release.by_process("Deployment", "StatefulSet").values()] == [0] * 3
    assert not release.by_process("Job"), "a migration would run beside the old processes"
    assert release.by_process("PersistentVolumeClaim")


def test_migration_is_a_hook_that_follows_its_network_policy():
    hooks = {
        each["kind"]: (annotations["helm.sh/hook"], int(annotations.get("helm.sh/hook-weight", 0)))
        for each in render("least").objects
        if "helm.sh/hook" in (annotations := each["metadata"].get("annotations", {}))
    }
    assert hooks == {"NetworkPolicy": ("pre-install,pre-upgrade", -1), "Job": ("pre-install,pre-upgrade", 0)}


@pytest.mark.parametrize(
    ("name", "allowed"),
    [
        (
            "vault",
            {
                "web": ({8000}, {53, 5432, 6379, 443, 587}),
                "worker": (set(), {53, 5432, 6379, 443, 587, 8200}),
                "listen": (set(), {53, 5432, 6379, 443, 587}),
                "migrate": (set(), {53, 5432, 6379}),
            },
        ),
        ("relay", {"relay": ({8900}, {53, 6379})}),
        ("pkcs11", {}),
    ],
)
def test_network_policies_allow_each_process_only_its_ports(name, allowed):
    def ports(rules, peers):
        assert all(rule[peers] for rule in rules)
        return {port["port"] for rule in rules for port in rule["ports"]}

    policies = {process: each["spec"] for process, each in render(name).by_process("NetworkPolicy").items()}
    assert all(policy["policyTypes"] == ["Ingress", "Egress"] for policy in policies.values())
    assert {
        process: (ports(policy.get("ingress", []), "from"), ports(policy["egress"], "to"))
        for process, policy in policies.items()
    } == allowed


def test_ingress_leads_the_public_host_to_web_behind_tls():
    release = render("vault", "url: https://Vertex.example.org:8443/")
    ingress = release.by_process("Ingress")["web"]["spec"]
    assert ingress["tls"] == [{"hosts": ["vertex.example.org"], "secretName": "tls"}]
    [rule] = ingress["rules"]
    assert rule["host"] == release.environment("web")["VERTEX_ALLOWED_HOSTS"] == "vertex.example.org"
    service = release.by_process("Service")["web"]["metadata"]["name"]
    assert [path["backend"]["service"]["name"] for path in rule["http"]["paths"]] == [service]
    assert not render("least").by_process("Ingress", *OF_OPERATOR)


@pytest.mark.parametrize(
    ("name", "process", "labels"),
    [("vault", "web", {"job": "vertex", "vertex": "alpha"}), ("relays", "relay", {"job": "relay"})],
)
def test_prometheus_gets_the_token_and_the_labels_that_the_rules_need(name, process, labels):
    release = render(name)
    [endpoint] = release.by_process("ServiceMonitor")[process]["spec"]["endpoints"]
    assert {each["targetLabel"]: each["replacement"] for each in endpoint["relabelings"]} == labels
    assert endpoint["authorization"]["credentials"] == {"name": "scraping", "key": "metrics_token"}
    assert release.files(process)["metrics_token"] == ("scraping", "metrics_token")
    assert [port["name"] for port in release.by_process("Service")[process]["spec"]["ports"]] == [endpoint["port"]]


def test_both_charts_together_have_the_rules_of_the_release():
    of_vertex = render("vault").by_process("PrometheusRule")["web"]["spec"]["groups"]
    of_relay = render("relays").by_process("PrometheusRule")["relay"]["spec"]["groups"]
    released = yaml.safe_load((CHECKOUT / "deploy/monitoring/alerts.yaml").read_text())["groups"]
    assert {group["name"]: group for group in of_vertex + of_relay} == {group["name"]: group for group in released}
    assert [group["name"] for group in of_relay] == ["relay"]


@pytest.mark.parametrize(
    "text", ["no", "1e3", 'a"\n---\nkind: Secret', "{{ .Release.Name }} <no value>", "$(VERTEX_NAME) $$ \\ # ä: 🔑"]
)
def test_text_of_users_stays_text(text):
    changes = {
        "settings": {"VERTEX_OIDC_SCOPE": text},
        "podAnnotations": {text: text},
        "podLabels": {text: text},
        "ingress": {"annotations": {text: text}},
        "worker": {"nodeSelector": {text: text}},
    }
    release = render("vault", json.dumps(changes, ensure_ascii=False))
    worker = release.pods["worker"]
    assert release.environment("worker")["VERTEX_OIDC_SCOPE"] == text
    assert worker["metadata"]["annotations"][text] == worker["metadata"]["labels"][text] == text
    assert worker["spec"]["nodeSelector"][text] == text
    assert release.by_process("Ingress")["web"]["metadata"]["annotations"][text] == text
    assert len(release.objects) == len(render("vault").objects)


@pytest.mark.parametrize("name", ["least", "relay"])
def test_dns_is_allowed_only_to_the_resolvers_of_the_cluster_and_of_the_node(name):
    system = {"namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": "kube-system"}}}
    pods = [system | {"podSelector": {"matchLabels": {"k8s-app": app}}} for app in ("kube-dns", "node-local-dns")]
    rule = {
        "to": [*pods, {"ipBlock": {"cidr": "169.254.20.10/32"}}],
        "ports": [{"port": 53, "protocol": "UDP"}, {"port": 53, "protocol": "TCP"}],
    }
    policies = render(name).by_process("NetworkPolicy")
    assert [policy["spec"]["egress"][0] for policy in policies.values()] == [rule] * len(render(name).pods)


def test_workers_get_a_sysctl_only_on_request_because_kubelets_may_refuse_it():
    sysctls = [{"name": "net.ipv4.tcp_slow_start_after_idle", "value": "0"}]
    assert "sysctls" not in render("least").pods["worker"]["spec"]["securityContext"]
    release = render("least", f"worker: {{sysctls: {sysctls}}}")
    assert release.pods["worker"]["spec"]["securityContext"]["sysctls"] == sysctls


def test_only_workers_get_their_selinux_label():
    [values] = re.findall(r"`(worker: \{ seLinuxOptions.*?)`", (CHECKOUT / "docs/run/kubernetes.md").read_text())
    release = render("shared", values)
    labels = {process: pod["spec"]["securityContext"].get("seLinuxOptions") for process, pod in release.pods.items()}
    assert labels == {"worker": {"level": "s0:c123,c456"}, "web": None, "listen": None, "migrate": None}
    kubernetes_validate.validate(release.workloads["worker"], OLDEST, strict=True)


@pytest.mark.parametrize(("name", "server"), [("least", "web"), ("relay", "relay")])
def test_keep_alive_reaches_only_the_server(name, server):
    release = render(name, "keepAlive: 620")
    arguments = {process: release.container(process).get("args") for process in release.pods}
    assert arguments == dict.fromkeys(release.pods) | {server: ["--keep-alive", "620"]}
    assert "args" not in render(name).container(server)


def test_cloud_can_mount_its_token_beside_the_secrets_of_a_worker_with_a_service_account():
    """EKS and AKS mount it below /var/run/secrets, which a read-only volume at /run/secrets prevents."""
    label = "azure.workload.identity/use"
    release = render("kms", f"keystore: {{serviceAccount: {{podLabels: {{{label}: 'true'}}}}}}")
    mounts = {each["mountPath"]: each.get("subPath") for each in release.container("worker")["volumeMounts"]}
    assert "/run/secrets" not in mounts
    assert {f"/run/secrets/{name}": name for name in release.files("worker")}.items() <= mounts.items()
    # Kubernetes never updates a file that is mounted alone, so a rotated password must be read from the whole volume.
    folder, name = release.environment("worker")["DATABASE_URL_FILE"].rsplit("/", 1)
    assert (mounts[folder], name) == (None, "database_url")
    assert [process for process, pod in release.pods.items() if label in pod["metadata"]["labels"]] == ["worker"]


@pytest.mark.parametrize(("name", "process"), [("least", "web"), ("relay", "relay")])
def test_service_takes_the_annotations_of_a_load_balancer(name, process):
    release = render(name, "serviceAnnotations: {cloud.google.com/backend-config: slow}")
    annotations = release.by_process("Service")[process]["metadata"]["annotations"]
    assert annotations == {"cloud.google.com/backend-config": "slow"}
