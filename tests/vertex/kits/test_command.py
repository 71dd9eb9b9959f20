"""Tests of `vertex kit` with the corpus's kits: right use, and each wrong, damaged, mixed or oversized file."""

import errno
import json
import os
import shutil
from datetime import UTC, date, datetime
from functools import cache
from pathlib import Path

import pytest

from mpc.kit.parts import MAX_KIT_BYTES
from mpc.kit.recovery import DatedDrill, Drill, check_dated_drill, check_drill
from mpc.schemes import SCHEMES
from mpc.wire import decode
from tests.saved import saved_forms
from tests.vertex.kits.offline import (
    CHAIN_CODE,
    CORPUS,
    CUSTODIANS,
    MACHINE,
    SECRET,
    contents,
    frozen,
    refusal,
    run,
    shown,
    to,
)
from vertex.kits import custodians, files, verifying
from vertex.kits.days import day_of
from vertex.kits.files import CHALLENGE, DRILL, KIT, PIECE, SECRET_KEY, block, blocks_at, blocks_in

pytestmark = pytest.mark.long

ECDSA, TAPROOT = frozen("ecdsa"), frozen("bip340")
ONE, TWO, THIRD = (shown(key)[1] for key in (*CUSTODIANS, MACHINE))
TO = " ".join(to())
EXPECTED = f"--public-key {ECDSA.name} --custodian {ONE} --custodian {TWO} --threshold 2"
RECOVER = "--key machine.txt --out out --piece pieces-1.txt"
TEXT, [DATA] = ECDSA.kit.read_text(), blocks_at(ECDSA.kit, KIT)
verified = cache(verifying.verified)


@pytest.fixture(autouse=True)
def _in_a_copy_of_the_corpus(tmp_path, monkeypatch):
    shutil.copytree(CORPUS, tmp_path, dirs_exist_ok=True)
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(verifying, "verified", verified)
    Path("all").write_text("".join(frozen(scheme).kit.read_text().strip() for scheme in SCHEMES))


def ok(line):
    return run(*line.split())


def changed(data, index):
    return data[:index] + bytes([data[index] ^ 1]) + data[index + 1 :]


def test_frozen_kits_give_their_keys_in_private_files():
    Path("list").write_text("\n".join(frozen(scheme).name for scheme in SCHEMES))
    assert ok(f"verify all --public-keys list {EXPECTED}").endswith("Kits verified: 3\n")
    ok(f"open all --key custodian-2.txt {TO} --out two")
    ok(f"recover all all {RECOVER} --piece two")
    assert len(os.listdir("out")) == 3
    for scheme in SCHEMES:
        key = json.loads(Path("out", frozen(scheme).name, "key.json").read_text())
        private_key = SECRET.hex() + (frozen(scheme).name if scheme == "ed25519" else "")
        assert (key["scheme"], key["private_key"], key["chain_code"]) == (scheme, private_key, CHAIN_CODE.hex())
    modes = {(path.is_dir(), path.stat().st_mode & 0o777) for path in (Path("out"), *Path("out").rglob("*"))}
    assert modes == {(True, 0o700), (False, 0o600)}


def test_only_named_keys_are_opened_and_recovered():
    ok(f"open all --key custodian-2.txt {TO} --out two --public-key {TAPROOT.name}")
    assert len(list(blocks_at(Path("two"), PIECE))) == 1
    assert "and got 1" in refusal(*f"recover all {RECOVER} --piece two".split())
    assert ok(f"recover all {RECOVER} --piece two --public-key {TAPROOT.name}").count("skipped") == 2
    assert os.listdir("out") == [TAPROOT.name]


def test_both_forms_of_a_drill_give_proofs_that_a_vertex_counts():
    ok("drill ecdsa.txt --key custodian-1.txt --out 1")
    ok("open ecdsa.txt --drill --key custodian-2.txt --out 2")
    for name in "12":
        check_dated_drill(verified(DATA).header, dated := decode(DatedDrill, *blocks_at(Path(name), DRILL)))
        assert (dated.drill.number, abs(day_of(dated) - datetime.now(UTC).date()).days <= 1) == (int(name), True)


def test_frozen_drills_are_valid():
    [dated], [undated] = (blocks_at(CORPUS / name, DRILL) for name in ("drill-dated.txt", "drill-undated.txt"))
    check_drill(verified(DATA).header, decode(Drill, undated))
    check_dated_drill(verified(DATA).header, decode(DatedDrill, dated))
    assert day_of(decode(DatedDrill, dated)) == date(2026, 12, 31)


