"""The transaction for a wallet's request. The node proposes what the request leaves open, within a ceiling."""

from dataclasses import dataclass, replace
from typing import Any

from django.conf import settings

from transactions.ethereum import Unsigned
from vertex.errors import ApiError
from wallets.ethereum.chain import Chain, before_signing, count_in, pause
from wallets.ethereum.node import NodeUnavailable, Question
from wallets.ethereum.params import MAX_NONCE, BadParams, TransactionRequest, quantity
from wallets.steps import Steps

PLAIN_GAS, CREATION_GAS = 21_000, 32_000
_PART = 0.6  # of the time that is left, so that a slow node is named before the time for signing is over


@dataclass(frozen=True)
class Block:
    """The facts about the chain's latest block. `base_fee` is None on a chain without EIP-1559."""

    number: int
    base_fee: int | None
    gas_limit: int


@dataclass(frozen=True)
class Proposal:
    """A transaction that can be sent. Unless the request names a nonce, it has the node's next one."""

    transaction: Unsigned
    block: Block

    def within(self, max_fee: int) -> "Proposal":
        """Return the proposal with a price that keeps the fee within `max_fee`, if that gets into the next block."""
        given = self.transaction
        price = max_fee // given.gas
        lowest = (self.block.base_fee or 0) * 9 // 8 + given.max_priority_fee_per_gas
        if given.type < 2 or not lowest <= price < given.max_fee_per_gas:
            return self
        return replace(self, transaction=replace(given, max_fee_per_gas=price))


def to_sign(chain: Chain, request: TransactionRequest) -> Steps[Unsigned]:
    """Return the transaction for a request that is only signed. A complete request needs no node. Raise ApiError."""
    fees = {"gasPrice": request.price} if request.type in (0, 1) else _dynamic_fees(request)
    missing = [name for name, value in ({"nonce": request.nonce, "gas": request.gas} | fees).items() if value is None]
    if not missing:
        return _unsigned(request)
    chain.require_node(f"give {', '.join(missing)}")
    questions = _ask(chain, request)
    yield from pause()
    with before_signing():
        return _proposal(chain, request, questions).transaction


def to_send(chain: Chain, request: TransactionRequest) -> Steps[Proposal]:
    """Return the transaction for a payment. Raise ApiError if the node would refuse it.

    That is checked here, because a signed transaction keeps its nonce even if no node takes it.
    """
    questions = _ask(chain, request)
    balance = chain.begin("eth_getBalance", request.sender, "latest", part=_PART)
    yield from pause()
    with before_signing():
        proposal = _proposal(chain, request, questions)
        fault = _fault(proposal, balance.number(), count_in(questions["count"]))
    if fault:
        raise ApiError("executor_result", f"nothing was signed: {fault}")
    return proposal


def _dynamic_fees(request: TransactionRequest) -> dict[str, int | None]:
    return {"maxFeePerGas": request.price, "maxPriorityFeePerGas": request.tip}


def _ask(chain: Chain, request: TransactionRequest) -> dict[str, Question]:
    asked: dict[str, tuple[Any, ...]] = {
        "chain": ("eth_chainId",),
        "block": ("eth_getBlockByNumber", "latest", False),
        "count": ("eth_getTransactionCount", request.sender, "pending" if request.nonce is None else "latest"),
    }
    if request.gas is None:
        asked["gas"] = ("eth_estimateGas", _call_of(request))
    if request.price is None or (request.type not in (0, 1) and request.tip is None):
        asked["price"] = ("eth_gasPrice",)
    return {name: chain.begin(*question, part=_PART) for name, question in asked.items()}


def _call_of(request: TransactionRequest) -> dict[str, Any]:
    call: dict[str, Any] = {"from": request.sender, "value": hex(request.value), "data": f"0x{request.data.hex()}"}
    if request.to is not None:
        call["to"] = f"0x{request.to.hex()}"
    if request.access_list:
        call["accessList"] = access_list_json(request.access_list)
    if request.blob_hashes:
        call["blobVersionedHashes"] = [f"0x{each.hex()}" for each in request.blob_hashes]
    return call


def access_list_json(entries: tuple[tuple[bytes, tuple[bytes, ...]], ...]) -> list[dict[str, Any]]:
    """Return an access list as JSON-RPC writes it."""
    return [{"address": f"0x{at.hex()}", "storageKeys": [f"0x{key.hex()}" for key in keys]} for at, keys in entries]


