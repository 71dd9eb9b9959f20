"""One account on a chain, behind a node that admits and replaces transactions. This model runs no code.

The rules come from these sources, with their default settings:

* geth after Osaka: `core/txpool/validation.go`, `legacypool/list.go`, `eth/gasestimator` and `RPCTxFeeCap`.
* Glamsterdam: EIP-2780, EIP-7954 and EIP-8037, with geth's pull requests 34841 and 35592. Data keeps Osaka's prices.
* Besu: `RpcErrorType`, `TransactionReplacementByFeeMarketRule` and `TransactionReplacementByGasPriceRule`.
* Nitro: "Nonce management" in Arbitrum's manual.
"""

import time
from dataclasses import dataclass, field
from itertools import count
from typing import Any

from tests.keys.factories import PUBLIC
from transactions.ethereum import Unsigned, address_of, keccak256

SENDER = address_of(bytes.fromhex(PUBLIC))
GWEI, ETHER = 10**9, 10**18
BLOCK_GAS = 30_000_000
Json = dict[str, Any]
# Besu's code and message, by geth's message.
BESU_ERRORS = {
    "already known": (-32000, "Known transaction"),
    "replacement transaction underpriced": (-32000, "Replacement transaction underpriced"),
    "nonce too low": (-32001, "Nonce too low"),
    "intrinsic gas too low": (-32003, "Intrinsic gas exceeds gas limit"),
    "insufficient funds": (-32004, "Upfront gas cost exceeds account balance"),
    "exceeds block gas limit": (-32005, "Transaction gas limit exceeds block gas limit"),
    "transaction gas limit too high": (-32005, "Transaction gas limit cap exceeded"),
    "transaction gas price below minimum": (-32009, "Gas price below configured minimum gas price"),
}
# The fields in which other nodes differ.
NODES = {
    "geth": {},
    "glamsterdam": {"fork": "glamsterdam"},
    "besu": {"proposes_from_the_past": True, "compares_effective_prices": True, "errors": BESU_ERRORS},
    "nitro": {"chain": 42161, "least_tip": 0, "tip": 0, "data_gas": 9_000, "max_size": 95_000}
    | {"has_pool": False, "keeps_state": False},
    "bor": {"chain": 137, "least_tip": 25 * GWEI, "tip": 30 * GWEI},
    "op-geth": {"chain": 10, "data_fee": 10**13},
}
NEW_ACCOUNT_GAS = 183_600


class Refusal(Exception):
    """A node's error."""

    def __init__(self, message, data="0x08c379a0"):
        super().__init__(message)
        self.data = data


@dataclass
class Signed:
    transaction: Unsigned
    signature: Json

    @property
    def raw(self) -> bytes:
        return self.transaction.signed(int(self.signature["r"], 16), int(self.signature["s"], 16), self.signature["v"])

    @property
    def hash(self) -> str:
        return f"0x{keccak256(self.raw).hex()}"

    @property
    def prices(self) -> tuple[int, int]:
        cap = self.transaction.max_fee_per_gas
        return cap, cap if self.transaction.type < 2 else self.transaction.max_priority_fee_per_gas

    @property
    def json(self) -> Json:
        sent, (cap, tip) = self.transaction, self.prices
        numbers = {name: int(self.signature[name], 16) for name in "rs"}
        numbers["v"] = self.signature["v"] + (0 if sent.type else 35 + 2 * sent.chain_id)
        numbers |= {"type": sent.type, "nonce": sent.nonce, "gas": sent.gas, "value": sent.value, "gasPrice": cap}
        numbers |= {"maxFeePerGas": cap, "maxPriorityFeePerGas": tip} if sent.type == 2 else {}
        texts = {"from": SENDER.lower(), "to": sent.to and f"0x{sent.to.hex()}", "input": f"0x{sent.data.hex()}"}
        return {"hash": self.hash, **texts} | {name: hex(number) for name, number in numbers.items()}


