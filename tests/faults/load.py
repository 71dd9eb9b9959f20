"""`python -m tests.faults.load`: measures how fast sessions progress under load, and prints the figures with their
limits.

Waiting sessions must block no worker, sessions queued in opposite orders must not deadlock, and a slow party may delay
only its own sessions. The exit code is 1 if a figure exceeds its limit.
"""

import argparse
import signal
import statistics
import sys
import tempfile
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

from cluster.cluster import UNLIMITED
from cluster.vertex import WORKER
from tests.faults.life import Life, Member, World
from tests.faults.proxy import HONEST, Disturbance
from tests.faults.supervisor import Supervisor
from tests.faults.vertices import FaultyCluster
from tests.logs.collector import keeping_logs
from tests.tools.bench.figures import Figure

WAITING_KEYGENS, WAITING_RESHARES, OPPOSITE, SIGNATURES, SLOW = 1000, 20, 200, 30, 10
CALLERS = 16  # threads that make calls in parallel
PATIENCE = 900.0


class Load:
    """Measurements of how long signatures and key generations take, first on an idle cluster and then under load."""

    def __init__(self, world: World, say: Callable[[str], None], scale: float) -> None:
        self.world, self._say = world, say
        self._pool = ThreadPoolExecutor(CALLERS)
        self.keygens, self.reshares = max(1, int(WAITING_KEYGENS * scale)), max(1, int(WAITING_RESHARES * scale))
        self.opposite, self.signatures = max(2, int(OPPOSITE * scale)), max(5, int(SIGNATURES * scale))
        self.figures: list[Figure] = []

    def run(self) -> None:
        a, b, c = self.world.names
        key = self._key([a, b, c], 2)
        self._signing(key)  # the first signatures warm up the processes
        idle = self._signing(key)
        self._record("sign p50 idle", idle * 1000, "ms")
        self._waiting(a, b)
        loaded = self._signing(key)
        self._record("sign p50 while others wait", loaded * 1000, "ms")
        self._record("sign p50, waiting to idle", loaded / idle, "ratio", 1.5)
        self._slow(key, c)
        self._opposite(a, b)

    def _key(self, names: Sequence[str], t: int) -> Life:
        life = Life(self.world, [self.world.member(name) for name in names], t)
        life.keygen()
        return life

    def _signing(self, key: Life) -> float:
        """Return the median time of a signature by two parties, in seconds."""
        times = []
        for _ in range(self.signatures):
            begun = time.perf_counter()
            refused = key.sign(key.members[:2])
            times.append(time.perf_counter() - begun)
            if refused is not None:
                raise RuntimeError(f"a signature failed: {refused}")
        return statistics.median(times)

    def _waiting(self, here: str, absent: str) -> None:
        """Start many key generations and reshares at one vertex that all wait for a missing party."""
        self._say(f"{self.keygens} keys created, then as many keygens that wait for {absent}")
        other = self.world.member(absent)
        members = self._each([lambda: self.world.member(here)] * self.keygens)
        rooms = self._each([lambda: self.world.room(other, 2)] * self.keygens)

        def start(member: Member, room: str) -> str:
            return Life(self.world, [member, other], 2).ask_keygen(member, room)

        begun = time.perf_counter()
        self._each([lambda pair=pair: start(*pair) for pair in zip(members, rooms, strict=True)])
        self._record(f"{self.keygens} waiting keygens made", time.perf_counter() - begun, "s", 60.0)
        keys = [self._key([here, absent], 2) for _ in range(self.reshares)]
        for key in keys:
            member = key.members[0]
            body = {
                "keygen_ids": [each.keygen_id for each in key.members],
                "new_threshold": 2,
                "room_uuid": self.world.room(member, 2),
            }
            key.ask_reshare(member, "existing-party", body)
        time.sleep(5)
        pid = self.world.cluster.vertex(here).children[WORKER].pid
        self._record("worker RSS", rss(pid) / 1e6, "MB", 300.0)

    def _slow(self, key: Life, slow: str) -> None:
        """Measure signatures while other sessions wait for a slow party."""
        alone = self._signing(key)
        self.world.cluster.proxies[slow].disturbance = Disturbance(delay=1.0)
        slowed = [self._pool.submit(lambda: key.sign([key.members[0], key.members[2]])) for _ in range(SLOW)]
        beside = self._signing(key)
        for each in slowed:
            each.result()
        self.world.cluster.proxies[slow].disturbance = HONEST
        self._record("sign p50, beside a slow party to alone", beside / alone, "ratio", 1.5)

    def _opposite(self, a: str, b: str) -> None:
        """Start the same key generations at two vertices, in opposite order. Check that they don't deadlock."""
        self._say(f"{self.opposite} keygens in opposite order")
        lives = [
            Life(self.world, pair, 2)
            for pair in self._each([lambda: [self.world.member(a), self.world.member(b)]] * self.opposite)
        ]
        rooms = self._each([lambda life=life: self.world.room(life.members[0], 2) for life in lives])
        operations: list[tuple[Member, str]] = []

        def queue(index: int) -> None:
            order = list(zip(lives, rooms, strict=True))
            for life, room in order if index == 0 else reversed(order):
                member = life.members[index]
                operations.append((member, life.ask_keygen(member, room)))

        begun = time.perf_counter()
        self.world.together([lambda: queue(0), lambda: queue(1)])
        lives[0].await_operations(operations)
        done = sum(lives[0].operation(*each)[0] == "done" for each in operations)
        self._record(f"{self.opposite} keygens in opposite order", time.perf_counter() - begun, "s")
        self._record("of them not done", (len(operations) - done) / 2, "keygens", 0.0)

    def _each(self, calls: Sequence[Callable[[], Any]]) -> list[Any]:
        return [future.result() for future in [self._pool.submit(call) for call in calls]]

    def _record(self, name: str, value: float, unit: str, bar: float | None = None) -> None:
        figure = Figure(name, round(value, 2), unit, bar=bar)
        figure.show()
        self.figures.append(figure)

    @property
    def missed(self) -> list[str]:
        return [each.name for each in self.figures if each.bar is not None and each.value > each.bar]


def rss(leader: int) -> float:
    """Return the resident memory of a process group in bytes. A worker shows its mappings only to root."""
    total = 0.0
    for path in Path("/proc").iterdir():
        try:
            if path.name.isdigit() and int((path / "stat").read_text().rpartition(")")[2].split()[2]) == leader:
                status = (path / "status").read_text()
                total += 1024 * sum(int(line.split()[1]) for line in status.splitlines() if line.startswith("VmRSS:"))
        except (FileNotFoundError, ProcessLookupError):
            continue
    return total


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.faults.load", description=__doc__)
    parser.add_argument("--scale", type=float, default=1.0, help="factor for all numbers, for a quick test")
    parser.add_argument(
        "--run-dir", type=Path, help="directory of the cluster, kept with its logs (default: a temporary one)"
    )
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)

    def say(text: str) -> None:
        print(text, file=sys.stderr, flush=True)

    with (
        tempfile.TemporaryDirectory(prefix="vertex-load-") as temporary,
        FaultyCluster(
            3, arguments.run_dir or Path(temporary), seed=0, settings={"VERTEX_RATE": UNLIMITED}, say=say
        ) as cluster,
    ):
        load = Load(World(cluster, PATIENCE), say, arguments.scale)
        Supervisor(cluster, say).run([load.run])
        for name in load.missed:
            say(f"missed: {name}")
        return int(bool(load.missed))


if __name__ == "__main__":
    sys.exit(keeping_logs(main))
