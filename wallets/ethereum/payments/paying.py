"""The method `eth_sendTransaction`: it takes a payment from wherever it stands to the node."""

from dataclasses import replace

import structlog

from keys.safeguards.stopping import check_running
from vertex.errors import ApiError, as_api_error
from vertex.outages import despite_outages, is_backend_down
from wallets.ethereum.accounts import signer_of
from wallets.ethereum.chain import ChainClient
from wallets.ethereum.params import BadParams, TransactionRequest
from wallets.ethereum.payments import outcomes, replacing, sending, signing
from wallets.ethereum.payments.errors import PaymentError, Unconfirmed, not_replaced, other_key
from wallets.ethereum.payments.finding import Payer
from wallets.ethereum.refusals import NothingSigned, reason_in
from wallets.models import Payment
from wallets.steps import Steps

log = structlog.get_logger(__name__)


def pay(chain: ChainClient, payer: Payer, request: TransactionRequest, position: int) -> Steps[str]:
    """Return the hash of a request's transaction once the node has it. Raise ApiError, after which it is open."""
    if request.type == 3:
        raise BadParams(
            "a vertex can't send blobs: use eth_signTransaction, then send the transaction with its blobs yourself"
        )
    chain.asker.check_time()
    signer_of(chain.asker.user, request.sender)
    chain.require_node("use eth_signTransaction")
    payment = payer.find(request, position)
    try:
        found = yield from _despite_outage(chain, payer, payment, request, position)
    except PaymentError as error:
        if error.err_type == "not_paid":
            payer.record_answer(payment)
        raise
    except Exception as error:
        stored = signing.after_error(chain.asker, payment, error)
        if stored is None or stored.message is None:
            raise
        raise Unconfirmed(stored, reason_in(as_api_error(error))) from error
    despite_outages(lambda: payer.record_answer(payment))
    return found


def _despite_outage(
    chain: ChainClient, payer: Payer, payment: Payment, request: TransactionRequest, position: int
) -> Steps[str]:
    """Do `_continue`. After an outage of this vertex's stores, do it once more, as the wallet's repetition would."""
    try:
        return (yield from _continue(chain, payer, payment, request, position))
    except Exception as error:
        if not is_backend_down(error) or (stored := signing.after_error(chain.asker, payment, error)) is None:
            raise
        log.exception("payment_interrupted", payment=str(payment.id))
    return (yield from _continue(chain.afresh(), payer, stored, request, position))


def _continue(
    chain: ChainClient, payer: Payer, payment: Payment, request: TransactionRequest, position: int
) -> Steps[str]:
    check_running()
    payment = yield from signing.continue_earlier(chain.asker, payment)
    if payment.is_fixed:
        return (yield from _repeat(chain, payer, payment, request, position))
    return (yield from _begin(chain, payment, request))


def _begin(chain: ChainClient, payment: Payment, request: TransactionRequest) -> Steps[str]:
    if payment.message is None:
        if payment.nonce != request.nonce:
            text = (
                f"an identical payment had nonce {request.nonce} but has released it: retry that payment without a "
                "nonce, and with the same Idempotency-Key if it had one"
            )
            raise NothingSigned(text)
        if (mined := (yield from outcomes.forgotten_hash(chain, payment, request))) is not None:
            return mined
        payment = yield from signing.sign_new(chain, payment, request)
    return (yield from sending.deliver(chain, payment))


def _repeat(
    chain: ChainClient, payer: Payer, payment: Payment, request: TransactionRequest, position: int
) -> Steps[str]:
    """Answer a request about a payment that may be signed. Sign a new version if it asks for other fees."""
    if (mined := (yield from outcomes.mined_hash(chain, payment))) is not None:
        if payer.has_other_key(payment):
            raise other_key(payment)
        return mined
    versions = yield from signing.continue_all(chain.asker, payment)
    if (wanted := versions.first_answering(request)) is not None:
        if payer.has_other_key(payment):
            raise other_key(payment)
        return (yield from sending.deliver(chain, wanted, signs_again=True))
    named = replace(request, nonce=payment.nonce)
    version = replacing.new_version(chain, payment, named)
    payer.bind_key(version, position)
    try:
        return (yield from replacing.sign_and_send(chain, version, named))
    except PaymentError:
        raise
    except ApiError as error:
        raise not_replaced(payment, error, names_nonce=request.nonce is not None) from error
