"""The holders outside a reshare's room: whether they know of it, and which file people must carry next."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, replace
from enum import StrEnum

from audit import peer_names
from keys import clock
from keys.receipts.receipts import find
from keys.receipts.signed import ABORTED, COMPLETED, CONFIRMED, DELETED, STORED, Receipt
from mpc.identity import encode_keygen_id
from reshare.engine.alarms import Alarm
from reshare.engine.outside_room import overdue_parties
from reshare.evidence.counting import counted_receipts
from reshare.evidence.preimages import absent_parties
from reshare.models import Reshare
from reshare.possession.status import Loss, holders_now

State = Reshare.State


@dataclass(frozen=True)
class AbsentHolder:
    """An old holder outside the room, as another party sees it."""

    party: bytes
    is_told: bool  # its receipt or its vertex's letter shows that it knows the attempt
    is_peer: bool  # letters tell it once it is online

    @property
    def keygen_id(self) -> str:
        return encode_keygen_id(self.party)


class Purpose(StrEnum):
    """What the recipients of a file of receipts do with it."""

    VOTE = "vote"  # their operators confirm or reject the deletion
    ERASE = "erase"  # they erase their old shares
    WARN = "warn"  # they learn that a new share is missing, so that their operators don't waive it as silence
    REPORT = "report"  # they were in the room, and learn of this vertex's vote or erasure
    FETCH = "fetch"  # they were in the room, and answer with the receipts that this vertex lacks
    REMIND = "remind"  # their receipts are overdue, perhaps because they have lost the room


@dataclass(frozen=True)
class Delivery:
    """The key's file of receipts, which people must carry from this vertex to others, and their answer back.

    For `REPORT` and `FETCH`, any one of the `recipients` suffices. `is_blocking` is true if the reshare can't complete
    without it.
    """

    purpose: Purpose
    recipients: list[bytes]
    is_blocking: bool


@dataclass(frozen=True)
class Absences:
    """An attempt's absent holders other than this party. `delivery` is None if no file needs to be carried now."""

    holders: list[AbsentHolder]
    delivery: Delivery | None = None
    is_here: bool = False  # this party is itself absent
    can_ask: bool = True  # this party can ask the new holders for proofs, in the room or through a peer


def absences_of(row: Reshare) -> Absences:
    """Return who is outside an attempt's room, from the database alone, so that `web` can call this."""
    if row.state not in (State.VOTING, State.COMMITTED, State.COMPLETE, State.CLEAN):
        return Absences([])
    absent, me = absent_parties(row), bytes(row.identity.public)
    if not absent and row.session_id is not None and row.committed_at is None:
        return Absences([])
    receipts = counted_receipts(row, (receipt for _, receipt in find(bytes(row.rid or b""))))
    known = _parties_with_letters(row)
    reached = known.intersection(map(bytes.fromhex, row.reached))
    # Before the outcome, count on letters only to peers that have answered one about this attempt.
    by_letter = known if row.completed_at is not None else reached
    told = {*map(bytes.fromhex, row.reached), *(receipt.party for receipt in receipts)}
    holders = [AbsentHolder(party, party in told, party in known) for party in sorted(absent - {me})]
    in_room = {bytes.fromhex(party) for party in (*row.old_parties, *row.new_parties)} - absent - {me}
    if row.session_id is not None or (me not in absent and in_room & known):
        overdue = overdue_parties(row, receipts, clock.now()) - absent - by_letter
        return Absences(holders, _with_overdue(_delivery_from_room(row, absent - by_letter, receipts), overdue))
    delivery = None if in_room & by_letter else _delivery_to_room(row, in_room, receipts, was_absent=me in absent)
    return Absences(holders, delivery, is_here=me in absent, can_ask=bool(in_room & reached))


def _parties_with_letters(row: Reshare) -> set[bytes]:
    """Return the attempt's parties on this vertex, and on peers that get letters."""
    holders, suspended = peer_names.holders_of([*row.old_parties, *row.new_parties]), peer_names.unreachable_peers()
    return {bytes.fromhex(party) for party, name in holders.items() if name not in suspended}


def _signers(receipts: Sequence[Receipt], *kinds: str) -> set[bytes]:
    return {receipt.party for receipt in receipts if receipt.kind in kinds}


def _delivery_from_room(row: Reshare, unreached: set[bytes], receipts: Sequence[Receipt]) -> Delivery | None:
    is_voting, holders = row.state == State.VOTING, holders_now(row) if row.state in Reshare.OPEN else []
    blocking = [holder for holder in holders if holder.is_blocking]
    if any(holder.loss == Loss.MISSING for holder in blocking) and (left := unreached - _signers(receipts, DELETED)):
        return Delivery(Purpose.WARN, sorted(left), is_blocking=False)
    recipients = unreached - (_signers(receipts, CONFIRMED, ABORTED) if is_voting else _signers(receipts, DELETED))
    if not recipients or (is_voting and len(_signers(receipts, STORED)) < len(row.new_parties)):
        return None
    if blocking:
        return None  # the recipients can't ask for proofs, and would waive them on this vertex's word
    others = set(map(bytes.fromhex, row.old_parties)) - recipients
    helping = others - _signers(receipts, ABORTED) if is_voting else others
    is_blocking = row.completed_at is None and len(helping) < (row.deletions_required or 0)
    return Delivery(Purpose.VOTE if is_voting else Purpose.ERASE, sorted(recipients), is_blocking)


def _with_overdue(delivery: Delivery | None, overdue: set[bytes]) -> Delivery | None:
    """Add the parties that were in the room, and may have lost it."""
    if not overdue or (delivery is not None and delivery.purpose != Purpose.ERASE):
        return delivery
    if delivery is None:
        return Delivery(Purpose.REMIND, sorted(overdue), is_blocking=False)
    return replace(delivery, recipients=sorted(overdue.union(delivery.recipients)))


def _delivery_to_room(
    row: Reshare, in_room: Collection[bytes], receipts: Sequence[Receipt], *, was_absent: bool
) -> Delivery | None:
    """Return the file that a party outside the room needs to send. It can't know what the room has, until the end."""
    if bytes(row.identity.public) not in _signers(receipts, CONFIRMED, ABORTED, DELETED):
        needs_news = row.state in Reshare.OPEN and (not was_absent or Alarm.HUNG in row.alarms)
        return Delivery(Purpose.FETCH, sorted(in_room), is_blocking=False) if needs_news else None
    if row.completed_at is not None and _signers(receipts, COMPLETED):
        return None
    return Delivery(Purpose.REPORT, sorted(in_room), is_blocking=row.state != State.VOTING)
