"""Tests of audit heads in receipts. An audit head is the number and hash of a vertex's newest event. Peers compare it
with earlier heads and countersign it.
"""

from collections.abc import Callable
from dataclasses import dataclass, field
from io import StringIO
from pathlib import Path
from typing import Any
from unittest.mock import Mock

import pytest
from django.core.management import CommandError, call_command
from django.db import connection, transaction
from pytest_django import Settings

from audit.heads import Head
from audit.models import Event
from audit.selectors import chain_head
from audit.services import record
from keys import vertex_identity
from keys.models import PeerHead, Receipt
from keys.receipts import audit_heads, receipts
from keys.safeguards.host_changes import check_restore
from keystore import keystore
from mpc.identity import encode_keygen_id
from node import jobs
from tests.audit.logged import as_owner, rechain
from tests.life import Vertex, in_parallel
from tests.mpc.simulator import identity
from tests.periodic import sweep_once
from vertex.liveness import reconciled, set_reconciled

SUBJECT = bytes([1] * 32)
PARTY = encode_keygen_id(identity("a").public)
A, B = bytes([0xAA] * 32), bytes([0xBB] * 32)
Seen = tuple[int, int, bytes]  # (head number, event number, event hash)


def receipt_with_head(head: Any, party: str = "a", kind: str = receipts.DELETED, log: bytes | None = None) -> bytes:
    """Return a receipt that contains this audit head. With `log`, it is that of a restored party."""
    body = {audit_heads.FIELD: head} if log is None else {audit_heads.RESTORED_FIELD: [*head, log]}
    return receipts.issue(identity(party), kind=kind, subject=SUBJECT, gid=SUBJECT, k=1, digest=b"", body=body)


def keep(*encoded: bytes) -> None:
    with transaction.atomic():
        for each in encoded:
            receipts.store(each, receipts.parse(each))


Receive = Callable[..., None]


@pytest.fixture
def receive(db: None) -> Receive:
    """Return a function that stores receipts and compares the heads in them, as the periodic sweep does."""

    def kept(*encoded: bytes) -> None:
        keep(*encoded)
        audit_heads.compare_heads()

    return kept


def alarms() -> list[tuple[str, int, int]]:
    """Return the recorded contradictions between audit heads: the reason and the numbers of the two heads."""
    events = Event.objects.filter(action="audit.head_conflict").order_by("seq")
    assert {event.subject for event in events} <= {PARTY}
    return [(e.data["why"], e.data["first"]["number"], e.data["second"]["number"]) for e in events]


@dataclass(frozen=True)
class Case:
    """Audit heads of a peer in the order of their arrival, and the alarms that they must raise."""

    name: str
    heads: list[Seen]
    alarms: list[tuple[str, int, int]] = field(default_factory=list)


CASES = [
    Case("log grows", [(1, 5, A), (2, 9, B), (3, 12, A)]),
    Case("no event in between", [(1, 5, A), (2, 5, A)]),
    Case("some heads went to other parties", [(3, 5, A), (17, 9, B)]),
    Case("heads arrive in another order", [(3, 12, A), (1, 5, B), (2, 9, A)]),
    Case("log cut", [(1, 9, A), (2, 5, B)], [("cut", 1, 2)]),
    Case("log cut, later receipt arrives first", [(2, 5, B), (1, 9, A)], [("cut", 2, 1)]),
    Case("log emptied", [(1, 9, A), (2, 0, B)], [("cut", 1, 2)]),
    Case("log cut once, one alarm", [(1, 9, A), (2, 5, B), (3, 6, A), (4, 7, B)], [("cut", 1, 2)]),
    Case("log cut twice", [(1, 9, A), (2, 5, B), (3, 3, A)], [("cut", 1, 2), ("cut", 2, 3)]),
    Case("log rewritten", [(1, 9, A), (2, 9, B)], [("two chains", 1, 2)]),
    Case("log rewritten and grown again", [(1, 9, A), (2, 12, A), (3, 9, B)], [("two chains", 1, 3)]),
    Case("number used twice after a restore of the keystore", [(4, 9, A), (4, 11, B)], [("two chains", 4, 4)]),
    Case("same head with the same number", [(4, 9, A), (4, 9, A)]),
]


@pytest.mark.parametrize("case", CASES, ids=lambda case: case.name)
def test_contradicting_heads_of_a_party_raise_an_alarm(receive: Receive, case: Case) -> None:
    for number, seq, digest in case.heads:
        receive(receipt_with_head([seq, digest, number]))
    assert alarms() == case.alarms
    assert PeerHead.objects.filter(compared=False).count() == 0


