"""Tests that the charts run the processes as the compose files do, with settings that the real code accepts."""

import json
import re
import shlex

import pytest
import yaml

from deploy.credentials import new_secret, self_signed
from deploy.init import main as init
from relay import settings as relay_settings
from tests.deploy.charts.helm import CHARTS, CHECKOUT, SETS, Release, helm, render, schema_of
from tests.vertex.settings.loading import REQUIRED, load
from vertex import environment, probe
from vertex.variables import RETIRED, SETTINGS

# The compose files have no entries for these, or give them to all processes through vertex.env.
ONLY_IN_CHARTS = {
    "database_ca",
    "redis_ca",
    "relay_allowed",
    "ethereum_nodes",
    "oidc_secret",
    "siem_url",
    "siem_header",
}
CHECK_SERVERS = " && DATABASE_URL_FILE=/run/secrets/database_url python manage.py check_servers"
SIEM = {"siem_url", "siem_header"}
VAULT = {"vault_role_id", "vault_secret_id", "vault_ca"}


def compose_services(name):
    file = "relay/compose.yaml" if SETS[name][0] == "relay" else "deploy/compose.yaml"
    return yaml.safe_load((CHECKOUT / file).read_text())["services"]


@pytest.fixture(scope="module")
def secrets(tmp_path_factory):
    """The contents of all files by chart: those that `vertex init` writes, and examples of the others."""
    folder = tmp_path_factory.mktemp("installations")
    options = ["--url", "https://alpha.test", "--name", "alpha", "--operator", "ann ben", "--uncopied"]
    with pytest.MonkeyPatch.context() as patch:
        patch.chdir(folder)
        assert init(["relay", "relay", "--url", "https://relay.test", "--vertex", "alpha"]) == 0
        assert init(["vertex", "vertex", *options, "--relay", "relay/vertices/alpha.json"]) == 0
    others = {
        **dict.fromkeys(("private_ca", "database_ca", "redis_ca", "vault_ca"), self_signed("ca.test", 1)[0]),
        **dict.fromkeys(("oidc_secret", "pkcs11_pin", "vault_role_id", "vault_secret_id"), new_secret()),
        "master_key_other": new_secret(),
        "relay_allowed": f"other.test={new_secret()}",
        "ethereum_nodes": "1=https://node.test",
        "mail_url": "smtp://mail.test?from=vertex@alpha.test",
        "siem_url": "https://siem.test/events",
        "siem_header": "Authorization: Bearer abc",
    }
    return {
        chart: {file.name: file.read_text() for file in (folder / chart / "secrets").iterdir()} | others
        for chart in ("vertex", "relay")
    }


def in_pod(release, process, contents, folder):
    """Write the files that a pod has into a folder. Return its variables, with that folder for the secrets."""
    folder.mkdir()
    for file in release.files(process):
        (folder / file).write_text(contents[file])
    variables = release.environment(process).items()
    return {name: re.sub("/run/(vertex-)?secrets", str(folder), value) for name, value in variables}


@pytest.mark.parametrize(
    ("name", "kind"), [("least", "files"), ("shared", "files"), ("pkcs11", "pkcs11"), ("vault", "vault")]
)
def test_each_process_of_a_vertex_accepts_its_settings(name, kind, secrets, tmp_path, monkeypatch):
    for variable in list(REQUIRED):
        monkeypatch.delitem(REQUIRED, variable)
    release, loaded = render(name), {}
    for process in release.pods:
        variables = in_pod(release, process, secrets["vertex"], tmp_path / process)
        assert {variable.removesuffix("_FILE") for variable in variables} <= SETTINGS.keys()
        assert environment.read(variables).warnings == []
        loaded[process] = load(**variables)
    assert {process: each["DATABASES"]["default"]["USER"] for process, each in loaded.items()} == {
        "migrate": "vertex_owner",
        **dict.fromkeys(("web", "worker", "listen"), "vertex_app"),
    }
    assert [process for process, each in loaded.items() if each["VERTEX_MASTER_KEY"]] == ["worker"]
    assert loaded["worker"]["VERTEX_KEYSTORE_KIND"] == kind
    assert loaded["web"]["ALLOWED_HOSTS"] == ["vertex.example.org"]
    assert all(each["VERTEX_TWO_PERSON"] and each["VERTEX_NAME"] == "alpha" for each in loaded.values())


