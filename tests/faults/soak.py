"""`python -m tests.faults.soak --minutes n`: runs random operations under random faults, and checks the invariants.

Several threads ("lanes") run in parallel, each with a key of its own. Each lane repeatedly draws an operation: sign,
reshare, refresh, abort, or a new key. Another thread causes random faults in the cluster. The exit code is 0 only if no
invariant was violated and no operation exceeded its time limit.
"""

import argparse
import random
import signal
import sys
import tempfile
import threading
import time
from collections import Counter
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import psycopg

from cluster.vertex import LISTEN, WEB, WORKER
from tests.faults.arming import arm
from tests.faults.harness import Harness
from tests.faults.invariants import violations
from tests.faults.life import Life, Member, Refused
from tests.faults.outages import servers
from tests.faults.points import POINTS
from tests.faults.points import Path as Way
from tests.faults.struck import DISTURBANCES, DiskFull, Fault, LyingRelay, NotReached, Stage
from tests.faults.vertices import LEASE, freeze, thaw
from tests.logs.collector import keeping_logs

OPERATIONS = ("sign", "sign", "reshare", "reshare", "refresh", "abort", "keygen")
CALM = 4.0  # average number of seconds between two faults


@dataclass
class Tally:
    """Counters of operations, faults and violations, which several threads update."""

    operations: Counter[str] = field(default_factory=Counter)
    faults: Counter[str] = field(default_factory=Counter)
    recoveries: int = 0
    wrong: list[str] = field(default_factory=list)
    _lock: threading.Lock = field(default_factory=threading.Lock)

    def operation(self, name: str) -> None:
        with self._lock:
            self.operations[name] += 1

    def fault(self, name: str) -> None:
        with self._lock:
            self.faults[name] += 1

    def violated(self, what: list[str]) -> None:
        with self._lock:
            self.wrong += what
        for each in what:
            print(f"VIOLATION {each}", file=sys.stderr, flush=True)

    def __str__(self) -> str:
        def counted(counter: Counter[str]) -> str:
            return (
                f"{sum(counter.values())} ({', '.join(f'{name} {number}' for name, number in sorted(counter.items()))})"
            )

        return (
            f"operations {counted(self.operations)}\nfaults {counted(self.faults)}\n"
            f"recoveries {self.recoveries}\nviolations {len(self.wrong)}"
        )


