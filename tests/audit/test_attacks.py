"""Tests of attacks on the event log by an intruder who owns its tables. `audit_verify` must name the first bad event.

An intruder who recomputes all hashes leaves a valid chain. Only a saved head (the signed number and hash of an event)
reveals this.
"""

from dataclasses import dataclass
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from django.core.management import CommandError
from django.utils import timezone

from audit import heads, log
from audit.models import AuditHead, Event
from audit.services import head_sign
from tests.audit.logged import KEY, OTHER, PEM, append, as_owner, peer_head_line, rechain, sign, verify

pytestmark = pytest.mark.check

UPDATE = "UPDATE audit_event SET"
CHANGED, MISSING, DOES_NOT_FOLLOW = "was changed", "is missing", "does not follow"


@dataclass(frozen=True)
class Attack:
    """SQL statements of an intruder, and the report that `audit_verify` must make: the first bad event and the
    reason.
    """

    name: str
    statements: tuple[str, ...]
    bad: int
    why: str


def attack(name: str, *statements: str, bad: int, why: str = CHANGED) -> Attack:
    return Attack(name, statements, bad, why)


INSERT = "INSERT INTO audit_event SELECT {seq}, time, action, actor, subject, data, {previous}, {hash} FROM audit_event"
DETECTED_WITHOUT_HEADS = [
    attack("data changed", f"{UPDATE} data = '{{\"n\": 9}}' WHERE seq = 3", bad=3),
    attack("number turned into a float", f"{UPDATE} data = data || '{{\"n\": 3.0}}' WHERE seq = 3", bad=3),
    attack("number turned into text", f'{UPDATE} data = data || \'{{"n": "3"}}\' WHERE seq = 3', bad=3),
    attack("data is not an object", f"{UPDATE} data = '7' WHERE seq = 3", bad=3),
    attack(
        "data nested too deeply",
        f"{UPDATE} data = (repeat('[', 3000) || repeat(']', 3000))::jsonb WHERE seq = 3",
        bad=3,
    ),
    attack("actor changed", f"{UPDATE} actor = 'admin' WHERE seq = 2", bad=2),
    attack("action changed", f"{UPDATE} action = 'a.b' WHERE seq = 4", bad=4),
    attack("subject changed", f"{UPDATE} subject = 'x' WHERE seq = 1", bad=1),
    attack(
        "text moved between fields", f"{UPDATE} action = action || 's', actor = right(actor, -1) WHERE seq = 1", bad=1
    ),
    attack("time changed", f"{UPDATE} time = time + interval '1 microsecond' WHERE seq = 5", bad=5),
    attack("time out of range", f"{UPDATE} time = 'infinity' WHERE seq = 4", bad=4, why="was changed: its row"),
    attack("hash changed", f"{UPDATE} hash = sha256(hash) WHERE seq = 5", bad=5),
    attack("hash truncated", f"{UPDATE} hash = '\\x00' WHERE seq = 5", bad=5),
    attack("previous hash changed", f"{UPDATE} previous = sha256(hash) WHERE seq = 4", bad=4, why=DOES_NOT_FOLLOW),
    attack("first event deleted", "DELETE FROM audit_event WHERE seq = 1", bad=1, why=MISSING),
    attack("event deleted", "DELETE FROM audit_event WHERE seq = 3", bad=3, why=MISSING),
    attack(
        "event deleted and the gap closed",
        "DELETE FROM audit_event WHERE seq = 3",
        f"{UPDATE} seq = seq + 10 WHERE seq > 3",
        f"{UPDATE} seq = seq - 11 WHERE seq > 10",
        bad=3,
        why=DOES_NOT_FOLLOW,
    ),
    attack(
        "event inserted",
        f"{UPDATE} seq = seq + 10 WHERE seq > 2",
        f"{UPDATE} seq = seq - 9 WHERE seq > 10",
        INSERT.format(seq=3, previous="hash", hash="sha256('x')") + " WHERE seq = 2",
        bad=3,
    ),
    attack(
        "event inserted before the first",
        "ALTER TABLE audit_event DROP CONSTRAINT event_seq_from_one",
        INSERT.format(seq=0, previous="previous", hash="sha256('x')") + " WHERE seq = 1",
        bad=1,
        why=MISSING,
    ),
    attack(
        "event appended with a wrong hash",
        INSERT.format(seq=6, previous="hash", hash="'\\x00'") + " WHERE seq = 5",
        bad=6,
    ),
    attack(
        "event appended after a gap",
        INSERT.format(seq=8, previous="hash", hash="'\\x00'") + " WHERE seq = 5",
        bad=6,
        why=MISSING,
    ),
    attack(
        "events swapped",
        f"{UPDATE} seq = 9 WHERE seq = 2",
        f"{UPDATE} seq = 2 WHERE seq = 3",
        f"{UPDATE} seq = 3 WHERE seq = 9",
        bad=2,
        why=DOES_NOT_FOLLOW,
    ),
    attack(
        "subjects swapped",
        f"{UPDATE} subject = CASE seq WHEN 2 THEN 'thing 4' ELSE 'thing 2' END WHERE seq IN (2, 4)",
        bad=2,
    ),
]