@pytest.mark.parametrize(("name", "memory"), [("relay", 1 << 30), ("relays", 512 << 20)])
def test_relay_accepts_its_settings(name, memory, secrets, tmp_path):
    variables = in_pod(render(name), "relay", secrets["relay"], tmp_path / "relay")
    assert {variable.removesuffix("_FILE") for variable in variables} <= relay_settings.SETTINGS.keys()
    settings = relay_settings.Settings.from_env(variables)
    assert (len(settings.api_keys), settings.max_memory) == (1, memory)


@pytest.mark.parametrize("name", ["vault", "relays"])
def test_processes_get_the_commands_and_the_secrets_of_the_compose_files(name):
    release, services = render(name), compose_services(name)
    of_image = json.loads(re.search(r"^CMD (.*)", (CHECKOUT / "Dockerfile").read_text(), re.MULTILINE)[1])
    for process in release.pods:
        container, service = release.container(process), services[process]
        if process == "migrate":
            service["command"][-1] += CHECK_SERVERS
            service["secrets"].append("database_url")
        assert container["command"] == service.get("command", of_image)
        assert release.files(process).keys() - ONLY_IN_CHARTS - VAULT == set(service["secrets"]) - ONLY_IN_CHARTS
        if process in probe.PORTS:
            assert [port["containerPort"] for port in container["ports"]] == [probe.PORTS[process]]
        elif process != "migrate":
            assert ["CMD", *container["readinessProbe"]["exec"]["command"]] == service["healthcheck"]["test"]


@pytest.mark.parametrize(("files", "user"), [(VAULT, "worker"), (SIEM, "listen"), ({"oidc_secret"}, "web")])
def test_login_elsewhere_reaches_only_the_process_that_uses_it(files, user):
    release = render("vault")
    assert [process for process in release.pods if files & release.files(process).keys()] == [user]


def test_only_workers_get_the_encrypted_master_key_its_command_and_the_service_account(secrets, tmp_path):
    release = render("kms")
    account = release.by_process("ServiceAccount")["worker"]["metadata"]
    assert list(account["annotations"]) == ["eks.amazonaws.com/role-arn"]
    for process, pod in release.pods.items():
        variables = in_pod(release, process, secrets["vertex"] | {"master_key_encrypted": "{}"}, tmp_path / process)
        env, files = environment.read(variables), [name for name in release.files(process) if "master_key" in name]
        found = (files, bool(env("VERTEX_MASTER_KEY_COMMAND")), pod["spec"].get("serviceAccountName"))
        assert found == (
            (["master_key_encrypted"], True, account["name"]) if process == "worker" else ([], False, None)
        )
        assert (env.problems, env("VERTEX_MASTER_KEY")) == ({}, "")
    assert not render("least").by_process("ServiceAccount")


def test_file_can_come_from_another_secret_and_key():
    files = render("vault").files("migrate")
    assert (files["owner_database_url"], files["redis_url"]) == (("owner", "uri"), ("alpha", "redis_url"))


def test_migration_without_first_operators_only_migrates_and_tests_the_passwords():
    script = f"python manage.py migrate --no-input{CHECK_SERVERS}"
    assert render("pkcs11").container("migrate")["command"] == ["sh", "-c", script]


def test_only_workers_mount_the_share_backups_but_every_process_knows_their_directory():
    settings = {"VERTEX_BACKUP": "encrypted", "VERTEX_BACKUP_PUBLIC_KEY": "5c" * 32}
    release = render("vault", yaml.safe_dump({"shareBackupsClaim": "offsite", "settings": settings}))
    for process in ("worker", "web", "listen"):
        container = release.container(process)
        assert {"name": "VERTEX_BACKUP_DIRECTORY", "value": "/share-backups"} in container["env"]
        is_mounted = {"name": "share-backups", "mountPath": "/share-backups"} in container["volumeMounts"]
        assert is_mounted == (process == "worker")
    assert {"name": "share-backups", "persistentVolumeClaim": {"claimName": "offsite"}} in release.pods["worker"][
        "spec"
    ]["volumes"]