def _proposal(chain: Chain, request: TransactionRequest, questions: dict[str, Question]) -> Proposal:
    if (reported := questions["chain"].number()) != chain.id:
        raise NodeUnavailable(f"it serves chain {reported}, not {chain.id}: check VERTEX_ETHEREUM_NODES")
    block = _block(questions["block"].answer())
    filled = _with_fees(request, block, questions["price"].number()) if "price" in questions else request
    if request.gas is None:
        estimate = questions["gas"].number()
        if not PLAIN_GAS <= estimate <= MAX_NONCE // 2:
            raise NodeUnavailable("its estimate of the gas is impossible")
        roomy = min(estimate * 5 // 4, max(estimate, block.gas_limit))  # the state may change before the execution
        filled = replace(filled, gas=estimate if estimate == PLAIN_GAS else roomy)
    if request.nonce is None:
        filled = replace(filled, nonce=count_in(questions["count"]))
    transaction = _unsigned(filled)
    if None in (request.gas, request.price) and transaction.max_fee > settings.VERTEX_ETHEREUM_MAX_FEE:
        fee, most = transaction.max_fee, settings.VERTEX_ETHEREUM_MAX_FEE
        text = f"the node proposes a fee of up to {fee:,} wei, and VERTEX_ETHEREUM_MAX_FEE allows {most:,}"
        raise ApiError("executor_result", f"nothing was signed: {text}. Name gas and fees yourself, or try later")
    return Proposal(transaction, block)


def _block(answer: Any) -> Block:
    fields = answer if isinstance(answer, dict) else {}
    try:
        base_fee = quantity("", fields["baseFeePerGas"]) if fields.get("baseFeePerGas") is not None else None
        return Block(min(quantity("", fields["number"]), MAX_NONCE), base_fee, quantity("", fields["gasLimit"]))
    except (KeyError, BadParams) as error:
        raise NodeUnavailable("its latest block is malformed") from error


def _with_fees(request: TransactionRequest, block: Block, gas_price: int) -> TransactionRequest:
    """Return the request with a type and its prices. `gas_price` is the node's proposal: the base fee and a tip."""
    base_fee = block.base_fee or 0
    if request.type in (0, 1) or (request.type is None and block.base_fee is None):
        plain = 1 if request.access_list else 0
        return replace(request, type=request.type or plain, price=max(gas_price, base_fee * 9 // 8))
    tip = request.tip if request.tip is not None else max(gas_price - base_fee, 0)
    price = request.price if request.price is not None else 2 * base_fee + tip  # enough for six full blocks
    return replace(request, type=request.type or 2, price=price, tip=min(tip, price))


def _unsigned(request: TransactionRequest) -> Unsigned:
    return Unsigned(
        type=request.type or 0,
        chain_id=request.chain,
        nonce=request.nonce or 0,
        gas=request.gas or 0,
        to=request.to,
        value=request.value,
        data=request.data,
        max_fee_per_gas=request.price or 0,
        max_priority_fee_per_gas=request.tip or 0,
        access_list=request.access_list,
        max_fee_per_blob_gas=request.blob_price,
        blob_hashes=request.blob_hashes,
    )


def _fault(proposal: Proposal, balance: int, count: int) -> str:
    """Return the reason why a node refuses the transaction, or empty text. Libraries know the first words of each."""
    given, block = proposal.transaction, proposal.block
    listed = sum(2_400 + 1_900 * len(keys) for _, keys in given.access_list)
    least = PLAIN_GAS + CREATION_GAS * (given.to is None) + 16 * len(given.data) - 12 * given.data.count(0) + listed
    if given.nonce < count:
        return f"nonce too low: the account's next nonce is {count}"
    if given.gas < least:
        return f"intrinsic gas too low: the transaction needs at least {least:,}"
    if given.gas > block.gas_limit:
        return f"exceeds block gas limit, which is {block.gas_limit:,}"
    if given.max_fee_per_gas < (block.base_fee or 0):
        return f"max fee per gas less than block base fee, which is {block.base_fee:,} wei"
    if (cost := given.value + given.max_fee) > balance:
        return f"insufficient funds: value and fee can be {cost:,} wei, and the account has {balance:,}"
    return ""
