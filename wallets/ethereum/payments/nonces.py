"""The nonces of an account's payments, and the outcomes of the calls that sign them. Nonces change under its lock.

A payment gives its nonce back only if its call has ended before this vertex released its signature share, and before
a response named the nonce. Nothing that a node reports can cause that.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import replace
from datetime import timedelta
from itertools import count
from typing import Any

from django.db import transaction
from django.db.models import QuerySet
from django.db.models.functions import Now

from keys import clock
from keys.calls import queries as calls
from keys.models import Operation
from transactions.chains import amount
from transactions.ethereum import Unsigned
from vertex.errors import ApiError
from vertex.locks import queued
from wallets.ethereum.params import TransactionRequest
from wallets.ethereum.payments import approvals, queries
from wallets.ethereum.payments.failures import is_abandoned
from wallets.ethereum.payments.rivals import means_to_replace
from wallets.ethereum.payments.versions import versions_of
from wallets.ethereum.proposals import Proposal
from wallets.ethereum.refusals import NothingSigned
from wallets.ethereum.requests import signed_bytes
from wallets.history.notes import note_versions
from wallets.models import Payment
from wallets.signing import PATIENCE

SOON = timedelta(seconds=2)  # also the time in which the next payment can take the nonce of a gap
_WHILE_SIGNING = timedelta(seconds=PATIENCE + 0.5)  # a worker continues a payment once its request has ended
_LOST = ApiError("may_be_signed", "the record of its signing operation was lost")


def watched(chain: int, sender: str) -> QuerySet[Payment]:
    """Return an account's payments that hold a nonce, and its gaps."""
    return Payment.objects.filter(chain=chain, sender=sender, due_at__isnull=False)


def holders(chain: int, sender: str) -> QuerySet[Payment]:
    """Return an account's payments that hold a nonce. Mined ones do for a while, because a node may lag behind."""
    return watched(chain, sender).filter(message__isnull=False)


def next_nonce(chain: int, sender: str, *, at_least: int) -> int:
    """Return the lowest nonce from the node's next one on that no payment holds."""
    held = set(holders(chain, sender).filter(nonce__gte=at_least).values_list("nonce", flat=True))
    return next(nonce for nonce in count(at_least) if nonce not in held)


def rivals_for(payment: Payment, request: TransactionRequest) -> list[Payment]:
    """Return the versions that hold a named nonce, the oldest first. Raise ApiError if one is being signed."""
    if request.nonce is None:
        return []
    others = holders(payment.chain, payment.sender).filter(nonce=request.nonce).exclude(id=payment.id)
    earlier = list(others.order_by("began_at"))
    if all(version.is_fixed for version in earlier):
        return earlier
    if means_to_replace(request, earlier):
        raise _overtaken()
    text = f"another payment is being signed with nonce {request.nonce}: use the next nonce, or omit the nonce"
    raise NothingSigned(text)


def _overtaken() -> ApiError:
    return ApiError("not_ready", "another transaction is currently being signed with this nonce: retry this request")


@contextmanager
def locked(payment: Payment) -> Iterator[Payment]:
    """Lock the payment's account, and yield its present row. Raise ApiError `not_ready` if the row was deleted."""
    with queued("account", payment.chain, payment.sender), transaction.atomic():
        queries.lock_account(payment.chain, payment.sender)
        yield locked_row(payment)


def locked_row(payment: Payment) -> Payment:
    """Lock a payment's row in the current transaction, and return it."""
    stored = Payment.objects.select_for_update().filter(id=payment.id).first()
    if stored is None:
        raise ApiError("not_ready", "nothing was signed and the request has expired: retry it")
    return stored


def check_open(payment: Payment) -> None:
    """Raise ApiError if a payment is refused. The refusal replaces this error, unless a retry has reopened it."""
    if payment.settled_refusal is not None:
        raise ApiError("not_ready", "an identical concurrent request was refused: retry this one")


def take_nonce(payment: Payment, proposal: Proposal, operation: Operation, earlier: list[Payment]) -> Payment:
    """Give a payment its nonce and its message, and store the call that is to sign it. Return the present row.

    It becomes a version of the `earlier` ones, which the proposal outbids.
    Nothing changes if another request has given it a message meanwhile. Raise ApiError if it would not be mined.
    """
    with locked(payment) as stored:
        if stored.message is not None:
            return stored
        check_open(stored)
        given = proposal.transaction
        # One query serves all checks, because the account's other payments wait meanwhile.
        others = queries.watched_from(stored.chain, stored.sender, min(proposal.mined, given.nonce))
        held = {nonce: bytes(message) for _, nonce, message in others if message is not None}  # the latest for each
        if rivals_for(stored, proposal.request) != earlier:
            raise _overtaken()
        if proposal.request.nonce is None:
            given = replace(given, nonce=next(nonce for nonce in count(given.nonce) if nonce not in held))
        _check_funds(stored, given, [held[nonce] for nonce in held if proposal.mined <= nonce < given.nonce], proposal)
        gaps = [pk for pk, nonce, message in others if (nonce, message) == (given.nonce, None) and pk != stored.id]
        for gap in Payment.objects.filter(id__in=gaps) if gaps else ():
            delete_gap(gap)
        stored.nonce, stored.message, stored.began_at = given.nonce, given.encode(), clock.now()
        stored.original = earlier[-1].payment_id if earlier else stored.original
        stored.is_replacement = bool(earlier) and not means_to_replace(proposal.request, earlier)
        stored.named_fees, stored.error = proposal.request.named_fees, None
        _begin_call(stored, operation, "nonce", "message", "began_at", "original", "is_replacement", "named_fees")
        return stored