def test_every_setting_has_its_place_in_a_chart():
    """If this fails, add the new setting to values.schema.json, and a secret also to files.yaml and values.yaml."""
    from_values = {"VERTEX_NAME", "VERTEX_PUBLIC_URL", "VERTEX_RELAY_URL", "VERTEX_KEYSTORE", "VERTEX_KEYSTORE_KIND"}
    from_values |= {"VERTEX_BACKUP_DIRECTORY"}
    refused = {"VERTEX_DEBUG", "VERTEX_INSECURE_HTTP", "VERTEX_BUNDLED_RELAY", "VERTEX_STATIC_ROOT"}
    refused |= {"VERTEX_TPM", "VERTEX_TPM_UNCOPIED", "VERTEX_ROTATE_ROOT_KEY_EVERY"}  # a pod can move to another TPM
    for chart, settings in (("vertex", SETTINGS), ("relay", relay_settings.SETTINGS)):
        values = schema_of(chart)["properties"]
        sections = [values, values["keystore"]["properties"]] if chart == "vertex" else [values]
        plain = {name for section in sections for name in section["settings"]["propertyNames"]["enum"]}
        plain -= set(RETIRED)
        files = yaml.safe_load((CHARTS / chart / "files.yaml").read_text())
        in_files = {use["variable"].removesuffix("_FILE") for use in files.values() if "variable" in use}
        assert plain | in_files == settings.keys() - from_values - refused
        assert [name for name in plain if settings[name].secret] == []
        assert files.keys() == values["files"]["properties"].keys()


def test_values_with_retired_settings_render():
    values = {"settings": dict.fromkeys(RETIRED, "1")}
    assert render("least", json.dumps(values)).pods.keys() == render("least").pods.keys()


def test_example_of_the_documents_renders(tmp_path, monkeypatch):
    page = (CHECKOUT / "docs/run/kubernetes.md").read_text()
    values, _ = re.findall(r"```yaml\n(.*?)```", page, re.DOTALL)
    (tmp_path / "alpha.yaml").write_text(values)
    monkeypatch.chdir(tmp_path)
    assert init(["charts", "charts"]) == 0
    [arguments] = re.findall(r"^helm install (alpha .*)", page, re.MULTILINE)
    release = Release.of(helm("template", *shlex.split(arguments), cwd=tmp_path))
    created = set(re.findall(r"\w+", re.search(r"--from-file=\S*\{(.*?)\}", page)[1]))
    assert {key for process in release.pods for _, key in release.files(process).values()} == created


def test_documented_copy_of_a_worker_only_sleeps_has_its_network_policy_and_is_deleted():
    blocks = re.findall(r"```sh\n(.*?)```", (CHECKOUT / "docs/run/kubernetes.md").read_text(), re.DOTALL)
    [recipe] = [block for block in blocks if "--copy-to" in block]
    commands = {words[1]: words[2:] for words in map(shlex.split, recipe.splitlines()) if words[0] == "kubectl"}
    assert list(commands) == ["debug", "label", "wait", "exec", "delete"]
    assert commands["debug"][-3:] == ["--", "sleep", "infinity"]
    policy = render("least").by_process("NetworkPolicy")["worker"]
    assert dict(label.split("=") for label in commands["label"][2:]) == policy["spec"]["podSelector"]["matchLabels"]


@pytest.mark.parametrize(("name", "process"), [("least", "migrate"), ("relay", "relay")])
def test_documented_resolver_is_allowed(name, process):
    _, values = re.findall(r"```yaml\n(.*?)```", (CHECKOUT / "docs/run/kubernetes.md").read_text(), re.DOTALL)
    [rule] = yaml.safe_load(values)["networkPolicy"]["dns"]
    assert rule in render(name, values).by_process("NetworkPolicy")[process]["spec"]["egress"]


def test_documented_pause_waits_longer_than_any_pod_may_take_to_end():
    [seconds] = re.findall(r"wait --for=delete .* --timeout=(\d+)s", (CHECKOUT / "docs/run/kubernetes.md").read_text())
    assert int(seconds) > max(pod["spec"]["terminationGracePeriodSeconds"] for pod in render("least").pods.values())
