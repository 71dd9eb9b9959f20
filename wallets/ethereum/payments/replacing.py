"""New versions of a payment: its speed-up and its cancellation. The key's rules judge them like any transaction."""

from contextlib import suppress
from dataclasses import replace

from django.db.models.functions import Now

from keys.stopping import check_running
from transactions.ethereum import parse_address
from vertex.errors import ApiError
from wallets.ethereum.chain import Chain, before_signing
from wallets.ethereum.node import NodeError
from wallets.ethereum.params import TransactionRequest
from wallets.ethereum.payments import nonces, outcomes, sending, signing
from wallets.ethereum.payments.states import status_of
from wallets.ethereum.payments.versions import Versions, pays_the_same, versions_of
from wallets.models import Payment
from wallets.steps import Steps

MAX_FILLED = 10  # unused nonces before a payment that its speed-up or cancellation fills
Order = Payment.Order


def new_version(chain: Chain, payment: Payment, request: TransactionRequest) -> Payment:
    """Return the row for a further version. An equal one that was not signed is used again, with its approvals."""
    asker = chain.asker
    same = {"user": asker.user, "original": payment.payment_id, "fingerprint": request.fingerprint}
    with nonces.locked(payment):
        unsigned = Payment.objects.filter(**same, signed=None, is_released=False)
        unsigned.update(token=asker.token, asked_at=Now())
        account = {"token": asker.token, "chain": chain.id, "sender": payment.sender, "nonce": payment.nonce}
        return unsigned.first() or Payment.objects.create(**same, **account, names_nonce=True)


def sign_and_send(chain: Chain, version: Payment, request: TransactionRequest) -> Steps[str]:
    """Return the hash of a new version once the node has it. Raise ApiError."""
    if version.message is None:
        version = yield from signing.sign_new(chain, version, request)
    return (yield from sending.deliver(chain, version))


def carry_out(chain: Chain, payment: Payment, order: str, **fees: int | None) -> Steps[None]:
    """Speed up or cancel a payment, and return once the node has that version. Raise ApiError.

    `fees` are `gas`, `price` and `tip`. The speed-up of a payment that is being cancelled speeds up the cancellation.
    """
    check_running()
    versions = yield from signing.continue_all(chain.asker, payment)
    with before_signing():
        is_used = yield from outcomes.settle(chain, versions)
    versions = versions_of(payment)
    if is_used or versions.leader.is_void:
        _check_in_time(versions.origin_of(payment), order)
        return
    if (newest := versions.origin_of(versions.leader)) != versions.origin_of(payment):
        raise ApiError("executor_result", f"the payment {newest.id} is replacing this one: speed up or cancel that")
    if versions.rows != versions.fixed:
        raise ApiError("not_ready", "a version of this payment is being signed: repeat the call")
    request = _request(versions, cancels=Order.CANCEL in (order, versions.order), **fees)
    try:
        if _is_repetition(versions, request, order):
            yield from sending.deliver(chain, versions.leader, signs_again=True)
        else:
            yield from sign_and_send(chain, new_version(chain, payment, request), request)
    except ApiError:
        if not (first := versions_of(payment).origin_of(payment)).outcome:
            raise
        _check_in_time(first, order)
    with suppress(NodeError):
        _fill_before(payment, (yield from chain.count(payment.sender, "pending")))


def _check_in_time(first: Payment, order: str) -> None:
    """Raise ApiError if a payment whose nonce is used was to be cancelled, and is not."""
    if order == Order.CANCEL and first.outcome != Payment.Outcome.CANCELLED:
        text = f"it is too late to cancel: transaction {first.mined_hash} has used the nonce"
        raise ApiError("executor_result", f"{text}, and the payment's state is {first.outcome}")


def _request(
    versions: Versions, *, cancels: bool, gas: int | None = None, price: int | None = None, tip: int | None = None
) -> TransactionRequest:
    leader, old = versions.leader, versions.leader.unsigned
    own = TransactionRequest(chain=leader.chain, sender=leader.sender, to=parse_address(leader.sender), nonce=old.nonce)
    request = replace(own, type=old.type if tip is None else 2, gas=gas, price=price, tip=tip)
    if cancels:
        return request
    return replace(request, to=old.to, value=old.value, data=old.data, access_list=old.access_list)


def _is_repetition(versions: Versions, request: TransactionRequest, order: str) -> bool:
    """Return whether the newest version is what a call asks for, so that a retry raises no fees."""
    leader = versions.leader
    if leader == versions.first or leader.named_fees != request.named_fees:
        return False
    if not pays_the_same(leader.unsigned, request):
        return False
    if request.price is not None or request.tip is not None:
        return True
    is_stuck = leader.refusal or status_of(versions).state == "stuck"
    return not is_stuck and (order == Order.CANCEL or not leader.is_accepted)


def _fill_before(payment: Payment, free: int) -> None:
    """Have workers fill the unused nonces before a payment, because no fee gets it mined without them."""
    if 0 < len(before := range(free, payment.nonce or 0)) <= MAX_FILLED:
        with nonces.locked(payment) as stored:
            held = nonces.holders(stored.chain, stored.sender).filter(nonce__in=before).values_list("nonce", flat=True)
            for nonce in set(before) - set(held):
                nonces.add_gap(stored, nonce)