def test_new_key_answers_a_challenge():
    printed = ok("new --key new --no-passphrase")
    code = custodians.new_code()
    Path("challenge").write_text(custodians.challenge(custodians.parse_public(printed), code))
    assert ok("answer challenge --key new") == f"{code}\n"
    assert os.stat("new").st_mode & 0o777 == 0o600


@pytest.mark.parametrize("form", saved_forms(""))
def test_saved_files_give_the_same_key(form):
    Path("list").write_text(f"0x{TAPROOT.name.upper()}\n")
    Path("public").write_text(ok("show --key machine.txt"))
    for path in Path().iterdir():
        path.write_bytes(saved_forms(path.read_text())[form])
    typed = THIRD.upper().replace("-", " ")
    run("open", "bip340.txt", "--key=custodian-2.txt", "--to=public", "--out=two", "--fingerprint", typed)
    ok(f"recover all {RECOVER} --piece two --public-keys list")
    assert Path("out", TAPROOT.name, "key.json").read_text().count(SECRET.hex()) == 1


def test_notes_and_text_around_a_block_are_not_data():
    text = block(KIT, b"data", name="x\n-----END VERTEX KIT-----\nAAAA\u2028AAAA")
    assert list(blocks_in(f"Dear Ann,\n{text}Bob", KIT, "mail")) == [b"data"]


SEALED = next(blocks_at(CORPUS / "pieces-1.txt", PIECE))
VERIFY_BAD, OPEN = f"verify bad {EXPECTED}", "open ecdsa.txt --key custodian-1.txt"
DRILL_IT = "drill ecdsa.txt --key custodian-1.txt --out out"
ECDSA_EXPORT = json.dumps({"private_key": "77" * 32, "chain_code": "00" * 32})
# The command, the cause, and the text of the file `bad`.
REFUSED = {
    "absent": (f"verify absent {EXPECTED}", "No such file", ""),
    "empty": (VERIFY_BAD, "bad contains no kit", ""),
    "binary": (VERIFY_BAD, "is not UTF-8 text", "\0"),
    "cut off": (VERIFY_BAD, "line 1 is cut off", TEXT[:999]),
    "cut off before another kit": (VERIFY_BAD, "line 1 is cut off", TEXT[:999] + TEXT),
    "beginning lost": (VERIFY_BAD, "missing its BEGIN line", TEXT + TEXT[9:]),
    "not base64": (VERIFY_BAD, "not base64", TEXT[:999] + "é" + TEXT[999:]),
    "lines lost": (VERIFY_BAD, "kit 1 in bad is damaged", block(KIT, DATA[:999] + DATA[1056:])),
    "changed part": (VERIFY_BAD, "kit 2 in bad is damaged: a part was", TEXT + block(KIT, changed(DATA, 9999))),
    "changed chain code": (VERIFY_BAD, "chain code was changed", block(KIT, changed(DATA, len(DATA) - 1))),
    "oversized": (VERIFY_BAD, "larger than the limit", block(KIT, bytes(MAX_KIT_BYTES + 3))),
    "key as kit": (f"verify machine.txt {EXPECTED}", "has a secret key, but a kit is needed here. If it has left", ""),
    "unexpected key": (f"verify all {EXPECTED}", "kit 2 in all is for a key that you did not list", ""),
    "missing kit": (f"verify ecdsa.txt {EXPECTED} --public-keys bad", "no kit for key 1 of bad", SECRET.hex()),
    "no expected key": (f"verify all --custodian {ONE} --threshold 2", "--public-keys is required", ""),
    "empty list": (f"{OPEN} {TO} --out out --public-keys bad", "bad is empty", "\n"),
    "address": (f"{VERIFY_BAD} --public-key 0x{'ab' * 20}", "key 2 of --public-key is not a public key", TEXT),
    "unexpected custodian": (VERIFY_BAD.replace(TWO, ONE), f"did not list: {TWO}", TEXT),
    "missing custodian": (f"{VERIFY_BAD} --custodian {to()[1]}", f"include the custodian {THIRD}", TEXT),
    "other threshold": (VERIFY_BAD[:-1] + "1", "of 2, not 1", TEXT),
    "drill with another threshold": (f"{DRILL_IT} {EXPECTED[:-1]}1", "of 2, not 1", ""),
    "drill with a stranger": (f"{DRILL_IT} {EXPECTED.replace(TWO, THIRD)}", f"did not list: {TWO}", ""),
    "drill with half the facts": (f"{DRILL_IT} {EXPECTED.rpartition(' --')[0]}", "--threshold and one --custodian", ""),
    "no custodian": ("drill all --key machine.txt --out out", "belongs to no custodian", ""),
    "late fault": ("drill ecdsa.txt bad --key custodian-1.txt --out out", "cut off", TEXT[:999]),
    "damaged key": ("show --key bad", "is damaged", block(SECRET_KEY, changed(*blocks_at(MACHINE, SECRET_KEY), 5))),
    "two keys": ("show --key bad", "several secret keys", MACHINE.read_text() * 2),
    "existing key": ("new --key machine.txt", "File exists", ""),
    "standard output": ("new --key - --no-passphrase", "never written to standard output", ""),
    "piece as challenge": ("answer bad --key machine.txt", "the challenge is damaged", block(CHALLENGE, SEALED)),
    "no fingerprint": (f"{OPEN} --to {to()[1]} --out out", "--fingerprint are required", ""),
    "short fingerprint": (f"{OPEN} {TO.replace(THIRD, THIRD[:9])} --out out", "eight groups", ""),
    "other fingerprint": (f"{OPEN} {TO.replace(THIRD, ONE)} --out out", "doesn't match this fingerprint", ""),
    "mistyped machine": (f"{OPEN} {TO} --to bad --out out", "mistyped", to()[1][:-8] + "0" * 8),
    "secret as machine": (f"{OPEN} {TO} --to machine.txt --out out", "must stay offline", ""),
    "drill to a machine": (f"{OPEN} {TO} --drill", "omit either --drill", ""),
    "one piece twice": (f"recover all {RECOVER} --piece pieces-1.txt", "2 different custodians, and got 1", ""),
    "mixed kits": (f"recover ecdsa.txt {RECOVER}", "in pieces-1.txt belongs to another kit", ""),
    "other machine": (f"recover all {RECOVER} --key custodian-1.txt", f"sealed to the key {ONE}", ""),
    "damaged piece": (f"recover all {RECOVER} --piece bad", "bad is damaged", block(PIECE, changed(SEALED, 50))),
    "drill as piece": (f"recover all {RECOVER} --piece bad", "has a drill, but a piece", block(DRILL, b"x")),
    "existing folder": (f"recover all {RECOVER} --out .", "File exists", ""),
    "hardened path": (f"recover all {RECOVER} --path m/44h", "can't be hardened", ""),
    "superscript": (f"recover all {RECOVER} --password-file bad", "wallets normalise", "Tresor²"),
    "separate accent": (f"recover all {RECOVER} --password-file bad", "wallets normalise", "Tu\u0308r"),
    "other scheme": ("convert bad --scheme ed25519 --out out", "check --scheme", ECDSA_EXPORT),
    "empty password": (f"recover all {RECOVER} --password-file bad", "must contain a password", "\n"),
}


