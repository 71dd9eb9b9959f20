"""Tests of a master key that a command prints. tests/cloud has those with sops, a mock KMS and real vertices."""

import shlex
import traceback
from contextlib import suppress
from io import StringIO
from pathlib import Path

import pytest
from django.core.management import call_command

from cluster.peers import wait_until
from keys import vertex_identity
from keys.shares.identities import identity_create, identity_open
from keystore import KeystoreClosed, keystore, master_keys, opening
from node import doctor, worker
from tests.keystore.providers import MASTER, NEW_MASTER
from vertex import environment

KEY = MASTER.hex()


class Command:
    """A shell script that counts its runs."""

    def __init__(self, folder, body):
        self._script, self._runs = folder / "print key", folder / "runs"
        folder.mkdir()
        self.change(body)

    def change(self, body):
        self._script.write_text(f"echo >> {self._runs}\n{body}\n")

    def __str__(self):
        return shlex.join(["sh", str(self._script)])

    @property
    def runs(self):
        return len(self._runs.read_text())


def restart():
    opening._open.cache_clear()
    master_keys.printed_key.cache_clear()


@pytest.fixture
def command(settings, tmp_path):
    made = Command(tmp_path / "command", f"echo {KEY}")
    settings.VERTEX_KEYSTORE = str(tmp_path / "keystore")
    settings.VERTEX_MASTER_KEY, settings.VERTEX_MASTER_KEY_COMMAND = "", str(made)
    return made


def files_of(settings):
    return {path: path.read_bytes() for path in Path(settings.VERTEX_KEYSTORE).rglob("*") if path.is_file()}


def test_every_keystore_opens_with_the_command_and_with_the_plain_key(db, provider, command, settings):
    for name, value in (provider.settings() | {"INSECURE_HTTP": True}).items():
        setattr(settings, name, value)
    vertex_identity.ensure_node()
    runs = command.runs
    command.change("exit 1")
    identity, erased = identity_create(), identity_create()
    keystore().keys.destroy(str(erased.data_key))
    assert (identity_open(identity).public, command.runs) == (bytes(identity.public), runs)

    settings.VERTEX_MASTER_KEY, settings.VERTEX_MASTER_KEY_COMMAND = KEY, ""
    assert identity_open(identity).public == bytes(identity.public)


FAILURES = {
    "refusal": ("exit 3", "sh exited with status 3"),
    "key, then an error": (f"echo {KEY}; exit 1", "status 1"),
    "silence": ("sleep 600", "did not finish within"),
    "key, then silence": (f"echo {KEY}; sleep 600", "did not finish within"),
    "closed output, then silence": (f"echo {KEY}; exec sleep 600 >&-", "did not finish within"),
    "nothing": ("true", "must print only the key"),
    "more than the key": (f"echo key: {KEY}", "must print only the key"),
    "half a key": (f"echo {KEY[:32]}", "must print only the key"),
    "no text": (r"printf '\377\376\377'", "must print only the key"),
    "endless output": (f"yes {KEY}", "printed more than"),
    "wrong key": (f"echo {NEW_MASTER.hex()}", "does not open"),
    "new key each time": ("printf '%064d' $$", "different key each time"),
}


@pytest.mark.parametrize(("body", "message"), FAILURES.values(), ids=FAILURES)
def test_failure_stops_a_starting_worker_and_changes_nothing(db, command, settings, monkeypatch, body, message):
    vertex_identity.ensure_node()
    identity, before = identity_create(), files_of(settings)
    restart()
    command.change(body)
    with monkeypatch.context() as patch:
        patch.setattr(worker, "tune_process", lambda: None)
        patch.setattr(worker.arithmetic_check, "multiplies_correctly", lambda: True)
        if "sleep" in body:
            patch.setattr(master_keys, "TIMEOUT", 0.2)
        with pytest.raises(SystemExit, match=message) as ended:
            worker._worker_init()
    assert type(ended.value.__cause__) is KeystoreClosed
    assert KEY[:32] not in "".join(traceback.format_exception(ended.value))
    assert files_of(settings) == before

    restart()
    command.change(f"echo {KEY}")
    assert identity_open(identity).public == bytes(identity.public)


