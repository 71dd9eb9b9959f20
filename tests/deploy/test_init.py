"""Tests of `vertex init`, which creates the directory of an installation. The directory must have all files or not
be created at all, and no secret may be lost.
"""

import json
import re
import stat
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
import yaml
from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key
from vertex_client.config import load, token_files

from deploy.credentials import self_signed
from deploy.init import main
from server.settings.env_files import read_env
from tests.deploy import first_release
from vertex.version import VERSION

CHECKOUT = Path(__file__).resolve().parents[2]


@pytest.fixture(autouse=True)
def here(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


@pytest.fixture
def access(tmp_path: Path) -> Path:
    """The file with the relay's URL and API key that the relay's operator gives to the vertex alpha."""
    assert main(["relay", str(tmp_path / "relay"), "--url", "https://relay.test", "--vertex", "alpha"]) == 0
    return tmp_path / "relay/vertices/alpha.json"


def make_vertex(directory: Path, access: Path, **changed: str) -> int:
    options = {"url": "https://alpha.test", "name": "alpha", "relay": str(access), "operator": "ann ben"} | changed
    arguments = [word for name, value in options.items() if value for word in (f"--{name}", value)]
    return main(["vertex", str(directory), "--copied", *arguments])


def read(directory: Path) -> dict[str, str]:
    return {str(path.relative_to(directory)): path.read_text() for path in directory.rglob("*") if path.is_file()}


@pytest.mark.parametrize("is_supported", [True, False])
def test_compose_sets_a_sysctl_only_where_containers_have_it(tmp_path, access, monkeypatch, is_supported):
    monkeypatch.setattr("deploy.directory.SYSCTLS", tmp_path / "sys")
    (tmp_path / "sys/net/ipv4").mkdir(parents=True)
    if is_supported:
        (tmp_path / "sys/net/ipv4/tcp_slow_start_after_idle").touch()
    assert make_vertex(tmp_path / "alpha", access) == main(["update", "relay"]) == 0
    for directory, service in (("alpha", "worker"), ("relay", "proxy")):
        services = yaml.safe_load((tmp_path / directory / "compose.yaml").read_text())["services"]
        sysctls = {name: each["sysctls"] for name, each in services.items() if "sysctls" in each}
        assert sysctls == ({service: {"net.ipv4.tcp_slow_start_after_idle": 0}} if is_supported else {})


def test_directory_has_every_file_that_its_compose_file_names(tmp_path: Path, access: Path) -> None:
    assert make_vertex(tmp_path / "alpha", access) == 0
    for directory in (tmp_path / "alpha", tmp_path / "relay"):
        compose = yaml.safe_load((directory / "compose.yaml").read_text())
        secrets = {each["file"] for each in compose["secrets"].values()}
        mounted = {
            volume.split(":")[0]
            for service in compose["services"].values()
            for volume in service.get("volumes", [])
            if volume.startswith("./")
        }
        settings = {file for service in compose["services"].values() for file in service.get("env_file", [])}
        assert len(secrets) >= 4
        assert [name for name in secrets | mounted | settings if not (directory / name).is_file()] == []
        used = {name for service in compose["services"].values() for name in service.get("secrets", [])}
        assert used == compose["secrets"].keys()


def test_vertex_reads_addresses_and_scheme_from_its_proxy(tmp_path: Path, access: Path) -> None:
    assert make_vertex(tmp_path / "alpha", access) == 0
    settings = (tmp_path / "alpha/vertex.env").read_text().splitlines()
    assert {"VERTEX_PROXIES='1'", "VERTEX_PUBLIC_URL='https://alpha.test'"} <= set(settings)


def test_vertex_with_a_master_key_command_stores_no_master_key(tmp_path: Path, access: Path) -> None:
    command = 'sops decrypt "/run/secrets/$master key"'
    assert make_vertex(tmp_path / "alpha", access, **{"master-key-command": command}) == 0
    assert main(["update", "alpha"]) == 0
    files = read(tmp_path / "alpha")
    assert (files["secrets/master_key"], "MASTER_KEY" in files["vertex.env"]) == ("", False)
    assert read_env(files["worker.env"], "worker.env")["VERTEX_MASTER_KEY_COMMAND"] == command


@pytest.mark.parametrize("command", [" ", "echo " + "ab" * 32, "a | b", "sops 'a'", "a\nVERTEX_DEBUG=1", 'a "b'])
def test_unusable_master_key_command_creates_nothing(tmp_path: Path, access: Path, command: str, capsys) -> None:
    assert make_vertex(tmp_path / "alpha", access, **{"master-key-command": command}) == 1
    assert ("--master-key-command" in capsys.readouterr().err, (tmp_path / "alpha").exists()) == (True, False)


@pytest.mark.parametrize("file", ["deploy/compose.yaml", "relay/compose.yaml"])
def test_services_have_limits_and_only_some_reach_the_databases(file: str) -> None:
    compose = yaml.safe_load((CHECKOUT / file).read_text())
    services = compose["services"]
    for name, service in services.items():
        assert service["cap_drop"] == ["ALL"], name
        assert service["memswap_limit"] == service["mem_limit"], name
        assert service["pids_limit"], name
    assert compose["networks"]["servers"]["internal"]
    assert all(services[name]["networks"] == ["servers"] for name in {"postgres", "redis"} & services.keys())
    assert "networks" not in services["proxy"]
    assert "--maxmemory" in services["redis"]["command"]


@pytest.mark.parametrize("file", ["deploy/compose.yaml", "relay/compose.yaml"])
def test_podman_finds_each_image_and_starts_each_server_after_a_reboot(file):
    for name, service in yaml.safe_load((CHECKOUT / file).read_text())["services"].items():
        assert re.search(r":-(vertex|docker\.io/library/.*)}", service["image"]), name
        assert service["restart"] == "always" or name in ("migrate", "restore"), name


def test_directory_in_a_package_is_refused(tmp_path, access, capsys):
    (tmp_path / "deploy").mkdir()
    (tmp_path / "deploy/__init__.py").touch()
    assert make_vertex(tmp_path / "deploy/sites/alpha", access) == 1
    assert ("inside a Python package" in capsys.readouterr().err, (tmp_path / "deploy/sites").exists()) == (True, False)


def test_other_users_of_the_host_can_not_open_the_directory(tmp_path: Path, access: Path) -> None:
    make_vertex(tmp_path / "alpha", access)
    assert stat.S_IMODE((tmp_path / "alpha").stat().st_mode) == 0o700
    assert stat.S_IMODE((tmp_path / "relay").stat().st_mode) == 0o700


def test_passwords_are_printed_once_and_stored_nowhere(
    tmp_path: Path, access: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    capsys.readouterr()
    make_vertex(tmp_path / "alpha", access)
    passwords = [line.split()[1] for line in capsys.readouterr().out.splitlines() if line.startswith("  ")]
    assert len(set(passwords)) == 2
    assert not any(password in text for password in passwords for text in read(tmp_path / "alpha").values())


def test_output_ends_with_the_next_steps(tmp_path: Path, access: Path, capsys: pytest.CaptureFixture[str]) -> None:
    make_vertex(tmp_path / "alpha", access)
    *_, volumes, start, then = capsys.readouterr().out.splitlines()
    assert f"\n{volumes.partition(': ')[2]}\n" in (CHECKOUT / "docs/run/install.md").read_text()
    assert start.endswith("alpha && docker compose up -d")
    assert "docs/run/install.md#" in then


def test_configuration_of_postgres_and_redis_contains_no_password(tmp_path: Path, access: Path) -> None:
    make_vertex(tmp_path / "alpha", access)
    files = read(tmp_path / "alpha")
    passwords = {files[f"secrets/{name}"].split(":")[2].split("@")[0] for name in ("database_url", "redis_url")}
    assert all(len(password) == 64 for password in passwords)
    assert not any(password in files[name] for password in passwords for name in ("postgres.env", "redis.conf"))


def test_relay_can_admit_another_vertex_later(tmp_path: Path, access: Path) -> None:
    before = (tmp_path / "relay/secrets/api_keys").read_text().strip()
    assert main(["relay", str(tmp_path / "relay"), "--vertex", "beta"]) == 0
    beta = json.loads((tmp_path / "relay/vertices/beta.json").read_text())
    assert (tmp_path / "relay/secrets/api_keys").read_text().strip() == f"{before},{beta['api_key']}"
    assert beta | {"api_key": ""} == json.loads(access.read_text()) | {"api_key": ""}


def test_relay_gives_a_vertex_a_second_key_after_its_file_was_deleted(tmp_path: Path, access: Path) -> None:
    first = json.loads(access.read_text())
    access.unlink()
    assert main(["relay", str(tmp_path / "relay"), "--vertex", "alpha"]) == 0
    second = json.loads(access.read_text())
    keys = (tmp_path / "relay/secrets/api_keys").read_text().strip().split(",")
    assert keys == [first["api_key"], second["api_key"]]
    assert first | second == second


def test_update_installs_the_new_release_and_keeps_settings_and_secrets(tmp_path: Path, access: Path) -> None:
    make_vertex(tmp_path / "alpha", access)
    before = read(tmp_path / "alpha")
    (tmp_path / "alpha/compose.yaml").write_text("of an older release")
    (tmp_path / "alpha/.env").write_text(before[".env"].replace(VERSION, "0.0.1"))
    assert main(["update", str(tmp_path / "alpha")]) == 0
    assert read(tmp_path / "alpha") == before | {"compose.yaml.previous": "of an older release\n"}


@pytest.mark.parametrize("name", ["alpha", "relay"])
def test_update_reads_a_directory_without_a_format_number(tmp_path: Path, access: Path, name: str) -> None:
    make_vertex(tmp_path / "alpha", access)
    before = read(tmp_path / name)
    assert before["format"] == "1\n"
    (tmp_path / name / "format").unlink()
    assert main(["update", name]) == 0
    assert read(tmp_path / name) == before


@pytest.mark.parametrize("command", ["update relay", "relay relay --vertex beta"])
@pytest.mark.parametrize(
    ("number", "message"),
    [("2", "has format 2, but vertex"), ("", "format number"), ("one", "format number")],
)
def test_directory_with_an_unknown_format_is_refused_and_not_changed(
    tmp_path: Path, access: Path, capsys: pytest.CaptureFixture[str], command: str, number: str, message: str
) -> None:
    (tmp_path / "relay/format").write_text(number)
    before = read(tmp_path / "relay")
    assert main(command.split()) == 1
    assert message in capsys.readouterr().err
    assert read(tmp_path / "relay") == before


def test_only_the_proxy_gets_the_private_key_and_only_listen_the_siems_header() -> None:
    services = yaml.safe_load((CHECKOUT / "deploy/compose.yaml").read_text())["services"]
    for secret, readers in {
        "certificate": {"proxy", "web"},
        "certificate_key": {"proxy"},
        "mail_url": {"worker"},
        "siem_header": {"listen"},
    }.items():
        assert {name for name, service in services.items() if secret in service.get("secrets", [])} == readers
    assert services["web"]["environment"]["VERTEX_CERTIFICATE"] == "/run/secrets/certificate"


@pytest.mark.parametrize(
    ("name", "secret", "content"),
    [("relay", "metrics_token", "[0-9a-f]{64}\n"), ("alpha", "siem_header", ""), ("alpha", "mail_url", "")],
)
def test_update_adds_a_secret_that_an_earlier_release_lacked_but_not_a_lost_one(
    tmp_path, access, capsys, name, secret, content
):
    assert make_vertex(tmp_path / "alpha", access) == 0
    before, file = read(tmp_path / name), f"secrets/{secret}"
    assert re.fullmatch(content, before.pop(file))
    (tmp_path / name / file).unlink()
    assert main(["update", name]) == 1
    assert f"lacks {file}" in capsys.readouterr().err
    earlier = re.sub(rf".*secrets/{secret}.*\n|, {secret}", "", before["compose.yaml"])
    (tmp_path / name / "compose.yaml").write_text(earlier)
    assert main(["update", name]) == 0
    after = read(tmp_path / name)
    assert re.fullmatch(content, after.pop(file))
    assert after == before | {"compose.yaml.previous": earlier}


@pytest.mark.parametrize(
    ("name", "target", "source", "message"),
    [
        ("relay", "metrics_token", "api_keys", "also listed in RELAY_API_KEYS"),
        ("alpha", "certificate", "certificate certificate_key", "contains a private key"),
    ],
)
def test_update_refuses_a_secret_in_the_wrong_file(tmp_path, access, capsys, name, target, source, message):
    assert make_vertex(tmp_path / "alpha", access) == 0
    secrets = tmp_path / name / "secrets"
    (secrets / target).write_text("".join((secrets / each).read_text() for each in source.split()))
    before = read(tmp_path / name)
    assert main(["update", name]) == 1
    assert message in capsys.readouterr().err
    assert read(tmp_path / name) == before


def test_siems_header_is_read_from_its_file_and_its_address_from_the_settings(tmp_path, access, capsys):
    assert make_vertex(tmp_path / "alpha", access) == 0
    (tmp_path / "alpha/secrets/siem_header").write_text("Authorization: Splunk token\n")
    assert main(["update", "alpha"]) == 1
    assert "but VERTEX_SIEM_URL is not" in capsys.readouterr().err
    with (tmp_path / "alpha/vertex.env").open("a") as settings:
        settings.write("VERTEX_SIEM_URL='https://siem.test/events'\n")
    assert main(["update", "alpha"]) == 0


def test_update_renews_a_self_signed_certificate_that_expires_soon(tmp_path: Path, access: Path) -> None:
    make_vertex(tmp_path / "alpha", access)
    path = tmp_path / "alpha/secrets/certificate"
    ending, _ = self_signed("alpha.test", 100)
    path.write_text(ending)
    assert main(["update", str(tmp_path / "alpha")]) == 0
    renewed = x509.load_pem_x509_certificate(path.read_bytes())
    assert renewed.not_valid_after_utc > datetime.now(UTC) + timedelta(days=700)
    private = load_pem_private_key((tmp_path / "alpha/secrets/certificate_key").read_bytes(), None)
    assert private.public_key() == renewed.public_key()


def test_update_refuses_a_directory_that_init_did_not_make(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["update", str(tmp_path)]) == 1
    assert "not created by" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("changed", "message"),
    [
        ({"url": "http://alpha.test"}, "not an address like https://host"),
        ({"url": "https://alpha.test/console"}, "not an address like https://host"),
        ({"url": "https://alpha.test:99999"}, "not an address like https://host"),
        ({"url": "https://[::1]"}, "not an address like https://host"),
        ({"url": "https://al{pha.test"}, "not an address like https://host"),
        ({"url": ""}, "--url is missing"),
        ({"name": "Alpha!"}, "must be 1 to 40"),
        ({"operator": "ann"}, "two different people"),
        ({"operator": "ann Ann"}, "two different people"),
        ({"relay": "/nonexistent"}, "relay access file"),
        ({"relay": str(CHECKOUT / "pyproject.toml")}, "relay access file"),
    ],
    ids=lambda value: (
        " ".join(f"{name}={word or 'missing'}" for name, word in value.items())[:60] if isinstance(value, dict) else ""
    ),
)
def test_wrong_options_are_named_and_nothing_is_written(
    tmp_path: Path, access: Path, capsys: pytest.CaptureFixture[str], changed: dict[str, str], message: str
) -> None:
    assert make_vertex(tmp_path / "alpha", access, **changed) == 1
    assert message in capsys.readouterr().err
    assert [path.name for path in tmp_path.iterdir()] == ["relay"]


def test_directory_outside_the_current_one_is_refused_because_a_container_would_lose_it(
    tmp_path: Path, access: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.chdir(tmp_path / "relay")
    assert make_vertex(tmp_path / "alpha", access) == 1
    assert "not in the current directory" in capsys.readouterr().err


def test_existing_directory_is_refused_and_not_changed(
    tmp_path: Path, access: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    make_vertex(tmp_path / "alpha", access)
    before = read(tmp_path / "alpha")
    assert make_vertex(tmp_path / "alpha", access) == 1
    assert "exists and is not empty" in capsys.readouterr().err
    assert read(tmp_path / "alpha") == before


@pytest.mark.parametrize(("answer", "written"), [([], None), (["--copied"], "0"), (["--uncopied"], "1")])
def test_question_about_copies_of_the_disk_needs_an_answer(
    tmp_path: Path, access: Path, capsys: pytest.CaptureFixture[str], answer: list[str], written: str | None
) -> None:
    options = ["--url=https://alpha.test", "--name=alpha", f"--relay={access}", "--operator=ann ben", *answer]
    assert main(["vertex", str(tmp_path / "alpha"), *options]) == (0 if answer else 1)
    if written is None:
        assert "--copied or --uncopied is missing" in capsys.readouterr().err
        assert not (tmp_path / "alpha").exists()
    else:
        assert f"VERTEX_KEYSTORE_UNCOPIED='{written}'" in (tmp_path / "alpha/worker.env").read_text()


@pytest.mark.parametrize(
    ("given", "refusal"),
    [
        (["--share-backups=/mnt/shares"], "--backup-key is missing"),
        ([f"--backup-key={'5c' * 32}"], "--share-backups is missing"),
        (["--share-backups=/mnt/a:b", f"--backup-key={'5c' * 32}"], "absolute path"),
        (["--share-backups=/mnt/shares", "--backup-key=backup.key"], "32 bytes in hex"),
    ],
)
def test_incomplete_options_for_share_backups_are_refused(
    tmp_path: Path, access: Path, capsys: pytest.CaptureFixture[str], given: list[str], refusal: str
) -> None:
    options = ["--url=https://alpha.test", "--name=alpha", f"--relay={access}", "--operator=ann ben", "--copied"]
    assert main(["vertex", str(tmp_path / "alpha"), *options, *given]) == 1
    assert refusal in capsys.readouterr().err
    assert not (tmp_path / "alpha").exists()


BACKUP_ANSWERS = ["shares", "/mnt/shares", "", "5c" * 32]


def test_questions_are_repeated_until_the_answer_is_valid(
    tmp_path: Path, access: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    answers = iter(
        ["alpha.test", "https://alpha.test", "", str(access), "", "ann", "ann ben", "", "no", *BACKUP_ANSWERS]
    )
    monkeypatch.setattr("builtins.input", lambda _question: next(answers))
    monkeypatch.setattr("sys.stdin.isatty", lambda: True, raising=False)
    assert main(["vertex", str(tmp_path / "alpha")]) == 0
    assert next(answers, None) is None
    assert "VERTEX_NAME='alpha'" in (tmp_path / "alpha/vertex.env").read_text()
    assert "VERTEX_BACKUP_DIRECTORY='/share-backups'" in (tmp_path / "alpha/vertex.env").read_text()
    assert f"VERTEX_BACKUP_PUBLIC_KEY='{'5c' * 32}'" in (tmp_path / "alpha/vertex.env").read_text()
    assert "SHARE_BACKUPS='/mnt/shares'" in (tmp_path / "alpha/.env").read_text()
    assert "VERTEX_KEYSTORE_UNCOPIED='1'" in (tmp_path / "alpha/worker.env").read_text()


@pytest.mark.parametrize(
    ("line", "name"),
    [
        ("export VERTEX_IMAGE='vertex:0.1.0'", "vertex"),
        (" VERTEX_IMAGE = vertex:0.1.0\r", "vertex"),
        ("VERTEX_IMAGE='images.example:5000/ops/vertex:0.1.0'", "images.example:5000/ops/vertex"),
        ("VERTEX_IMAGE='images.example:5000/vertex@sha256:00'", "images.example:5000/vertex"),
        ("", "vertex"),
    ],
)
def test_update_changes_only_the_version_of_the_image(tmp_path, access, line, name):
    assert make_vertex(tmp_path / "alpha", access) == 0
    path = tmp_path / "alpha/.env"
    before = read_env(path.read_text(), ".env")
    path.write_text(re.sub("VERTEX_IMAGE=.*", line, path.read_text()))
    assert main(["update", "alpha"]) == 0
    assert read_env(path.read_text(), ".env") == before | {"VERTEX_IMAGE": f"{name}:{VERSION}"}


@pytest.mark.parametrize(("name", "content"), [("certificate", "junk"), ("master_key", None)])
def test_update_of_a_damaged_directory_names_the_file_and_changes_nothing(tmp_path, access, capsys, name, content):
    assert make_vertex(tmp_path / "alpha", access) == 0
    (tmp_path / "alpha/format").unlink()
    path = tmp_path / "alpha/secrets" / name
    path.write_text(content) if content else path.unlink()
    before = read(tmp_path / "alpha")
    assert main(["update", "alpha"]) == 1
    assert f"secrets/{name}" in capsys.readouterr().err
    assert read(tmp_path / "alpha") == before


def test_client_configuration_names_the_tokens_and_is_never_overwritten(tmp_path, access):
    assert make_vertex(tmp_path / "alpha", access) == 0
    config, token = tmp_path / "alpha/client.toml", (tmp_path / "alpha/secrets/admin_token").read_text().strip()
    [(name, client)] = load(config, new_tokens=True).items()
    assert (name, client.access.admin_token, token in config.read_text()) == ("alpha", token, False)
    assert token_files(config) == {"alpha": tmp_path / "alpha/secrets/api_key"}

    config.write_text("# edited")
    assert main(["update", str(tmp_path / "alpha")]) == 0
    assert main(["vertex", str(tmp_path / "alpha"), "--default-relay", "relay.test"]) == 0
    assert config.read_text() == "# edited"


def test_existing_relay_refuses_another_address(tmp_path, access, capsys):
    before = read(tmp_path)
    assert main(["relay", str(access.parent.parent), "--vertex", "delta", "--url", "https://other.example"]) == 1
    assert "omit --url" in capsys.readouterr().err
    assert read(tmp_path) == before


def test_git_adds_no_secret_of_a_new_or_a_converted_directory(tmp_path, access):
    assert make_vertex(tmp_path / "alpha", access) == 0
    assert main(["update", str(first_release.write(tmp_path / "old"))]) == 0
    subprocess.run(["git", "init", "--quiet"], check=True)
    added = subprocess.check_output(["git", "ls-files", "--others", "--exclude-standard"], text=True).split()
    harmless = {".gitignore", "backup.sh", "client.toml", "compose.yaml", "format", "proxy.cfg", "roles.sh"}
    assert {Path(name).name for name in added} == harmless
