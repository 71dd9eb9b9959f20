"""Heads of audit logs. Parties send them in receipts, so that other parties can prove that a log was cut or rewritten.

The head is the last event in an audit log's hash chain. A receipt's body has ``audit_head`` = [seq, hash, number].
``number`` grows by one with each head that a party sends.

In an honest log, a later head never has a lower seq, and one seq never has two hashes. Two signed heads that show
otherwise prove that the log was cut, rewritten or restored.

A party that was restored from a backup goes on at another vertex, which has another log. Its receipts have
``restored_audit_head`` = [seq, hash, number, log] instead.
Only heads of one log are compared. A party could name a new log to hide a cut, so each new log is recorded as an event.

The journal numbers the heads because receipts arrive in any order and clocks can jump. Detecting a regrown log from
hashes alone would need a Merkle tree.
"""

from collections.abc import Iterator
from threading import RLock
from typing import Any

import msgspec
import structlog
from django.conf import settings
from django.db import connection, transaction
from django.db.models import QuerySet

from audit import heads
from audit import services as audit
from audit.selectors import chain_head, log_contains
from keys import vertex_identity
from keys.models import PartyIdentity, PeerHead
from keys.receipts import queries
from keys.safeguards import lost_periods
from keystore import JournalChanged, keystore
from mpc.hashing import TH
from mpc.identity import encode_keygen_id
from vertex.liveness import set_reconciled
from vertex.locks import database_lock

log = structlog.get_logger()
FIELD, RESTORED_FIELD = "audit_head", "restored_audit_head"
LOG_BYTES = 8  # length of the id of a restored party's log
RECORD = lost_periods.HEAD
_LOCK = 0x68656164  # number of the lock under which a worker reports a cut: "head" in ASCII
_publishing = RLock()  # spares the threads of a worker failed attempts to publish a head
_MAX = 2**63 - 1  # the largest value of `seq` and `number` that the database can store
CUT, TWO_CHAINS = "cut", "two chains"


