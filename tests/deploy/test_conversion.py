"""Tests of `vertex init update` in a directory of the first release. tests/drill starts such a directory too."""

import fcntl
import hashlib
import os
import stat
from itertools import count
from pathlib import Path
from typing import Any

import pytest
import yaml

from deploy import check
from deploy.directory import with_variables
from deploy.init import main
from server.settings.env_files import UnclearValue, read_env
from tests.deploy.first_release import VARIABLES, write
from tests.deploy.test_init import read

SHARED = "  VERTEX_PROXIES:"  # a line in the environment of all processes
RANDOM = {"postgres.env", "secrets/backup_password", "secrets/certificate", "secrets/certificate_key"}
RANDOM |= {"secrets/relay_metrics_token"}


def converted(directory: Path) -> dict[str, str]:
    assert main(["update", str(directory)]) == 0
    return read(directory)


def override(files: dict[str, str]) -> dict[str, Any]:
    return yaml.safe_load(files["compose.override.yaml"])


def settings(files: dict[str, str], name: str) -> dict[str, str]:
    return read_env(files[name], name)


def test_secrets_are_carried_over(tmp_path: Path) -> None:
    directory = write(tmp_path / "old", VERTEX_MASTER_KEY_OTHER="9c" * 32, VERTEX_METRICS_TOKEN="0d" * 32)
    files = converted(directory)
    secrets = {
        name[8:]: text.strip() for name, text in files.items() if name.startswith("secrets/") and name not in RANDOM
    }
    assert secrets == {
        "secret_key": "1a" * 32,
        "admin_token": "2b" * 32,
        "metrics_token": "0d" * 32,
        "master_key": "3c" * 32,
        "master_key_other": "9c" * 32,
        "relay_api_key": "4d" * 32,
        "relay_api_keys": VARIABLES["RELAY_API_KEYS"],
        "owner_database_url": f"postgresql://vertex_owner:{'6f' * 32}@postgres/vertex",
        "database_url": f"postgresql://vertex_app:{'7a' * 32}@postgres/vertex",
        "redis_url": f"redis://:{'8b' * 32}@redis:6379/0",
        "relay_redis_url": f"redis://:{'8b' * 32}@redis:6379/1",
        "relay_allowed": "",
        "relay_certificate": "",
        "private_ca": "",
        "mail_url": "",
        "siem_header": "",
        "operators": "[]",
    }
    assert len(files["secrets/relay_metrics_token"].strip()) == 64
    relay = override(files)["services"]["relay"]
    assert relay["environment"]["RELAY_METRICS_TOKEN_FILE"] == "/run/secrets/relay_metrics_token"
    assert "relay_metrics_token" in relay["secrets"]
    assert hashlib.sha256(b"8b" * 32).hexdigest() in files["redis.conf"]
    assert stat.S_IMODE(directory.stat().st_mode) == 0o700
    values = [value for value in VARIABLES.values() if len(value) >= 64]
    public = [text for name, text in files.items() if not name.startswith(("secrets/", "first-release/"))]
    assert [value for value in values if any(value in text for text in public)] == []


def test_directory_has_every_file_that_its_compose_files_name_and_the_old_ones(tmp_path: Path) -> None:
    before = read(write(tmp_path / "old"))
    files = converted(tmp_path / "old")
    for compose in (yaml.safe_load(files["compose.yaml"]), override(files)):
        named = {each["file"] for each in compose["secrets"].values()}
        named |= {file for service in compose["services"].values() for file in service.get("env_file", [])}
        assert named <= files.keys()
    assert read(tmp_path / "old/first-release") == before
    assert files["format"] == "1\n"


@pytest.mark.parametrize("project", [{}, {"COMPOSE_PROJECT_NAME": "bank"}])
def test_volumes_keep_their_names_and_places(tmp_path: Path, project: dict[str, str]) -> None:
    old = yaml.safe_load((write(tmp_path / "old", **project) / "compose.yaml").read_text())
    files = converted(tmp_path / "old")
    new = yaml.safe_load(files["compose.yaml"])
    assert settings(files, ".env").get("COMPOSE_PROJECT_NAME") == project.get("COMPOSE_PROJECT_NAME")
    for service in ("postgres", "redis", "worker"):
        assert set(old["services"][service]["volumes"]) <= set(new["services"][service]["volumes"])
    assert settings(files, "worker.env")["VERTEX_KEYSTORE"] == "/keystore"