@pytest.mark.parametrize("case", DETECTED_WITHOUT_HEADS, ids=lambda case: case.name)
def test_tampering_is_found_without_signed_heads(events: list[Event], case: Attack) -> None:
    verify()
    as_owner(*case.statements)
    with pytest.raises(CommandError, match=rf"event {case.bad}: {case.why}") as refused:
        verify()
    assert refused.value.returncode == 1


@pytest.mark.parametrize("size", [2, 3, 1000])
@pytest.mark.parametrize("repeated", [2, 3, 5])
def test_duplicate_event_is_found_with_any_chunk_size(
    events: list[Event], monkeypatch: pytest.MonkeyPatch, size: int, repeated: int
) -> None:
    monkeypatch.setattr(log, "_CHUNK", size)
    verify()
    copy = INSERT.format(seq=repeated, previous="previous", hash="hash") + f" WHERE seq = {repeated}"
    keys = ", ".join(f"DROP CONSTRAINT audit_event_{name}" for name in ("pkey", "hash_key"))
    as_owner(f"ALTER TABLE audit_event {keys}", copy)
    with pytest.raises(CommandError, match=f"event {repeated + 1}: {MISSING}"):
        verify()


def test_event_with_recomputed_hash_breaks_the_link_to_the_next_event(events: list[Event]) -> None:
    as_owner(f"{UPDATE} actor = 'admin' WHERE seq = 3")
    changed = Event.objects.get(seq=3).entry
    fields = {
        name: getattr(changed, name) for name in ("seq", "time", "action", "actor", "subject", "data", "previous")
    }
    as_owner(f"{UPDATE} hash = '\\x{log.chain.entry_hash(**fields).hex()}' WHERE seq = 3")
    with pytest.raises(CommandError, match="event 4: does not follow"):
        verify()


# After these attacks the test recomputes all hashes, so the log is a valid chain again. Only a saved head reveals the
# change.

REWRITTEN = [
    attack("last two events deleted", "DELETE FROM audit_event WHERE seq > 3", bad=4, why="is no longer there"),
    attack("last event deleted", "DELETE FROM audit_event WHERE seq = 5", bad=5, why="is no longer there"),
    attack("all events deleted", "DELETE FROM audit_event", bad=1, why="is no longer there"),
    attack("last event changed", f"{UPDATE} actor = 'admin' WHERE seq = 5", bad=5, why="its hash differs"),
    attack("first event changed", f"{UPDATE} actor = 'admin' WHERE seq = 1", bad=5, why="its hash differs"),
    attack(
        "event deleted, gap closed, another appended",
        "DELETE FROM audit_event WHERE seq = 3",
        f"{UPDATE} seq = seq + 10 WHERE seq > 3",
        f"{UPDATE} seq = seq - 11 WHERE seq > 10",
        INSERT.format(seq=5, previous="hash", hash="sha256('x')") + " WHERE seq = 4",
        bad=5,
        why="its hash differs",
    ),
]


@pytest.mark.parametrize("against", ["own head", "peer's head", "head option", "earlier export"])
@pytest.mark.parametrize("case", REWRITTEN, ids=lambda case: case.name)
def test_recomputed_chain_contradicts_a_saved_head(
    events: list[Event], tmp_path: Path, case: Attack, against: str
) -> None:
    kept = tmp_path / "kept.jsonl"
    options: dict[str, object] = {}
    if against == "own head":
        head_sign(vertex="a", sign=sign)
    elif against == "peer's head":
        kept.write_text(peer_head_line(events[4]) + "\n")
        options = {"against": [kept]}
    elif against == "head option":
        options = {"head": [f"5:{bytes(events[4].hash).hex()}"]}
    else:
        head_sign(vertex="a", sign=sign)
        kept.write_text("".join(f"{line}\n" for line in log.export()))
        as_owner("DELETE FROM audit_audithead")
        options = {"against": [kept]}
    verify(**options)
    as_owner(*case.statements)
    rechain()
    with pytest.raises(CommandError, match=rf"event {case.bad}: {case.why}"):
        verify(**options)
    as_owner("DELETE FROM audit_audithead")
    assert verify().startswith("ok: "), "without a saved head the recomputed chain is valid"


