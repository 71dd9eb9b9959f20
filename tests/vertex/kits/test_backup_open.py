"""Tests of `backup_open` with backups and keys as people save them."""

import base64
import json
import subprocess
import sys
import textwrap
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from django.core.management import CommandError, call_command

from mpc.sealing import seal, unseal
from tests.saved import pipe_in, saved_forms
from vertex.kits.backup_container import BACKUP, FORMAT, TO_VERTEX, Container

CHECKOUT = Path(__file__).resolve().parents[3]
KEY, VERTEX = X25519PrivateKey.generate(), X25519PrivateKey.generate()
SECRET, BOX = KEY.private_bytes_raw().hex(), VERTEX.public_key().public_bytes_raw().hex()
SHARE = b"the content of a backup" * 9
TEXT = Container(format=FORMAT, kind="encrypted", body=seal(KEY.public_key().public_bytes_raw(), SHARE, BACKUP)).text()
ANSWER = {"key_share": TEXT, "export_type": "encrypted"}


def content_of(printed):
    return unseal(VERTEX, Container.parse(printed.strip()).body[32:], TO_VERTEX)


@pytest.fixture
def run(monkeypatch, capsys, tmp_path):
    def reseal(backup=None, key=None, arguments=("--vertex", BOX)):
        (tmp_path / "key").write_bytes(SECRET.encode() if key is None else key)
        pipe_in(monkeypatch, TEXT.encode() if backup is None else backup)
        call_command("backup_open", "--key", str(tmp_path / "key"), *arguments)
        return content_of(capsys.readouterr().out)

    return reseal


def test_saved_backup_and_key_are_opened(run, tmp_path):
    for text in (TEXT, textwrap.fill(TEXT, 64), json.dumps(TEXT), json.dumps(ANSWER), json.dumps(ANSWER, indent=2)):
        for form, data in saved_forms(f"{text}\n").items():
            assert run(backup=data) == SHARE, form
    for form, data in saved_forms(f"{SECRET}\n").items():
        assert run(key=data) == SHARE, form
    (tmp_path / "backup").write_text(TEXT)
    assert run(backup=b"", arguments=(str(tmp_path / "backup"), "--vertex", f" 0x{BOX.upper()}\r")) == SHARE


CHANGED = base64.b64decode(TEXT)[:-1] + bytes([base64.b64decode(TEXT)[-1] ^ 1])
REFUSED = {
    "no backup": ({"backup": b"\r\n"}, "standard input is empty"),
    "a changed backup": ({"backup": base64.b64encode(CHANGED)}, "wrong key, .* or changed bytes"),
    "a cut backup": ({"backup": TEXT[:-8].encode()}, "not a backup"),
    "a repeated call's answer": ({"backup": b'{"export_type": "encrypted"}'}, "no key_share field"),
    "a cut answer": ({"backup": json.dumps(ANSWER)[:-1].encode()}, "not valid JSON: .* line 1 column"),
    "too large": ({"backup": b"A" * (4 << 20) + b"A"}, "limit of 4,194,304 bytes"),
    "no key": ({"key": b""}, "key is empty"),
    "a short key": ({"key": SECRET[:-2].encode()}, "key is damaged"),
    "no vertex": ({"arguments": ()}, "--vertex is missing"),
    "a short vertex": ({"arguments": ("--vertex", BOX[:-1])}, "--vertex must be 64 hex digits"),
    "a new key over an old one": ({"arguments": ("--new",)}, "not be created: .*File exists"),
}


@pytest.mark.parametrize(("given", "cause"), REFUSED.values(), ids=REFUSED)
def test_refusal_names_the_cause_and_not_the_key(run, given, cause):
    with pytest.raises(CommandError, match=cause) as refused:
        run(**given)
    assert SECRET[:16] not in str(refused.value)


def test_new_key_is_not_written_unencrypted_unless_asked(tmp_path):
    with pytest.raises(CommandError, match=r"passphrase is required.*--no-passphrase"):
        call_command("backup_open", "--new", "--key", str(tmp_path / "key"))
    assert not (tmp_path / "key").exists()


def test_new_key_writes_its_public_key_to_out(tmp_path, capsys):
    key, out = tmp_path / "key", tmp_path / "out"
    call_command("backup_open", "--new", "--no-passphrase", "--key", str(key), "--out", str(out))
    private = X25519PrivateKey.from_private_bytes(bytes.fromhex(key.read_text()))
    assert (out.read_text(), capsys.readouterr().out) == (private.public_key().public_bytes_raw().hex() + "\n", "")
    with pytest.raises(CommandError, match="out"):
        call_command("backup_open", "--new", "--no-passphrase", "--key", str(tmp_path / "other"), "--out", str(out))
    assert not (tmp_path / "other").exists()


def test_new_key_opens_a_backup_only_with_its_passphrase(run, tmp_path, capsys):
    key, right, wrong, out = (tmp_path / name for name in ("new", "right", "wrong", "out"))
    right.write_text("correct horse\n")
    wrong.write_text("battery staple\n")
    call_command("backup_open", "--new", "--key", str(key), "--passphrase-file", str(right))
    public = bytes.fromhex(capsys.readouterr().out)
    backup = tmp_path / "backup"
    backup.write_text(Container(format=FORMAT, kind="encrypted", body=seal(public, SHARE, BACKUP)).text())
    command = ("backup_open", str(backup), "--key", str(key), "--vertex", BOX, "--out", str(out), "--passphrase-file")
    with pytest.raises(CommandError, match=r"passphrase for .* is wrong"):
        call_command(*command, str(wrong))
    call_command(*command, str(right))
    assert content_of(out.read_text()) == SHARE
    with pytest.raises(CommandError, match="is damaged"):
        run(key=key.read_bytes()[:-4])


def test_backup_is_opened_without_settings_and_django(tmp_path):
    (tmp_path / "key").write_text(SECRET)
    code = (
        "import runpy, sys; sys.modules['django'] = None; runpy.run_module('vertex.kits.backup_open', None, '__main__')"
    )
    command = [sys.executable, "-c", code, "--key", tmp_path / "key", "--vertex", BOX]
    done = subprocess.run(command, cwd=CHECKOUT, env={}, input=TEXT.encode("utf-16"), capture_output=True, check=True)
    assert content_of(done.stdout.decode()) == SHARE
