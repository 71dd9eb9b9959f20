"""The two quorums of an attempt, and the occasions on which a party's earlier proofs from them stop counting.

An occasion is an operator's order, a passed deadline, a failure or an abort. Each challenge stores the occasions that
its party knew of, and an answer is a proof only while there is no other. So evidence is newer than the decision that
relies on it, whatever the clocks say.
"""

from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Self

from reshare.models import Reshare
from reshare.rule.types import Deadline


@dataclass(frozen=True)
class Quorum:
    """The old or the new holders of an attempt, as one of its parties asks them for proofs."""

    row: Reshare
    is_old: bool
    occasions: frozenset[str]

    @classmethod
    def of(cls, row: Reshare, now: datetime, *, is_old: bool, is_aborted: bool = False, agreed: bool = False) -> Self:
        """Return a quorum. A worker also passes what the row doesn't show yet: an abort, and the operators' `agree`."""
        found = [*_orders(row), *(["agree"] if agreed else [])]
        # STORED receipts are proofs for a short time, which the deadline for storing must not end.
        found += [deadline for deadline in passed_deadlines(row, now) if is_old or deadline == Deadline.VOTE_BY]
        if is_old and row.run == Reshare.Run.FAILED:
            found.append("failed")
        if is_aborted or row.state == Reshare.State.ABORTED:
            found.append("aborted")
        return cls(row, is_old, frozenset(f"{row.id.hex} {occasion}" for occasion in found))

    @property
    def gid(self) -> bytes:
        return bytes((self.row.gid if self.is_old else self.row.new_gid) or b"")

    @property
    def parties(self) -> list[bytes]:
        return list(map(bytes.fromhex, self.row.old_parties if self.is_old else self.row.new_parties))


def _deadlines(row: Reshare) -> dict[Deadline, datetime]:
    """Return an attempt's deadlines. A party that didn't run the protocol can't tell who has stored."""
    limits = {Deadline.STORE_BY: row.store_by if row.run else None, Deadline.VOTE_BY: row.vote_by}
    began = row.began_at
    return {
        name: began + timedelta(seconds=seconds) for name, seconds in limits.items() if began and seconds is not None
    }


def passed_deadlines(row: Reshare, now: datetime) -> Iterator[Deadline]:
    """Yield an attempt's deadlines that have passed."""
    return (deadline for deadline, at in _deadlines(row).items() if now > at)


def next_deadline(row: Reshare, now: datetime) -> datetime | None:
    """Return the time of an undecided attempt's next deadline, if it has one."""
    coming = [at for at in _deadlines(row).values() if now <= at]
    return min(coming) if coming and row.state in (Reshare.State.RUNNING, Reshare.State.VOTING) else None


def _orders(row: Reshare) -> Iterator[str]:
    """Yield a name for each order of operators. Its time only tells it from an earlier one of the same kind."""
    yield from (f"{kind} {order['at']}" for kind, order in row.orders.items() if not order.get("automatic"))
    yield from (f"waive {waiver['at']}" for waiver in row.waivers.values())
    if row.override is not None:
        yield f"override {row.override['at']}"
