"""The transaction for a wallet's request. The node proposes what the request leaves open, within a ceiling."""

from dataclasses import dataclass, replace

from django.conf import settings

from transactions.chains import amount
from transactions.ethereum import Unsigned
from vertex.chain_settings import COIN
from vertex.error_codes import ErrorCode
from wallets.ethereum import admission, fees
from wallets.ethereum.chain import ChainClient, before_signing, count_in, pause
from wallets.ethereum.fees import Market, Rivals
from wallets.ethereum.node import NodeFaulty, PendingCall
from wallets.ethereum.params import MAX_NONCE, TransactionRequest
from wallets.ethereum.refusals import NothingSigned
from wallets.steps import Steps

MAX_PENDING = 500  # unmined transactions of an account. More are taken for an error of the node
# These two only keep the vertex from adding to the node's estimate of the gas. They refuse nothing.
_EXACT_UP_TO = 21_000  # for a transfer, which then has no part whose cost varies
_COMMON_CAP = 2**24  # of chains with EIP-7825


@dataclass(frozen=True)
class Proposal:
    """A transaction that can be sent. Unless the `request` names a nonce, it has the node's next one.

    In the latest block, its account has `mined` transactions and this `balance` in wei. With `least_price` it would
    still get into the next block. A rollup charges the `data_fee` (wei) besides gas.
    """

    request: TransactionRequest
    transaction: Unsigned
    mined: int
    balance: int
    least_price: int
    data_fee: int

    def within(self, max_fee: int) -> "Proposal":
        """Return the proposal with a price that keeps the fee within `max_fee`, if the vertex may choose such a one."""
        given = self.transaction
        price = max_fee // given.gas
        if given.type < 2 or self.request.price is not None or not self.least_price <= price < given.max_fee_per_gas:
            return self
        return replace(self, transaction=replace(given, max_fee_per_gas=price))


def to_sign(chain: ChainClient, request: TransactionRequest) -> Steps[Unsigned]:
    """Return the transaction for a request that is only signed. A complete request needs no node. Raise ApiError."""
    prices = {"gasPrice": request.price} if request.type in (0, 1) else _dynamic_fees(request)
    missing = [name for name, value in ({"nonce": request.nonce, "gas": request.gas} | prices).items() if value is None]
    if not missing:
        return request.unsigned()
    chain.require_node(f"specify {', '.join(missing)}")
    with before_signing():
        return (yield from _filled(chain, request, Rivals()))[0]


def to_send(chain: ChainClient, request: TransactionRequest, rivals: Rivals) -> Steps[Proposal]:
    """Return the transaction for a payment. Raise ApiError if the node would refuse it."""
    count = chain.shared("eth_getTransactionCount", request.sender, "latest")
    balance = chain.shared("eth_getBalance", request.sender, "latest")
    with before_signing():
        given, market = yield from _filled(chain, request, rivals)
        mined = count_in(count)
        if request.nonce is None:
            given = replace(given, nonce=max(given.nonce, mined))  # a block may have come between the two answers
        fault = _nonce_fault(request, given, mined) or admission.block_fault(given, market)
        fault = fault or _fee_fault(given) or rivals.fault(given)
        if fault := fault or (yield from admission.gas_fault(chain, request)):
            code = ErrorCode.NONCE_TOO_LOW if given.nonce < mined else None
            raise NothingSigned(fault, code=code)
        replacing, _ = fees.usual_bump([*rivals.held, *rivals.to_exceed(market)])
        least_price = max(market.next_base_fee + given.max_priority_fee_per_gas, replacing)
        data_fee = yield from admission.data_fee(chain, given)
        return Proposal(request, given, mined, balance.number(), least_price, data_fee)


def _dynamic_fees(request: TransactionRequest) -> dict[str, int | None]:
    return {"maxFeePerGas": request.price, "maxPriorityFeePerGas": request.tip}


def _filled(chain: ChainClient, request: TransactionRequest, rivals: Rivals) -> Steps[tuple[Unsigned, Market]]:
    served = chain.shared("eth_chainId")
    fees.ask_market(chain)
    count = chain.shared("eth_getTransactionCount", request.sender, "pending") if request.nonce is None else None
    estimate = chain.shared("eth_estimateGas", request.as_call()) if request.gas is None else None
    yield from pause()
    chain.check_id(served)
    market = fees.market_of(chain)
    filled = fees.with_fees(request, market, rivals.to_exceed(market))
    if estimate is not None:
        filled = replace(filled, gas=_gas(request, estimate, market))
    if count is not None:
        filled = replace(filled, nonce=count_in(count))
    transaction = filled.unsigned()
    most = max(settings.VERTEX_ETHEREUM_MAX_FEE, rivals.ceiling)
    if None in (request.gas, request.price) and transaction.max_fee > most:
        fee, ceiling = (amount(wei, [chain.id]) for wei in (transaction.max_fee, most))
        source = "VERTEX_ETHEREUM_MAX_FEE" if most == settings.VERTEX_ETHEREUM_MAX_FEE else "your earlier fee"
        advice = (
            "Set gas and fees yourself, or try again later"
            if request.price is None
            else "Lower the price, or set gas yourself"
        )
        text = f"the fee could be up to {fee}, but {source} allows only {ceiling}"
        raise NothingSigned(f"{text}. {advice}")
    return transaction, market


def _gas(request: TransactionRequest, question: PendingCall, market: Market) -> int:
    """Return the node's estimate with a margin, because the state may change until the transaction runs."""
    if not 0 < (estimate := question.number()) <= MAX_NONCE // 2:
        raise NodeFaulty("it returned an impossible gas estimate")
    if estimate <= _EXACT_UP_TO and not request.data:
        return estimate
    return min([estimate * 5 // 4, *(limit for limit in (market.gas_limit, _COMMON_CAP) if limit >= estimate)])


def _fee_fault(given: Unsigned) -> str:
    """Return a reason if the fee looks mistyped. A signature can't be taken back, and some node would take it."""
    if given.max_fee <= (most := max(COIN, settings.VERTEX_ETHEREUM_MAX_FEE)):
        return ""
    return (
        f"tx fee exceeds the configured cap: this vertex pays at most {amount(most, [given.chain_id])} for gas. Lower "
        "the gas or the price, or raise VERTEX_ETHEREUM_MAX_FEE"
    )


def _nonce_fault(request: TransactionRequest, given: Unsigned, mined: int) -> str:
    if given.nonce < mined:
        return (
            f"nonce too low: the account's next nonce is {mined}. Before you retry a payment, look up its nonce on "
            "the chain. Pay with a later nonce (and a new Idempotency-Key, if you use one) only if a finalized "
            "transaction with a different recipient, value or data has used it"
        )
    if request.nonce is None and given.nonce - mined >= MAX_PENDING:
        return (
            f"the node reports {given.nonce - mined:,} unmined transactions: wait for them to be mined, or specify a "
            "nonce"
        )
    return ""
