"""New versions of a payment: its speed-up and its cancellation. The key's rules judge them like any transaction.

Identical requests with one Idempotency-Key sign at most one version, so raising the fees again needs a new key. After a
cancellation, a speed-up over REST applies to the cancellation.
"""

from dataclasses import replace

from django.db.models.functions import Now

from keys.safeguards.stopping import check_running
from mpc.hashing import TH
from transactions.ethereum import parse_address
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError
from wallets.ethereum.chain import ChainClient, before_signing
from wallets.ethereum.node import NodeError
from wallets.ethereum.params import TransactionRequest
from wallets.ethereum.payments import nonces, outcomes, sending, signing
from wallets.ethereum.payments.settlement import error_for
from wallets.ethereum.payments.states import advice_after_leaving, status_of
from wallets.ethereum.payments.versions import Versions, pays_the_same, versions_of
from wallets.ethereum.refusals import key_reused
from wallets.models import Payment, VersionRequest
from wallets.steps import Steps

MAX_FILLED = 10  # unused nonces before a payment that its speed-up or cancellation fills
Order = Payment.Order


def new_version(chain: ChainClient, payment: Payment, request: TransactionRequest) -> Payment:
    """Return the row for a further version. An equal one that was not signed is used again, with its approvals."""
    asker = chain.asker
    same = {"user": asker.user, "original": payment.payment_id, "fingerprint": request.fingerprint}
    with nonces.locked(payment):
        unsigned = Payment.objects.filter(**same, signed=None, is_released=False, is_refusal_final=False)
        unsigned.update(token=asker.token, asked_at=Now(), settled_refusal=None)
        account = {"token": asker.token, "chain": chain.id, "sender": payment.sender, "nonce": payment.nonce}
        return unsigned.first() or Payment.objects.create(**same, **account, names_nonce=True)


def sign_and_send(chain: ChainClient, version: Payment, request: TransactionRequest) -> Steps[str]:
    """Return the hash of an unsigned version once the node has it. Raise ApiError."""
    if version.message is None:
        version = yield from signing.sign_new(chain, version, request)
    return (yield from sending.deliver(chain, version))


def carry_out(
    chain: ChainClient, payment: Payment, order: str, idempotency_key: str | None = None, **fees: int | None
) -> Steps[None]:
    """Speed up or cancel a payment, and return once the node has that version. Raise ApiError.

    `fees` are `gas`, `price` and `tip`. The speed-up of a payment that is being cancelled speeds up the cancellation.
    Calls with one `idempotency_key` sign at most one version.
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
        text = f"the payment {newest.id} is replacing this one: speed up or cancel that payment instead"
        raise ApiError("executor_result", text, code=ErrorCode.CANNOT_REPLACE)
    if versions.rows != versions.fixed:
        raise ApiError("not_ready", "a version of this payment is being signed: retry the request")
    request = _request(versions, cancels=Order.CANCEL in (order, versions.order), **fees)
    is_repetition = _is_repetition(versions, request, order)
    if not is_repetition and (advice := advice_after_leaving(versions)):
        raise ApiError("share_erased", f"nothing was signed. {advice}")
    version = versions.leader if is_repetition else new_version(chain, payment, request)
    if idempotency_key is not None:
        version = _version_for_key(idempotency_key, version, request, order)
    try:
        if not version.is_fixed:
            yield from sign_and_send(chain, version, request)
        elif version == versions.leader or not version.is_accepted:
            yield from sending.deliver(chain, version, signs_again=True)
    except ApiError as error:
        if (first := versions_of(payment).origin_of(payment)).outcome:
            _check_in_time(first, order)
            return
        if (stored := Payment.objects.filter(id=version.id, message__isnull=False).first()) is None:
            raise
        yield from _fill_before(chain, payment)  # a node without a pool refuses it because of the unused nonces
        raise error_for(stored, error) from None
    yield from _fill_before(chain, payment)


def _version_for_key(key: str, chosen: Payment, request: TransactionRequest, order: str) -> Payment:
    """Return the version that an earlier call with this Idempotency-Key has got signed, or bind the `chosen` one.

    The version is stored in place of the answer, because a repetition must go on after `may_be_signed`.
    """
    mark = TH("version request", chosen.payment_id.bytes, chosen.user_id.bytes, order.encode(), key.encode())
    with nonces.locked(chosen):
        new = {"named_fees": request.named_fees, "version": chosen}
        stored, _ = VersionRequest.objects.get_or_create(mark=mark, defaults=new)
        if stored.version.message is None or stored.version.named_fees != stored.named_fees:  # nothing was signed
            stored.version, stored.named_fees = chosen, request.named_fees
            stored.save()
        elif stored.named_fees != request.named_fees:
            raise key_reused("was already used with different fees; choose a new one")
        return stored.version


def _check_in_time(first: Payment, order: str) -> None:
    """Raise ApiError if a payment whose nonce is used was to be cancelled, and is not."""
    if order == Order.CANCEL and first.outcome != Payment.Outcome.CANCELLED:
        text = f"it is too late to cancel: transaction {first.mined_hash} has used the nonce"
        text += f", and the payment's state is {first.outcome}"
        raise ApiError("executor_result", text, code=ErrorCode.CANNOT_REPLACE)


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
    return not status_of(versions).needs_new_version and (order == Order.CANCEL or not leader.is_accepted)


def _fill_before(chain: ChainClient, payment: Payment) -> Steps[None]:
    """Have workers fill the unused nonces before a payment, because no fee gets it mined without them."""
    try:
        free = yield from chain.count(payment.sender, "pending")
    except NodeError:
        return
    if 0 < len(before := range(free, payment.nonce or 0)) <= MAX_FILLED:
        with nonces.locked(payment) as stored:
            held = nonces.holders(stored.chain, stored.sender).filter(nonce__in=before).values_list("nonce", flat=True)
            for nonce in set(before) - set(held):
                nonces.add_gap(stored, nonce)
