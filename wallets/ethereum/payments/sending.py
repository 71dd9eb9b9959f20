"""The way of a signed payment to the node, and the search for it on the chain."""

from collections.abc import Sequence
from contextlib import suppress
from typing import Any

from django.db.models.functions import Now

from keys.stopping import check_running
from mpc.group import SECP256K1
from transactions.ethereum import keccak256, recover_address
from vertex.errors import ApiError
from wallets.ethereum.chain import Chain, pause, reason_of
from wallets.ethereum.node import NodeError, NodeUnavailable
from wallets.ethereum.params import BadParams, quantity
from wallets.ethereum.payments import approvals, nonces
from wallets.models import Payment
from wallets.steps import Steps

_REPEAT = "The vertex goes on with it. Repeat exactly the same request, which pays nothing twice"


class Unconfirmed(ApiError):
    """The error for a payment that may be made although its caller gets no hash. `facts` identify its transaction."""

    def __init__(self, payment: Payment, why: str, advice: str = _REPEAT, cause: ApiError | None = None) -> None:
        signed = f"transaction {hash_of(payment)} is signed" if payment.signed else "the payment may be signed"
        super().__init__(
            "may_be_signed",
            f"{signed}, with nonce {payment.nonce}, but {why}. {advice}",
            digests=[keccak256(bytes(payment.message or b"")).hex()],
            decision_id=cause.decision_id if cause else None,
            peers=cause.peers if cause else (),
        )
        self.facts: dict[str, Any] = {"nonce": payment.nonce}
        if payment.signed:
            self.facts["transaction_hash"] = hash_of(payment)


def hash_of(payment: Payment) -> str:
    """Return the hash of a signed payment's transaction, as nodes write it."""
    return f"0x{keccak256(bytes(payment.signed or b'')).hex()}"


def send(chain: Chain, payment: Payment) -> Steps[None]:
    """Give the node a signed payment. Raise NodeError unless it then has it, and ApiError if the vertex is stopped."""
    check_running()
    try:
        answer = yield from chain.ask("eth_sendRawTransaction", f"0x{bytes(payment.signed or b'').hex()}", part=0.6)
        if str(answer).lower() != hash_of(payment):
            raise NodeUnavailable("it answered with another hash")
    except NodeError:  # whatever the node says, it may have the transaction
        if not (yield from _is_known(chain, payment)):
            raise
    rows = Payment.objects.filter(id=payment.id)
    if payment.due_at is None:  # the chain may have been reset, so it holds its nonce again
        rows.update(due_at=Now() + nonces.SOON, used_at=None)
    if not payment.is_accepted:
        rows.update(is_accepted=True)


def deliver(chain: Chain, payment: Payment) -> Steps[str]:
    """Return the hash of a signed payment once the node has its transaction. Raise ApiError otherwise."""
    why = "the node has got another transaction with this nonce"
    if not nonces.is_replaced(payment):
        try:
            yield from send(chain, payment)
        except NodeError as error:
            why = reason_of(error)
        else:
            return hash_of(payment)
    if (mined := (yield from mined_hash(chain, payment))) is None:
        raise Unconfirmed(payment, why)
    return mined


def mined_hash(chain: Chain, payment: Payment) -> Steps[str | None]:
    """Return the hash with which a payment was mined, or None if the node doesn't show that.

    Raise Unconfirmed if the node shows another transaction with its nonce.
    """
    equal = Payment.objects.filter(user=payment.user_id, fingerprint=payment.fingerprint, nonce=payment.nonce)
    with suppress(NodeError):
        if (yield from chain.count(payment.sender)) > (payment.nonce or 0):
            versions = [each for each in equal if each.is_fixed] if payment.names_nonce else [payment]
            if (found := (yield from find_mined(chain, versions))) is not None:
                return hash_of(found)
            advice = "It gets no second nonce. Check the account, and pay anew with a new Idempotency-Key or nonce"
            raise Unconfirmed(payment, "the node shows another mined transaction with this nonce", advice)
    return None


def find_mined(chain: Chain, versions: Sequence[Payment]) -> Steps[Payment | None]:
    """Return the mined one of payments whose common nonce is used, or None if another transaction has used it.

    A peer that has withheld its last message has a signature that this vertex never saw, with another hash. If that one
    was mined, it is verified and stored. Raise NodeError if the node doesn't show the transaction.
    """
    for each in versions:
        if each.signed is not None and (yield from _is_known(chain, each)):
            return each
    mined = yield from _mined_with_nonce(chain, versions[0])
    try:
        r, s, v = (quantity(name, mined.get(name)) for name in "rsv")
        parity = v if v < 2 else (v + 1) % 2
        signers = [recover_address(keccak256(bytes(each.message or b"")), r, s, parity) for each in versions]
    except (BadParams, ValueError) as error:
        raise NodeUnavailable("it doesn't show the transaction with this nonce") from error
    if s > SECP256K1.order // 2:  # anybody can make this of a valid signature, and no chain takes it (EIP-2)
        raise NodeUnavailable("it shows an invalid signature")
    for each, signer in zip(versions, signers, strict=True):
        if signer == each.sender:
            with nonces.locked(each) as stored:
                stored.signed, stored.is_accepted = nonces.unsigned_of(stored).signed(r, s, parity), True
                approvals.withdraw(stored)
                stored.save(update_fields=["signed", "is_accepted", "decisions"])
            return stored
    return None


def _is_known(chain: Chain, payment: Payment) -> Steps[bool]:
    with suppress(NodeError):
        found = yield from chain.ask("eth_getTransactionByHash", hash_of(payment), part=0.6)
        return isinstance(found, dict) and str(found.get("hash")).lower() == hash_of(payment)
    return False


def _mined_with_nonce(chain: Chain, payment: Payment) -> Steps[dict[str, Any]]:
    """Return the account's transaction with this payment's nonce, or an empty dict. Raise NodeError."""
    latest = chain.begin("eth_blockNumber")
    yield from pause()
    # Steps back from the latest block double, because many nodes keep only the state of recent blocks.
    low, high, step = 1, latest.number(), 1
    while low < high and chain.asker.left:
        probe = max(high - step, (low + high) // 2)
        if (yield from chain.count(payment.sender, hex(probe))) > (payment.nonce or 0):
            high, step = probe, 2 * step
        else:
            low = probe + 1
    block = yield from chain.ask("eth_getBlockByNumber", hex(high), True)
    listed = block.get("transactions") if isinstance(block, dict) else None
    wanted = (payment.sender.lower(), hex(payment.nonce or 0))
    transactions = (each for each in listed if isinstance(each, dict)) if isinstance(listed, list) else ()
    return next((each for each in transactions if (str(each.get("from")).lower(), each.get("nonce")) == wanted), {})