def test_operators_proxy_finds_the_same_ports(tmp_path: Path) -> None:
    services = override(converted(write(tmp_path / "old")))["services"]
    assert services.keys() == {"proxy", "web", "relay"}
    assert services["proxy"] == {"profiles": ["proxy"]}
    assert services["web"] == {"ports": ["127.0.0.1:8000:8000"], "environment": {"VERTEX_CERTIFICATE": ""}}
    assert services["relay"]["ports"] == ["127.0.0.1:8900:8900"]


@pytest.mark.parametrize("converted_earlier", [False, True])
def test_bundled_relay_is_still_reached_without_tls(tmp_path: Path, converted_earlier: bool) -> None:
    directory = write(tmp_path / "old")
    if converted_earlier:
        earlier = with_variables(converted(directory)["vertex.env"], {"VERTEX_BUNDLED_RELAY": None})
        (directory / "vertex.env").write_text(earlier)
    files = converted(directory)
    assert settings(files, "vertex.env")["VERTEX_RELAY_URL"] == "http://relay:8900"
    assert check.installation(directory, files["compose.yaml"], {}) == [], "each process accepts its settings"


def test_changes_of_the_operator_are_carried_over_or_named(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    edits = {
        "services:\n": "name: bank\nservices:\n  proxy: { image: caddy }\n",
        "${VERTEX_RELAY_URL:?}": "https://relay.example.org",
        SHARED: f'  VERTEX_RELAY_ALLOWED: "relay.example.org,b.test=key"\n{SHARED}',
        "  VERTEX_NAME:": "  VERTEX_MAX_PARTIES: 7\n  VERTEX_BACKUP: off\n  VERTEX_NAME:",
        "      VERTEX_KEYSTORE: /keystore": "      VERTEX_KEYSTORE: /keystore\n      VERTEX_PKCS11_PIN: it's$$",
        '"postgres:/var': '"${DISK}/data:/var',
        "image: postgres:18": "image: postgres:18.1",
        '-c, "64"': '-c, "8"',
    }
    directory = write(tmp_path / "old", edits, DISK="/srv", VERTEX_TWO_PERSON="0")
    (directory / "compose.override.yaml").write_text(
        "services:\n  worker: { user: '1234', volumes: ['/srv/keys:/keystore'], environment: [VERTEX_LEASE=9] }\n"
        "  relay: { environment: { RELAY_MAX_ROOMS: 5 } }\nvolumes:\n  redis: { name: old-redis }\n"
    )
    files = converted(directory)
    carried = override(files)
    assert (carried["name"], carried["volumes"]["redis"]) == ("bank", {"name": "old-redis"})
    services = carried["services"]
    assert services["postgres"] == services["restore"] == {"volumes": ["/srv/data:/var/lib/postgresql"]}
    assert services["worker"] == {
        "user": "1234",
        "volumes": ["/srv/keys:/keystore"],
        "environment": {"VERTEX_PKCS11_PIN": "it's$$"},
    }
    assert services["own-proxy"] == {"image": "caddy", "networks": ["default", "servers"]}
    assert services["relay"]["environment"]["RELAY_MAX_ROOMS"] == "5"
    assert settings(files, ".env")["POSTGRES_IMAGE"] == "postgres:18.1"
    assert settings(files, "worker.env")["VERTEX_LEASE"] == "9"
    shared = settings(files, "vertex.env")
    assert (shared["VERTEX_MAX_PARTIES"], shared["VERTEX_RELAY_ALLOWED"]) == ("7", "b.test=key")
    assert shared["VERTEX_BACKUP"] == "off"
    assert "VERTEX_TWO_PERSON" not in shared, "it had no effect, so it must not get one"
    printed = capsys.readouterr().out
    assert "used them: VERTEX_TWO_PERSON." in printed
    assert "`command` setting for the worker" in printed


def test_settings_of_an_env_file_are_carried_over_without_its_secrets(tmp_path: Path) -> None:
    files = converted(write(tmp_path / "old", {"  build: .\n": "  build: .\n  env_file: .env\n"}, VERTEX_LEASE="9"))
    assert settings(files, "vertex.env")["VERTEX_LEASE"] == "9"
    for name in ("VERTEX_MASTER_KEY", "POSTGRES_PASSWORD"):
        assert VARIABLES[name] not in files["vertex.env"] + files["worker.env"] + files["compose.override.yaml"]


@pytest.mark.parametrize(
    ("edits", "variables", "files", "message"),
    [
        ({}, {"VERTEX_SECRET_KEY": "short"}, {}, "VERTEX_SECRET_KEY has fewer than 32"),
        ({}, {"VERTEX_ADMIN_TOKEN": "x" * 31}, {}, "VERTEX_ADMIN_TOKEN has fewer than 32"),
        ({SHARED: f"  VERTEX_RELAY_ALLOWED: b.test\n{SHARED}"}, {}, {}, "b.test=KEY"),
        ({}, {"VERTEX_RELAY_URL": "http://remote.test:8900"}, {}, "VERTEX_RELAY_URL would let credentials"),
        ({"  relay:\n": "  other:\n"}, {}, {}, "VERTEX_RELAY_URL would let credentials"),
        ({SHARED: f"  VERTEX_RELAY_ALLOWED: b.test=key\n{SHARED}"}, {}, {}, "VERTEX_RELAY_ALLOWED would send"),
        ({}, {"VERTEX_MASTER_KEY": ""}, {}, "VERTEX_MASTER_KEY has no value in .env"),
        ({}, {"VERTEX_NAME": "'open"}, {}, "line 2 of .env"),
        ({"services:": "services: ["}, {}, {}, "compose.yaml can't be read at line"),
        ({"  worker:": "  other:"}, {}, {}, "vertex init relay"),
        ({}, {}, {"compose.yaml": None}, "git show 24741f1:compose.yaml"),
        ({}, {}, {"docker-compose.override.yml": ""}, "additional compose files"),
        ({}, {}, {"redis.conf": "mine"}, "overwrite your redis.conf"),
    ],
    ids=lambda value: value[:40] if isinstance(value, str) else "",
)
def test_what_can_not_be_carried_over_gets_a_remedy_and_nothing_changes(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], edits: dict, variables: dict, files: dict, message: str
) -> None:
    directory = write(tmp_path / "old", edits, **variables)
    for name, text in files.items():
        (directory / name).unlink() if text is None else (directory / name).write_text(text)
    before = read(directory)
    assert main(["update", str(directory)]) == 1
    assert message in capsys.readouterr().err
    assert read(directory) == before