NEW, THIRD = bytes([1] * 8), bytes([2] * 8)
# The log and the head of each receipt, the alarms, and the logs that are recorded as new.
RESTORES = {
    "restored": ([(None, 1, 9, A), (NEW, 1, 4, B), (NEW, 2, 9, B)], [], [NEW]),
    "first log arrives last": ([(NEW, 1, 4, B), (None, 1, 9, A)], [], [NEW]),
    "restored twice": ([(None, 5, 9, A), (NEW, 1, 4, B), (THIRD, 1, 2, A)], [], [NEW, THIRD]),
    "new log cut": ([(None, 2, 9, A), (NEW, 1, 8, B), (NEW, 3, 4, A)], [("cut", 1, 3)], [NEW]),
    "new log rewritten": ([(NEW, 1, 8, B), (NEW, 2, 8, A)], [("two chains", 1, 2)], [NEW]),
    "first log cut around a new one": ([(None, 1, 9, A), (NEW, 2, 9, A), (None, 3, 5, B)], [("cut", 1, 3)], [NEW]),
}


@pytest.mark.parametrize("at_once", [False, True])
@pytest.mark.parametrize("name", RESTORES)
def test_each_log_of_a_restored_party_is_recorded_and_compared_by_itself(
    receive: Receive, name: str, at_once: bool
) -> None:
    heads, expected, logs = RESTORES[name]
    for log, number, seq, digest in heads:
        (keep if at_once else receive)(receipt_with_head([seq, digest, number], log=log))
    receive()
    assert [(why, *sorted(numbers)) for why, *numbers in alarms()] == expected
    replaced = Event.objects.filter(action="audit.log_replaced", subject=PARTY).order_by("seq")
    assert [each.data["log"] for each in replaced] == [log.hex() for log in logs]


def test_only_the_field_of_a_restored_party_names_a_log() -> None:
    plain, restored = audit_heads.FIELD, audit_heads.RESTORED_FIELD
    for body in ({plain: [9, A, 1, NEW]}, {restored: [9, A, 1]}, {restored: [9, A, 1, NEW + NEW]}):
        assert audit_heads.head_in(body) is None
    assert audit_heads.head_in({plain: [9, A, 1], restored: [9, A, 1, NEW]}) == audit_heads.PublishedHead(9, A, 1)


def test_alarm_names_the_two_signed_receipts_as_evidence(receive: Receive) -> None:
    first, second = receipt_with_head([9, A, 1]), receipt_with_head([5, B, 2])
    receive(first)
    receive(second)
    event = Event.objects.get(action="audit.head_conflict")
    for encoded, head in ((first, event.data["first"]), (second, event.data["second"])):
        kept = Receipt.objects.get(fingerprint=bytes.fromhex(head["receipt"]))
        assert bytes(kept.encoded) == encoded
        assert receipts.parse(bytes(kept.encoded)).body[audit_heads.FIELD] == [
            head["seq"],
            bytes.fromhex(head["hash"]),
            head["number"],
        ]
    row = PeerHead.objects.get(number=2)
    assert (row.conflict, row.rival) == ("cut", PeerHead.objects.get(number=1))


def test_heads_of_different_parties_are_not_compared(receive: Receive) -> None:
    receive(receipt_with_head([9, A, 1]), receipt_with_head([5, B, 2], party="b"))
    assert alarms() == []


def test_repeated_receipt_adds_no_head(receive: Receive) -> None:
    for _ in range(2):
        receive(receipt_with_head([9, A, 1]))
    assert PeerHead.objects.count() == 1


@pytest.mark.parametrize(
    "head",
    [
        None,
        7,
        [],
        [9, A],
        [9, A, 1, 1],
        ["9", A, 1],
        [9, A[:31], 1],
        [9, "x", 1],
        [-1, A, 1],
        [9, A, 0],
        [2**63, A, 1],
        [9, A, 2**63],
        [True, A, 1],
        [1.5, A, 1],
        {"seq": 9},
    ],
    ids=lambda head: repr(head)[:20],
)
def test_malformed_head_is_not_parsed(head: Any) -> None:
    assert audit_heads.head_in({audit_heads.FIELD: [9, A, 1]}) == audit_heads.PublishedHead(9, A, 1)
    assert audit_heads.head_in({audit_heads.FIELD: head}) is None


def test_receipt_with_a_malformed_head_is_kept(receive: Receive) -> None:
    receive(receipt_with_head([9, A, -1]))
    assert (Receipt.objects.count(), PeerHead.objects.count()) == (1, 0)