class Soak:
    """A soak test: several threads ("lanes") that run operations, and one thread that causes faults."""

    def __init__(self, harness: Harness, tally: Tally, deadline: float) -> None:
        self.harness, self.tally, self._deadline = harness, tally, deadline
        self.world, self.supervisor = harness.world, harness.supervisor

    @property
    def over(self) -> bool:
        return time.monotonic() > self._deadline

    # Operations ----------------------------------------------------------------------------------------------------

    def lane(self, number: int) -> None:
        rng = random.Random(f"{self.harness.seed}/lane/{number}")
        life: Life | None = None
        while not self.over:
            try:
                if life is None:
                    life = self.harness.new_life(rng)
                    self.tally.operation("keygen")
                name = rng.choice(OPERATIONS)
                life = self._operate(rng, life, name)
                if life is not None:
                    self.tally.violated(violations(self.world.witness.gather(life.public_key)))
            except Refused:
                continue  # a vertex refused the call, for example because Redis has lost the room
            except psycopg.OperationalError:
                time.sleep(0.5)  # a database is unavailable: skip this check of the invariants
            except Exception as error:  # a time-out or an error of the test itself: go on with a new key
                self.tally.violated([f"lane {number}: {type(error).__name__}: {error}"])
                life = None

    def _operate(self, rng: random.Random, life: Life, name: str) -> Life | None:
        """Run one operation. Return the key for the next operation, or None if the next operation needs a new key."""
        if name == "keygen":
            return None
        if name == "sign":
            if (refused := life.sign(rng.sample(life.members, life.threshold), patient=True)) is not None:
                self.tally.violated([f"a live quorum does not sign: {refused}"])
        elif name == "refresh":
            self._vote(
                rng, life, life.refresh_begin(), life.members, life.threshold, "confirm-deletion", vote_needed=False
            )
        else:
            self._reshare(rng, life, "abort" if name == "abort" else "confirm-deletion")
        self.tally.operation(name)
        return life if len(life.past) < 8 else None

    def _reshare(self, rng: random.Random, life: Life, word: str) -> None:
        order = rng.sample(life.members, len(life.members))
        n = rng.randint(2, 4)
        t = rng.randint(2, n)
        staying = order[: rng.randint(1, min(n, len(order)))]
        leaving = order[len(staying) :]
        free = [name for name in self.world.names if name not in life.vertices]
        joining = [self.world.member(name) for name in rng.sample(free, min(len(free), n - len(staying)))]
        new = [*staying, *joining]
        if len(new) < t:
            return
        operations = life.reshare_begin(staying, joining, leaving, t)
        self._vote(rng, life, operations, new, t, word)

    def _vote(
        self,
        rng: random.Random,
        life: Life,
        operations: list[tuple[Member, str]],
        new: list[Member],
        t: int,
        word: str,
        *,
        vote_needed: bool = True,
    ) -> None:
        """Wait for the reshare protocol, let operators vote, and wait for the outcome. If a fault has ended the
        protocol, the reshare must be aborted at all parties.
        """
        begun = time.monotonic()
        life.await_operations(operations)
        operation_of = {member.keygen_id: operation for member, operation in operations}
        through = all(life.operation(*each)[0] == "done" for each in operations)
        if through and vote_needed:
            voters = (
                life.members if word == "abort" else rng.sample(life.members, len(life.members) - life.threshold + 1)
            )
            for voter in voters:
                life.vote(voter, operation_of[voter.keygen_id], word)
                if word != "abort":
                    self.tally.operation("confirm")
        wanted = {"clean"} if through and word != "abort" else {"aborted", "failed"}

        def states() -> set[str]:
            return {life.attempt_of(*each)[1] for each in operations}

        def ended() -> bool:
            if not through:
                life.give_up(operations)
            return states() <= wanted or life.late(operations, begun)

        def findings() -> str:
            return f"{wanted}: " + ", ".join(f"{m.vertex} {life.attempt_of(m, o)[1]}" for m, o in operations)

        self.world.until(ended, findings)
        if states() == {"clean"}:
            life.move_on(life.renewed(new, operations), t)

    # Faults --------------------------------------------------------------------------------------------------------

    def inject_faults(self) -> None:
        rng = random.Random(f"{self.harness.seed}/gremlin")
        while not self.over:
            time.sleep(rng.expovariate(1 / CALM))
            vertex = rng.choice(self.world.names)
            try:
                rng.choice(self.kinds(rng))(rng, vertex)
            except Exception as error:  # the fault or its repair failed: record this and continue
                self.tally.violated([f"a fault at {vertex}: {type(error).__name__}: {error}"])

    def kinds(self, rng: random.Random) -> list[Callable[[random.Random, str], None]]:
        """Return the functions that each cause a fault at a vertex. Frequent ones are listed twice."""
        disturbance = rng.choice(sorted(DISTURBANCES))
        faults: list[Fault] = [LyingRelay(disturbance, DISTURBANCES[disturbance], seconds=3.0), DiskFull()]
        if self.harness.cluster.embedded is not None:
            faults.append(rng.choice(servers()))
        often = [self._kill, self._at_point]
        return [*often, *often, self._freeze, *(partial(self.strike, fault) for fault in faults)]

    def _kill(self, rng: random.Random, vertex: str) -> None:
        process = rng.choice((WEB, WORKER, LISTEN))
        at = self.supervisor.kill(vertex, process)
        self.tally.fault(f"kill {process}")
        self._back(vertex, process, at)

    def _at_point(self, rng: random.Random, vertex: str) -> None:
        point = rng.choice([point for point in POINTS if point.path in (Way.RESHARE, Way.CONFIRM, Way.ABORT)])
        order = arm(self.harness.cluster.faulty(vertex).orders, point)
        deadline = time.monotonic() + 5
        while order.fired_at is None and time.monotonic() < deadline:
            time.sleep(0.1)
        order.withdraw()
        if (fired := order.fired_at) is not None:
            self.tally.fault("kill at a point")
            self._back(vertex, WORKER, fired)

    def _back(self, vertex: str, process: str, since: float) -> None:
        if self.supervisor.restarted_at(vertex, process, since - 1, self.world.patience) is None:
            self.tally.violated([f"{process} of {vertex} did not restart"])
        else:
            self.tally.recoveries += 1

    def strike(self, fault: Fault, rng: random.Random, vertex: str) -> None:
        """Cause a fault and repair it. Don't count it if it disturbed nothing."""
        stage = Stage(self.supervisor, vertex, "", rng, over=lambda: False, patience=0.0)
        try:
            fault.prepare(stage)
            fault.strike(stage)
            self.tally.fault(fault.name)
        except NotReached:
            pass
        finally:
            fault.withdraw(stage)

    def _freeze(self, rng: random.Random, vertex: str) -> None:
        process = rng.choice((WORKER, LISTEN))
        child = self.harness.cluster.vertex(vertex).children.get(process)
        if child is None:
            return  # the process has died and is being restarted
        freeze(child)
        time.sleep(1.5 * LEASE)
        thaw(child)
        self.tally.fault(f"stop {process}")


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.faults.soak", description=__doc__)
    parser.add_argument("--minutes", type=float, default=30.0)
    parser.add_argument("--seed", type=int, default=int(time.time()))
    parser.add_argument("--lanes", type=int, default=3)
    parser.add_argument(
        "--run-dir", type=Path, help="directory of the cluster, kept with its logs (default: a temporary one)"
    )
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    def say(text: str) -> None:
        print(text, file=sys.stderr, flush=True)

    tally = Tally()
    with (
        tempfile.TemporaryDirectory(prefix="vertex-soak-") as temporary,
        Harness(arguments.run_dir or Path(temporary), seed=arguments.seed, say=say) as harness,
    ):
        print(f"seed {arguments.seed}", flush=True)
        soak = Soak(harness, tally, time.monotonic() + 60 * arguments.minutes)

        def report() -> None:
            while not soak.over:
                time.sleep(min(60.0, 20 * arguments.minutes))
                say(str(tally))

        lanes = [lambda number=number: soak.lane(number) for number in range(arguments.lanes)]
        harness.supervisor.run([*lanes, soak.inject_faults, report])
        tally.wrong += harness.chains()
    print(tally)
    print(*tally.wrong, sep="\n")
    return int(bool(tally.wrong))


if __name__ == "__main__":
    sys.exit(keeping_logs(main))
