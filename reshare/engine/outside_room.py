"""The triggers for the letters that connect an attempt's room with the parties outside it.

A party is outside if it was absent, or has lost the room with its database. The others can't tell that from an outage,
so they also write to any party whose receipt is overdue. `peers.ledger` writes these letters, and repeats them ever
more rarely while the attempt's holdings stand.

A vote is overdue after ten minutes, and an erasure after two.
"""

from collections.abc import Iterable
from datetime import datetime, timedelta
from uuid import UUID

from audit.holdings import compare_soon
from keys.receipts.signed import ABORTED, COMPLETED, CONFIRMED, DELETED, Receipt
from reshare.engine.snapshot import Snapshot
from reshare.evidence.preimages import absent_parties
from reshare.models import Reshare
from reshare.signals import news_for_peers

State = Reshare.State
# The time after which a receipt is overdue. Votes wait for people, and the later receipts for nobody.
VOTE_DUE, RECEIPT_DUE = timedelta(minutes=10), timedelta(minutes=2)


def outside_parties(row: Reshare) -> set[bytes]:
    """Return the parties that are known not to read an attempt's room."""
    return absent_parties(row) | set(map(bytes.fromhex, row.outside))


def overdue_parties(row: Reshare, signed: Iterable[Receipt], now: datetime) -> set[bytes]:
    """Return the other parties whose next receipt for an attempt is overdue. `signed` are the stored receipts."""
    about = [receipt for receipt in signed if receipt.subject == row.rid]

    def without(parties: list[str], *kinds: str) -> set[bytes]:
        signers = {receipt.party for receipt in about if receipt.kind in kinds}
        return set(map(bytes.fromhex, parties)) - signers - {bytes(row.identity.public)}

    if row.state == State.VOTING and row.began_at is not None and now > row.began_at + VOTE_DUE:
        return without(row.old_parties, CONFIRMED, ABORTED)
    since = row.completed_at or row.committed_at
    if row.state not in (State.COMMITTED, State.COMPLETE) or since is None or now <= since + RECEIPT_DUE:
        return set()
    return without(row.old_parties, DELETED) | without(row.new_parties if row.completed_at else [], COMPLETED)


def pass_on_receipts(snapshot: Snapshot) -> None:
    """Tell peers about the new receipts of each attempt that has a party outside its room, or may have."""
    for rid, row in snapshot.rows.items():
        known = sum(1 for receipt in snapshot.signed if receipt.subject == rid)
        if known == row.receipts_passed_on:
            continue
        if _has_party_outside(row, snapshot):
            # Until an absent holder has responded, a short delay lets a prompt reshare end without any letter.
            has_responded = not outside_parties(row).isdisjoint(map(bytes.fromhex, row.reached + row.outside))
            tell_peers(row.identity_id, snapshot.view.gid, at_once=row.session_id is None or has_responded)
        elif _may_have_party_outside(row, snapshot):
            compare_soon(row.identity_id, snapshot.view.gid, restart=row.state == State.COMMITTED)
        else:
            continue
        Reshare.objects.filter(id=row.id).update(receipts_passed_on=known)
        row.receipts_passed_on = known


def awaits_first_letter(row: Reshare, snapshot: Snapshot) -> bool:
    """Return whether `pass_on_receipts` would now begin the letters about an attempt."""
    return not row.receipts_passed_on and _may_have_party_outside(row, snapshot)


def _has_party_outside(row: Reshare, snapshot: Snapshot) -> bool:
    if row.session_id is None:  # after a restore, this party has only its own receipts
        return row.digest is not None
    return row.rid in snapshot.view.facts.stored and bool(outside_parties(row))


def _may_have_party_outside(row: Reshare, snapshot: Snapshot) -> bool:
    """Return whether a receipt is overdue. For votes it is enough to start the letters, which repeat by themselves."""
    is_due = row.state == State.COMMITTED or (row.state == State.VOTING and not row.receipts_passed_on)
    is_stored = row.rid in snapshot.view.facts.stored
    return is_stored and is_due and bool(overdue_parties(row, snapshot.signed, snapshot.now))


def tell_peers(key_id: UUID, gid: bytes, *, at_once: bool = True) -> None:
    """Have a worker send peers what this vertex knows about a key's generation. Call this outside of transactions."""
    compare_soon(key_id, gid)
    if at_once:
        news_for_peers.send(sender=Reshare, key_id=key_id, gid=gid)