def test_sweep_compares_new_heads_once(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(jobs, "reconciled", lambda: True)
    keep(receipt_with_head([9, A, 1]), receipt_with_head([5, B, 2]))
    for _ in range(2):
        sweep_once()
        assert len(alarms()) == 1


def test_alarm_that_could_not_be_recorded_is_raised_later(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    keep(receipt_with_head([9, A, 1]), receipt_with_head([5, B, 2]))
    with monkeypatch.context() as failing:
        failing.setattr("audit.services.record", Mock(side_effect=OSError("no space left")))
        with pytest.raises(OSError, match="no space left"):
            audit_heads.compare_heads()
    assert PeerHead.objects.filter(compared=False).count() == 2
    audit_heads.compare_heads()
    assert len(alarms()) == 1


# --- this vertex's own event log ----------------------------------------------------------------------------------


def record_events(times: int = 1) -> None:
    for _ in range(times):
        with transaction.atomic():
            record(action="test.happened", actor="system", subject="", data={})


def cut_log(after: int) -> None:
    as_owner(f"DELETE FROM audit_event WHERE seq > {after}")


def recorded_cuts() -> list[tuple[int, int]]:
    """Return the recorded truncations of this vertex's event log.

    Each has two event numbers: the last one that peers know, and the last one in the log.
    """
    events = Event.objects.filter(action="audit.cut").order_by("seq")
    return [(event.data["shared"]["seq"], event.data["found"]["seq"]) for event in events]


def test_number_of_shared_heads_is_kept_in_the_journal(vertex: Vertex) -> None:
    record_events(3)
    first = audit_heads.publish_head()
    record_events(2)
    second = audit_heads.publish_head()
    assert [first[0], first[2], second[0], second[2]] == [3, 1, 5, 2]
    assert second[1] == bytes(Event.objects.get(seq=5).hash)
    assert keystore().journal.read(audit_heads.RECORD) is not None
    assert audit_heads.check_own_log()
    assert recorded_cuts() == []


def test_suspended_worker_cannot_reset_the_number_of_shared_heads(
    vertex: Vertex, monkeypatch: pytest.MonkeyPatch
) -> None:
    # The worker is suspended after it has read the last audit head. Meanwhile other workers publish newer ones.
    record_events()
    audit_heads.publish_head()
    old_head, end = chain_head(), audit_heads.chain_head

    def suspend() -> tuple[int, bytes]:
        monkeypatch.setattr(audit_heads, "chain_head", end)
        record_events()
        audit_heads.publish_head()
        audit_heads.publish_head()
        return old_head

    monkeypatch.setattr(audit_heads, "chain_head", suspend)
    assert audit_heads.publish_head()[2] == 4
    assert recorded_cuts() == []


def test_repeated_write_to_the_journal_counts_once(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    swap = keystore().journal.swap

    def twice(*args: Any) -> None:
        swap(*args)
        swap(*args)

    monkeypatch.setattr(keystore().journal, "swap", twice)
    assert [audit_heads.publish_head()[2] for _ in range(2)] == [1, 2]


def test_head_cannot_be_shared_inside_a_transaction(vertex: Vertex) -> None:
    with pytest.raises(RuntimeError, match="outside of transactions"), transaction.atomic():
        audit_heads.publish_head()
    assert keystore().journal.read(audit_heads.RECORD) is None


OWN_ATTACKS = {
    "log cut": lambda: cut_log(2),
    "log emptied": lambda: cut_log(0),
    "log rewritten": lambda: (as_owner("UPDATE audit_event SET subject = 'x' WHERE seq = 2"), rechain(2)),
    "log cut and grown again": lambda: (cut_log(2), record_events(6)),
}


@pytest.mark.parametrize(("name", "at"), [*((name, "share") for name in OWN_ATTACKS), ("log cut", "start")])
def test_vertex_detects_changes_of_its_own_log(vertex: Vertex, name: str, at: str) -> None:
    record_events(4)
    shared = audit_heads.publish_head()
    OWN_ATTACKS[name]()
    found = chain_head()[0]
    if at == "start":
        assert not audit_heads.check_own_log()
    set_reconciled(True)
    after = audit_heads.publish_head()
    assert reconciled() is (at == "start"), "a restore under a running worker must start a new comparison"
    assert recorded_cuts() == [(4, found)], "recorded once"
    assert after[2] > shared[2]
    assert after[0] > found, "later heads must include the event about the change"
    assert audit_heads.check_own_log()


def test_no_head_is_shared_while_a_cut_cannot_be_recorded(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    record_events(4)
    audit_heads.publish_head()
    counted = keystore().journal.read(audit_heads.RECORD)
    cut_log(2)
    with monkeypatch.context() as failing:
        failing.setattr("audit.services.record", Mock(side_effect=OSError("no space left")))
        for act in (audit_heads.publish_head, audit_heads.check_own_log):
            with pytest.raises(OSError, match="no space"):
                act()
    assert keystore().journal.read(audit_heads.RECORD) == counted
    assert not audit_heads.check_own_log()
    assert recorded_cuts() == [(4, 2)]


@pytest.mark.parametrize("restored", [False, True])
def test_worker_that_starts_on_a_restored_database_waits_for_its_comparison(vertex: Vertex, restored: bool) -> None:
    record_events(9)
    audit_heads.publish_head()
    set_reconciled(True)
    if restored:
        cut_log(2)
    check_restore()
    assert reconciled() is not restored


def test_peers_detect_a_cut_by_the_next_shared_head(vertex: Vertex) -> None:
    for change in (lambda: record_events(9), lambda: cut_log(2)):
        change()
        keep(receipt_with_head(audit_heads.publish_head()))
        audit_heads.compare_heads()
    assert alarms() == [("cut", 1, 2)]


def test_parallel_workers_number_heads_in_the_order_of_the_log(vertex: Vertex) -> None:
    shared: list[list[Any]] = []

    def work() -> None:
        for _ in range(3):
            record_events()
            shared.append(audit_heads.publish_head())

    in_parallel([work] * 8)
    in_order = sorted(shared, key=lambda head: head[2])
    assert [head[2] for head in in_order] == list(range(1, 25))
    assert [head[0] for head in in_order] == sorted(head[0] for head in shared)
    assert recorded_cuts() == []


def test_every_party_of_a_key_keeps_heads_of_the_others(vertex: Vertex) -> None:
    parties = vertex.keygen("abc", 2)
    assert set(PeerHead.objects.values_list("party", flat=True)) == {party.identity for party in parties}
    assert alarms() == []


# --- audit heads that a peer has countersigned --------------------------------------------------------------------


@pytest.fixture
def peer_heads(vertex: Vertex, settings: Settings, tmp_path: Path) -> Path:
    """Write a file with audit heads of this vertex that a peer has countersigned.

    The peer's public key is in a file beside it.
    """
    settings.VERTEX_NAME = "peer"
    record_events(9)
    keep(receipt_with_head(audit_heads.publish_head()))
    out = StringIO()
    call_command("audit_heads", PARTY, stdout=out)
    (tmp_path / "peer.pem").write_text(vertex_identity.public_pem() or "")
    path = tmp_path / "heads.jsonl"
    path.write_text(out.getvalue())
    return path


def verify(heads: Path) -> str:
    out = StringIO()
    call_command("audit_verify", against=[heads], witness_key=[heads.with_name("peer.pem")], stdout=out)
    return out.getvalue()


def test_countersigned_heads_prove_a_cut(peer_heads: Path) -> None:
    assert verify(peer_heads).startswith("ok: ")
    cut_log(5)
    with pytest.raises(CommandError, match=r"event 6: is no longer there: .* countersigned by 'peer' names event 9"):
        verify(peer_heads)
    record_events(9)
    with pytest.raises(CommandError, match="event 9: its hash differs from that in the head countersigned by 'peer'"):
        verify(peer_heads)


def test_heads_of_a_restored_party_are_countersigned_for_the_chosen_log(peer_heads: Path) -> None:
    keep(receipt_with_head([3, B, 1], log=NEW))
    for options, seqs in (({}, [9, 3]), ({"log": "first"}, [9]), ({"log": NEW.hex()}, [3])):
        out, notes = StringIO(), StringIO()
        call_command("audit_heads", PARTY, stdout=out, stderr=notes, **options)
        assert [Head.from_line(line).seq for line in out.getvalue().splitlines()] == seqs
        assert "--log: first (since" in notes.getvalue()
    with pytest.raises(CommandError, match=f"no such log. Choose from first .*, {NEW.hex()}"):
        call_command("audit_heads", PARTY, log="second")


def test_changed_countersigned_head_is_refused(peer_heads: Path) -> None:
    peer_heads.write_text(peer_heads.read_text().replace('\\"number\\":1', '\\"number\\":2'))
    with pytest.raises(CommandError, match="not signed by this key"):
        verify(peer_heads)


@pytest.mark.parametrize(
    ("party", "why"),
    [("nonsense", "not a keygen id"), (encode_keygen_id(identity("b").public), "has not received")],
)
def test_audit_heads_command_refuses_unknown_parties(db: None, party: str, why: str) -> None:
    with pytest.raises(CommandError, match=why):
        call_command("audit_heads", party)


def test_audit_heads_command_needs_the_keystore(receive: Receive, settings: Settings) -> None:
    receive(receipt_with_head([9, A, 1]))
    settings.VERTEX_MASTER_KEY = ""
    with pytest.raises(CommandError, match="in a worker's environment"):
        call_command("audit_heads", PARTY)


def test_database_refuses_a_conflict_without_the_other_head(receive: Receive) -> None:
    receive(receipt_with_head([9, A, 1]))
    with connection.cursor() as cursor, pytest.raises(Exception, match="peer_head_conflict_names_its_rival"):
        cursor.execute("UPDATE keys_peerhead SET conflict = 'cut'")