class PublishedHead(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    """The head of an audit log, as sent in a receipt: ``seq`` and ``hash`` of the log's last event.

    A party's first head has the ``number`` 1, the next one 2.
    """

    seq: int
    hash: bytes  # 32 bytes
    number: int
    log: bytes = b""  # the id of the log, or empty for the log of the party's first vertex


def publish_head() -> list[Any]:
    """Return the head of this vertex's audit log, to be sent in a new receipt. Only workers can call this.

    If the log no longer contains the head that was sent before, an audit event records that the log was cut. The new
    head is sent nevertheless, so that the other parties notice the cut. Call this outside of transactions, because a
    rollback would delete that event.
    """
    if connection.in_atomic_block:
        raise RuntimeError(
            "call publish_head outside of transactions, because a rollback would delete the event that it records"
        )
    with _publishing:
        while True:
            last = _last_published()
            try:
                if last is None or _log_contains(last):
                    return _publish(last)
                set_reconciled(False)  # the database was restored, and the next head removes the sign of that
                if (published := _report_cut(last)) is not None:
                    return published
            except JournalChanged:  # another worker has published a head meanwhile
                log.info("audit_head_published_meanwhile")


def check_own_log() -> bool:
    """Return whether this vertex's audit log still contains the head that was last sent in a receipt.

    If not, the log was cut, rewritten or restored, and an audit event records this.
    """
    last = _last_published()
    if last is None or _log_contains(last):
        return True
    _report_cut(last)
    return False


def own_log_was_cut() -> bool:
    """Return whether the audit log lacks the head that this vertex last published. Record nothing."""
    last = _last_published()
    return last is not None and not _log_contains(last)


def field_for(party: PartyIdentity, head: list[Any]) -> dict[str, list[Any]]:
    """Return the field of a party's receipt that contains a head from `publish_head`."""
    if not party.is_restored:
        return {FIELD: head}
    return {RESTORED_FIELD: [*head, TH("audit-log", keystore().id.encode())[:LOG_BYTES]]}


def head_in(body: dict[str, Any]) -> PublishedHead | None:
    """Return the audit-log head in a receipt's body, or None if it is missing or invalid."""
    field, log_bytes = (FIELD, 0) if FIELD in body else (RESTORED_FIELD, LOG_BYTES)
    try:
        head = msgspec.convert(body.get(field), PublishedHead)
    except msgspec.ValidationError:
        return None
    fits = len(head.hash) == 32 and 0 <= head.seq <= _MAX and 1 <= head.number <= _MAX
    return head if fits and len(head.log) == log_bytes else None


def countersign_heads(received: QuerySet[PeerHead]) -> Iterator[str]:
    """Yield received audit-log heads as lines for the command `audit_verify --against`.

    This vertex signs each line, to confirm that it has received the head.
    """
    for row in received.order_by("number", "id"):
        statement = heads.seen_statement(
            vertex=settings.VERTEX_NAME,
            party=encode_keygen_id(bytes(row.party)),
            number=row.number,
            receipt=bytes(row.receipt),
            seq=row.seq,
            digest=bytes(row.hash),
            time=row.received_at,
        )
        yield heads.Head.parse(statement, vertex_identity.sign(statement.encode())).to_line()


@transaction.atomic
def compare_heads() -> int:
    """Compare each new audit-log head with the party's other heads of that log, to detect whether it was cut.

    Return the number of new heads. The periodic sweep calls this."""
    heads: dict[int, tuple[PeerHead, list[PeerHead]]] = {}
    for head, near in queries.lock_new_heads():
        heads.setdefault(head.id, (head, []))[1].extend([near] if near is not None else [])
    rivals: dict[int, int] = {}
    for head, all_near in heads.values():
        # Report two contradicting heads only once.
        conflict = _find_conflict(head, [near for near in all_near if rivals.get(near.id) != head.id])
        if conflict is not None:
            rivals[head.id] = conflict[0].id
            _report_conflict(head, *conflict)
    _report_new_logs([head for head, _ in heads.values() if head.log])
    if heads:
        queries.mark_heads_compared(heads)
    return len(heads)


def _report_new_logs(new_heads: list[PeerHead]) -> None:
    """Record each log of which these heads are the first ones."""
    for (party, log_id), head in {(bytes(head.party), bytes(head.log)): head for head in new_heads}.items():
        if not PeerHead.objects.filter(party=party, log=log_id, compared=True).exists():
            log.warning("audit_log_replaced", party=encode_keygen_id(party), log=log_id.hex())
            data = {"log": log_id.hex(), "head": _describe(head)}
            audit.record(action="audit.log_replaced", actor="system", subject=encode_keygen_id(party), data=data)


def _report_conflict(head: PeerHead, rival: PeerHead, why: str) -> None:
    queries.mark_head_conflict(head.id, rival_id=rival.id, conflict=why)
    party = encode_keygen_id(bytes(head.party))
    log.error("audit_head_conflict", party=party, why=why)
    evidence = {"why": why, "first": _describe(rival), "second": _describe(head)}
    audit.record(action="audit.head_conflict", actor="system", subject=party, data=evidence)


def _find_conflict(row: PeerHead, near: list[PeerHead]) -> tuple[PeerHead, str] | None:
    """Return the first of the heads ``near`` that contradicts ``row``, and the kind of conflict, or None."""
    for other in near:
        if other.number == row.number or (other.seq == row.seq and bytes(other.hash) != bytes(row.hash)):
            return other, TWO_CHAINS
    for other in near:
        if (other.number < row.number) != (other.seq < row.seq) and other.seq != row.seq:
            return other, CUT
    return None


def _describe(head: PeerHead) -> dict[str, Any]:
    hexes = {"hash": bytes(head.hash).hex(), "receipt": bytes(head.receipt).hex()}
    return {"seq": head.seq, "number": head.number, **hexes}


def _last_published() -> PublishedHead | None:
    data = keystore().journal.read(RECORD)
    return None if data is None else msgspec.msgpack.decode(data, type=PublishedHead)


def _publish(last: PublishedHead | None) -> list[Any]:
    """Write the audit log's head to the keystore's journal, which a database restore doesn't change. Return the head.

    Raises JournalChanged if ``last`` is no longer the last published head. Two workers can publish the same head with
    the same number, which is no contradiction.
    """
    seq, digest = chain_head()
    head = [seq, digest, last.number + 1 if last is not None else 1]
    before = msgspec.msgpack.encode([last.seq, last.hash, last.number]) if last is not None else None
    journal, now = keystore().journal, msgspec.msgpack.encode(head)
    try:
        journal.swap(RECORD, before, now)
    except JournalChanged:
        if journal.read(RECORD) != now:  # an earlier try of this write may have succeeded
            raise
    return head


def _log_contains(last: PublishedHead) -> bool:
    return last.seq == 0 or log_contains(last.seq, last.hash)


def _report_cut(last: PublishedHead) -> list[Any] | None:
    """Record that the audit log lacks the head ``last``. Then publish a new one, so that nobody reports this again.

    Return the new head, or None if another worker has reported the cut.
    """
    with database_lock(_LOCK):
        if _last_published() != last:
            return None
        seq, digest = chain_head()
        lost_periods.check_log()
        shared = {"seq": last.seq, "hash": last.hash.hex(), "number": last.number}
        found = {"seq": seq, "hash": digest.hex()}
        log.error("audit_log_cut", shared=shared, found=found)
        with transaction.atomic():
            data = {"shared": shared, "found": found}
            audit.record(action="audit.cut", actor="system", subject=settings.VERTEX_NAME, data=data)
        return _publish(last)
