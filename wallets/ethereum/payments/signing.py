"""The signing of a payment, in `web` or in a worker: the checks before it takes a nonce, and the calls that sign it."""

from contextlib import suppress
from dataclasses import replace
from datetime import timedelta

from django.db.models.functions import Now

from keys.calls import abandoned, operations
from keys.models import Operation
from peers.signing.cancelling import end_overdue_call
from vertex.errors import ApiError
from wallets.ethereum import admission, proposals
from wallets.ethereum.accounts import Signer, signer_of
from wallets.ethereum.chain import ChainClient, before_signing
from wallets.ethereum.fees import Rivals
from wallets.ethereum.node import NodeRefused
from wallets.ethereum.params import TransactionRequest
from wallets.ethereum.payments import approvals, nonces
from wallets.ethereum.payments.rivals import means_to_replace, rivals_of
from wallets.ethereum.payments.versions import Versions, pays_the_same, rows_of, versions_of
from wallets.ethereum.proposals import Proposal
from wallets.ethereum.refusals import NothingSigned
from wallets.ethereum.requests import body_of
from wallets.models import Payment
from wallets.signing import PATIENCE, Asker
from wallets.steps import Steps

NO_NONCE = 2**64 - 1  # in a transaction that is only asked about. No chain executes it (EIP-2681)
_BEGINS_WITHIN = timedelta(seconds=PATIENCE)  # a call that has not begun when its request must have ended is abandoned
_NO_VERDICT = "the peers have not yet said whether they would sign: retry the request"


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
    payment = nonces.take_nonce(payment, proposal, operation, earlier)
    nonces.hurry_earlier(payment, node_lacks_from=proposal.transaction.nonce)
    return (yield from _sign(asker, signer, payment, operation))


def _propose(
    chain: ChainClient, payment: Payment, request: TransactionRequest, earlier: list[Payment]
) -> Steps[Proposal]:
    """Return the transaction for a version, and choose the approval that it needs."""
    same = [row for row in earlier if pays_the_same(row.unsigned, request) and row.user_id == payment.user_id]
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
    for version in rows_of([payment.payment_id]).exclude(operation=None):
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


def _check(asker: Asker, signer: Signer, payment: Payment, proposal: Proposal) -> Steps[None]:
    """Raise ApiError if this vertex's rules refuse the payment. Once operators are involved, ask the peers too."""
    asked = proposal.transaction
    if not (payment.names_nonce or payment.fills_gap):
        asked = replace(asked, nonce=NO_NONCE)
    call = asker.call(signer.share, _body(signer, payment, asked.encode()), only_asks=True)
    checked = call.check(asker.deadline)
    if checked.waits or payment.decisions:
        rows = Payment.objects.filter(id=payment.id)
        operation = Operation.objects.filter(id__in=rows.values("question"), deadline__gt=Now()).first()
        if operation is None:  # otherwise join an earlier request's call, because slow peers can outlast each request
            call.store(operation := asker.new_operation("ecdsa.ask"), checked)
            rows.update(question=operation.id)
        yield
        try:
            asker.result_of(operation, unfinished=lambda _: NothingSigned(_NO_VERDICT, err_type="not_ready"))
        finally:
            if operation.state != Operation.State.PENDING:
                rows.update(question=None)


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
