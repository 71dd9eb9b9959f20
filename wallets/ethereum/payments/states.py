"""The state of a payment, as the API, the console and the metrics show it. It needs neither node nor worker."""

import re
from collections.abc import Collection, Iterable, Iterator
from dataclasses import dataclass
from datetime import datetime, timedelta
from itertools import groupby
from uuid import UUID

from django.db.models import Q, QuerySet
from django.db.models.functions import Coalesce

from audit.names import uuids_in
from keys import clock
from wallets.ethereum.accounts import has_left
from wallets.ethereum.fees import sure_bump
from wallets.ethereum.payments.versions import Versions, is_cancellation, rows_of, versions_by_id
from wallets.models import Payment

STUCK_AFTER = timedelta(minutes=5)
UNMINED_STATES = ("signing", "pending", "stuck", "blocked")
STATES = (*UNMINED_STATES, *Payment.Outcome.values)


@dataclass(frozen=True)
class Status:
    """A payment and one of `STATES`. `cause` says why it is stuck or blocked, and what helps."""

    versions: Versions
    state: str
    cause: str = ""
    blocked_by: UUID | None = None

    @property
    def id(self) -> UUID:
        return self.versions.first.payment_id

    @property
    def since(self) -> datetime:
        return self.versions.first.began_at or self.versions.first.created_at

    @property
    def needs_new_version(self) -> bool:
        """True if sending the present version again is not expected to help."""
        return self.state == "stuck" or self.versions.leader.is_rejected

    def of(self, origin: Payment) -> str:
        """Return the state of the original, or of a replacement. They wait together, and end differently."""
        return origin.outcome if origin.outcome and (origin.is_void or self.state not in UNMINED_STATES) else self.state


def origins() -> QuerySet[Payment]:
    """Return `payments`, and the other payments that have taken their nonces."""
    return Payment.objects.filter(Q(original=None) | Q(is_replacement=True), message__isnull=False)


def payments() -> QuerySet[Payment]:
    """Return the first version of each payment that has a nonce."""
    return Payment.objects.filter(original=None, message__isnull=False)


def named(name: str) -> QuerySet[Payment]:
    """Return the versions that have this payment's id, or this transaction's hash."""
    rows = rows_of(list(map(UUID, uuids_in([name.lower()]))))
    if re.fullmatch("(0x)?[0-9a-f]{64}", name.lower()):
        wanted = f"0x{name[-64:].lower()}"
        if not (rows := Payment.objects.filter(sent_hash=wanted)).exists():
            rows = Payment.objects.filter(mined_hash=wanted, outcome__in=("paid", "reverted"))
    return rows.filter(message__isnull=False).order_by("began_at")


def in_state(rows: QuerySet[Payment], state: str) -> QuerySet[Payment]:
    """Return those of these origins whose payments have this state."""
    if state in UNMINED_STATES:
        return rows & rows_of([status.id for status in unmined() if status.state == state])
    return rows.filter(outcome__in=[state, ""] if state == Payment.Outcome.UNKNOWN else [state], used_at__isnull=False)


def unmined(senders: Collection[str] | None = None) -> list[Status]:
    """Return the payments whose nonce is not used, of all accounts or of these. They are in the order of nonces."""
    rows = Payment.objects.filter(due_at__isnull=False, used_at=None, message__isnull=False)
    rows = rows if senders is None else rows.filter(sender__in=senders)
    found = versions_by_id(set(rows.values_list(Coalesce("original", "id"), flat=True))).values()
    waiting = (versions for versions in found if versions.leader.used_at is None)
    ordered = sorted(waiting, key=lambda versions: (versions.first.chain, versions.first.sender, versions.first.nonce))
    accounts = groupby(ordered, lambda versions: (versions.first.chain, versions.first.sender))
    now = clock.now() if ordered else None
    return [status for _, queue in accounts for status in _of_account(queue, now)] if now else []


