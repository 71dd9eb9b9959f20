"""The signing of a payment, in `web` or in a worker: the checks before it takes a nonce, and the calls that sign it."""

import time
from contextlib import suppress
from dataclasses import replace
from datetime import timedelta

from django.db.models.functions import Now

from keys.calls import abandoned, operations
from keys.models import Operation
from peers.signing.cancelling import end_overdue_call
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError
from vertex.outages import cause_of_outage, despite_outages
from wallets.ethereum import admission, proposals
from wallets.ethereum.accounts import Signer, signer_of
from wallets.ethereum.chain import ChainClient, before_signing
from wallets.ethereum.fees import Rivals
from wallets.ethereum.node import NodeRefused
from wallets.ethereum.params import TransactionRequest
from wallets.ethereum.payments import approvals, nonces
from wallets.ethereum.payments.rivals import means_to_replace, rivals_of
from wallets.ethereum.payments.versions import Versions, pays_the_same, versions_of
from wallets.ethereum.proposals import Proposal
from wallets.ethereum.refusals import NothingSigned
from wallets.ethereum.requests import body_of
from wallets.models import Payment
from wallets.signing import Asker
from wallets.steps import Steps

NO_NONCE = 2**64 - 1  # in a transaction that is only asked about. No chain executes it (EIP-2681)
_BEGINS_WITHIN = timedelta(seconds=3)  # the time after which a stored call that has not begun counts as abandoned


def sign_new(chain: ChainClient, payment: Payment, request: TransactionRequest) -> Steps[Payment]:
    """Sign a payment that has no message. Return its row when the call has ended, or the time is over.

    Raise ApiError if the payment is refused, or waits for operators, before it takes a nonce.
    """
    asker, signer = chain.asker, signer_of(chain.asker.user, payment.sender)
    earlier = nonces.rivals_for(payment, request)
    proposal = yield from _propose(chain, payment, request, earlier)
    try:
        yield from _check(asker, signer, payment, proposal)
    except ApiError as error:
        approvals.record_decisions(payment, error)
        raise
    operation = asker.new_operation("ecdsa.sign")
    payment = nonces.take_nonce(payment, proposal, operation, earlier, asker.time)
    nonces.hurry_earlier(payment, node_lacks_from=proposal.transaction.nonce)
    return (yield from _sign(asker, signer, payment, operation))


def _propose(
    chain: ChainClient, payment: Payment, request: TransactionRequest, earlier: list[Payment]
) -> Steps[Proposal]:
    """Return the transaction for a version, and choose the approval that it needs."""
    same = [
        version
        for version in earlier
        if pays_the_same(version.unsigned, request) and version.user_id == payment.user_id
    ]
    asked = request
    if same and not same[-1].is_rejected:
        asked = replace(request, gas=(yield from _gas_of_speed_up(chain, request, same[-1].unsigned.gas)))
    if request.type is None and means_to_replace(request, earlier) and earlier[-1].unsigned.type < 2:
        asked = replace(asked, type=0)  # or its tip would have to exceed that whole price
    rivals = Rivals() if payment.fills_gap else (yield from rivals_of(chain, request, earlier))
    proposal = replace((yield from proposals.to_send(chain, asked, rivals)), request=request)
    approved = max(same, key=lambda version: version.approval_fee, default=None)
    if (
        approved
        and (fitted := proposal.within(int(approved.approval_fee))).transaction.max_fee <= approved.approval_fee
    ):
        approvals.share(payment, approved)
        return fitted
    if payment.names_nonce and not (payment.approval_fee or earlier):
        approvals.inherit(payment, request, used_below=proposal.mined)
    proposal = proposal.within(int(payment.approval_fee))
    approvals.cover_fee(payment, proposal.transaction.max_fee)
    return proposal


def _gas_of_speed_up(chain: ChainClient, request: TransactionRequest, earlier: int) -> Steps[int | None]:
    """Return the gas for a speed-up, or None for a new estimate. Raise ApiError if the request lowers it too far.

    The `earlier` gas stays while it suffices, because a node may estimate as if that version had run already.
    """
    gas = earlier if request.gas is None else request.gas
    if request.gas is None or request.gas < earlier:
        with before_signing(), suppress(NodeRefused):
            if fault := (yield from admission.too_little_gas(chain, replace(request, gas=gas))):
                if request.gas is None:
                    return None
                raise NothingSigned(fault)
    return gas


