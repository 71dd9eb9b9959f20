"""The approvals of a payment. They bind its id and its highest fee, and no nonce.

If another payment takes a nonce that the caller set, the approval also covers a retry with a later nonce, unless the
request had an Idempotency-Key. In that case both the key and the approval must be new.
"""

from collections.abc import Collection
from dataclasses import replace
from uuid import UUID

from django.db import transaction
from django.db.models import Q

from peers.signing.requests import withdraw_decisions
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError
from wallets.ethereum.params import TransactionRequest
from wallets.ethereum.requests import round_fee
from wallets.models import Payment


def with_decisions(known: dict[str, list[str]], error: ApiError) -> dict[str, list[str]]:
    """Return a payment's decisions together with those that an error names."""
    named = {peer["name"]: peer.get("decision_id") for peer in error.peers} | {"": error.decision_id}
    added = {at: sorted({*known.get(at, ()), str(decision)}) for at, decision in named.items() if decision}
    return known | added


def is_awaited(error: ApiError) -> bool:
    """Return whether an error says that the payment depends on an approval, here or at a peer."""
    here = error.code == ErrorCode.APPROVAL_REQUIRED or bool(error.decision_id and error.code)  # a rejection has none
    return here or any(peer["outcome"] == "approval" for peer in error.peers)


@transaction.atomic
def record_decisions(payment: Payment, error: ApiError) -> None:
    """Store the decisions that an error names, so that they can be withdrawn later."""
    if with_decisions({}, error):
        rows = Payment.objects.filter(id=payment.id)
        for known in rows.select_for_update().values_list("decisions", flat=True):
            rows.update(decisions=with_decisions(known, error))


def still_awaited(peer: str, decisions: Collection[UUID]) -> set[UUID]:
    """Return those decisions of a peer for which a payment without a signature waits."""
    unsigned = Payment.objects.filter(Q(message=None, due_at=None) | Q(due_at__isnull=False, signed=None))
    known = unsigned.filter(decisions__has_key=peer).values_list("decisions", flat=True)
    return {UUID(decision_id) for by_peer in known for decision_id in by_peer[peer]}.intersection(decisions)


def withdraw(payment: Payment) -> None:
    """End the payment's open decisions and unused approvals, at all vertices. The caller stores or deletes the row."""
    withdraw_decisions(payment.decisions, asked_by=f"user:{payment.user_id}")
    payment.decisions = {}


@transaction.atomic
def inherit(payment: Payment, request: TransactionRequest, *, used_below: int) -> None:
    """Give a new payment the decisions about an equal one that was never signed, and whose named nonce is used now.

    cast names the next nonce each time. So its repetition has another one if the account has paid meanwhile.
    """
    unsigned = Payment.objects.filter(user=payment.user_id, sender=payment.sender, message=None, due_at=None)
    overtaken = unsigned.filter(nonce__lt=used_below, idempotency_key=None, original=None).exclude(decisions={})
    for earlier in overtaken.order_by("created_at").select_for_update(skip_locked=True):
        if bytes(earlier.fingerprint) == replace(request, nonce=earlier.nonce).fingerprint:
            fields = {name: getattr(earlier, name) for name in ("approval_id", "approval_fee", "decisions")}
            if Payment.objects.filter(id=payment.id, approval_fee=0).update(**fields):
                earlier.delete()
                payment.refresh_from_db(fields=list(fields))
            return


@transaction.atomic
def share(version: Payment, earlier: Payment) -> None:
    """Let a speed-up pass with the approvals that an earlier version has used."""
    version.approval_id, version.approval_fee = terms = earlier.approval_id, earlier.approval_fee
    for stored in Payment.objects.select_for_update().filter(id=version.id, message=None):
        if (stored.approval_id, stored.approval_fee) != terms:
            withdraw(stored)
            version.decisions = {}
            version.save(update_fields=["decisions", "approval_id", "approval_fee"])


def cover_fee(payment: Payment, fee: int) -> None:
    """Raise the highest fee of the payment's approvals if it is below `fee` (wei). Operators must then approve anew.

    The new bound leaves room, because fees change while people decide.
    """
    if fee <= payment.approval_fee and payment.approval_fee:
        return
    with transaction.atomic():
        for stored in Payment.objects.select_for_update().filter(id=payment.id):
            if stored.message is None and (fee > stored.approval_fee or not stored.approval_fee):
                withdraw(stored)
                stored.approval_fee = round_fee(fee * 3 // 2)
                stored.save(update_fields=["decisions", "approval_fee"])
            payment.approval_fee = stored.approval_fee
