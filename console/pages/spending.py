"""The facts about money on a key's page: its Ethereum address, its daily limit and its last payments."""

from collections.abc import Sequence
from typing import Any, NamedTuple

from django.utils.safestring import SafeString

from audit.models import Decision, Event
from audit.names import uuids_in
from console.pages.payments import address_of, heading, transaction_of
from keys.message_digest import digest_of
from keys.models import KeyShare, ProtocolSession, Scheme
from keys.policies.payments import payment_of
from keys.sessions.signing_requests import items_of
from transactions.chains import ETHEREUM, amount

_DIGITS = 5
_APPROVALS = 50  # number of a key's latest approved calls in which the page looks for a signature's transaction


class Signed(NamedTuple):
    """The event of a signature, the sentence for its transaction, and the peer that asked. Unknown texts are empty."""

    event: Event
    payment: SafeString | str
    peer: str


def ethereum_address(share: KeyShare) -> str:
    """Return the address of an ECDSA key without a derivation path. Empty for other keys."""
    if share.scheme != Scheme.ECDSA or share.public_key is None:
        return ""
    try:
        return address_of(bytes(share.public_key))
    except ValueError:  # the page of a damaged row must still open
        return ""


def daily_limits(share: KeyShare) -> list[str]:
    """Return the most that this key can send in a day, as text: first if all vertices are honest, then if some are not.

    It can be more than the limit at one vertex. A transaction needs only some of the vertices, and each vertex counts
    only the transactions that it signs. A vertex that was taken over counts nothing.
    """
    policies = [policy for policy in (share.policy, share.user.default_policy) if policy is not None]
    given = [rule.parameters for policy in policies for rule in policy.rules.all()]
    limits = [each for each in given if each.get("max_value_per_day") is not None]
    if not limits:
        return ["no limit"]
    lowest = min(limits, key=lambda each: int(each["max_value_per_day"]))
    here, parties, chains = int(lowest["max_value_per_day"]), len(share.parties), lowest.get("chain_ids", [ETHEREUM])
    if not (threshold := share.threshold):
        return [f"{amount(here, chains)} at this vertex. The total depends on the key's quorum"]
    total = {
        f: amount(_divided(here * (parties - f), threshold - f), chains)
        for f in (0, 1, 2, threshold - 1)
        if f < threshold
    }
    return [
        f"{total.pop(0)} in all, if each of the {parties} vertices allows {amount(here, chains)}",
        *(f"{most} if {f} of them {'is' if f == 1 else 'are'} taken over" for f, most in total.items()),
    ]


def _divided(wei: int, by: int) -> int:
    """Return a quotient. If it isn't exact, round it up to `_DIGITS` digits, so that it fits on a line."""
    if wei % by == 0:
        return wei // by
    step: int = 10 ** max(len(str(wei // by)) - _DIGITS, 0)
    return (wei // (by * step) + 1) * step


def with_payments(events: Sequence[Event]) -> list[Signed]:
    """Return each event of a signature with its transaction and the peer that asked.

    The event log has only digests. A transaction is known as long as its session or its approval is stored.
    """
    ids = uuids_in([event.data.get("session", "") for event in events])
    sessions = ProtocolSession.objects.filter(pk__in=ids).only("params", "peer")
    peers = {str(session.pk): session.peer for session in sessions}
    items = [item for session in sessions for item in items_of(session)]
    known = {item["digest"]: item["payment"] for item in items if "payment" in item}
    known |= _approved({event.subject for event in events if event.data.get("digest") not in known})
    payments = [known.get(event.data.get("digest")) for event in events]
    return [
        Signed(
            event,
            heading(payment) if payment else "",
            event.data.get("peer") or peers.get(event.data.get("session"), ""),
        )
        for event, payment in zip(events, payments, strict=True)
    ]


def _approved(key_ids: set[str]) -> dict[str, dict[str, Any]]:
    """Return the transactions that operators have approved for these keys, by their digests in hex."""
    used = Decision.objects.filter(kind="call", state=Decision.State.USED, statement__key_id__in=key_ids)
    statements = used.order_by("-created_at").values_list("statement", flat=True)[:_APPROVALS]
    found = filter(None, map(transaction_of, statements))
    return {digest_of(message, "keccak256").hex(): payment_of(transaction) for transaction, message in found}
