"""The kinds of faults. Each one happens during one phase of a scenario, affects one vertex or a shared server, and is
then repaired.
"""

import random
import time
from abc import ABC, abstractmethod
from collections.abc import Callable
from dataclasses import dataclass, replace

from cluster.vertex import LISTEN, PROCESSES, WORKER
from tests.faults.arming import Order, arm
from tests.faults.disks import variant
from tests.faults.points import Point
from tests.faults.proxy import HONEST, Disturbance
from tests.faults.supervisor import Supervisor
from tests.faults.vertices import LEASE, SECOND, FaultyCluster, freeze, thaw


class NotReached(Exception):
    """An error: the fault did not happen, because no process reached its kill point or nothing was disturbed."""


@dataclass(slots=True)
class Stage:
    """The phase and the party that a fault affects. `party` is the party's identity (hex).

    `over` returns whether the phase has ended.
    """

    supervisor: Supervisor
    vertex: str
    party: str
    rng: random.Random
    over: Callable[[], bool]
    patience: float

    @property
    def cluster(self) -> FaultyCluster:
        return self.supervisor.cluster


@dataclass(slots=True)
class Times:
    """The times (Unix seconds) at which the fault happened and at which it was repaired."""

    struck: float
    back: float


class Fault(ABC):
    """A kind of fault.

    `prepare` is called before the phase of the scenario begins. `strike` is called during the phase, causes the fault,
    and returns after the repair. `withdraw` is always called at the end, and repairs what is still broken.
    """

    name: str
    exclusive = False  # True if the fault affects a server that all vertices use

    def prepare(self, stage: Stage) -> None:
        pass

    @abstractmethod
    def strike(self, stage: Stage) -> Times: ...

    def withdraw(self, stage: Stage) -> None:
        pass


def pause(stage: Stage, longest: float) -> None:
    """Sleep for a random time of at most `longest` seconds."""
    time.sleep(stage.rng.random() * longest)


class AtPoint(Fault):
    """A fault in which a process kills itself at a kill point. A new one starts immediately."""

    def __init__(self, point: Point) -> None:
        self.point = point
        self.name = f"kill {point.name}"
        self._order: Order | None = None

    def prepare(self, stage: Stage) -> None:
        folder = stage.cluster.faulty(stage.vertex).orders
        self._order = arm(folder, self.point, party=stage.party)

    def strike(self, stage: Stage) -> Times:
        fired = self.await_fired(stage)
        back = stage.supervisor.restarted_at(stage.vertex, None, fired)
        return Times(fired, back or time.time())

    @property
    def has_fired(self) -> bool:
        return self._order is not None and self._order.fired_at is not None

    def await_fired(self, stage: Stage) -> float:
        assert self._order is not None
        ended: float | None = None
        deadline = time.monotonic() + stage.patience
        while (fired := self._order.fired_at) is None:
            if ended is None and stage.over():
                ended = time.monotonic()
            # Wait a little longer, because a later step may still reach the kill point.
            if ended is not None and time.monotonic() > ended + 2:
                raise NotReached(self.point.name)
            if time.monotonic() > deadline:  # the process hangs before it reaches the kill point
                raise NotReached(self.point.name)
            time.sleep(0.03)
        return fired

    def withdraw(self, stage: Stage) -> None:
        if self._order is not None:
            self._order.withdraw()


class Gone(Fault):
    """A fault in which all processes of a vertex are killed: at a kill point, or else before the phase.

    They start again after `seconds`, or else when the phase has ended.
    """

    def __init__(self, point: Point | None = None, seconds: float | None = None) -> None:
        self.kill, self.seconds = point and AtPoint(point), seconds
        self.name = f"{'away' if seconds else 'gone'} {point.name if point else 'before the call'}"
        self._since: float | None = None

    @property
    def is_for_good(self) -> bool:
        """True once the vertex is gone, if it won't be back during the phase."""
        return self._since is not None and self.seconds is None

    def prepare(self, stage: Stage) -> None:
        stage.supervisor.hold(stage.vertex, *PROCESSES)
        if self.kill is None:
            self._kill_all(stage)
        else:
            self.kill.prepare(stage)

    def strike(self, stage: Stage) -> Times:
        if self.kill is not None:
            self.kill.await_fired(stage)
            self._kill_all(stage)
        struck = time.time()
        if self.seconds is not None:
            time.sleep(self.seconds)
            self.withdraw(stage)
        return Times(struck, time.time())

    def _kill_all(self, stage: Stage) -> None:
        self._since = min([stage.supervisor.kill(stage.vertex, process) for process in PROCESSES])

    def withdraw(self, stage: Stage) -> None:
        if self.kill is not None:
            self.kill.withdraw(stage)
        stage.supervisor.release(stage.vertex, *PROCESSES)
        for process in PROCESSES if self._since is not None else ():
            stage.supervisor.restarted_at(stage.vertex, process, self._since or 0.0)
        self._since = None


class Rejection(Fault):
    """A fault in which a vertex's operators reject a move. The scenario answers for them, so nothing is broken."""

    name = "rejected"

    def strike(self, stage: Stage) -> Times:
        now = time.time()
        return Times(now, now)


class KilledAtRandom(Fault):
    """A fault in which a process is killed at a random time of the phase."""

    def __init__(self, process: str) -> None:
        self.process = process
        self.name = f"kill {process} at random"

    def strike(self, stage: Stage) -> Times:
        pause(stage, 1.5)
        struck = stage.supervisor.kill(stage.vertex, self.process)
        back = stage.supervisor.restarted_at(stage.vertex, self.process, struck - 1)
        return Times(struck, back or time.time())


