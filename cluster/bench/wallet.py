"""CPU time of `eth_signTransaction` under a rule `transfers`, compared with a plain signature through one vertex.

All processes of the cluster count. The kinds of call take turns, so changes of the machine's speed affect them alike.
"""

import statistics
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import closing
from dataclasses import replace
from typing import Any

from cluster.bench import service
from cluster.bench.figures import Figure, say
from cluster.caller import Caller
from cluster.cluster import Cluster
from cluster.peers import allow, introduce, make_key, wait_for_names
from cluster.transfers import ETHER, GWEI, RECIPIENT, numbers_of, transfer
from cluster.vertex import Vertex
from transactions.ethereum import Unsigned, address_of, keccak256, recover_address, rlp

PARTIES = 3
ROUNDS, EACH = 30, 20  # each kind of call has ROUNDS turns of EACH signatures
SETTLE = 0.1  # seconds after a turn, in which the vertices finish its work
BAR = 1.2
TOKEN = b"\x77" * 20
RULES = {
    "transfers": {
        "assets": [
            {"chain": 1, "max_fee": str(ETHER // 100), "max_per_day": str(1000 * ETHER)},
            {"chain": 1, "contract": "0x" + TOKEN.hex(), "decimals": 6, "max_per_day": str(10**15)},
        ],
        "recipients": ["0x" + RECIPIENT.hex()],
    }
}
_TRANSFER = keccak256(b"transfer(address,uint256)")[:4]
Cost = dict[str, float]  # ms for each signature, by kind of process


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the CPU time of each kind of call, and the ratio. Raise RuntimeError if a call fails or signs wrongly."""
    vertices = cluster.vertices[:PARTIES]
    introduce(cluster, vertices)
    with closing(WalletKey(vertices, {})) as plain, closing(WalletKey(vertices, RULES)) as ruled:
        kinds = {
            "plain signature": plain.sign,
            "signature under the rule": ruled.sign,
            "eth_signTransaction": ruled.sign_transaction,
        }
        say(f"CPU of {ROUNDS * EACH} plain signatures, signatures under a rule and eth_signTransaction, in turns")
        turns = _in_turns(kinds)
        plain.verify()
        ruled.verify()
    sums = []
    for name, costs in turns.items():
        mean = {process: statistics.mean(cost.get(process, 0.0) for cost in costs) for process in costs[-1]}
        sums.append(sum(mean.values()))
        yield Figure(f"wallet cpu {name}", sums[-1], "ms", more=mean)
    yield Figure("wallet ratio eth_signTransaction", sums[2] / sums[0], "", BAR, {"rule alone": sums[1] / sums[0]})


def _in_turns(kinds: Mapping[str, Callable[[], None]]) -> dict[str, list[Cost]]:
    idle, order = service.idle_load(), list(kinds)
    for sign in kinds.values():
        _turn(sign, idle)  # only warms up
    turns: defaultdict[str, list[Cost]] = defaultdict(list)
    for _ in range(ROUNDS):
        for name in order:
            turns[name].append(_turn(kinds[name], idle))
        order.reverse()
    return turns


def _turn(sign: Callable[[], None], idle: Mapping[str, float]) -> Cost:
    begun, before = time.monotonic(), service.cpu_of_children()
    for _ in range(EACH):
        sign()
    time.sleep(SETTLE)
    seconds, after = time.monotonic() - begun, service.cpu_of_children()
    return {kind: 1000 * (after[kind] - before.get(kind, 0.0) - idle.get(kind, 0.0) * seconds) / EACH for kind in after}


class WalletKey:
    """A new 2-of-n key with these rules at all vertices. Each call signs a token's transfer with a new nonce."""

    def __init__(self, vertices: Sequence[Vertex], rules: Mapping[str, Any], **grants: bool) -> None:
        self.shares = shares = make_key(vertices)
        callers = [vertex.name for vertex in vertices]
        self.policy_ids = [allow(share, callers, rules, sign_anything=not rules, **grants) for share in shares]
        for share in shares:
            wait_for_names(share)
        self._key_id, self._address = shares[0].key_id, address_of(bytes.fromhex(shares[0].public_key))
        self._caller = Caller(vertices[0].url, shares[0].api_key)
        self._signed: list[tuple[Unsigned, Sequence[int]]] = []

    def close(self) -> None:
        self._caller.close()

    def sign(self) -> None:
        """Sign with `POST /ecdsa/sign`."""
        transaction = self._next()
        body = {"key_id": self._key_id, "msg": transaction.encode().hex(), "hash_algo": "keccak256"}
        self._signed.append((transaction, numbers_of(self._caller.post("/ecdsa/sign", body))))

    def sign_transaction(self) -> None:
        """Sign with `eth_signTransaction`. All fields are given, so the vertex needs no Ethereum node."""
        transaction = self._next()
        numbers = {"nonce": transaction.nonce, "gas": transaction.gas, "maxFeePerGas": transaction.max_fee_per_gas}
        numbers |= {"maxPriorityFeePerGas": transaction.max_priority_fee_per_gas}
        fields = {"from": self._address, "to": "0x" + TOKEN.hex(), "data": "0x" + transaction.data.hex()}
        fields |= {name: hex(number) for name, number in numbers.items()}
        request = {"jsonrpc": "2.0", "id": 1, "method": "eth_signTransaction", "params": [fields]}
        answer = self._caller.post("/wallets/ethereum/1", request)
        if "error" in answer:
            raise RuntimeError(f"eth_signTransaction failed: {answer['error']}")
        items, _ = rlp.decode(bytes.fromhex(answer["result"].removeprefix("0x02")))
        parity, r, s = [int.from_bytes(item) for item in items if isinstance(item, bytes)][-3:]
        self._signed.append((transaction, (r, s, parity)))

    def verify(self) -> None:
        """Raise RuntimeError unless each answer was this key's signature of its transaction."""
        if {recover_address(keccak256(each.encode()), *numbers) for each, numbers in self._signed} != {self._address}:
            raise RuntimeError("a vertex returned a wrong signature")

    def _next(self) -> Unsigned:
        empty = transfer(0, nonce=len(self._signed), to=TOKEN, price=20 * GWEI, tip=GWEI)
        return replace(empty, gas=60_000, data=_TRANSFER + RECIPIENT.rjust(32, b"\0") + (10**6).to_bytes(32))
