"""Tests in which a vertex's backups of shares are checked and combined offline."""

import json
from itertools import combinations
from pathlib import Path

import pytest
from msgspec.structs import replace

from mpc.identity import encode_keygen_id
from mpc.schemes import SCHEMES
from mpc.secret import Secret
from mpc.wire import encode
from tests.backups import export, new_backup_key
from tests.vertex.kits.offline import MACHINE, contents, refusal, run, to
from vertex.kits.backup_container import Container, parse_content
from vertex.kits.files import SHARE, block
from vertex.kits.passphrases import encrypt

pytestmark = pytest.mark.check


@pytest.fixture
def back_up(vertex, settings, tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)

    def save(party, name, mode="plaintext"):
        settings.VERTEX_BACKUP, settings.VERTEX_BACKUP_PUBLIC_KEY = mode, new_backup_key(Path(f"{name}.key"))
        answer = export(vertex, party)
        Path(name).write_text(json.dumps(answer), "utf-16")
        return Container.parse(answer["key_share"])

    return save


@pytest.mark.parametrize("scheme", SCHEMES)
def test_any_two_backups_give_the_key(vertex, back_up, scheme):
    a, b, c = vertex.keygen("abc", 2, scheme)
    back_up(a, "a")
    back_up(b, "b", "encrypted")
    back_up(c, "c", "encrypted")
    name = SCHEMES[scheme].external_key(bytes(a.share.public_key)).hex()
    printed = run("check-backup", "b", "--backup-key=c.key", "--backup-key=b.key")
    assert printed.startswith(f"b: {scheme} key {name}, generation 1 ")
    assert f"party {encode_keygen_id(b.identity)}, threshold 2 of 3" in printed
    run("open-backup", "c", "--backup-key=c.key", *to(), "--out=sealed")
    for number, pair in enumerate(combinations(("a", "b", "sealed"), 2)):
        run("recover-backups", *pair, "--backup-key=b.key", "--key", MACHINE, "--out", number)
    assert json.loads(Path("0", name, "key.json").read_text())["chain_code"] == bytes(a.share.chain_code).hex()
    assert contents(Path("0")) == contents(Path("1")) == contents(Path("2"))


def test_backup_key_with_a_passphrase_opens_a_backup(vertex, back_up):
    a, _ = vertex.keygen("ab", 2, "ed25519")
    back_up(a, "a", "encrypted")
    Path("words").write_text("correct horse")
    Path("a.key").write_text(encrypt(bytes.fromhex(Path("a.key").read_text()), Secret(b"correct horse")).hex())
    assert "threshold 2 of 2" in run("check-backup", "a", "--backup-key=a.key", "--backup-passphrase-file=words")


def test_refusal_of_backups_names_the_cause(vertex, back_up):
    a, b, c = vertex.keygen("abc", 2, "ed25519")
    back_up(a, "a")
    back_up(c, "c", "encrypted")
    container = back_up(b, "b")
    content, _ = parse_content(container.body)
    for name, other in {
        "later": replace(content, generation=2, share=replace(content.share, gid=bytes(32))),
        "code": replace(content, share=replace(content.share, chain_code=bytes(32))),
        "secret": replace(content, share=replace(content.share, secret=bytes([1] * 32))),
        "identity": replace(content, identity=bytes(32)),
    }.items():
        Path(name).write_text(replace(container, body=encode(other)).text())
    Path("resealed").write_text(replace(container, kind="vertex").text())
    Path("cut").write_text(container.text()[:-8])
    run("open-backup", "b", *to(), "--out=sealed")
    for given, cause in {
        "a": "from 2 different parties",
        "later": "different generations",
        "code": "chain codes differ",
        "secret": "its public share",
        "identity": "identity key does not belong",
        "resealed": "sealed to one vertex",
        "cut": "cut: not a backup",
        "c": "c is encrypted: pass its key",
        "c --backup-key=b.key": "another backup key",
        f"c --backup-key={MACHINE}": "is a custodian's",
        "sealed": "machine's key with --key",
    }.items():
        assert cause in refusal("recover-backups", "a", *given.split(), "--out=out"), given
    assert "Not used: cut: " in run("recover-backups", "cut", "a", "b", "--out=spare")
    Path("joined").write_text(block(SHARE, bytes(99)) + Path("sealed").read_text())
    assert "Not used: joined is damaged" in run("recover-backups", "a", "joined", "--key", MACHINE, "--out=both")
    assert "different generation: later: " in run("recover-backups", "later", "a", "b", "--out=out")
