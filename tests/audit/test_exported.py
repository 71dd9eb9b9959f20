"""Tests of `audit.verify`, which checks an exported event log without Django or a database. It must name the first bad
event, and no content of the file may cause a traceback.
"""

import json
import subprocess
import sys
from collections.abc import Callable
from io import StringIO
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric import ec, ed25519
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from django.core.management import CommandError, call_command

from audit import verify as offline
from audit.files import SEGMENT_HEADER
from audit.models import AuditHead, Event
from audit.services import head_sign
from keys.audit_head import head_data
from tests.audit.logged import PEM, peer_head_line, sign, verify

pytestmark = pytest.mark.long

CHECKOUT = Path(__file__).resolve().parents[2]
Lines = list[str]


@pytest.fixture
def exported(events: list[Event], tmp_path: Path) -> Path:
    head_sign(vertex="a", sign=sign)
    out = StringIO()
    call_command("audit_export", stdout=out)
    path = tmp_path / "log.jsonl"
    path.write_text(out.getvalue())
    (tmp_path / "key.pem").write_bytes(PEM)
    return path


def run(*arguments: object) -> int:
    return offline.main([str(each) for each in arguments])


def test_verifier_runs_without_django_and_environment(exported: Path) -> None:
    """Run the verifier in a process without environment variables. It must not import Django."""
    code = (
        "import sys; from audit.verify import main; code = main(sys.argv[1:]);"
        "sys.exit(code or any(name.split('.')[0] == 'django' for name in sys.modules))"
    )
    key = exported.with_name("key.pem")
    for command in (["-c", code], ["-m", "audit.verify"]):
        done = subprocess.run(
            [sys.executable, *command, str(exported), "--key", str(key)],
            cwd=CHECKOUT,
            env={},
            capture_output=True,
            text=True,
            check=False,
        )
        assert (done.returncode, done.stderr) == (0, "")
        assert done.stdout.startswith("ok: 5 events, head ")


def swap(lines: Lines) -> Lines:
    return [lines[0], lines[2], lines[1], *lines[3:]]


def replaced(old: str, new: str) -> Callable[[Lines], Lines]:
    return lambda lines: [line.replace(old, new) for line in lines]


# For each case: how the file is damaged, and how the reported error begins. The file has five events and their head.
DAMAGES: dict[str, tuple[Callable[[Lines], Lines], str]] = {
    "changed": (replaced('"n":3', '"n":4'), "event 3: was changed"),
    "event deleted": (lambda lines: lines[:1] + lines[2:], "event 2: is missing"),
    "first event deleted": (lambda lines: lines[1:], "event 1: is missing"),
    "event repeated": (lambda lines: lines[:2] + lines[1:], "event 3: is missing: found event 2"),
    "events swapped": (swap, "event 2: is missing"),
    "two logs in one": (lambda lines: lines + lines, "event 6: is missing: found event 1"),
    "tail cut": (lambda lines: lines[:3] + lines[5:], "event 4: is no longer there"),
    "tail and head cut": (lambda lines: lines[:3], "event 3: no signed head follows"),
    "head deleted": (lambda lines: lines[:5], "event 5: no signed head follows"),
    "head only": (lambda lines: lines[5:], "event 1: is no longer there"),
    "only a format": (lambda lines: [SEGMENT_HEADER], "event 1: is missing: the file"),
    "a foreign line": (lambda lines: [*lines, "{}"], "event 6: can't be read: line 7: not an exported event"),
    "a head's vertex changed": (
        replaced(r"\"vertex\":\"a\"", r"\"vertex\":\"b\""),
        "event 5: the head signed by 'b' is not signed by this key",
    ),
    "a head's number changed": (
        replaced(r"\"seq\":5", r"\"seq\":4"),
        "event 4: its hash differs from that in the head signed by 'a'",
    ),
    "a head's signature changed": (
        replaced('"signature":"30', '"signature":"31'),
        "event 5: the head signed by 'a' is not signed by this key",
    ),
}
# For each case: how the file is damaged, the first line that can't be read, and what is wrong with it.
UNREADABLE: dict[str, tuple[Callable[[Lines], Lines], int, str]] = {
    "not an object": (lambda lines: [lines[0], "[7]", *lines[2:]], 2, "not an exported event"),
    "number is a boolean": (replaced('"seq":3', '"seq":true'), 3, "not an exported event"),
    "an infinite number": (replaced('"seq":3', '"seq":1e999'), 3, "not an exported event"),
    "a number of many digits": (replaced('"seq":3', '"seq":' + "9" * 9000), 3, "not an exported event"),
    "a time out of range": (
        lambda lines: [lines[0].replace(lines[0].split('"time":"')[1][:32], "0001-01-01T00:00:00.000000+14:00")],
        1,
        "not an exported event",
    ),
    "nested too deeply": (
        replaced('"data":{', '"data":{"x":' + "[" * 9000 + "]" * 9000 + ","),
        1,
        "not an exported event",
    ),
    "not canonical": (replaced('"n":1', '"n": 1'), 1, "not an exported event in canonical form"),
    "a field twice": (replaced('"seq":1', '"seq":1,"seq":1'), 1, "not an exported event in canonical form"),
    "not ASCII": (lambda lines: [lines[0].replace("thing", "thing\u00e9")], 1, "not ASCII text"),
    "an empty head": (lambda lines: [*lines[:5], '{"head":"{}","signature":""}'], 6, "not an exported head"),
    "a head not canonical": (
        replaced('"signature":"30', '"signature": "30'),
        6,
        "not an exported head in canonical form",
    ),
}
for name, (damage, line, why) in UNREADABLE.items():
    DAMAGES[name] = damage, f"event {line}: can't be read: line {line}: {why}"