@pytest.mark.parametrize("name", REFUSED)
def test_refusal_names_the_cause_and_changes_no_file(name):
    line, cause, text = REFUSED[name]
    Path("bad").write_text(text, "utf-8")
    before = contents(Path())
    assert cause in refusal(*line.split())
    assert contents(Path()) == before


@pytest.mark.parametrize(
    ("line", "room"), [("new --key out --no-passphrase", 0), (f"recover all {RECOVER} --piece two", 9)]
)
def test_full_disk_leaves_no_file(line, room, monkeypatch):
    ok(f"open all --key custodian-2.txt {TO} --out two")
    left = iter(range(room))

    def fsync(_):
        if next(left, None) is None:
            raise OSError(errno.ENOSPC, "No space left on device")

    monkeypatch.setattr(os, "fsync", fsync)
    assert "No space left" in refusal(*line.split())
    assert not Path("out").exists()


def test_disk_without_modes_takes_sealed_pieces_but_no_secret(monkeypatch):
    monkeypatch.setattr(os, "fstat", lambda _: os.stat_result((0o100755, *[0] * 9)))
    assert "mode 0600" in refusal("new", "--key", "out", "--no-passphrase")
    assert "Take out to" in ok(f"{OPEN} {TO} --out out")


def test_block_that_a_mail_has_quoted_is_read():
    quoted = "".join(f"> > {line}\n" for line in files.block(files.KIT, bytes(200), key="k").splitlines())
    assert list(files.blocks_in(quoted, files.KIT, "mail")) == [bytes(200)]
