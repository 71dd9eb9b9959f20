"""The versions of a payment. They have one nonce, so the chain runs at most one of them."""

from collections import defaultdict
from collections.abc import Collection
from dataclasses import dataclass
from uuid import UUID

from django.db.models import Q, QuerySet

from transactions.ethereum import Unsigned, parse_address
from vertex.errors import ApiError
from wallets.ethereum.fees import tip_of, usual_bump
from wallets.ethereum.params import TransactionRequest
from wallets.models import Payment

Content = Unsigned | TransactionRequest


def pays_the_same(one: Content, other: Content) -> bool:
    """Return whether two transactions have the same recipient, value and data."""
    return (one.to, one.value, one.data) == (other.to, other.value, other.data)


def is_cancellation(content: Content, sender: str) -> bool:
    """Return whether a transaction is a self-transfer of nothing."""
    return (content.to, content.value, content.data) == (parse_address(sender), 0, b"")


@dataclass(frozen=True)
class Versions:
    """The versions that have a message, the oldest first. There is at least one."""

    rows: list[Payment]

    @property
    def first(self) -> Payment:
        return self.rows[0]

    @property
    def fixed(self) -> list[Payment]:
        """The versions that may be mined at any time."""
        return [version for version in self.rows if version.is_fixed]

    @property
    def leader(self) -> Payment:
        """The version that the vertex tries to get mined."""
        living = (version for version in reversed(self.fixed) if not (version.is_void or self.is_superseded(version)))
        return next(living, self.rows[-1])

    @property
    def order(self) -> str:
        """The operators' open order. A later version fulfils it, and it never passes on to another payment."""
        first, leader = self.first, self.leader
        if not first.order:
            return ""
        is_wanted = first.order == Payment.Order.SPEED_UP or is_cancellation(leader.unsigned, leader.sender)
        began_at = (leader if is_wanted else self.origin_of(leader)).began_at
        return "" if began_at and first.ordered_at and began_at > first.ordered_at else first.order

    def origin_of(self, version: Payment) -> Payment:
        """Return the version that this one speeds up or cancels. An original or a replacement is its own origin."""
        until = self.rows[: self.rows.index(version) + 1] if version in self.rows else self.rows
        paying = [other for other in until if not is_cancellation(other.unsigned, other.sender)]
        return next((other for other in paying if pays_the_same(other.unsigned, paying[-1].unsigned)), self.first)

    def is_superseded(self, version: Payment) -> bool:
        """Return whether another version has precedence, so that the vertex no longer sends this one.

        A cancellation has it at once, and a speed-up while the node takes it. A gap's filler never displaces a version
        that the node has taken, unless that version is itself cancelled or replaced.
        """
        if version.fills_gap:
            taken = (other for other in self.rows if other.is_accepted and other != version)
            return any(other.fills_gap or not self.is_superseded(other) for other in taken)
        later = [other for other in self.rows[self.rows.index(version) + 1 :] if other.is_fixed and not other.is_void]
        return any(
            (other.is_accepted and not version.is_accepted)
            if other.fills_gap
            else (other.is_accepted and not other.refusal) or not pays_the_same(other.unsigned, version.unsigned)
            for other in later
        )

    def may_send(self, version: Payment) -> bool:
        """Return whether the vertex may sign a version again, and send it."""
        if self.order == Payment.Order.CANCEL and not is_cancellation(version.unsigned, version.sender):
            return False
        return version in self.rows and not (version.is_void or self.is_superseded(version))

    def kind_of(self, version: Payment) -> str:
        """Return `original`, `speed_up`, `cancellation`, `replacement` (another payment) or `gap_filler`."""
        if version.fills_gap:
            return "gap_filler"
        if (origin := self.origin_of(version)) == version:
            return "original" if version == self.first else "replacement"
        return "speed_up" if pays_the_same(version.unsigned, origin.unsigned) else "cancellation"

    def first_answering(self, request: TransactionRequest) -> Payment | None:
        """Return the oldest version that gives a repeated request what it asks for, or None if it needs a new one.

        Programs repeat a call with a new estimate. So without its nonce, it must bump all named prices by a tenth, or
        more than double a number.
        """
        same = [version for version in self.fixed if pays_the_same(version.unsigned, request)]
        if not any(map(self.may_send, same)):  # a higher bid displaces another payment, but never a cancellation
            leader = self.leader.unsigned
            outbids = request.nonce is not None and (request.price or 0) > leader.max_fee_per_gas
            is_new = all(version.named_fees != request.named_fees for version in same)
            is_cancelled = self.first.ordered_at is not None or is_cancellation(leader, request.sender)
            return None if outbids and is_new and not is_cancelled else same[0]
        return next((version for version in same if _answers(version, request)), None)


def _answers(version: Payment, request: TransactionRequest) -> bool:
    if version.named_fees == request.named_fees:
        return True
    if version.is_rejected:
        return False
    signed, price, tip = version.unsigned, request.price or 0, request.tip or 0
    factor = 2 if request.nonce is None else 1
    if (
        price > factor * signed.max_fee_per_gas
        or tip > factor * tip_of(signed)
        or (request.gas or 0) > factor * signed.gas
    ):
        return False
    if request.nonce is not None:
        return True
    bumps = zip((request.price, request.tip), usual_bump([signed]), strict=True)
    return not (price or tip) or any(named is not None and named < least for named, least in bumps)


def rows_of(payment_ids: Collection[UUID]) -> QuerySet[Payment]:
    """Return all versions of these payments, also those that were refused or wait for operators."""
    return Payment.objects.filter(Q(id__in=payment_ids) | Q(original__in=payment_ids))


def versions_by_id(payment_ids: Collection[UUID]) -> dict[UUID, Versions]:
    """Return the versions of those of these payments that have a nonce."""
    grouped = defaultdict(list)
    for row in rows_of(payment_ids).filter(message__isnull=False).order_by("began_at"):
        grouped[row.payment_id].append(row)
    return {payment_id: Versions(rows) for payment_id, rows in grouped.items()}


def versions_of(version: Payment) -> Versions:
    """Return the present versions of a payment. Raise ApiError if it has given its nonce back."""
    if (found := versions_by_id([version.payment_id]).get(version.payment_id)) is None:
        raise ApiError("not_found", "this payment was not signed and has no nonce")
    return found
