"""The reasons why a node would never take a transaction. They are sought before signing, which fixes the nonce.

Chains differ, so the node judges what it can. Libraries know the first words of each reason.
"""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import replace

from django.conf import settings

from transactions.chains import CHAINS, amount
from transactions.ethereum import Unsigned, keccak256
from vertex.chain_settings import COIN
from vertex.errors import ApiError
from wallets.ethereum.chain import Chain, before_signing, reason_of
from wallets.ethereum.fees import Market, tip_of, to_replace
from wallets.ethereum.node import NodeRefused
from wallets.ethereum.params import TransactionRequest
from wallets.steps import Steps

PLAIN_GAS, CREATION_GAS = 21_000, 32_000
MAX_GAS = 2**24  # of one transaction, on chains with EIP-7825
_MAX_INIT_CODE = 49_152  # bytes, on chains with EIP-3860
_MAX_SIZE, _SIGNATURE = 128 << 10, 68  # bytes
_MAX_SIZES = dict.fromkeys((42161, 42170, 421614), 95_000)  # of Arbitrum's sequencers
_NO_CODE = (0xDEAD).to_bytes(20)
_STOP, _USES_CLZ = b"\x00", bytes.fromhex("60001e")  # the instruction CLZ came in the same fork as EIP-7825
_L1_ORACLE, _GET_L1_FEE = "0x420000000000000000000000000000000000000F", keccak256(b"getL1Fee(bytes)")[:4]


def known_fault(given: Unsigned, market: Market, held: Sequence[Unsigned]) -> str:
    """Return a reason that needs no further question, or empty text. The transaction must replace those `held`."""
    listed = sum(2_400 + 1_900 * len(keys) for _, keys in given.access_list)
    least = PLAIN_GAS + CREATION_GAS * (given.to is None) + 16 * len(given.data) - 12 * given.data.count(0) + listed
    size, base_fee = _MAX_SIZES.get(given.chain_id or 0, _MAX_SIZE), market.base_fee or 0
    most, (price, tip) = max(COIN, settings.VERTEX_ETHEREUM_MAX_FEE), to_replace(held)
    needed = f"gasPrice {price}" if given.type < 2 else f"maxFeePerGas {price} and maxPriorityFeePerGas {tip}"
    faults = {
        f"intrinsic gas too low: the transaction needs at least {least:,}": given.gas < least,
        f"exceeds block gas limit, which is {market.gas_limit:,}": given.gas > market.gas_limit,
        f"oversized data: nodes take at most {size:,} bytes": len(given.encode()) + _SIGNATURE > size,
        "transaction type not supported: this chain needs gasPrice": given.type == 2 and market.base_fee is None,
        f"max fee per gas less than block base fee, which is {base_fee:,} wei": given.max_fee_per_gas < base_fee,
        f"transaction underpriced: offer a tip of at least {market.least_tip:,} wei": tip_of(given) < market.least_tip,
        f"tx fee exceeds the configured cap: nodes take at most {amount(most, [given.chain_id])} for gas. Lower the "
        "gas or the price, or raise the node's cap and VERTEX_ETHEREUM_MAX_FEE": given.max_fee > most,
        f"replacement transaction underpriced: a signed transaction has nonce {given.nonce}. To replace it, offer at "
        f"least {needed} (wei, decimal)": given.max_fee_per_gas < price or tip_of(given) < tip,
    }
    return next((text for text, applies in faults.items() if applies), "")


def gas_fault(chain: Chain, request: TransactionRequest) -> Steps[str]:
    """Return the node's reason against the gas that a request names, or empty text. Raise NodeUnavailable.

    The node estimates a twin that runs no code, because the call itself may depend on an unmined transaction.
    """
    if request.gas is None:
        return ""
    if request.gas > MAX_GAS and (yield from _is_capped(chain, request)):
        return f"transaction gas limit too high: name at most {MAX_GAS:,} (EIP-7825), or no gas"
    twin = replace(request, data=_STOP + request.data[1:]) if request.to is None else replace(request, to=_NO_CODE)
    twin = replace(twin, value=0)
    try:
        least = yield from _estimate(chain, twin)
    except NodeRefused as error:
        is_too_long = request.to is None and len(request.data) > _MAX_INIT_CODE
        return f"the deployment is too long (EIP-3860): {reason_of(error)}" if is_too_long else ""
    with suppress(NodeRefused):  # geth's estimate can be 1.5 % too high, unless it has a bound
        if least <= request.gas or (yield from _estimate(chain, twin, gas=hex(request.gas))) <= request.gas:
            return ""
    return f"intrinsic gas too low: the node needs {least:,} before any code runs. Name more gas, or none"


def check_lowered_gas(chain: Chain, request: TransactionRequest) -> Steps[None]:
    """Raise ApiError if a speed-up with less gas than its original would run out of it."""
    with before_signing(), suppress(NodeRefused):
        if (needed := (yield from _estimate(chain, request))) > (request.gas or 0):
            raise ApiError("executor_result", f"nothing was signed: the call needs {needed:,} gas: name more, or none")


def _estimate(chain: Chain, request: TransactionRequest, **more: str) -> Steps[int]:
    return (yield from chain.answered("eth_estimateGas", request.as_call() | more)).number()


def _is_capped(chain: Chain, request: TransactionRequest) -> Steps[bool]:
    """Return whether the chain seems to have EIP-7825. No node states that, and estimates ignore too much gas."""
    try:
        yield from _estimate(chain, replace(request, to=None, value=0, data=_USES_CLZ))
    except NodeRefused:
        return False
    try:
        return (yield from _estimate(chain, request)) <= MAX_GAS
    except NodeRefused:
        return True


def data_fee(chain: Chain, given: Unsigned) -> Steps[int]:
    """Return the wei that a rollup of the OP Stack charges besides gas, and 0 elsewhere. Raise NodeUnavailable."""
    if chain.id in CHAINS and not CHAINS[chain.id].rollup:
        return 0
    message = given.encode()
    data = _GET_L1_FEE + (32).to_bytes(32) + len(message).to_bytes(32) + message + bytes(-len(message) % 32)
    question = yield from chain.answered("eth_call", {"to": _L1_ORACLE, "data": f"0x{data.hex()}"}, "latest")
    try:
        return 0 if question.answer() in ("0x", None) else question.number()
    except NodeRefused:
        return 0