def continue_all(asker: Asker, payment: Payment) -> Steps[Versions]:
    """Return a payment's versions after the calls that sign any of them have ended, or the time is over."""
    versions = versions_of(payment)
    if not (running := [version for version in versions.rows if version.operation is not None]):
        return versions
    for version in running:
        yield from continue_earlier(asker, version)
    return versions_of(payment)


def sign_again(asker: Asker, payment: Payment) -> Steps[Payment]:
    """Sign the message of a payment again, after this vertex has released its share and got no signature."""
    signer, operation = signer_of(asker.user, payment.sender), asker.new_operation("ecdsa.sign")
    return (yield from _sign(asker, signer, nonces.sign_again(payment, operation), operation))


def continue_earlier(asker: Asker, payment: Payment) -> Steps[Payment]:
    """Return a payment's row after the call of an earlier request has ended, or the time is over."""
    if payment.operation is None:
        return payment
    if Operation.objects.filter(id=payment.operation, created_at__lt=Now() - _BEGINS_WITHIN).exists():
        abandoned.fail_if_not_begun(payment.operation)
    return (yield from _wait(asker, nonces.collect(payment)))


def after_error(asker: Asker, payment: Payment, error: Exception) -> Payment | None:
    """Return a payment's present row, or None if it was deleted. Wait for the database until the time is over.

    If the error is an outage, first end the payment's call unless it has begun. Otherwise the call would hold the
    nonce, and count as one that may sign, although no process starts it. If the error is a refusal, first record
    that, so that a row without a message can't get one from an earlier request.
    """

    def read() -> Payment | None:
        if _is_refusal(error):
            nonces.mark_refused(payment)
        stored = Payment.objects.filter(id=payment.id).first()
        if stored is None or stored.operation is None or not (outage := cause_of_outage(error)):
            return stored
        abandoned.fail_if_not_begun(stored.operation, outage)
        return nonces.collect(stored)

    return despite_outages(read, until=time.monotonic() + asker.left_to_sign)


def _is_refusal(error: Exception) -> bool:
    """Return whether a caller may conclude from this error that nothing was signed, and pay with another request.

    This follows the table in docs/use/ethereum.md rather than `retry_key`, which only requests with a key get.
    """
    if not isinstance(error, ApiError):
        return False
    return error.err_type not in ("not_ready", "internal_problem") and error.code != ErrorCode.APPROVAL_REQUIRED


def _check(asker: Asker, signer: Signer, payment: Payment, proposal: Proposal) -> Steps[None]:
    """Raise ApiError if this vertex's rules refuse the payment. Once operators are involved, ask the peers too."""
    asked = proposal.transaction
    if not (payment.names_nonce or payment.fills_gap):
        asked = replace(asked, nonce=NO_NONCE)
    call = asker.call(signer.share, _body(signer, payment, asked.encode()), only_asks=True)
    checked = call.check(asker.deadline)
    if checked.waits or payment.decisions:
        operation = asker.new_operation("ecdsa.ask")
        call.store(operation, checked)
        yield
        asker.result_of(operation)


def _sign(asker: Asker, signer: Signer, payment: Payment, operation: Operation) -> Steps[Payment]:
    if payment.operation == operation.id:  # otherwise another request was faster
        try:
            body = _body(signer, payment, bytes(payment.message or b""))
            asker.call(signer.share, body).start(operation, asker.deadline)
        except ApiError as error:
            operations.finish(operation_id=operation.id, error=error)
    return (yield from _wait(asker, payment))


def _wait(asker: Asker, payment: Payment) -> Steps[Payment]:
    if payment.operation is None:
        return payment
    yield
    asker.wait_for(operation := Operation(id=payment.operation))
    is_pending = operation.state == Operation.State.PENDING
    if is_pending and Operation.objects.filter(id=operation.id, deadline__lt=Now()).exists():
        abandoned.fail_if_not_begun(operation.id)
        end_overdue_call(operation.id)  # it then may be signed only if a worker has it
    return nonces.collect(payment)


def _body(signer: Signer, payment: Payment, message: bytes) -> dict[str, object]:
    return body_of(signer, message, payment=(payment.approval_id, int(payment.approval_fee)))