def hurry_earlier(payment: Payment, *, node_lacks_from: int) -> None:
    """Have a worker soon sign, send or cancel the payments before this one that the node lacks."""
    if (payment.nonce or 0) > node_lacks_from:
        earlier = holders(payment.chain, payment.sender).filter(nonce__range=(node_lacks_from, payment.nonce))
        _hurry(earlier.filter(operation=None))


def hurry_mined(payment: Payment, *, below: int) -> None:
    """Have a worker soon check the account's payments that were mined together with this one."""
    _hurry(holders(payment.chain, payment.sender).filter(nonce__lt=below, used_at=None, operation=None))


@transaction.atomic
def _hurry(rows: QuerySet[Payment]) -> None:
    late = rows.filter(due_at__gt=Now() + 2 * SOON).select_for_update(skip_locked=True)
    Payment.objects.filter(id__in=late.values("id")).update(due_at=Now())


def sign_again(payment: Payment, operation: Operation) -> Payment:
    """Store a further call for a payment whose signature is missing, unless one runs. Return the present row."""
    with locked(payment) as stored:
        if stored.is_released and stored.signed is None and stored.operation is None:
            _begin_call(stored, operation)
        return stored


def _begin_call(stored: Payment, operation: Operation, *changed: str) -> None:
    """Store the call with the payment, so that the call's row shows whether its work has ever begun."""
    calls.insert_operation_later(operation)
    stored.operation, stored.due_at = operation.id, Now() + _WHILE_SIGNING
    stored.save(update_fields=["operation", "error", "due_at", *changed])


def _check_funds(payment: Payment, given: Unsigned, earlier: list[bytes], proposal: Proposal) -> None:
    """Raise ApiError if the account can't pay for a transaction after the unmined messages with lower nonces."""
    unmined = list(map(Unsigned.decode, earlier))
    cost = sum(unsigned.value + unsigned.max_fee + proposal.data_fee for unsigned in (given, *unmined))
    if cost > proposal.balance:
        # This payment makes a worker cancel the abandoned ones, which then cost only a fee.
        abandoned = _abandoned_nonces(payment)
        cost -= sum(unsigned.value for unsigned in unmined if unsigned.nonce in abandoned)
    if cost > proposal.balance:
        others = f" including earlier payments ({len(unmined)})" if unmined else ""
        needed, there = (amount(wei, [given.chain_id]) for wei in (cost, proposal.balance))
        text = f"the value and fee can total {needed}{others}, but the account has {there}"
        raise NothingSigned(f"insufficient funds: {text}")


def _abandoned_nonces(payment: Payment) -> set[int | None]:
    failed = holders(payment.chain, payment.sender).filter(signed=None, error__isnull=False)
    return {version.nonce for version in failed if is_abandoned(versions_of(version), clock.now())}


def collect(payment: Payment) -> Payment:
    """Store the outcome of the payment's call, if that has ended. Return the present row."""
    # A signature changes no nonce, so it usually doesn't wait for the account's lock.
    with transaction.atomic():
        stored = locked_row(payment)
        if (outcome := _outcome_of(stored)) is None:
            return stored
        if outcome[0] == Operation.State.DONE and not stored.decisions:
            _store_outcome(stored, *outcome)
            return stored
    with locked(payment) as stored:
        if (outcome := _outcome_of(stored)) is not None:
            _store_outcome(stored, *outcome)
        return stored


def _outcome_of(stored: Payment) -> tuple[str, Any] | None:
    """Return the state and result of the payment's call, or None if it has no call that has ended."""
    if stored.operation is None:
        return None
    state, _, result = calls.read_outcome(stored.operation) or (Operation.State.FAILED, 0, _LOST.body)
    return None if state == Operation.State.PENDING else (state, result)


def _store_outcome(stored: Payment, state: str, result: Any) -> None:
    stored.operation, stored.due_at = None, Now() + SOON
    if state == Operation.State.DONE:
        stored.signed = stored.signed or signed_bytes(stored.unsigned, result)
        stored.sent_hash, stored.error = stored.hash, None
        approvals.withdraw(stored)
    else:
        _record_failure(stored, ApiError.from_body(result))
    outcome = ("operation", "signed", "sent_hash", "error", "decisions", "is_released")
    stored.save(update_fields=[*outcome, "nonce", "message", "due_at"])
    note_versions([stored])


def _record_failure(stored: Payment, error: ApiError) -> None:
    stored.error, stored.decisions = error.body, approvals.with_decisions(stored.decisions, error)
    stored.is_released |= error.err_type == "may_be_signed"
    if stored.is_fixed:
        return
    if not stored.fills_gap:
        if _leaves_gap(stored):
            add_gap(stored, stored.nonce)
        stored.nonce, stored.due_at = stored.nonce if stored.names_nonce else None, None
    stored.message = None


def _leaves_gap(stored: Payment) -> bool:
    """Return whether later payments depend on the nonce. A caller that names all its nonces fills its own gaps."""
    others = holders(stored.chain, stored.sender).exclude(id=stored.id)
    later = others.filter(nonce__gt=stored.nonce or 0, **({"names_nonce": False} if stored.names_nonce else {}))
    return later.exists() and not others.filter(nonce=stored.nonce).exists()


def add_gap(stored: Payment, nonce: int | None) -> None:
    """Record that a worker must fill a nonce of this payment's account, which must be locked."""
    if not watched(stored.chain, stored.sender).filter(nonce=nonce, fills_gap=True).exists():
        account = {"user_id": stored.user_id, "chain": stored.chain, "sender": stored.sender, "nonce": nonce}
        Payment.objects.create(**account, fingerprint=b"", fills_gap=True, is_closed=True, due_at=Now() + SOON)


def delete_gap(gap: Payment) -> None:
    """Delete a gap that nothing is being signed for. The account must be locked."""
    approvals.withdraw(gap)
    gap.delete()
