"""The prices of a transaction: those that the node proposes, and those that replace another. All are wei for a gas.

A replacement always raises the effective price, although only Besu requires it. That costs an eighth more, but a
cancellation loses no time in its race with the payment.
"""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

from transactions.ethereum import Unsigned
from wallets.ethereum.chain import ChainClient
from wallets.ethereum.node import NodeFaulty, NodeRefused
from wallets.ethereum.params import BadParams, TransactionRequest, quantity

_QUESTIONS = (("eth_getBlockByNumber", "latest", False), ("eth_gasPrice",), ("eth_maxPriorityFeePerGas",))


@dataclass(frozen=True)
class Market:
    """The chain's latest block, and the node's proposals. `base_fee` is None on a chain without EIP-1559."""

    base_fee: int | None
    gas_limit: int
    gas_price: int
    tip: int

    @property
    def next_base_fee(self) -> int:
        """The base fee with room for one full block."""
        return (self.base_fee or 0) * 9 // 8

    def effective_price(self, transaction: Unsigned) -> int:
        """Return the price that a transaction would pay now."""
        return min(transaction.max_fee_per_gas, (self.base_fee or 0) + tip_of(transaction))


@dataclass(frozen=True)
class Rivals:
    """The signed transactions that have the nonce of a new one.

    The new one is refused unless it outbids all that are `held`. The prices that its request leaves open exceed those
    of the `sent` ones. They also exceed those of the `untaken` ones, unless their price looks mistyped.
    """

    held: Sequence[Unsigned] = ()
    sent: Sequence[Unsigned] = ()
    untaken: Sequence[Unsigned] = ()
    ceiling: int = 0  # the fee in wei that the vertex may choose, if that is above VERTEX_ETHEREUM_MAX_FEE
    is_meant: bool = False  # whether the new one speeds them up or cancels them

    def fault(self, given: Unsigned) -> str:
        """Return the reason why a transaction doesn't outbid those `held`, or empty text.

        The node judges a speed-up that raises any price. Another payment must raise both by a tenth, because it may
        have the nonce by mistake.
        """
        price, tip = usual_bump(self.held)
        if self.is_meant:
            outbids = all(
                given.max_fee_per_gas > old.max_fee_per_gas or tip_of(given) > tip_of(old) for old in self.held
            )
        else:
            outbids = given.max_fee_per_gas >= price and tip_of(given) >= tip
        if outbids:
            return ""
        needed = f"gasPrice {price}" if given.type < 2 else f"maxFeePerGas {price} and maxPriorityFeePerGas {tip}"
        return (
            f"replacement transaction underpriced: a signed transaction has nonce {given.nonce}. To replace it, offer "
            f"at least {needed} (wei, decimal)"
        )

    def to_exceed(self, market: Market) -> list[Unsigned]:
        """Return the transactions whose prices the vertex's own choice must exceed."""
        usual = max(2 * (market.base_fee or 0) + market.tip, market.gas_price)
        return [*self.sent, *(transaction for transaction in self.untaken if transaction.max_fee_per_gas <= 2 * usual)]


def ask_market(chain: ChainClient) -> None:
    """Send the questions that `market_of` needs."""
    for question in _QUESTIONS:
        chain.shared(*question)


def market_of(chain: ChainClient) -> Market:
    """Wait for the node's answers. Raise NodeError.

    `eth_gasPrice` says little about the tip, because Besu and Nethermind take it from past blocks.
    """
    block, price, tip = (chain.shared(*question) for question in _QUESTIONS)
    (base_fee, gas_limit), gas_price = _block(block.answer()), price.number()
    try:
        proposed = tip.number()
    except NodeRefused:  # it lacks the method
        proposed = max(gas_price - (base_fee or 0), min(gas_price, 1))
    # Only a chain without any fees gets no tip, because its accounts may have no balance.
    return Market(base_fee, gas_limit, gas_price, max(proposed, min(base_fee or 0, 1)))


def _block(answer: Any) -> tuple[int | None, int]:
    fields = answer if isinstance(answer, dict) else {}
    try:
        base_fee = quantity("", fields["baseFeePerGas"]) if fields.get("baseFeePerGas") is not None else None
        return base_fee, quantity("", fields["gasLimit"])
    except (KeyError, BadParams) as error:
        raise NodeFaulty("its latest block is malformed") from error


def with_fees(request: TransactionRequest, market: Market, above: Sequence[Unsigned] = ()) -> TransactionRequest:
    """Return the request with a type and all prices. Those that it leaves open are an eighth `above` these others.

    geth compares the highest price and the tip, and Besu the effective price. All three rise, so one signature serves.
    """
    raised_price = max((transaction.max_fee_per_gas * 9 // 8 + 1 for transaction in above), default=0)
    raised_tip = max((tip_of(old) + market.effective_price(old) // 8 + 1 for old in above), default=0)
    if request.type in (0, 1) or (request.type is None and market.base_fee is None):
        proposed = max(market.gas_price, market.next_base_fee + min(market.tip, 1), raised_price)
        kind = request.type or (1 if request.access_list else 0)
        return replace(request, type=kind, price=proposed if request.price is None else request.price)
    tip = max(market.tip, raised_tip) if request.tip is None else request.tip
    proposed = max(2 * (market.base_fee or 0) + tip, raised_price)  # enough for six full blocks
    price = proposed if request.price is None else request.price
    return replace(request, type=request.type or 2, price=price, tip=min(tip, price))


def tip_of(transaction: Unsigned) -> int:
    """Return the tip by which pools compare a transaction. In the types 0 and 1 that is the whole price."""
    return transaction.max_fee_per_gas if transaction.type < 2 else transaction.max_priority_fee_per_gas


def usual_bump(held: Sequence[Unsigned]) -> tuple[int, int]:
    """Return the price and tip with which wallets replace these transactions: a tenth more of both."""
    if not held:
        return 0, 0
    price, tip = max(transaction.max_fee_per_gas for transaction in held), max(map(tip_of, held))
    return max(price + 1, price * 11 // 10), max(tip + 1, tip * 11 // 10)


def sure_bump(held: Sequence[Unsigned]) -> tuple[int, int]:
    """Return a price and a tip that replace these transactions at any base fee, in the way of `with_fees`."""
    price, tip = max(transaction.max_fee_per_gas for transaction in held), max(map(tip_of, held))
    return price * 9 // 8 + 1, tip + price // 8 + 1
