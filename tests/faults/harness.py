"""The harness that runs fault scenarios on one cluster. Several threads ("lanes") run scenarios in parallel, each with
a key of its own.
"""

import random
import threading
import time
from collections.abc import Callable, Sequence
from contextlib import ExitStack
from pathlib import Path
from typing import Self

from cluster.embedded import Servers
from tests.faults.invariants import broken_chain
from tests.faults.kept import ResultFile
from tests.faults.life import Life, World
from tests.faults.points import Path as Way
from tests.faults.result import Result
from tests.faults.scenario import Run, Scenario
from tests.faults.supervisor import Supervisor
from tests.faults.table import line
from tests.faults.vertices import FaultyCluster

VERTICES = 6  # a reshare from 2-of-3 to 3-of-5 with one departing party needs six vertices
PATIENCE = 90.0  # time limit in seconds for each wait; on a slow machine it is longer
USUAL = 3.0  # seconds that a key generation takes, unless the machine is slow
MOST_PATIENCE = 600.0
TRIES = 3  # attempts to generate a key, because the fault of another scenario may end the key generation
MAX_GENERATIONS = 8  # reshares of a key before it is replaced, because each reshare makes the checks slower
# Aborts in a row before a key is replaced. Their rooms stay open and each carries the receipts of all of them, so the
# work grows faster than their number and would overload a host that runs all vertices.
MAX_ABORTS = 2


class Harness:
    """A running cluster and the threads that run scenarios on it. Use this context manager in the main thread.

    `seed` selects the vertices and the times of the faults.
    """

    def __init__(
        self,
        run_dir: Path,
        *,
        seed: int,
        say: Callable[[str], None],
        servers: Servers | None = None,
        result_file: ResultFile | None = None,
    ) -> None:
        self.seed, self.say, self._result_file = seed, say, result_file
        self._run_dir, self._servers = run_dir, servers
        self._stack = ExitStack()
        self.results: list[Result] = []
        self.errors: list[str] = []  # errors that ended a thread; each makes the run fail
        self._lock = threading.Lock()

    def __enter__(self) -> Self:
        with ExitStack() as stack:
            cluster = FaultyCluster(VERTICES, self._run_dir, seed=self.seed, servers=self._servers, say=self.say)
            self.cluster = stack.enter_context(cluster)
            self.supervisor = Supervisor(self.cluster, self.say)
            self.world = World(self.cluster, PATIENCE)
            self.supervisor.run([self._measure])
            self._stack = stack.pop_all()
        return self

    def __exit__(self, *_: object) -> None:
        self._stack.close()

    def _measure(self) -> None:
        self.new_life(random.Random(self.seed))
        self.say(f"each wait may take up to {self.world.patience:.0f} s on this machine")

    def new_life(self, rng: random.Random, t: int = 2, n: int = 3) -> Life:
        """Generate a t-of-n key on random vertices. If that takes unusually long, extend the time limit of all waits,
        because the machine is slow or busy.
        """
        begun = time.monotonic()
        life = Life(self.world, [self.world.member(name) for name in rng.sample(self.world.names, n)], t)
        life.keygen()
        slowness = (time.monotonic() - begun) / USUAL
        self.world.patience = min(MOST_PATIENCE, max(self.world.patience, PATIENCE * slowness))
        return life

    def _prepared(self, rng: random.Random, t: int = 2, n: int = 3) -> Life:
        """Generate a key for a thread, in at most `TRIES` attempts.

        Raise the error of the last attempt if it fails too.
        """
        for _ in range(TRIES - 1):
            try:
                return self.new_life(rng, t, n)
            except Exception as error:
                self.say(f"a new key, tried again: {type(error).__name__}: {error}")
        return self.new_life(rng, t, n)

    def play(self, scenarios: Sequence[Scenario], *, lanes: int, deadline: float | None = None) -> list[Result]:
        """Run the scenarios in parallel threads ("lanes") and return their results.

        No scenario starts after `deadline` (monotonic clock).
        """
        waiting = list(scenarios)
        played: list[Result] = []

        def take(life: Life) -> Scenario | None:
            """Return the next scenario for a quorum of this key's size. Return None if there is none or the time is
            over.
            """
            with self._lock:
                if deadline is not None and time.monotonic() > deadline:
                    return None
                for index, scenario in enumerate(waiting):
                    if (scenario.shape.t, scenario.shape.n) == (life.threshold, len(life.members)):
                        return waiting.pop(index)
            return None

        def first() -> Scenario | None:
            """Return the next scenario, whatever its quorum.

            Return None if all scenarios have started or the time is over.
            """
            with self._lock:
                return None if not waiting or (deadline is not None and time.monotonic() > deadline) else waiting[0]

        def lane(number: int) -> None:
            rng = random.Random(f"{self.seed}/{number}")
            life: Life | None = None
            aborts = 0
            while True:
                scenario = take(life) if life is not None else None
                if scenario is None or life is None:
                    if (left := first()) is None:  # generate a key only if a scenario needs one
                        return
                    life, aborts = self._prepared(rng, left.shape.t, left.shape.n), 0
                    continue
                seed = f"{self.seed}/{scenario.name}/{scenario.role}/{scenario.path}/{scenario.shape.name}"
                result = (scenario.run or Run)(self.world, self.supervisor, life, scenario, seed).play()
                with self._lock:
                    played.append(result)
                    self.results.append(result)
                    if self._result_file is not None:
                        self._result_file.add(result)
                    self.say(f"{len(self.results):4} {line(result)}")
                aborts = aborts + 1 if scenario.path == Way.ABORT else 0
                is_worn = len(life.past) >= MAX_GENERATIONS or aborts >= MAX_ABORTS
                if not result.ok or (scenario.run or Run).uses_up_key or is_worn:
                    life = None

        def guarded(number: int) -> None:
            """Run one thread's scenarios, and record the error that ends the thread.

            The other threads then continue, and the table is still printed.
            """
            try:
                lane(number)
            except Exception as error:
                with self._lock:
                    self.errors.append(f"lane {number}: {type(error).__name__}: {error}")
                    self.say(self.errors[-1])

        self.supervisor.run([lambda number=number: guarded(number) for number in range(lanes)])
        return played

    def chains(self) -> list[str]:
        """Return an error message for each vertex whose audit log does not verify."""
        found = []
        for name in self.world.names:
            broken = broken_chain(self.world.witness.events(name))
            if broken is not None:
                found.append(f"audit log of {name}: {broken}")
        return found