class Frozen(AtPoint):
    """A fault in which a worker is suspended at a kill point until its lease has expired, and a second worker takes
    over.

    Then the first worker is resumed, so that both run the same session.
    """

    def __init__(self, point: Point) -> None:
        super().__init__(point)
        self.name = f"stop {point.name}"

    def prepare(self, stage: Stage) -> None:
        vertex = stage.cluster.faulty(stage.vertex)
        stage.supervisor.run_in_main_thread(vertex.start_second_worker)
        deadline = time.monotonic() + stage.patience
        while not vertex.works(SECOND) and time.monotonic() < deadline:
            time.sleep(0.05)
        self._order = arm(vertex.orders, self.point, party=stage.party, action="stop")

    def strike(self, stage: Stage) -> Times:
        struck = self.await_fired(stage)
        time.sleep(2 * LEASE)
        self._thaw_workers(stage)
        return Times(struck, time.time())

    def _thaw_workers(self, stage: Stage) -> None:
        for process in (WORKER, SECOND):
            child = stage.cluster.vertex(stage.vertex).children.get(process)
            if child is not None:
                thaw(child)

    def withdraw(self, stage: Stage) -> None:
        super().withdraw(stage)
        self._thaw_workers(stage)
        stage.supervisor.kill(stage.vertex, SECOND)
        while SECOND in stage.cluster.vertex(stage.vertex).children:
            time.sleep(0.05)


class FrozenListen(Fault):
    """A fault in which the `listen` process is suspended for a few seconds and then resumed."""

    name = "stop listen"

    def strike(self, stage: Stage) -> Times:
        pause(stage, 1.0)
        vertex = stage.cluster.vertex(stage.vertex)
        while (child := vertex.children.get(LISTEN)) is None:
            time.sleep(0.05)
        struck = time.time()
        freeze(child)
        time.sleep(LEASE)
        thaw(child)
        return Times(struck, time.time())


class LyingRelay(Fault):
    """A fault in which the proxy between the vertex and the relay disturbs messages for some seconds."""

    def __init__(self, name: str, disturbance: Disturbance, seconds: float = 4.0) -> None:
        self.name, self._mischief, self._seconds = f"relay {name}", disturbance, seconds
        self._before = 0

    def prepare(self, stage: Stage) -> None:
        proxy = stage.cluster.proxies[stage.vertex]
        self._before = proxy.struck
        proxy.disturbance = self._mischief

    def strike(self, stage: Stage) -> Times:
        struck, proxy = time.time(), stage.cluster.proxies[stage.vertex]
        deadline = time.monotonic() + stage.patience
        time.sleep(self._seconds)
        while proxy.struck == self._before and time.monotonic() < deadline:
            time.sleep(0.1)
        if proxy.struck == self._before:
            raise NotReached(self.name)
        self.withdraw(stage)
        return Times(struck, time.time())

    def withdraw(self, stage: Stage) -> None:
        stage.cluster.proxies[stage.vertex].disturbance = HONEST


class DiskFull(Fault):
    """A fault in which a worker can't write to its keystore for a few seconds, because the disk is full. If the tests
    can't mount a small disk, they forbid the worker to write any file.
    """

    seconds = 3.0

    def __init__(self) -> None:
        self.name = f"keystore's disk full ({variant()})"

    def prepare(self, stage: Stage) -> None:
        stage.supervisor.run_in_main_thread(stage.cluster.faulty(stage.vertex).fill_disk)

    def strike(self, stage: Stage) -> Times:
        struck = time.time()
        while time.time() < struck + self.seconds:
            self.prepare(stage)  # fill the space that deleted files have freed
            time.sleep(0.05)
        if stage.over():
            raise NotReached(self.name)  # the phase has ended without a write
        self.withdraw(stage)
        return Times(struck, time.time())

    def withdraw(self, stage: Stage) -> None:
        stage.supervisor.run_in_main_thread(stage.cluster.faulty(stage.vertex).free_disk)


class ClockJump(Fault):
    """A fault in which the clock of one process is wrong until the end of the phase. It needs Debian's faketime."""

    def __init__(self, process: str, offset: str, program: str) -> None:
        self.process, self._offset, self._program = process, offset, program
        self.name = f"clock of {process} {offset}"

    def prepare(self, stage: Stage) -> None:
        vertex = stage.cluster.faulty(stage.vertex)
        vertex.prefix[self.process] = [self._program, "-f", self._offset]
        struck = stage.supervisor.kill(stage.vertex, self.process)
        stage.supervisor.restarted_at(stage.vertex, self.process, struck - 1)

    def strike(self, stage: Stage) -> Times:
        now = time.time()
        return Times(now, now)

    def withdraw(self, stage: Stage) -> None:
        stage.cluster.faulty(stage.vertex).prefix.pop(self.process, None)
        struck = stage.supervisor.kill(stage.vertex, self.process)
        stage.supervisor.restarted_at(stage.vertex, self.process, struck - 1)


DISTURBANCES = {
    "loses": Disturbance(lose_request=0.3, lose_answer=0.3),
    "delays": Disturbance(delay=1.0),
    "repeats": Disturbance(repeat=0.7),
    "reorders": Disturbance(reorder=1.0, delay=0.3),
    "corrupts": Disturbance(corrupt=0.5),
    "partitions": Disturbance(partition=True),
    "does it all": replace(HONEST, lose_request=0.1, lose_answer=0.1, repeat=0.2, corrupt=0.2, reorder=0.3, delay=0.3),
}