def test_timeout_also_ends_the_commands_children(command, monkeypatch, tmp_path):
    def time_out_once_started(*_):
        wait_until((tmp_path / "pid").exists, "the child", every=0.01)
        return []

    monkeypatch.setattr("selectors.DefaultSelector.select", time_out_once_started)
    command.change(f"sleep 600 & echo $! > {tmp_path}/new; mv {tmp_path}/new {tmp_path}/pid; wait")
    with pytest.raises(KeystoreClosed, match="did not finish"):
        keystore()
    child = Path(f"/proc/{int((tmp_path / 'pid').read_text())}/cwd")  # a zombie has none either
    wait_until(lambda: not child.exists(), "the child's end", every=0.01)


@pytest.mark.parametrize("case", ["refusal", "nothing", "new key each time"])
def test_failure_at_the_first_start_creates_no_keystore(command, settings, case):
    command.change(FAILURES[case][0])
    with pytest.raises(KeystoreClosed):
        keystore()
    assert not Path(settings.VERTEX_KEYSTORE).exists()


def test_failure_of_the_other_key_closes_the_keystore_too(command, settings):
    settings.VERTEX_MASTER_KEY_OTHER_COMMAND = "/nonexistent/sops decrypt"
    with pytest.raises(KeystoreClosed, match="VERTEX_MASTER_KEY_OTHER_COMMAND failed: can't start /nonexistent/sops"):
        keystore()


def test_rotation_from_one_command_to_another(db, command, settings, tmp_path):
    vertex_identity.ensure_node()
    identity, out = identity_create(), StringIO()
    settings.VERTEX_MASTER_KEY_OTHER_COMMAND = str(command)
    settings.VERTEX_MASTER_KEY_COMMAND = str(Command(tmp_path / "new", f"echo {NEW_MASTER.hex()}"))
    call_command("keystore_check", stdout=out)
    assert "still encrypted with the other master key" in out.getvalue()
    call_command("keystore_rotate", stdout=out)
    settings.VERTEX_MASTER_KEY_OTHER_COMMAND = ""
    assert identity_open(identity).public == bytes(identity.public)


def test_doctor_runs_the_command(db, command):
    vertex_identity.ensure_node()
    assert (list(doctor.CHECKS["keystore"]()), doctor.UNCHECKED["keystore"][0]()) == ([], False)
    restart()
    command.change("exit 3")
    [fault] = doctor.CHECKS["keystore"]()
    assert "VERTEX_MASTER_KEY_COMMAND failed" in fault.what


REFUSED = {
    "both": ({"VERTEX_MASTER_KEY": KEY}, "keep only one"),
    "both others": ({"VERTEX_MASTER_KEY_OTHER": KEY, "VERTEX_MASTER_KEY_OTHER_COMMAND": "a"}, "keep only one"),
    "the key itself": ({"VERTEX_MASTER_KEY_COMMAND": KEY}, "contains a key"),
    "the key as an argument": ({"VERTEX_MASTER_KEY_COMMAND": f"echo 0x{KEY}"}, "contains a key"),
    "a pipe": ({"VERTEX_MASTER_KEY_COMMAND": "aws kms decrypt | base64 -d"}, "no shell"),
    "an open quote": ({"VERTEX_MASTER_KEY_COMMAND": "sops 'a"}, "can't be parsed"),
    "a worker's contradiction": ({"VERTEX_VAULT_URL": "https://vault"}, "VERTEX_KEYSTORE_KIND is not"),
}


@pytest.mark.parametrize(("variables", "message"), REFUSED.values(), ids=REFUSED)
def test_settings_are_refused_without_showing_the_key(variables, message):
    report = environment.read({"VERTEX_MASTER_KEY_COMMAND": "sops decrypt key"} | variables).report()
    assert (message in report, KEY in report) == (True, False)


@pytest.mark.parametrize(
    "body",
    [f"set -x; echo {KEY}", f"printf {KEY[:30]} >&2; sleep 0.05; printf {KEY[30:].upper()} >&2; exit 1"],
    ids=["trace", "in two pieces, before a failure"],
)
def test_key_is_masked_in_the_commands_standard_error(command, capfd, body):
    command.change(f"echo 'sops: a warning' >&2; {body}")
    with suppress(KeystoreClosed):
        keystore()
    logged = capfd.readouterr().err
    assert KEY[:30] not in logged
    assert ("sops: a warning" in logged, "[hidden]" in logged) == (True, True)
