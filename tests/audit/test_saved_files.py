"""Tests of event logs, heads and keys as people save them, and of the difference between forged and unreadable."""

import json
import os
import subprocess
import sys

import pytest
from django.core.management import CommandError, call_command

from audit.chain import EMPTY
from audit.verify import main
from tests.audit.test_exported import CHECKOUT
from tests.audit.test_segment_format import NEWER, STORED
from tests.saved import mailed_forms, pipe_in, saved_forms, unreadable_files

KEY = STORED.with_suffix(".pub")
LOG = '{"format":"vertex-audit-segment/1"}\n' + STORED.read_text()
CHANGED = LOG.replace('"actor":"', '"actor":"x', 1)
HEAD = json.loads(LOG.splitlines()[-1])
ANSWER = {"statement": HEAD["head"], "signature": HEAD["signature"]}


@pytest.fixture
def run(capsys):
    def verify(*arguments):
        code = main([str(each) for each in arguments])
        return code, "".join(capsys.readouterr())

    return verify


@pytest.fixture
def saved(tmp_path):
    def save(data, name="file"):
        (tmp_path / name).write_bytes(data)
        return tmp_path / name

    return save


def test_saved_log_gives_the_same_result_and_a_change_is_still_detected(run, saved, monkeypatch):
    for text, code in ((LOG, 0), (CHANGED, 1)):
        clean = run(saved(text.encode()), "--key", KEY)
        assert clean[0] == code
        for form, data in saved_forms(text).items():
            assert run(saved(data), "--key", KEY) == clean, form
            pipe_in(monkeypatch, data)
            assert run("-", "--key", KEY) == clean, form


def test_log_is_not_verified_without_a_key_or_a_trusted_head(run):
    for arguments in ((), ("--against", STORED), ("--head", f"0:{EMPTY.hex()}")):
        code, printed = run(STORED, *arguments)
        assert (code, "ok:" in printed, "nothing was verified" in printed) == (2, False, True), arguments
    with pytest.raises(CommandError, match="anyone could have written") as refused:
        call_command("audit_verify", file=STORED)
    assert refused.value.returncode == 2


def test_log_is_read_from_a_pipe(run):
    reading, writing = os.pipe()
    os.write(writing, LOG.encode())
    os.close(writing)
    assert run(f"/dev/fd/{reading}", "--key", KEY) == run(STORED, "--key", KEY)
    os.close(reading)


def test_saved_key_gives_the_same_result(run, saved):
    for form, data in saved_forms(KEY.read_text()).items():
        assert run(STORED, "--key", saved(data)) == run(STORED, "--key", KEY), form


@pytest.mark.parametrize("place", ["log", "--key", "--against"])
def test_mailed_file_is_read_or_refused_with_its_cause(run, saved, place):
    text = {"log": LOG, "--key": KEY.read_text(), "--against": json.dumps(ANSWER)}[place]
    for form, (data, cause) in mailed_forms(text).items():
        arguments = {"log": STORED, "--key": KEY, place: saved(data)}
        code, printed = run(arguments.pop("log"), *(each for pair in arguments.items() for each in pair))
        assert code == 0 or (code, cause in printed) == (2, True), (form, printed)


def test_saved_heads_still_reveal_a_cut(run, saved):
    cut = saved("\n".join(LOG.splitlines()[:3]).encode(), "cut")
    for text in (LOG, json.dumps(ANSWER), json.dumps(ANSWER) * 2, f"{json.dumps(ANSWER, indent=2)}\n" * 2):
        for form, data in saved_forms(text).items():
            assert run(STORED, "--against", saved(data), "--key", KEY)[0] == 0, form
            code, printed = run(cut, "--against", saved(data))
            assert (code, "event 3: is no longer there" in printed) == (1, True), form


