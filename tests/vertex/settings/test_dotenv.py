"""Tests of which processes read a checkout's .env, and which of its variables they get."""

import os
import subprocess
import sys
from unittest.mock import patch

import pytest
from django.core.management import get_commands

from cluster.process import base_env
from relay.settings import SETTINGS as RELAY_SETTINGS
from server.settings.environment import REFUSED
from tests.saved import saved_forms
from tests.vertex.settings.loading import CHECKOUT, REQUIRED, load, refusal
from vertex import command, dotenv
from vertex.variables import SETTINGS

KEY = "ab" * 32


@pytest.fixture
def checkout(tmp_path, monkeypatch):
    for name in ("manage.py", "hatch_build.py"):
        (tmp_path / name).touch()
    monkeypatch.setattr(dotenv, "ROOT", tmp_path)
    return tmp_path


@pytest.fixture
def added(checkout):
    """A function that returns the variables which a command takes from a file with this content."""

    def run(content, name="runserver", /, **environment):
        (checkout / ".env").write_bytes(content if isinstance(content, bytes) else content.encode())
        with patch.dict(os.environ, environment, clear=True):
            dotenv.load(name)
            return {key: value for key, value in os.environ.items() - environment.items() if key != "VERTEX_DOTENV"}

    return run


ENVIRONMENTS = {
    "empty": ({}, {"A", "B_FILE"}),
    "has the variable": ({"A": "real"}, {"B_FILE"}),
    "has it empty": ({"A": ""}, {"B_FILE"}),
    "has the other forms": ({"A_FILE": "/real", "B": "real"}, set()),
    "overrides the database": ({"DATABASE_URL": "real"}, {"A", "B_FILE"}),
    "of an installation": (REQUIRED, set()),
    "of an installation with files": ({f"{name}_FILE": "/real" for name in REQUIRED}, set()),
    "of a cluster": (base_env(), set()),
}


@pytest.mark.parametrize(("environment", "expected"), ENVIRONMENTS.values(), ids=ENVIRONMENTS)
def test_real_environment_wins(added, environment, expected):
    assert added("A=1\nB_FILE=/b", **environment).keys() == expected


def test_named_file_is_read_even_with_complete_settings(added, checkout):
    assert added("A=1", **REQUIRED, VERTEX_DOTENV=str(checkout / ".env")) == {"A": "1"}


def test_terminal_is_told_that_the_file_is_ignored(added, capsys):
    with patch.object(sys.stderr, "isatty", return_value=True):
        added("A=1", **REQUIRED)
    assert "VERTEX_DOTENV" in capsys.readouterr().err


def test_mixing_the_file_with_another_database_gives_a_warning(added, capsys):
    added("A=1", DATABASE_URL="real")
    assert "DATABASE_URL" in capsys.readouterr().err


def test_installed_package_reads_no_file(added, checkout):
    (checkout / "hatch_build.py").unlink()
    assert added("A=1") == {}


def test_required_names_match_the_settings():
    for names, settings in ((dotenv.REQUIRED, SETTINGS), (dotenv.RELAY_REQUIRED, RELAY_SETTINGS)):
        assert set(names) == {name for name, setting in settings.items() if setting.default is REFUSED}


def test_only_commands_that_open_the_keystore_get_its_secrets(added):
    of_keystore = ("VERTEX_MASTER", "VERTEX_KEYSTORE", "VERTEX_PKCS11", "VERTEX_VAULT")
    secrets = [name for name, setting in SETTINGS.items() if setting.secret and name.startswith(of_keystore)]
    text = "".join(f"{name}=1\n{name}_FILE=1\n" for name in secrets)
    counts = {name: len(added(text, name)) for name in (*get_commands(), "web", "relay", "worker", "beat")}
    assert {name: count for name, count in counts.items() if count} == dict.fromkeys(dotenv.KEYSTORE_COMMANDS, 12)


def test_relay_gets_only_its_own_settings_and_only_if_it_has_none(added):
    text = "DATABASE_URL=1\nRELAY_MAX_ROOMS=1"
    assert (added(text, "relay"), added(text, "relay", RELAY_API_KEYS=KEY)) == ({"RELAY_MAX_ROOMS": "1"}, {})


@pytest.mark.parametrize("name", command.STANDALONE)
def test_of_the_standalone_commands_only_the_servers_read_the_file(name, monkeypatch):
    monkeypatch.setattr(sys, "argv", ["manage.py", name, "--unknown"])
    with patch.object(dotenv, "load") as loader, patch.object(command, "import_module"), pytest.raises(SystemExit):
        command.main()
    assert loader.called == (name in ("web", "relay"))


def test_filled_in_example_is_valid_however_it_was_saved(added):
    text = (CHECKOUT / ".env.example").read_text().replace("=\n", f"={KEY}\n")
    variables = added(text, "worker")
    assert (load(**variables)["VERTEX_MASTER_KEY"], variables["RELAY_API_KEYS"]) == (KEY, KEY)
    assert [form for form, data in saved_forms(text).items() if added(data, "worker") != variables] == []


@pytest.mark.parametrize("line", ["s3cr3t", "B='s3cr3t", "B: s3cr3t", "B=a$s3cr3t"])
def test_invalid_line_is_named_but_not_shown(added, line):
    with pytest.raises(SystemExit, match="line 2 of") as stopped:
        added(f"A=1\n{line}")
    assert "s3cr3t" not in str(stopped.value)


def test_empty_value_points_to_the_file():
    message = refusal(VERTEX_SECRET_KEY="", VERTEX_DOTENV="/checkout/.env")
    assert ("/checkout/.env" in message, "VERTEX_LITERAL" in message) == (True, False)


def test_only_missing_settings_point_to_the_example(checkout):
    assert ".env.example" not in refusal(VERTEX_RATE="fast")
    with patch.dict(REQUIRED, clear=True):
        assert ".env.example" in refusal()


@pytest.mark.long
@pytest.mark.parametrize(
    ("line", "has_master_key", "hint"),
    [
        ("manage.py doctor", True, ""),
        ("manage.py runserver", False, ""),
        ("manage.py web", False, ""),
        ("-m celery -A vertex worker", True, ""),
        ("-m celery -A vertex beat", False, "manage.py listen"),
        ("-m celery -A vertex inspect ping", False, "manage.py doctor"),
    ],
)
def test_real_command_reads_the_file(tmp_path, line, has_master_key, hint):
    """The values are invalid, so the command names each one that it has loaded."""
    (tmp_path / "file").write_text("VERTEX_RATE=fast\nVERTEX_MASTER_KEY=short\n")
    env = base_env() | {"VERTEX_DOTENV": str(tmp_path / "file")}
    ended = subprocess.run([sys.executable, *line.split()], cwd=CHECKOUT, env=env, capture_output=True, text=True)
    assert ("VERTEX_RATE" in ended.stderr, "VERTEX_MASTER_KEY" in ended.stderr) == (True, has_master_key)
    assert hint in ended.stderr