@dataclass(kw_only=True)
class Pool:
    """Each block has one transaction, and the first `final` ones are finalized. `signed` has all that exist.

    Only the addresses in `contracts` have code. Other recipients exist once they have received something.
    """

    chain: int = 1
    base_fee: int | None = 10 * GWEI
    tip: int = GWEI
    least_tip: int = 1
    max_size: int = 128 << 10
    data_fee: int = 0
    data_gas: int = 0
    fork: str = "osaka"
    has_pool: bool = True
    has_finality: bool = True
    keeps_state: bool = True
    compares_effective_prices: bool = False
    contracts: tuple[str, ...] = ()
    proposes_from_the_past: bool = False
    errors: dict[str, tuple[int, str]] = field(default_factory=dict)
    funds: int = 100 * ETHER
    mines: bool = True
    reverts: bool = False
    final: int = 0
    age_of_blocks: int = 0
    mined: list[Signed] = field(default_factory=list)
    pool: dict[int, Signed] = field(default_factory=dict)
    signed: list[Signed] = field(default_factory=list)
    out_of_gas: set[str] = field(default_factory=set)

    @property
    def balance(self) -> int:
        return self.funds - sum(map(self._cost, self.mined))

    def _cost(self, signed: Signed) -> int:
        return signed.transaction.value + signed.transaction.max_fee + self.data_fee

    def _least_gas(self, to: bytes | None, value: int, data: bytes) -> int:
        is_repriced = self.fork == "glamsterdam"
        if to is None and len(data) > (131_072 if is_repriced else 49_152):
            raise Refusal("max initcode size exceeded")
        tokens = 4 * len(data) - 3 * data.count(0)
        base = 21_000
        if is_repriced and to in (None, bytes.fromhex(SENDER[2:])):
            base = 12_000
        elif is_repriced and not value:
            base = 15_000
        creation = (11_000 if is_repriced else 32_000) + 2 * -(-len(data) // 32) if to is None else 0
        return base + max(4 * tokens + creation, 10 * tokens) + self.data_gas

    def _needed_gas(self, to: bytes | None, value: int, data: bytes) -> int:
        """Return the gas with which a transaction succeeds. The pool doesn't check the gas for a new account."""
        paid = (each.transaction for each in self.mined if each.hash not in self.out_of_gas)
        existing = {bytes.fromhex(SENDER[2:]), *(sent.to for sent in paid if sent.value)}
        is_new = self.fork == "glamsterdam" and (to is None or (value and to not in existing))
        return self._least_gas(to, value, data) + (NEW_ACCOUNT_GAS if is_new else 0)

    def _replaces(self, new: Signed, old: Signed) -> bool:
        if not self.compares_effective_prices:
            return all(
                bid > held and bid >= held * 110 // 100 for bid, held in zip(new.prices, old.prices, strict=True)
            )
        if new.transaction.type < 2 and old.transaction.type < 2:
            return new.prices[0] > old.prices[0] * 110 // 100
        bid, held = (min(cap, self.base_fee + tip) for cap, tip in (new.prices, old.prices))
        return 100 * bid >= 110 * held or bid == held <= self.base_fee

    def submit(self, signed: Signed) -> str:
        sent, held = signed.transaction, self.pool.get(signed.transaction.nonce)
        faults = {
            "tx fee exceeds the configured cap": sent.max_fee > ETHER,
            "already known": held == signed,
            "oversized data": len(signed.raw) > self.max_size,
            "transaction type not supported": sent.type == 2 and self.base_fee is None,
            "transaction gas limit too high": self.fork == "osaka" and sent.gas > 2**24,
            "exceeds block gas limit": sent.gas > BLOCK_GAS,
            "max priority fee per gas higher than max fee per gas": signed.prices[1] > signed.prices[0],
            "invalid sender": sent.chain_id != self.chain,
            "intrinsic gas too low": sent.gas < self._least_gas(sent.to, sent.value, sent.data),
            "transaction gas price below minimum": signed.prices[1] < self.least_tip,
            "nonce too low": sent.nonce < len(self.mined),
            "insufficient funds": sum(map(self._cost, (self.pool | {sent.nonce: signed}).values())) > self.balance,
            "replacement transaction underpriced": held and not self._replaces(signed, held),
            "nonce too high": not self.has_pool and sent.nonce > len(self.mined),
            "max fee per gas less than block base fee": not self.has_pool and signed.prices[0] < self.base_fee,
        }
        for text in filter(faults.get, faults):
            raise Refusal(text)
        self.pool[sent.nonce] = signed
        if self.mines or not self.has_pool:
            self.mine()
        return signed.hash

    def mine(self) -> None:
        while (found := self.pool.get(len(self.mined))) and found.prices[0] >= (self.base_fee or 0):
            self.include(found)

    def include(self, signed: Signed) -> None:
        """Mine a transaction, whatever this node's pool has."""
        sent = signed.transaction
        assert sent.nonce == len(self.mined)
        self.out_of_gas.discard(signed.hash)
        if sent.gas < self._needed_gas(sent.to, sent.value, sent.data):
            self.out_of_gas.add(signed.hash)
        self.pool.pop(len(self.mined), None)
        self.mined.append(signed)

    def finalize(self) -> None:
        self.mine()
        self.final = len(self.mined)

    def _estimate(self, call: Json) -> int:
        data = bytes.fromhex(call["data"][2:])
        least = self._needed_gas(bytes.fromhex(call["to"][2:]) if "to" in call else None, int(call["value"], 16), data)
        bound = int(call.get("gas", hex(BLOCK_GAS)), 16)
        if least > bound:
            raise Refusal("gas required exceeds allowance")
        return min(bound, least * 101 // 100 if data else least)

    def truth(self, method: str, params: list[Any]) -> Any:
        """Return the result of a JSON-RPC call."""
        if "finalized" in params and not self.has_finality:
            raise Refusal("finalized block not found")
        match method, params:
            case "eth_sendRawTransaction", [raw]:
                return self.submit(next(each for each in self.signed if f"0x{each.raw.hex()}" == raw))
            case "eth_getTransactionByHash", [wanted]:
                return next((each.json for each in (*self.mined, *self.pool.values()) if each.hash == wanted), None)
            case "eth_getTransactionReceipt", [wanted]:
                blocks = (hex(number) for number, each in enumerate(self.mined, 1) if each.hash == wanted)
                receipt = {"transactionHash": wanted, "status": hex(not self.reverts and wanted not in self.out_of_gas)}
                return next((receipt | {"blockNumber": each} for each in blocks), None)
            case "eth_getTransactionCount", [_, block]:
                pending = next(each for each in count(len(self.mined)) if each not in self.pool)
                tags = {"latest": len(self.mined), "pending": pending, "finalized": self.final}
                number = tags[block] if block in tags else int(block, 16)
                if number < len(self.mined) and not self.keeps_state:
                    raise Refusal("missing trie node")
                return hex(number)
            case "eth_getBlockByNumber", ["pending", True]:
                return {"transactions": [each.json for each in self.pool.values() if each.prices[0] >= self.base_fee]}
            case "eth_getBlockByNumber", [number, True]:
                listed = [each.json for each in self.mined[int(number, 16) - 1 :][:1]]
                return {"transactions": listed, "timestamp": hex(int(time.time()) - self.age_of_blocks)}
            case "eth_getBlockByNumber", [tag, _]:
                fee = {} if self.base_fee is None else {"baseFeePerGas": hex(self.base_fee)}
                number = self.final if tag == "finalized" else len(self.mined)
                return {"number": hex(number), "gasLimit": hex(BLOCK_GAS), **fee}
            case "eth_getCode", [address, _]:
                return "0x00" if address in self.contracts else "0x"
            case "eth_estimateGas", [call]:
                return hex(self._estimate(call))
            case "eth_call", [{"to": "0x420000000000000000000000000000000000000F", "data": data}, _]:
                return f"0x{self.data_fee:064x}" if self.data_fee and data.startswith("0x49948e0e") else "0x"
        price = (self.base_fee or 0) + (-1 if self.proposes_from_the_past else self.tip)
        numbers = {"eth_chainId": self.chain, "eth_blockNumber": len(self.mined), "eth_getBalance": self.balance}
        return hex((numbers | {"eth_gasPrice": price, "eth_maxPriorityFeePerGas": self.tip})[method])