def test_half_an_answer_among_the_heads_is_not_skipped(run, saved):
    code, printed = run(STORED, "--against", saved(f'{json.dumps(ANSWER)}\n\n{{"statement":\n'.encode()))
    assert (code, "line 3: not an exported head" in printed) == (2, True)


def test_noted_head_may_have_spaces_and_capitals(run):
    digest = json.loads(HEAD["head"])["hash"]
    assert run(STORED, "--head", f" 5 : 0x{digest.upper()}\r")[0] == 0
    assert run(STORED, "--head", f"0_5:{digest}")[0] == 2


def test_unreadable_log_is_neither_intact_nor_forged(run, tmp_path):
    for path, cause in (unreadable_files(tmp_path) | {KEY: "is not an exported event log"}).items():
        for files in ([path], [STORED, path]):
            code, printed = run(*files)
            assert code == 2, printed
            assert all(part in printed for part in (str(path), cause, "nothing was verified")), printed
        with pytest.raises(CommandError, match=cause) as refused:
            call_command("audit_verify", file=path)
        assert refused.value.returncode == 2


@pytest.mark.parametrize("junk", [b"\xff\n", b"\0\n", b"x" * 300_000, b"<html>\n", NEWER], ids=lambda junk: junk[:6])
def test_junk_does_not_hide_a_changed_event(run, saved, junk):
    code, printed = run(saved(CHANGED.encode() + junk))
    assert (code, "event 1: was changed" in printed) == (1, True)


def test_line_that_is_no_json_leaves_the_log_unverified(run, saved):
    wrapped = "".join(f"{line[at : at + 120]}\n" for line in LOG.splitlines() for at in range(0, len(line), 120))
    for data, line in (
        (b"Container a Running\n" + LOG.encode(), 1),
        (wrapped.encode(), 2),
        (LOG[:-50].encode(), 7),
        (LOG.encode() + b"\x1a", 8),
        (LOG.encode() + LOG.encode("utf-16"), 8),
        (LOG.encode().replace(b"actor", b"act\0r"), 2),
        (LOG.replace('"seq":2,', '"seq":2').encode(), 3),
    ):
        code, printed = run(saved(data), "--key", KEY)
        assert (code, f"line {line} " in printed, "NOT verified" in printed) == (2, True, True), printed


def test_forgery_is_found_behind_a_line_that_is_no_json(run, saved):
    lines = LOG.splitlines()
    for forged, finding in (
        (CHANGED.splitlines(), "event 1: was changed"),
        (lines[:3] + lines[4:], "event 3: is missing"),
        (lines[:3] + lines[6:], "event 3: is no longer there"),
        ([lines[1][:50], lines[2], lines[3].replace('"actor":"', '"actor":"x')], "event 3: was changed"),
        ([*lines[:6], lines[6].replace('"signature":"30', '"signature":"31'), "end"], "is not signed by this key"),
    ):
        code, printed = run(saved("\n".join(["Container a Running", *forged]).encode()), "--key", KEY)
        assert (code, finding in printed) == (1, True), printed


def test_option_with_an_empty_file_name_is_named(run):
    for option in ("--key", "--against", "--witness-key"):
        code, printed = run(STORED, option, "")
        assert (code, f"{option} has no file" in printed) == (2, True)
    with pytest.raises(CommandError, match="--pubkey has no file"):
        call_command("audit_verify", "--pubkey", "", file=STORED)


def test_line_past_the_limit_is_named(run, saved):
    code, printed = run(saved(LOG.encode() + b"x" * 262_145))
    assert (code, "line 8 is longer than the limit of 262,144 characters" in printed) == (2, True)


def test_missing_package_is_not_reported_as_a_forgery():
    code = "import runpy, sys; sys.modules['fido2'] = None; runpy.run_module('audit.verify', run_name='__main__')"
    done = subprocess.run([sys.executable, "-c", code, STORED], cwd=CHECKOUT, capture_output=True, text=True)
    assert (done.returncode, "pip install cryptography fido2 msgspec" in done.stderr) == (2, True)
