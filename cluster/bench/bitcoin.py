"""The time of a PSBT under a rule `transfers`, compared with a plain batch, and its growth with the inputs.

All calls go through one vertex to a 2-of-2 key. They take turns, so changes of the machine's speed affect them alike.
"""

import os
import statistics
import time
from base64 import b64decode, b64encode
from collections.abc import Callable, Iterator, Sequence
from contextlib import closing
from functools import partial

import wallycore as wally

from cluster.bench.figures import Figure, say
from cluster.bench.waiting import usage_of
from cluster.caller import Caller
from cluster.cluster import Cluster
from cluster.peers import allow, introduce, make_key, wait_for_names
from cluster.vertex import Vertex
from transactions.bitcoin import MAX_INPUTS, Wallet
from transactions.bitcoin.addresses import address_of

PARTIES = 1  # the benchmark adds its own two
INPUTS, SIZES = 100, (MAX_INPUTS // 4, MAX_INPUTS // 2, MAX_INPUTS)
ROUNDS, GROWTH_ROUNDS = 9, 3
BAR = 1.5
GROWTH_BAR = 1.5  # for each input, at the largest size against the smallest. Quadratic growth would give 4
COIN, FEE = 100_000, 1_000  # satoshi
RECIPIENT = b"\x00\x14" + b"\x77" * 20
RULES = {
    "transfers": {
        "assets": [{"chain": "bitcoin", "max_fee": str(FEE), "max_per_day": str(10**12)}],
        "recipients": [address_of(RECIPIENT, "main")],
    }
}


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the figures of two new vertices, because vertices that have been busy would reuse freed memory."""
    vertices = [cluster.add_vertex() for _ in range(2)]
    introduce(cluster, vertices)
    yield from measure_at(vertices)
    for vertex in vertices:
        cluster.destroy_vertex(vertex.name)


def measure_at(vertices: Sequence[Vertex]) -> Iterator[Figure]:
    """Yield the growth for ECDSA, whose signatures need the most memory, and each scheme's ratio to a batch."""
    for scheme in ("ecdsa", "bip340"):
        with (
            closing(BitcoinKey(vertices, scheme, ruled=False)) as plain,
            closing(BitcoinKey(vertices, scheme, ruled=True)) as ruled,
        ):
            ruled.sign_psbt(1)  # lets the processes load their code
            if scheme == "ecdsa":
                yield from _growth(ruled, vertices)
            say(f"{scheme}: a PSBT with {INPUTS} inputs and a plain batch, in turns")
            plain.sign_batch(1)
            batches, psbts = _in_turns([partial(plain.sign_batch, INPUTS), partial(ruled.sign_psbt, INPUTS)], ROUNDS)
        ratios = [psbt / batch for psbt, batch in zip(psbts, batches, strict=True)]
        more = {"psbt ms": 1000 * statistics.median(psbts), "batch ms": 1000 * statistics.median(batches)}
        more |= {"min": min(ratios), "max": max(ratios)}
        yield Figure(f"psbt ratio {scheme}, {INPUTS} inputs", statistics.median(ratios), "", BAR, more)


def _growth(key: "BitcoinKey", vertices: Sequence[Vertex]) -> Iterator[Figure]:
    say(f"PSBTs with {', '.join(map(str, SIZES))} inputs")

    def peak() -> float:
        return sum(sum(usage_of(vertex)["peak"].values()) for vertex in vertices)

    before, memory = peak(), []
    for size in SIZES:
        key.sign_psbt(size)
        memory.append(peak() - before)
    turns = _in_turns([partial(key.sign_psbt, size) for size in SIZES], GROWTH_ROUNDS)
    yield growth("time", "ms", [1000 * statistics.median(times) for times in turns])
    yield growth("memory", "MB", memory)


def growth(what: str, unit: str, costs: Sequence[float]) -> Figure:
    """Return the cost of each input at the largest of SIZES, divided by that at the smallest. 1 is linear."""
    ratio = (costs[-1] / SIZES[-1]) / (max(costs[0], 0.1) / SIZES[0])  # the smallest may fit into freed memory
    more = {f"{size} inputs {unit}": cost for size, cost in zip(SIZES, costs, strict=True)}
    return Figure(f"psbt {what} per input, {SIZES[-1]} to {SIZES[0]} inputs", ratio, "", GROWTH_BAR, more)


def _in_turns(calls: Sequence[Callable[[], float]], rounds: int) -> list[list[float]]:
    order = list(range(len(calls)))
    seconds: list[list[float]] = [[] for _ in calls]
    for _ in range(rounds):
        for index in order:
            seconds[index].append(calls[index]())
        order.reverse()
    return seconds


class BitcoinKey:
    """A new key of these vertices, with the rule at each of them or with no rule. Each call returns its seconds."""

    def __init__(self, vertices: Sequence[Vertex], scheme: str, *, ruled: bool) -> None:
        shares = make_key(vertices, scheme)
        for share in shares:
            allow(share, [vertex.name for vertex in vertices], RULES if ruled else {}, sign_anything=not ruled)
            wait_for_names(share)
        self._key_id, self._scheme = shares[0].key_id, scheme
        self._caller = Caller(vertices[0].url, shares[0].api_key)
        extended = bytes(wally.base58check_to_bytes(self._caller.get(f"/keys/{self._key_id}")["xpub"]))
        self._wallet = Wallet(extended[-33:], extended[-65:-33], scheme == "bip340", "main")
        self._used = 0

    def close(self) -> None:
        self._caller.close()

    def sign_batch(self, size: int) -> float:
        """Sign hashes with the key itself. Raise RuntimeError if a request fails."""
        more = {"hash_algo": "none"} if self._scheme == "ecdsa" else {}
        requests = [{"msg": os.urandom(32).hex(), **more} for _ in range(size)]
        begun = time.monotonic()
        answers = self._caller.post(f"/{self._scheme}/batch-sign", {"key_id": self._key_id, "sign_requests": requests})
        seconds = time.monotonic() - begun
        if not all("Signature" in each for each in answers):
            raise RuntimeError("a request of the batch failed")
        return seconds

    def sign_psbt(self, size: int) -> float:
        """Spend new coins at new paths, so that no cache helps. Raise RuntimeError if an input stays unsigned."""
        psbt = _payment(self._wallet, range(self._used, self._used + size))
        self._used += size
        begun = time.monotonic()
        answer = self._caller.post("/wallets/bitcoin/psbt", {"key_id": self._key_id, "psbt": b64encode(psbt).decode()})
        seconds = time.monotonic() - begun
        signed = wally.psbt_from_bytes(b64decode(answer["psbt"]), 0)
        wally.psbt_finalize(signed, 0)
        if not wally.psbt_is_finalized(signed):
            raise RuntimeError("an input of the PSBT has no signature")
        return seconds


def _payment(wallet: Wallet, indices: range) -> bytes:
    """Return a PSBT that pays a coin at each of these receiving addresses to the recipient."""
    psbt = wally.psbt_init(2, len(indices), 1, 0, 0)
    for place, index in enumerate(indices):
        path, funding = [0, index], wally.tx_init(2, 0, 1, 1)
        wally.tx_add_raw_input(funding, os.urandom(32), 0, 0, None, None, 0)
        wally.tx_add_raw_output(funding, COIN, wallet.script(path), 0)
        wally.psbt_add_tx_input_at(psbt, place, 0, wally.tx_input_init(wally.tx_get_txid(funding), 0, 0, None, None))
        wally.psbt_set_input_witness_utxo_from_tx(psbt, place, funding, 0)
        if wallet.taproot:
            wally.psbt_add_input_taproot_keypath(psbt, place, 0, wallet.child(path)[1:], None, wallet.fingerprint, path)
        else:
            wally.psbt_set_input_utxo(psbt, place, funding)
            wally.psbt_add_input_keypath(psbt, place, wallet.child(path), wallet.fingerprint, path)
    wally.psbt_add_tx_output_at(psbt, 0, 0, wally.tx_output_init(len(indices) * COIN - FEE, RECIPIENT))
    return bytes(wally.psbt_to_bytes(psbt, 0))
