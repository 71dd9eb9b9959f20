"""Tests of proofs of moves as people save them, and of the difference between forged and unreadable."""

import json
import subprocess
import sys
from pathlib import Path

import pytest
from django.core.management import CommandError, call_command

from tests.reshare.test_proof_format import STORED
from tests.saved import mailed_forms, pipe_in, saved_forms, unreadable_files

CHECKOUT = Path(__file__).resolve().parents[2]
PROOF = STORED.read_text()
CHANGED = PROOF.replace('"threshold": 2', '"threshold": 3')
SOUND = "only the cards are missing"


@pytest.fixture
def run(capsys, tmp_path):
    def verify(proof, *more):
        if isinstance(proof, bytes):
            (tmp_path / "proof").write_bytes(proof)
            proof = tmp_path / "proof"
        try:
            call_command("verify_moves", proof, *more)
        except CommandError as error:
            # No vertex has signed this proof, so it has no cards. Its best result is that only they are missing.
            code = SOUND if str(error).startswith("no company was verified") else error.returncode
            return code, capsys.readouterr().out + str(error)
        pytest.fail("a proof passed without cards")

    return verify


def test_saved_proof_gives_the_same_result_and_a_change_is_still_detected(run, monkeypatch):
    clean = run(STORED)
    assert clean[0] == SOUND
    for form, data in saved_forms(PROOF).items():
        assert run(data) == clean, form
        pipe_in(monkeypatch, data)
        assert run("-") == clean, form
    for form, data in saved_forms(CHANGED).items():
        code, printed = run(data)
        assert (code, "old or new parties" in printed) == (1, True), form


def test_mailed_proof_is_refused_with_its_cause(run):
    for form, (data, cause) in mailed_forms(PROOF).items():
        code, printed = run(data)
        assert (code, cause in printed) == (2, True), (form, printed)


def test_proofs_that_cannot_be_joined_are_read_from_several_files(run, tmp_path):
    first, second, changed = (tmp_path / name for name in ("first", "second", "changed"))
    first.write_text(PROOF.rstrip())
    second.write_bytes(PROOF.encode("utf-16"))
    changed.write_text(PROOF.replace('"name": "', '"name": "not shown: '))
    assert run(first, second) == run(STORED)
    code, printed = run(first, changed)
    assert (code, f"{changed} failed verification" in printed) == (1, True)
    code, printed = run((PROOF.rstrip() + PROOF).encode())
    assert (code, "joined without a line break" in printed) == (2, True)


def test_error_counts_blank_lines_too(run):
    assert "line 4: " in run(b"\n\n" + CHANGED.encode())[1]


def test_unreadable_proof_is_neither_correct_nor_forged(run, tmp_path):
    for path, cause in unreadable_files(tmp_path).items():
        code, printed = run(path)
        assert code == 2, printed
        assert all(part in printed for part in (str(path), cause, "nothing was verified")), printed


def test_junk_in_a_proof_fails_the_check(run):
    for data in (b"<html>\n" + CHANGED.encode(), CHANGED.encode() + b"\xff\n", PROOF.encode() + b"[" * 100_000):
        assert run(data)[0] == 1
    assert run(CHANGED.encode() + b'{"format": "vertex-moves/3"}\n')[0] == 1


def test_line_that_is_no_json_leaves_the_proof_unverified(run):
    for data, line in (
        (b"Container a Running\n" + PROOF.encode(), 1),
        (f"{PROOF[:120]}\n{PROOF[120:]}".encode(), 1),
        (PROOF[:-120].encode(), 2),
        (PROOF.encode() + PROOF.encode("utf-16"), 3),
    ):
        code, printed = run(data)
        assert (code, f"line {line} " in printed, "proof was NOT verified" in printed) == (2, True, True), printed
    assert run(b"Container a Running\n" + PROOF.replace('"name": "', '"name": "not shown: ').encode())[0] == 1


def test_repeated_move_hides_no_key_that_operators_were_not_shown(run):
    renamed = PROOF.replace('"name": "', '"name": "not shown: ')
    code, printed = run((renamed + PROOF).encode())
    assert (code, "not exactly the keys" in printed) == (1, True)
    assert run((PROOF + PROOF).encode()) == run(STORED)


def test_unsigned_text_adds_no_line_to_the_result(run):
    code, printed = run(PROOF.replace('"decided_by": "admin"', f'"decided_by": {json.dumps("a" + chr(10))}').encode())
    assert (code, r"one operator (a\n) approved" in printed) == (SOUND, True)


def test_proof_is_checked_without_settings_and_django():
    code = "import runpy, sys; sys.modules['django'] = None; runpy.run_module('reshare.verify_moves', None, '__main__')"
    command = [sys.executable, "-c", code, STORED, "--no-color", "-v", "0"]
    done = subprocess.run(command, cwd=CHECKOUT, env={}, capture_output=True, text=True)
    assert (done.returncode, "no company was verified" in done.stderr) == (1, True)
    assert "If the parties are real, 1 of 1 keys have moved" in done.stdout