def statuses(payment_ids: Collection[UUID]) -> dict[UUID, Status]:
    """Return the status of those of these payments that have a nonce."""
    found = versions_by_id(payment_ids)
    waiting = {
        status.id: status
        for status in unmined({versions.first.sender for versions in found.values() if not versions.leader.used_at})
    }
    return {pk: waiting.get(pk) or _ended(versions) for pk, versions in found.items()}


def status_of(versions: Versions) -> Status:
    """Return the present status of one payment."""
    return statuses([versions.first.payment_id]).get(versions.first.payment_id) or _ended(versions)


def _ended(versions: Versions) -> Status:
    first = versions.first  # it may have been mined just after it was read
    return Status(versions, first.outcome or (Payment.Outcome.UNKNOWN.value if first.used_at else "pending"))


def _of_account(queue: Iterable[Versions], now: datetime) -> Iterator[Status]:
    """Yield the status of an account's unmined payments. Only the first that has a fault is stuck."""
    stuck, changed = None, now - STUCK_AFTER
    for versions in queue:
        if stuck is not None:
            cause = f"it is waiting for the stuck payment with nonce {stuck.versions.first.nonce}"
            yield Status(versions, "blocked", cause, stuck.id)
            continue
        changed = max(changed, versions.leader.began_at or now)
        failed = (
            versions.order
            and versions.first.order_error
            and f"the change that operators requested was not signed ({versions.first.order_error})"
        )
        if _follows_gap(leader := versions.leader) and is_cancellation(leader.unsigned, leader.sender):
            yield Status(versions, "pending", "the cancellation can't be mined until the account reaches its nonce")
        elif cause := failed or _cause(versions, is_late=now - changed >= STUCK_AFTER):
            advice = advice_after_leaving(versions) or "Speed it up, or cancel it"
            yield (stuck := Status(versions, "stuck", f"{cause}. {advice}"))
        else:
            yield Status(versions, "pending" if any(version.signed for version in versions.rows) else "signing")


def how_holders_replace(versions: Versions) -> str:
    """Return how another holder of the key replaces a payment, of which its vertex knows neither nonce nor fees."""
    first, (price, tip) = versions.first, sure_bump([row.unsigned for row in versions.rows if row.message])
    return (
        f"call eth_sendTransaction on chain {first.chain} from {first.sender} with nonce {first.nonce}, a maxFeePerGas "
        f"of at least {price} and a maxPriorityFeePerGas of at least {tip}. A transfer of 0 to that address cancels it"
    )


def advice_after_leaving(versions: Versions) -> str:
    """Return what helps a payment if this vertex has left its key, or else empty text."""
    if not has_left(versions.first.user_id, versions.first.sender):
        return ""
    return (
        f"This vertex has left the key. To replace the payment, a current holder must {how_holders_replace(versions)}"
    )


def _follows_gap(version: Payment) -> bool:
    return version.account_nonce is not None and version.account_nonce < (version.nonce or 0)


def _cause(versions: Versions, *, is_late: bool) -> str:
    leader = versions.leader
    is_on_its_way = not leader.is_rejected or any(row.is_accepted and versions.may_send(row) for row in versions.rows)
    if is_on_its_way and not is_late:
        return ""
    if leader.refusal:
        return leader.refusal
    if _follows_gap(leader):
        return f"the earlier nonce {leader.account_nonce} is still unused"
    if leader.signed is None:
        return f"it has no signature ({(leader.error or {}).get('err_msg', 'signing has not ended')})"
    return "the node has not reported it as mined" if leader.is_accepted else "the node has not confirmed receiving it"


def names(ids: Collection[str]) -> dict[str, str]:
    """Return the words for each of these ids that is a payment's."""
    rows = payments().filter(id__in=uuids_in(ids)).values_list("id", "nonce", "sender")
    return {str(pk): f"the payment with nonce {nonce} of {sender[:6]}…{sender[-4:]}" for pk, nonce, sender in rows}
