"""The cost of `vertex worker`, which overwrites freed memory and replaces workers.

Three quorums take turns: a plain one, a plain control, and a supervised one. The control's ratios show how much equal
quorums differ. A starting worker slows all quorums, so moves that overlap a start are reported separately.
"""

import statistics
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass

from cluster.cluster import Cluster
from tests.tools.bench import pause, processes, service
from tests.tools.bench.figures import Figure, quantile, say

PARTIES = pause.PARTIES
WORKER_MODE = "plain"
QUORUMS = ("plain", "control", "supervised")
ROUNDS, EACH, MOVES = 20, 15, 24
CPU_BAR, PAUSE_BAR = 1.05, 1.1
_IDLE_AFTER = 2.5  # seconds after a move


@dataclass(frozen=True)
class Move:
    """The signing pause of one move, in seconds, and whether any worker was being replaced during that move."""

    pause: float
    overlaps_start: bool


def measure(cluster: Cluster) -> Iterator[Figure]:
    """Yield the ratios of a signature's CPU time and of a move's pause. The cluster must have plain workers."""
    control = [cluster.add_vertex() for _ in range(PARTIES)]
    mode, cluster.worker_mode = cluster.worker_mode, "supervised"
    supervised = [cluster.add_vertex() for _ in range(PARTIES)]
    cluster.worker_mode = mode
    with ExitStack() as stack:
        quorums = cluster.vertices[:PARTIES], control, supervised
        keys = [stack.enter_context(closing(pause.MovingKey(cluster, vertices))) for vertices in quorums]
        idle, worker_count = service.idle_load(), len(_workers())
        say(f"{ROUNDS} rounds of {EACH} signatures, then {MOVES} moves, in each of {len(keys)} quorums")
        cpu: list[list[dict[str, float]]] = [[] for _ in keys]
        for turn in _turns(ROUNDS):
            cpu[turn].append(_cpu(keys[turn], idle))
        yield from _cpu_figures("cpu per signature", CPU_BAR, [[sum(used.values()) for used in each] for each in cpu])
        yield from _cpu_figures("workers' cpu per signature", None, [[used["worker"] for used in each] for each in cpu])
        moves: list[list[Move]] = [[] for _ in keys]
        for turn in _turns(MOVES):
            moves[turn].append(_move(keys[turn], worker_count))
            say(f"{QUORUMS[turn]}: {moves[turn][-1]}")
            time.sleep(_IDLE_AFTER)
        yield from pause_figures(*moves)
        yield Figure("erasure failed calls", sum(key.failed for key in keys), "", 0)


def _turns(rounds: int) -> Iterator[int]:
    """Yield the quorums' numbers in rotating order, with one more round to warm up."""
    for number in range(1 + rounds):
        yield from ((number + step) % len(QUORUMS) for step in range(len(QUORUMS)))


def _cpu(key: pause.MovingKey, idle: dict[str, float]) -> dict[str, float]:
    begun, before = time.monotonic(), service.cpu_of_children()
    for _ in range(EACH):
        key.sign()
    seconds, after = time.monotonic() - begun, service.cpu_of_children()
    return {kind: (after[kind] - before.get(kind, 0.0) - idle.get(kind, 0.0) * seconds) / EACH for kind in after}


def _workers() -> set[int]:
    return {process.pid for process in processes.descendants() if process.kind == "worker"}


def _move(key: pause.MovingKey, worker_count: int) -> Move:
    before, seconds = _workers(), key.move()
    return Move(seconds, overlaps_start=len(before | _workers()) > worker_count)


def _cpu_figures(name: str, bar: float | None, seconds: Sequence[Sequence[float]]) -> Iterator[Figure]:
    plain, control, supervised = (each[1:] for each in seconds)
    yield _ratio(f"{name}, control", None, list(zip(plain, control, strict=True)))
    yield _ratio(name, bar, list(zip(plain, supervised, strict=True)))


def pause_figures(plain: Sequence[Move], control: Sequence[Move], supervised: Sequence[Move]) -> Iterator[Figure]:
    """Yield the control's and the supervised quorum's ratios without a start, and then all moves' ratio with one."""
    plain, control, supervised = plain[1:], control[1:], supervised[1:]
    for name, bar, others in (("pause of a move, control", None, control), ("pause of a move", PAUSE_BAR, supervised)):
        rounds = zip(plain, others, strict=True)
        quiet = [(old.pause, new.pause) for old, new in rounds if not (old.overlaps_start or new.overlaps_start)]
        yield _ratio(name, bar, quiet)
    usual = statistics.median(move.pause for move in plain if not move.overlaps_start)
    if overlapping := [(usual, move.pause) for move in (*plain, *control, *supervised) if move.overlaps_start]:
        yield _ratio("pause of a move while a worker starts", None, overlapping)


def _ratio(name: str, bar: float | None, pairs: Sequence[tuple[float, float]]) -> Figure:
    """Return the median ratio of pairs of seconds, in which the plain quorum's come first."""
    ratios = [new / old for old, new in pairs]
    more = {"n": len(ratios), "p25": quantile(ratios, 0.25), "p75": quantile(ratios, 0.75)}
    plain = statistics.median(old for old, _ in pairs)
    return Figure(f"erasure ratio {name}", statistics.median(ratios), "", bar, more | {"plain ms": 1000 * plain})
