"""The method `eth_sendTransaction`: it takes a payment from wherever it stands to the node."""

import time
from dataclasses import replace
from functools import partial

import structlog

from keys.safeguards.stopping import check_running
from vertex.errors import ApiError, as_api_error
from vertex.outages import despite_outages, is_backend_down
from wallets.ethereum.accounts import signer_of
from wallets.ethereum.chain import ChainClient
from wallets.ethereum.params import BadParams, TransactionRequest
from wallets.ethereum.payments import nonces, outcomes, replacing, sending, settlement, signing
from wallets.ethereum.payments.finding import Payer
from wallets.json_rpc import Place
from wallets.models import Payment
from wallets.steps import Steps

log = structlog.get_logger(__name__)


def pay(chain: ChainClient, payer: Payer, request: TransactionRequest, place: Place) -> Steps[str]:
    """Return the hash of a request's transaction once the node has it, or raise ApiError."""
    if request.type == 3:
        raise BadParams("a vertex can't send blobs: use eth_signTransaction, then send it with its blobs yourself")
    chain, in_batch = replace(chain, asker=payer.asker), place.position is not None
    chain.asker.check_time()
    signer_of(chain.asker.user, request.sender)
    payment = yield from payer.find(request, place)
    if payment.is_closed and payer.is_bare(request):
        raise settlement.duplicate_of(payment)
    until = time.monotonic() + chain.asker.left_to_sign
    try:
        settlement.reopen(payment)
        try:
            found = yield from _continue(chain, payer, payment, request)
        except Exception as error:
            if not is_backend_down(error):
                raise
            log.exception("payment_interrupted", payment=str(payment.id))  # try once more, as the wallet would
            stored = despite_outages(partial(settlement.release_unbegun, payment, error), until=until)
            found = yield from _continue(chain.afresh(), payer, stored, request)
    except Exception as error:
        stored = despite_outages(partial(settlement.settle, payment, error, in_batch=in_batch), until=until)
        response = settlement.error_for(stored, as_api_error(error), is_guess=payment.id in payer.guessed)
        if response.err_type == "not_paid":
            payer.claim_answer(request, payment)
        raise response from None
    if not despite_outages(partial(payer.claim_answer, request, payment)):
        raise settlement.duplicate_of(Payment.objects.get(id=payment.id))
    return found


def _continue(chain: ChainClient, payer: Payer, payment: Payment, request: TransactionRequest) -> Steps[str]:
    nonces.check_open(payment)
    check_running()
    payment = yield from signing.continue_earlier(chain.asker, payment)
    if payment.is_fixed:
        return (yield from _repeat(chain, payer, payment, request))
    # The caller may resend a keyed request, and so must not sign its payment in another way.
    chain.require_node("use eth_signTransaction" if payment.message is None and not payment.idempotency_key else "")
    if payment.message is None and (mined := (yield from outcomes.forgotten_hash(chain, payment, request))):
        return mined
    return (yield from replacing.sign_and_send(chain, payment, request))


def _repeat(chain: ChainClient, payer: Payer, payment: Payment, request: TransactionRequest) -> Steps[str]:
    """Answer a request about a payment that may be signed. Sign a new version if it asks for other fees."""
    mined = yield from outcomes.mined_hash(chain, payment)
    wanted = payment if mined else (yield from signing.continue_all(chain.asker, payment)).first_answering(request)
    if wanted is not None:
        if payer.has_other_key(payment) and not wanted.names_nonce:
            raise settlement.OtherKey("executor_result", "an identical payment without this Idempotency-Key")
        return mined or (yield from sending.deliver(chain, wanted, signs_again=True))
    named = replace(request, nonce=payment.nonce)
    version = replacing.new_version(chain, payment, named)
    try:
        return (yield from replacing.sign_and_send(chain, version, named))
    except ApiError as error:
        if Payment.objects.filter(id=version.id, message__isnull=False).exists():
            raise
        raise settlement.NotReplaced(error, names_nonce=request.nonce is not None) from error
