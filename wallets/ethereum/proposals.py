"""The transaction for a wallet's request. The node proposes what the request leaves open, within a ceiling."""

from dataclasses import dataclass, replace
from typing import Any

from django.conf import settings

from transactions.chains import amount
from transactions.ethereum import Unsigned
from vertex.errors import ApiError
from wallets.ethereum.chain import Chain, before_signing, count_in, pause
from wallets.ethereum.node import NodeUnavailable, Question
from wallets.ethereum.params import MAX_NONCE, BadParams, TransactionRequest, quantity
from wallets.steps import Steps

PLAIN_GAS, CREATION_GAS = 21_000, 32_000
_MAX_GAS = 2**24  # of one transaction, on chains with EIP-7825
_MAX_DATA = 130_000  # bytes with which a transaction stays within the 128 KiB that nodes take
MAX_PENDING = 500  # unmined transactions of an account. More are taken for an error of the node
_PART = 0.6  # of the time that is left, so that a slow node is named before the time for signing is over


@dataclass(frozen=True)
class Block:
    """The facts about the chain's latest block. `base_fee` is None on a chain without EIP-1559."""

    base_fee: int | None
    gas_limit: int


@dataclass(frozen=True)
class Proposal:
    """A transaction that can be sent. Unless the request names a nonce, it has the node's next one.

    In the latest block, its account has `mined` transactions and this `balance` in wei.
    """

    transaction: Unsigned
    block: Block
    mined: int
    balance: int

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
        return _filled(chain, request, questions)[0]


def to_send(chain: Chain, request: TransactionRequest) -> Steps[Proposal]:
    """Return the transaction for a payment. Raise ApiError if the node would refuse it.

    That is checked here, because a signed transaction keeps its nonce even if no node takes it.
    """
    questions = _ask(chain, request)
    mined = chain.begin("eth_getTransactionCount", request.sender, "latest", part=_PART)
    balance = chain.begin("eth_getBalance", request.sender, "latest", part=_PART)
    yield from pause()
    with before_signing():
        proposal = Proposal(*_filled(chain, request, questions), count_in(mined), balance.number())
    if request.nonce is None:
        next_one = max(proposal.transaction.nonce, proposal.mined)  # a block may have come between the two answers
        proposal = replace(proposal, transaction=replace(proposal.transaction, nonce=next_one))
    if fault := _fault(proposal, is_named=request.nonce is not None):
        raise ApiError("executor_result", f"nothing was signed: {fault}")
    return proposal


def _dynamic_fees(request: TransactionRequest) -> dict[str, int | None]:
    return {"maxFeePerGas": request.price, "maxPriorityFeePerGas": request.tip}


def _ask(chain: Chain, request: TransactionRequest) -> dict[str, Question]:
    asked: dict[str, tuple[Any, ...]] = {
        "chain": ("eth_chainId",),
        "block": ("eth_getBlockByNumber", "latest", False),
    }
    if request.nonce is None:
        asked["count"] = ("eth_getTransactionCount", request.sender, "pending")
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


def _filled(chain: Chain, request: TransactionRequest, questions: dict[str, Question]) -> tuple[Unsigned, Block]:
    if (reported := questions["chain"].number()) != chain.id:
        raise NodeUnavailable(f"it serves chain {reported}, not {chain.id}: check VERTEX_ETHEREUM_NODES")
    block = _block(questions["block"].answer())
    filled = _with_fees(request, block, questions["price"].number()) if "price" in questions else request
    if request.gas is None:
        estimate = questions["gas"].number()
        if not PLAIN_GAS <= estimate <= MAX_NONCE // 2:
            raise NodeUnavailable("its estimate of the gas is impossible")
        most = max(estimate, min(block.gas_limit, _MAX_GAS))
        roomy = min(estimate * 5 // 4, most)  # the state may change before the execution
        filled = replace(filled, gas=estimate if estimate == PLAIN_GAS else roomy)
    if request.nonce is None:
        filled = replace(filled, nonce=count_in(questions["count"]))
    transaction = _unsigned(filled)
    if None in (request.gas, request.price) and transaction.max_fee > settings.VERTEX_ETHEREUM_MAX_FEE:
        fee, ceiling = (amount(wei, [chain.id]) for wei in (transaction.max_fee, settings.VERTEX_ETHEREUM_MAX_FEE))
        text = f"the node proposes a fee of up to {fee}, and VERTEX_ETHEREUM_MAX_FEE allows {ceiling}"
        raise ApiError("executor_result", f"nothing was signed: {text}. Name gas and fees yourself, or try later")
    return transaction, block


def _block(answer: Any) -> Block:
    fields = answer if isinstance(answer, dict) else {}
    try:
        base_fee = quantity("", fields["baseFeePerGas"]) if fields.get("baseFeePerGas") is not None else None
        return Block(base_fee, quantity("", fields["gasLimit"]))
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


def _fault(proposal: Proposal, *, is_named: bool) -> str:
    """Return the reason why a node refuses the transaction, or empty text. Libraries know the first words of each."""
    given, block, base_fee = proposal.transaction, proposal.block, proposal.block.base_fee or 0
    listed = sum(2_400 + 1_900 * len(keys) for _, keys in given.access_list)
    least = PLAIN_GAS + CREATION_GAS * (given.to is None) + 16 * len(given.data) - 12 * given.data.count(0) + listed
    pending = 0 if is_named else given.nonce - proposal.mined
    faults = {
        f"nonce too low: the account's next nonce is {proposal.mined}": given.nonce < proposal.mined,
        f"the node reports {pending:,} unmined transactions: wait, or name a nonce": pending >= MAX_PENDING,
        f"intrinsic gas too low: the transaction needs at least {least:,}": given.gas < least,
        f"exceeds block gas limit, which is {block.gas_limit:,}": given.gas > block.gas_limit,
        f"oversized data: nodes take at most {_MAX_DATA:,} bytes": len(given.data) > _MAX_DATA,
        "transaction type not supported: this chain needs gasPrice": given.type == 2 and block.base_fee is None,
        f"max fee per gas less than block base fee, which is {base_fee:,} wei": given.max_fee_per_gas < base_fee,
    }
    return next((text for text, applies in faults.items() if applies), "")