def test_cut_log_that_grew_again_contradicts_a_saved_head(events: list[Event]) -> None:
    """Delete the last events and add new ones. Event 5 then has another hash than in the saved head."""
    shared = f"5:{bytes(events[4].hash).hex()}"
    as_owner("DELETE FROM audit_event WHERE seq > 3")
    for number in range(4, 9):
        append(number)
    verify()
    with pytest.raises(CommandError, match=r"event 5: .*differs.*given head"):
        verify(head=[shared])


# Tests of signed heads that are forged, malformed, or contradict the log.


def add_head(statement: str, signature: bytes, *, seq: int = 5, digest: bytes | None = None) -> None:
    hashed = digest if digest is not None else bytes(Event.objects.get(seq=5).hash)
    AuditHead.objects.create(seq=seq, hash=hashed, time=timezone.now(), statement=statement, signature=signature)


def own_statement(event: Event, seq: int | None = None) -> str:
    at = seq if seq is not None else event.seq
    return heads.own_statement(vertex="a", seq=at, digest=bytes(event.hash), time=timezone.now())


@pytest.fixture
def pem(tmp_path: Path) -> Path:
    path = tmp_path / "vertex.pem"
    path.write_bytes(PEM)
    return path


FORGED_HEADS = {
    "signature of another key": lambda text: (text, OTHER.sign(text.encode(), ec.ECDSA(SHA256()))),
    "signature of another statement": lambda text: (text, sign(text.replace('"a"', '"b"').encode())),
    "a flipped bit": lambda text: (text, flipped(sign(text.encode()))),
    "no signature": lambda text: (text, b""),
    "signature is not DER": lambda text: (text, bytes(70)),
}


def flipped(signature: bytes) -> bytes:
    return signature[:-1] + bytes([signature[-1] ^ 1])


@pytest.mark.parametrize("name", FORGED_HEADS)
def test_a_forged_head_is_refused(events: list[Event], pem: Path, name: str) -> None:
    add_head(*FORGED_HEADS[name](own_statement(events[4])))
    with pytest.raises(CommandError, match=r"event 5: .*signed by 'a'.*not signed"):
        verify(pubkey=pem)


def test_signed_head_verifies_with_the_vertexs_key_only(events: list[Event], pem: Path) -> None:
    head_sign(vertex="a", sign=sign)
    assert verify(pubkey=pem) == f"ok: 5 events, head {bytes(events[4].hash).hex()}\n"
    pem.write_bytes(OTHER.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo))
    with pytest.raises(CommandError, match="not signed by this key"):
        verify(pubkey=pem)


@pytest.mark.parametrize(
    "statement",
    ["{}", "7", "[" * 5000, '{"format":"vertex-audit-head/2"}'],
    ids=["empty", "a number", "nested", "format"],
)
def test_malformed_head_is_reported(events: list[Event], statement: str) -> None:
    add_head(statement, sign(statement.encode()))
    with pytest.raises(CommandError, match=r"event 5: .*changed: not an exported head"):
        verify()


def test_head_row_that_differs_from_its_statement_is_reported(events: list[Event]) -> None:
    # `GET /audit/head` returns the number and the hash from the database row, so the row must agree with the signed
    # statement.
    statement = own_statement(events[2])
    add_head(statement, sign(statement.encode()))
    with pytest.raises(CommandError, match=r"event 5: .*changed: seq or hash is wrong"):
        verify()


def test_head_of_an_event_that_does_not_exist_is_reported(events: list[Event], pem: Path) -> None:
    statement = own_statement(events[4], seq=7)
    add_head(statement, sign(statement.encode()), seq=7)
    with pytest.raises(CommandError, match="event 6: is no longer there"):
        verify(pubkey=pem)


def test_signed_heads_of_two_different_chains_are_reported(events: list[Event], pem: Path) -> None:
    """Sign heads of two different chains. A malicious vertex could show one chain to its peers and the other to its
    auditor.
    """
    head_sign(vertex="a", sign=sign)
    as_owner(f"{UPDATE} actor = 'admin' WHERE seq = 2")
    rechain(2)
    head_sign(vertex="a", sign=sign)
    assert AuditHead.objects.count() == 2
    with pytest.raises(CommandError, match=r"event 5: .*differs.*head signed by 'a'"):
        verify(pubkey=pem)


def test_peer_heads_are_verified_with_the_witness_key(events: list[Event], tmp_path: Path) -> None:
    kept, peer = tmp_path / "kept.jsonl", tmp_path / "peer.pem"
    peer.write_bytes(OTHER.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo))
    kept.write_text(peer_head_line(events[3]) + "\n")
    assert "note: no witness key" in verify(against=[kept])
    assert "note: no witness key" not in verify(against=[kept], witness_key=[peer])
    kept.write_text(peer_head_line(events[3], key=KEY) + "\n")
    with pytest.raises(CommandError, match=r"event 4: .*countersigned by 'peer'.*not signed"):
        verify(against=[kept], witness_key=[peer])
