"""Tests of the offline commands on a whole backup directory."""

import io
import json
import shutil
from pathlib import Path

import pytest
from django.core.management import call_command
from msgspec.structs import replace

from keys.exports.backup import backup_of, seal_to_backup_key
from keys.models import KeyShare
from mpc.wire import encode
from tests.backups import new_backup_key
from tests.keys.corpus import HERE
from tests.vertex.kits.offline import MACHINE, refusal, run, to
from vertex.kits import backups
from vertex.kits.backup_container import BACKUP, parse_content

pytestmark = pytest.mark.check
CHECK = ("check-directory", "files", "--backup-key=backup.key")


@pytest.fixture
def shares(vertex, settings, tmp_path, monkeypatch):
    """Both shares of two keys, whose backups are `files/0.backup` to `files/3.backup`."""
    monkeypatch.chdir(tmp_path)
    settings.VERTEX_BACKUP_PUBLIC_KEY = new_backup_key(Path("backup.key"))
    found = [party.share for names in ("ab", "cd") for party in vertex.keygen(names, 2, "ed25519")]
    Path("files").mkdir()
    Path("files/.0.backup.part").write_text("unfinished")
    for number, share in enumerate(found):
        Path(f"files/{number}.backup").write_text(backup_of(share, "encrypted").text())
    write_list()
    return found


def write_list():
    call_command("backup_list", stdout=(output := io.StringIO()))
    Path("list").write_text(output.getvalue())


def change_first(share, **fields):
    container = backup_of(share, "plaintext")
    content, _ = parse_content(container.body)
    body = seal_to_backup_key(encode(replace(content, share=replace(content.share, **fields))), BACKUP)
    Path("files/0.backup").write_text(replace(container, kind="encrypted", body=body).text())


def test_check_combines_no_shares_and_the_list_has_no_secret(shares, monkeypatch):
    monkeypatch.delattr(backups, "lagrange")
    assert run(*CHECK).startswith("All 4 files are valid.")
    assert run(*CHECK, "--list=list").startswith("All 4 shares that ")
    content, _ = parse_content(backup_of(shares[0], "plaintext").body)
    for secret in (content.share.secret, content.share.chain_code, content.identity):
        assert secret.hex() not in Path("list").read_text()


def give_up(share):
    KeyShare.objects.filter(id=share.id).update(state="superseded")
    write_list()


# Each fault, the start of its line, and whether it shows without the list.
FAULTS = {
    "cut file": (lambda share: Path("files/0.backup").write_text("abc"), "Unreadable: files/0.backup", True),
    "wrong secret": (lambda share: change_first(share, secret=bytes([1] * 32)), "Unreadable: files/0.backup", True),
    "plaintext": (
        lambda share: Path("files/0.backup").write_text(backup_of(share, "plaintext").text()),
        "Unreadable: files/0.backup is not encrypted",
        True,
    ),
    "wrong chain code": (lambda share: change_first(share, chain_code=bytes(32)), "Not the vertex's share: ", False),
    "missing file": (lambda share: Path("files/0.backup").unlink(), "Missing: the share of", False),
    "outdated file": (give_up, "Outdated, or newer than the list: files/0.backup", False),
}


@pytest.mark.parametrize(("spoil", "line", "shows_without_list"), FAULTS.values(), ids=FAULTS)
def test_check_fails_and_names_the_fault(shares, spoil, line, shows_without_list):
    spoil(shares[0])
    assert refusal(*CHECK, "--list=list").startswith(line)
    assert (refusal(*CHECK).startswith(line)) if shows_without_list else "are valid" in run(*CHECK)


def test_empty_or_missing_directory_and_a_wrong_list_fail(shares):
    assert "is not the output of" in refusal(*CHECK, "--list=files/0.backup")
    shutil.rmtree("files")
    assert "can't be read as a directory" in refusal(*CHECK)
    Path("files").mkdir()
    assert "has no backups" in refusal(*CHECK)
    assert refusal(*CHECK, "--list=list").count("Missing: ") == 4


def test_damaged_file_costs_only_its_own_key(shares):
    Path("files/0.backup").write_text("abc")
    opened = run("open-backup", "files", "--backup-key=backup.key", *to(), "--out=sealed")
    assert "NOT included: files/0.backup" in opened
    assert "only 1 of 2 keys were written" in refusal("recover-backups", "sealed", "--key", MACHINE, "--out=out")
    written = json.loads(Path("out", bytes(shares[2].public_key).hex(), "key.json").read_text())
    assert written["chain_code"] == bytes(shares[2].chain_code).hex()


def test_stored_directories_pass_their_check_and_recover_the_key(tmp_path, monkeypatch):
    monkeypatch.chdir(shutil.copytree(HERE / "backups", tmp_path / "backups"))
    checked = run("check-directory", "a", "--backup-key=backup-key.txt", "--list=list-a.json")
    assert checked == "All 1 shares that a had on 2027-01-09 16:55 UTC have a valid file.\n"
    for name in "ab":
        run("open-backup", name, "--backup-key=backup-key.txt", *to(), f"--out=sealed-{name}")
    recovered = run("recover-backups", "sealed-a", "sealed-b", "--key", MACHINE, "--out=out")
    assert "a8611cc543765a1e7cb99974a6fabe696834096a12dc02fadb7074304581b7e8" in recovered
