"""The CPU time of each party in key generation, signing and resharing, and the bytes that it sends.

The protocols run in memory, without network and storage.

Each run is compared with its floor: the CPU time of the operations that a party can't avoid. The floor is measured
before and after each run, because the speed of a shared machine changes.
"""

import gc
import hashlib
import statistics
import time
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial
from typing import Any

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from cluster.bench import bare, floor
from cluster.bench.figures import Figure, of_times, say
from cluster.in_memory import Run, run
from mpc.forms import CORRECTED, OLD, Form
from mpc.hashing import TH
from mpc.identity import Identity
from mpc.keygen import KeygenConfig, KeygenResult, keygen
from mpc.kit.header import Custodian
from mpc.kit.making import KitRequest, make_kit
from mpc.protocol import SystemRng
from mpc.reshare import ReshareConfig, reshare
from mpc.sign import SignRequest, sign

QUORUMS = ((2, 2), (2, 3), (3, 5), (5, 9), (11, 20))
MANY, FEWER = 5, 25  # quorums of more than MANY parties are slow, so divide their number of runs by FEWER
SIGN_RATIO_BAR, SETUP_RATIO_BAR = 2.0, 1.4
CORRECTION_BAR = 1.1  # upper limit of a signature's CPU time, divided by that with the old multiplication
KIT_BAR = 6.0  # upper limit of a recovery kit's CPU time, in ECDSA key generations
PAYLOAD_BARS = {"sign": 49_000, "setup": 15_500}  # upper limits of the bytes from one party to another
Results = dict[bytes, KeygenResult]


@dataclass(frozen=True)
class Measured:
    """A run of a protocol. `floor` is the CPU time of the operations that a party can't avoid, in seconds."""

    run: Run
    floor: float

    @property
    def ratios(self) -> list[float]:
        """Each party's CPU time, without that of the encrypted channels, divided by the floor."""
        return [seconds / self.floor for seconds in self.run.protocol]


def measure(*, runs: int) -> Iterator[Figure]:
    """Yield the figures of every quorum in `QUORUMS`. Small quorums make `runs` signatures, large ones fewer."""
    yield yardstick()
    for t, n in QUORUMS:
        quorum, share = f"{t}-of-{n}", FEWER if n > MANY else 1
        parties = sorted((Identity(TH("bench", bytes((number,)))) for number in range(n)), key=lambda one: one.public)
        say(f"in memory: {quorum}")
        keys = run_keygen(parties, t).results
        signatures, set_ups = max(1, runs // share), max(1, runs // 10 // share)
        signed = _measured(signatures, floor.sign(t), partial(run_sign, parties[:t], keys))
        yield from _figures("sign", quorum, signed, t - 1, SIGN_RATIO_BAR)
        made = _measured(set_ups, floor.keygen(t, n), partial(run_keygen, parties, t))
        yield from _figures("keygen", quorum, made, n - 1, SETUP_RATIO_BAR)
        reshared = _measured(set_ups, floor.reshare(t, n), partial(run_refresh, parties, keys, t))
        yield from _figures("reshare", quorum, reshared, n - 1, SETUP_RATIO_BAR)
        yield _correction(quorum, signatures, partial(run_sign, parties[:t], keys))
        if (t, n) == (2, 3):
            yield _payload("sign", signed)
            yield _payload("setup", [*made, *reshared])
            yield from (_kit(scheme, parties, t, set_ups) for scheme in ("ecdsa", "ed25519"))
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


def run_sign(signers: list[Identity], keys: Results, form: Form = CORRECTED) -> Run:
    """Run a signature with these signers."""
    request = SignRequest(room="bench", size=len(signers), digest=bytes(range(32)))
    return run(
        {
            one.public: sign(one, keys[one.public].share, keys[one.public].pairs, request, SystemRng(), form)
            for one in signers
        }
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


def _measured(count: int, operations: Sequence[bare.Operation], once: Callable[[], Run]) -> list[Measured]:
    """Measure `count` runs without garbage collection. Measure the floor's `operations` before and after each run."""
    gc.collect()
    gc.freeze()
    gc.disable()
    try:
        measured = []
        for _ in range(count):
            before = bare.seconds(operations)
            done = once()
            measured.append(Measured(done, (before + bare.seconds(operations)) / 2))
        return measured
    finally:
        gc.enable()
        gc.unfreeze()


def _figures(what: str, quorum: str, measured: list[Measured], peers: int, ratio_bar: float) -> Iterator[Figure]:
    cpu = [seconds for each in measured for seconds in each.run.cpu.values()]
    yield of_times(f"{what} cpu {quorum}", cpu)
    yield of_times(f"{what} cpu per counterparty {quorum}", [seconds / peers for seconds in cpu])
    yield of_times(f"{what} channel {quorum}", [seconds for each in measured for seconds in each.run.channel.values()])
    yield of_times(f"{what} floor {quorum}", [each.floor for each in measured])
    yield _of_numbers(f"{what} ratio {quorum}", [ratio for each in measured for ratio in each.ratios], "", ratio_bar)
    yield _of_numbers(f"{what} bytes {quorum}", [size for each in measured for size in each.run.posted.values()], "B")


def _correction(quorum: str, count: int, signed: Callable[[Form], Run]) -> Figure:
    """Return the CPU time of a corrected signature, divided by that of the old form. The forms take turns."""
    ratios = []
    for _ in range(count):
        a, b, c, d = (sum(signed(form).cpu.values()) for form in (OLD, CORRECTED, CORRECTED, OLD))
        ratios.append((b + c) / (a + d))
    return _of_numbers(f"sign corrected to old {quorum}", ratios, "", CORRECTION_BAR)


def _kit(scheme: str, parties: list[Identity], t: int, count: int) -> Figure:
    """Return the CPU time of making and verifying a kit for t of n custodians, in ECDSA key generations."""
    custodians = (Custodian(X25519PrivateKey.generate().public_key().public_bytes_raw(), one.public) for one in parties)
    request, keys, ratios = KitRequest("bench", t, tuple(custodians)), run_keygen(parties, t, scheme).results, []
    for _ in range(count):
        made = run({one.public: make_kit(one, keys[one.public].share, request, SystemRng()) for one in parties})
        ratios.append(sum(made.cpu.values()) / sum(run_keygen(parties, t).cpu.values()))
    return _of_numbers(f"kit to keygen {scheme}", ratios, "", KIT_BAR)


def _payload(what: str, measured: list[Measured]) -> Figure:
    """Return the median number of bytes that one party sends to another, without the overhead of the channel."""
    sizes = [size for each in measured for size in each.run.payload.values()]
    return _of_numbers(f"{what} payload per pair", sizes, "B", PAYLOAD_BARS[what])


def _of_numbers(name: str, values: Sequence[float], unit: str, bar: float | None = None) -> Figure:
    more: dict[str, Any] = {"n": len(values), "min": min(values), "max": max(values)}
    return Figure(name, statistics.median(values), unit, bar, more)
