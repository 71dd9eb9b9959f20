"""The method `eth_sendTransaction`: it takes a payment from wherever it stands to the node."""

from keys.stopping import check_running
from vertex.errors import ApiError, as_api_error
from wallets.ethereum.accounts import signer_of
from wallets.ethereum.chain import Chain, before_signing
from wallets.ethereum.params import BadParams, TransactionRequest
from wallets.ethereum.payments import nonces, sending, signing
from wallets.ethereum.payments.finding import Payer
from wallets.ethereum.payments.sending import Unconfirmed
from wallets.models import Payment
from wallets.steps import Steps


def pay(chain: Chain, payer: Payer, request: TransactionRequest, position: int) -> Steps[str]:
    """Return the hash of a request's transaction once the node has it. Raise ApiError, after which it is open."""
    if request.type == 3:
        raise BadParams("a vertex sends no blobs: use eth_signTransaction, and send the transaction with its blobs")
    chain.asker.check_time()
    signer_of(chain.asker.user, request.sender)
    chain.require_node("use eth_signTransaction")
    payment = payer.find(request, position)
    try:
        check_running()
        payment = yield from signing.continue_earlier(chain.asker, payment)
        if (yield from _outbids(chain, request, payment)):
            payment = payer.replace(payment, request, position)
            payment = yield from signing.continue_earlier(chain.asker, payment)
        found = yield from _finish(chain, payment, request)
    except Unconfirmed:
        raise
    except Exception as error:
        stored = Payment.objects.filter(id=payment.id, message__isnull=False).first()
        if stored is None:
            raise
        raise Unconfirmed(stored, as_api_error(error).message.removeprefix("nothing was signed: ")) from error
    payer.record_answer(payment)
    return found


def _outbids(chain: Chain, request: TransactionRequest, payment: Payment) -> Steps[bool]:
    """Return whether the request names the nonce of a payment that is not mined, and offers more for its gas."""
    if request.nonce is None or not payment.is_fixed:
        return False
    if (request.price or 0) <= nonces.unsigned_of(payment).max_fee_per_gas:
        return False
    with before_signing():
        return (yield from chain.count(request.sender)) <= request.nonce


def _finish(chain: Chain, payment: Payment, request: TransactionRequest) -> Steps[str]:
    if payment.message is None:
        payment = yield from signing.sign_new(chain, payment, request)
    elif payment.signed is None and payment.operation is None:
        if (mined := (yield from sending.mined_hash(chain, payment))) is not None:
            return mined
        payment = yield from signing.sign_again(chain.asker, payment)
    if payment.signed is not None:
        return (yield from sending.deliver(chain, payment))
    if payment.operation is not None:
        raise Unconfirmed(payment, "signing has not ended in time")
    error = ApiError.from_body(payment.error or {"err_type": "not_ready", "err_msg": "nothing was signed: repeat it"})
    if payment.is_fixed:
        raise Unconfirmed(payment, f"this vertex has no signature yet ({error.message})", cause=error)
    raise error
