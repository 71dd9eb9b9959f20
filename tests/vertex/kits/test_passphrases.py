"""A custodian's key with a passphrase, from a file and at a real terminal."""

import os
import subprocess
import sys
from contextlib import suppress

import pytest

from mpc.secret import Secret
from tests.mpc.pairs import flip
from tests.vertex.kits.offline import CORPUS, CUSTODIANS, PASSWORD, frozen, refusal, run
from vertex.kits import passphrases
from vertex.kits.files import SECRET_KEY, block, blocks_at

pytestmark = pytest.mark.long
ENCRYPTED = CORPUS / "custodian-1-encrypted.txt"
COMMAND = [sys.executable, "-c", "import sys; from vertex.kits.command import main; sys.exit(main())"]
WITHOUT_NUM_LOCK = "safe\x1b[F\x1b[B\x1b[6~"  # safe123 on the keypad


def at_terminal(*arguments, typed, redirected=False):
    """Return the status and the output of a command that gets one of `typed` after each prompt."""
    keyboard, terminal = os.openpty()
    streams = {"stdin": terminal, "stderr": terminal, "stdout": subprocess.DEVNULL if redirected else terminal}
    with subprocess.Popen([*COMMAND, *arguments], **streams, text=True, start_new_session=True) as process:
        os.close(terminal)
        for line in typed:
            shown = b""
            while not shown.endswith(b": "):
                shown += os.read(keyboard, 1_000)
            assert b"horse" not in shown
            os.write(keyboard, f"{line}\n".encode())
        output = b""
        with suppress(OSError):  # the command has closed the terminal
            while more := os.read(keyboard, 1_000):
                output += more
    os.close(keyboard)
    return process.returncode, output.decode().replace("\r", "").lstrip()


def test_frozen_key_opens_only_with_its_passphrase(tmp_path):
    given = ("--passphrase-file", tmp_path / "passphrase")
    given[1].write_text(PASSWORD.replace("ü", "u\u0308") + " \r\n", "utf-16")
    assert run("show", "--key", ENCRYPTED, *given) == run("show", "--key", CUSTODIANS[0])
    assert "drill passed" in run("drill", frozen("ed25519").kit, "--key", ENCRYPTED, *given)
    (tmp_path / "key").write_text(block(SECRET_KEY, flip(*blocks_at(ENCRYPTED, SECRET_KEY), 30)))
    assert "is damaged" in refusal("show", "--key", tmp_path / "key", *given)
    given[1].write_text("wrong horse")
    assert "file is intact" in refusal("show", "--key", ENCRYPTED, *given)
    given[1].write_text(" \n")
    assert "must contain a passphrase" in refusal("new", "--key", tmp_path / "new", *given)


def test_new_key_gets_the_passphrase_that_is_typed_twice(tmp_path):
    key = ("--key", tmp_path / "key")
    assert (at_terminal("new", *key, typed=["horse", "horsey"])[0], key[1].exists()) == (1, False)
    status, public = at_terminal("new", *key, typed=["horse", "horse"])
    assert (status, at_terminal("show", *key, typed=["horse"])) == (0, (0, public))
    without = subprocess.run([*COMMAND, "show", *key], input="", capture_output=True, text=True, start_new_session=True)
    assert (without.returncode, "--passphrase-file" in without.stderr) == (1, True)
    plain = ("--key", tmp_path / "plain")
    assert at_terminal("new", *plain, "--no-passphrase", typed=[]) == (0, run("show", *plain))
    status, said = at_terminal("new", "--key", tmp_path / "script", typed=[], redirected=True)
    assert (status, "--no-passphrase" in said, (tmp_path / "script").exists()) == (1, True, False)


def test_existing_key_gets_a_passphrase(tmp_path):
    passphrase, copy = tmp_path / "passphrase", tmp_path / "copy"
    passphrase.write_text("horse")
    assert "has no passphrase" in refusal("show", "--key", CUSTODIANS[0], "--passphrase-file", passphrase)
    run("encrypt", "--key", CUSTODIANS[0], "--out", copy, "--new-passphrase-file", passphrase)
    assert run("show", "--key", copy, "--passphrase-file", passphrase) == run("show", "--key", CUSTODIANS[0])


def test_empty_passphrase_is_refused(tmp_path):
    for command in (("new", "--key"), ("encrypt", "--key", CUSTODIANS[0], "--out")):
        status, said = at_terminal(*command, tmp_path / "key", typed=["", ""])
        assert (status, "the passphrase is empty" in said, list(tmp_path.iterdir())) == (1, True, [])


def test_wrong_passphrase_is_asked_for_again(monkeypatch):
    typed = iter(["wrong", PASSWORD])
    monkeypatch.setattr("getpass.getpass", lambda prompt: next(typed))
    assert run("show", "--key", ENCRYPTED) == run("show", "--key", CUSTODIANS[0])


def test_new_key_without_a_terminal_needs_a_choice_about_its_passphrase(tmp_path):
    assert "--passphrase-file or --no-passphrase" in refusal("new", "--key", tmp_path / "key")
    assert list(tmp_path.iterdir()) == []


def test_encrypting_without_a_terminal_names_only_the_remedy(tmp_path):
    [line] = refusal("encrypt", "--key", CUSTODIANS[0], "--out", tmp_path / "copy").splitlines()
    assert ("--new-passphrase-file" in line, list(tmp_path.iterdir())) == (True, [])


def test_control_characters_are_refused_in_a_new_passphrase(tmp_path):
    key, file = tmp_path / "key", tmp_path / "passphrase"
    file.write_text(WITHOUT_NUM_LOCK)
    assert "control character" in refusal("new", "--key", key, "--passphrase-file", file)
    assert "control character" in refusal(
        "encrypt", "--key", CUSTODIANS[0], "--out", key, "--new-passphrase-file", file
    )
    status, said = at_terminal("new", "--key", key, typed=[WITHOUT_NUM_LOCK])
    assert (status, "Num Lock" in said, key.exists()) == (1, True, False)


def test_control_characters_still_open_an_existing_key(monkeypatch):
    encrypted = passphrases.encrypt(bytes(32), Secret(WITHOUT_NUM_LOCK.encode()))
    monkeypatch.setattr("getpass.getpass", lambda prompt: WITHOUT_NUM_LOCK)
    assert passphrases.decrypt(encrypted, "key", None) == bytes(32)
