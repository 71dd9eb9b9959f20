"""The facts about money on a key's page: its Ethereum address, its daily limit and its last payments."""

from collections.abc import Sequence
from typing import Any

from django.utils.safestring import SafeString

from audit.models import Decision, Event
from audit.names import uuids_in
from console.pages.payments import ETHEREUM, address_of, amount, heading, transaction_of
from keys.message_digest import digest_of
from keys.models import KeyShare, ProtocolSession, Scheme
from keys.policies.payments import payment_of
from keys.sessions.signing_requests import items_of

_APPROVALS = 50  # number of a key's latest approved calls in which the page looks for a signature's transaction


def ethereum_address(share: KeyShare) -> str:
    """Return the address of an ECDSA key without a derivation path. Empty for other keys."""
    if share.scheme != Scheme.ECDSA or share.public_key is None:
        return ""
    try:
        return address_of(bytes(share.public_key))
    except ValueError:  # the page of a damaged row must still open
        return ""


def daily_limit(share: KeyShare) -> str:
    """Return the most that this key can send in a day, as text.

    It can be more than the limit at one vertex. A transaction needs only some of the vertices, and each vertex counts
    only the transactions that it signs.
    """
    policies = [policy for policy in (share.policy, share.user.default_policy) if policy is not None]
    given = [rule.parameters for policy in policies for rule in policy.rules.all()]
    limits = [each for each in given if each.get("max_value_per_day") is not None]
    if not limits or not share.threshold:
        return "no limit"
    lowest = min(limits, key=lambda each: int(each["max_value_per_day"]))
    here, parties, chains = int(lowest["max_value_per_day"]), len(share.parties), lowest.get("chain_ids", [ETHEREUM])
    in_all = amount(here * parties // share.threshold, chains)
    return f"{in_all} in all, if each of the {parties} vertices allows {amount(here, chains)}"


def with_payments(events: Sequence[Event]) -> list[tuple[Event, SafeString | str]]:
    """Return each event of a signature with the sentence for its transaction, which is empty if that is unknown.

    The event log has only digests. A transaction is known as long as its session or its approval is stored.
    """
    sessions = ProtocolSession.objects.filter(pk__in=uuids_in([event.data.get("session", "") for event in events]))
    items = [item for session in sessions.only("params") for item in items_of(session)]
    known = {item["digest"]: item["payment"] for item in items if "payment" in item}
    known |= _approved({event.subject for event in events if event.data.get("digest") not in known})
    payments = [known.get(event.data.get("digest")) for event in events]
    return [(event, heading(payment) if payment else "") for event, payment in zip(events, payments, strict=True)]


def _approved(key_ids: set[str]) -> dict[str, dict[str, Any]]:
    """Return the transactions that operators have approved for these keys, by their digests in hex."""
    used = Decision.objects.filter(kind="call", state=Decision.State.USED, statement__key_id__in=key_ids)
    statements = used.order_by("-created_at").values_list("statement", flat=True)[:_APPROVALS]
    found = filter(None, map(transaction_of, statements))
    return {digest_of(message, "keccak256").hex(): payment_of(transaction) for transaction, message in found}
