"""The CPU time of each party in key generation, signing and resharing, and the bytes that it sends.

The protocols run in memory, without network and storage.
"""

import gc
import hashlib
import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import Any

from cluster.in_memory import Run, run
from mpc.hashing import TH
from mpc.identity import Identity
from mpc.keygen import KeygenConfig, KeygenResult, keygen
from mpc.protocol import SystemRng
from mpc.reshare import ReshareConfig, reshare
from mpc.sign import SignRequest, sign
from tests.tools.bench.figures import Figure, of_times, say

QUORUMS = ((2, 2), (2, 3), (3, 5), (5, 9), (11, 20))
MANY, FEWER = 5, 25  # quorums of more than MANY parties are slow, so divide their number of runs by FEWER
PAYLOAD_BARS = {"sign": 49_000, "setup": 15_500}  # upper limits of the bytes from one party to another
Results = dict[bytes, KeygenResult]


def measure(*, runs: int) -> Iterator[Figure]:
    """Yield the figures of every quorum in `QUORUMS`. Small quorums make `runs` signatures, large ones fewer."""
    yield yardstick()
    for t, n in QUORUMS:
        quorum, share = f"{t}-of-{n}", FEWER if n > MANY else 1
        parties = sorted((Identity(TH("bench", bytes((number,)))) for number in range(n)), key=lambda one: one.public)
        say(f"in memory: {quorum}")
        keys = run_keygen(parties, t).results
        signatures, set_ups = max(1, runs // share), max(1, runs // 10 // share)
        signed = _repeat(signatures, partial(run_sign, parties[:t], keys))
        yield from _figures("sign", quorum, signed)
        made = _repeat(set_ups, partial(run_keygen, parties, t))
        yield from _figures("keygen", quorum, made)
        reshared = _repeat(set_ups, partial(run_refresh, parties, keys, t))
        yield from _figures("reshare", quorum, reshared)
        if (t, n) == (2, 3):
            yield _payload("sign", signed)
            yield _payload("setup", [*made, *reshared])
    yield yardstick()


def yardstick() -> Figure:
    """Measure the time of a fixed number of hashes, which shows how fast the machine is now."""
    times = []
    for _ in range(20):
        begun = time.process_time()
        for number in range(1248):
            hashlib.shake_128(number.to_bytes(80, "big")).digest(96)
        times.append(time.process_time() - begun)
    return of_times("cpu yardstick", times)


def run_keygen(parties: list[Identity], t: int, scheme: str = "ecdsa") -> Run:
    """Run a key generation with all parties."""
    config = KeygenConfig(room="bench", scheme=scheme, t=t, identities=tuple(one.public for one in parties))
    return run({one.public: keygen(one, config, SystemRng()) for one in parties})


def run_sign(signers: list[Identity], keys: Results) -> Run:
    """Run a signature with these signers."""
    request = SignRequest(room="bench", size=len(signers), digest=bytes(range(32)))
    return run(
        {one.public: sign(one, keys[one.public].share, keys[one.public].pairs, request, SystemRng()) for one in signers}
    )


def run_refresh(parties: list[Identity], keys: Results, t: int) -> Run:
    """Run a reshare to the same quorum. All parties deal and receive, which is the most work possible."""
    config = ReshareConfig(
        room="bench",
        size=len(parties),
        scheme="ecdsa",
        new_identities=tuple(one.public for one in parties),
        new_t=t,
        store_by=120,
        vote_by=604_800,
        role="existing",
        deals=True,
    )
    return run({one.public: reshare(one, config, keys[one.public].share, SystemRng()) for one in parties})


def _repeat(count: int, once: Callable[[], Run]) -> list[Run]:
    """Make `count` runs without garbage collection."""
    gc.collect()
    gc.freeze()
    gc.disable()
    try:
        return [once() for _ in range(count)]
    finally:
        gc.enable()
        gc.unfreeze()


def _figures(what: str, quorum: str, runs: list[Run]) -> Iterator[Figure]:
    yield of_times(f"{what} cpu {quorum}", [seconds for each in runs for seconds in each.cpu.values()])
    yield _of_numbers(f"{what} bytes {quorum}", [size for each in runs for size in each.posted.values()], "B")


def _payload(what: str, runs: list[Run]) -> Figure:
    """Return the median number of bytes that one party sends to another, without the overhead of the channel."""
    sizes = [size for each in runs for size in each.payload.values()]
    return _of_numbers(f"{what} payload per pair", sizes, "B", PAYLOAD_BARS[what])


def _of_numbers(name: str, values: Sequence[float], unit: str, bar: float | None = None) -> Figure:
    more: dict[str, Any] = {"n": len(values), "min": min(values), "max": max(values)}
    return Figure(name, statistics.median(values), unit, bar, more)