@pytest.mark.parametrize("name", DAMAGES)
def test_damaged_export_is_refused_with_its_first_bad_event(
    exported: Path, capsys: pytest.CaptureFixture[str], name: str
) -> None:
    damage, message = DAMAGES[name]
    lines = exported.read_text().splitlines()
    key = exported.with_name("key.pem")
    assert run(exported, "--key", key) == 0
    changed = damage(list(lines))
    assert changed != lines
    exported.write_bytes("".join(f"{line}\n" for line in changed).encode())
    capsys.readouterr()
    assert run(exported, "--key", key) == 1
    printed = capsys.readouterr()
    assert printed.err.startswith(f"the audit log failed the check: {message}")
    assert printed.out == ""
    with pytest.raises(CommandError) as refused:
        verify(file=exported, pubkey=key)
    assert str(refused.value) == printed.err.removesuffix("\n"), "manage.py reports the same error"


def test_changed_byte_of_an_export_is_detected(exported: Path) -> None:
    """Flip one bit in every fifth byte of an event, and in every ninth byte of the signed head. The verifier must
    refuse each file.
    """
    whole = exported.read_bytes()
    start = whole.index(b"\n", whole.index(b"\n") + 1) + 1
    places = [*range(start, whole.index(b"\n", start), 5), *range(whole.index(b'{"head"'), len(whole) - 1, 9)]
    key = exported.with_name("key.pem")
    for at in places:
        changed = whole[:at] + bytes([whole[at] ^ 1]) + whole[at + 1 :]
        exported.write_bytes(changed)
        try:
            json.loads(b"[%b]" % b",".join(changed.splitlines()))
            status = 1
        except ValueError:
            status = 2
        assert run(exported, "--key", key) == status, f"byte {at}"


def pem_of(key: ec.EllipticCurvePrivateKey | ed25519.Ed25519PrivateKey) -> bytes:
    return key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)