def test_second_update_changes_nothing(tmp_path: Path) -> None:
    first = converted(write(tmp_path / "old"))
    assert converted(tmp_path / "old") == first


def test_two_updates_at_once_are_refused(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    descriptor = os.open(write(tmp_path / "old"), os.O_RDONLY)
    fcntl.flock(descriptor, fcntl.LOCK_EX)
    assert main(["update", str(tmp_path / "old")]) == 1
    assert "another update" in capsys.readouterr().err
    os.close(descriptor)


class Killed(BaseException):
    """The end of the process, after which no handler of the command writes anything."""


@pytest.mark.long
def test_update_that_is_killed_at_any_write_can_be_repeated(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    def constant(files: dict[str, str]) -> dict[str, str]:
        return {name: "" if name in RANDOM else text for name, text in files.items()}

    left = 0

    def flush_or_die(_descriptor: int) -> None:
        nonlocal left
        left -= 1
        if left == 0:
            raise Killed

    # Each file is flushed before and after it gets its name.
    monkeypatch.setattr("os.fsync", flush_or_die)
    whole = converted(write(tmp_path / "whole"))
    for point in count(1):
        directory, left = write(tmp_path / str(point)), point
        try:
            main(["update", str(directory)])
            break
        except Killed:
            half = read(directory)
        if half["compose.yaml"] == whole["compose.yaml"]:
            assert whole.keys() - half.keys() <= {"format"}, "compose could start an incomplete installation"
        assert constant(converted(directory)) == constant(whole), point
    assert point > len(whole)


@pytest.mark.parametrize(
    ("line", "value"),
    [
        ("A=plain # comment", "plain"),
        ("A=with#sign", "with#sign"),
        ("A= # comment", ""),
        ("export A = two words ", "two words"),
        ("A='${B} # kept' # comment", "${B} # kept"),
        ('A="${B}-$B-$$-${C:-else}"', "b-b-$-else"),
    ],
)
def test_env_file_is_read_as_compose_reads_it(line: str, value: str) -> None:
    assert read_env(f"B=b\r\n{line}\r\n", ".env") == {"B": "b", "A": value}


@pytest.mark.parametrize("line", ['A="a\\nb"', "A=pa$word", "A=${B:+c}", "A"])
def test_value_that_is_not_certain_is_refused(line: str) -> None:
    with pytest.raises(UnclearValue):
        read_env(line, ".env")