@pytest.mark.parametrize(
    ("arguments", "message"),
    [
        pytest.param(["absent.jsonl"], "No such file", id="no file"),
        pytest.param(["."], "Is a directory", id="a directory"),
        pytest.param(["log.jsonl", "--key", "absent.pem"], "absent.pem can't be read", id="no key file"),
        pytest.param(["log.jsonl", "--key", "log.jsonl"], "not a public key in PEM", id="key is not PEM"),
        pytest.param(["log.jsonl", "--key", "other.pem"], "not a public key on P-256", id="key of another kind"),
        pytest.param(["log.jsonl", "--key", "p384.pem"], "not a public key on P-256", id="key on another curve"),
        pytest.param(["log.jsonl", "--head", "5"], "--head must be SEQ:HASH", id="head without hash"),
        pytest.param(["log.jsonl", "--head", "x:" + "00" * 32], "--head must be SEQ:HASH", id="head without number"),
        pytest.param(["log.jsonl", "--head", "5:" + "00" * 31], "--head must be SEQ:HASH", id="head too short"),
        pytest.param(["log.jsonl", "--head=-1:" + "00" * 32], "--head must be SEQ:HASH", id="head below zero"),
        pytest.param(
            ["log.jsonl", "--against", "key.pem"], "key.pem: line 1: not an exported head", id="file without heads"
        ),
        pytest.param(
            ["log.jsonl", "--against", "empty"], "empty: the file contains no signed head", id="empty file of heads"
        ),
        pytest.param(["log.jsonl", "--against", "absent"], "absent can't be read", id="no file of heads"),
    ],
)
def test_invalid_arguments_exit_with_status_2(
    exported: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str], arguments: Lines, message: str
) -> None:
    # Exit status 2 means that the log could not be checked.
    monkeypatch.chdir(exported.parent)
    Path("other.pem").write_bytes(pem_of(ed25519.Ed25519PrivateKey.generate()))
    Path("p384.pem").write_bytes(pem_of(ec.generate_private_key(ec.SECP384R1())))
    Path("empty").touch()
    assert run(*arguments) == 2
    printed = capsys.readouterr().err
    assert printed.startswith("the audit log was not checked: ")
    assert message in printed


def test_given_head_must_match_the_export(exported: Path, events: list[Event]) -> None:
    honest, wrong = bytes(events[2].hash).hex(), bytes(events[3].hash).hex()
    assert run(exported, "--head", f"3:{honest}", "--head", f"0:{log_start()}") == 0
    assert run(exported, "--head", f"3:{wrong}") == 1
    assert run(exported, "--head", f"0:{wrong}") == 1


def log_start() -> str:
    return bytes(Event.objects.get(seq=1).previous).hex()


def test_an_earlier_export_must_be_part_of_a_later_one(exported: Path, tmp_path: Path) -> None:
    cut = tmp_path / "cut.jsonl"
    cut.write_text("".join(f"{line}\n" for line in exported.read_text().splitlines()[:3]))
    first = ("--head", f"1:{bytes(Event.objects.get(seq=1).hash).hex()}")
    assert run(cut, *first) == 0, "by itself the cut log is valid"
    assert run(cut, "--against", exported) == 1
    assert run(exported, "--against", exported, *first) == 0


def test_export_can_be_compared_with_a_head_from_the_api(exported: Path, tmp_path: Path) -> None:
    answer, cut = tmp_path / "answer.json", tmp_path / "cut.jsonl"
    answer.write_text(json.dumps(head_data(AuditHead.objects.get())))
    cut.write_text("".join(f"{line}\n" for line in exported.read_text().splitlines()[:3]))
    key = ("--key", exported.with_name("key.pem"))
    assert run(exported, "--against", answer, *key) == 0
    assert run(cut, "--against", answer) == 1
    answer.write_text(answer.read_text().replace('"signature": "30', '"signature": "31'))
    assert run(exported, "--against", answer, *key) == 1, "the signature is checked"


def test_peer_head_inside_an_export_is_refused(
    exported: Path, events: list[Event], capsys: pytest.CaptureFixture[str]
) -> None:
    # An exported log may contain only heads that its own vertex has signed. Heads signed by peers belong in a separate
    # file (option `--against`).
    lines = exported.read_text().splitlines()
    exported.write_text("".join(f"{line}\n" for line in [*lines[:5], peer_head_line(events[4])]))
    assert run(exported, "--key", exported.with_name("key.pem")) == 1
    assert "event 5: the log contains a head signed by a peer" in capsys.readouterr().err


def test_notes_name_what_was_not_checked(exported: Path, capsys: pytest.CaptureFixture[str]) -> None:
    first = ("--head", f"1:{bytes(Event.objects.get(seq=1).hash).hex()}")
    run(exported, *first)
    assert "note: no key was given" in capsys.readouterr().out
    lines = exported.read_text().splitlines()
    exported.write_text("\n".join(lines[:5]))
    run(exported, *first)
    assert "events after 0" in capsys.readouterr().out
