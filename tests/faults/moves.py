"""`python -m tests.faults.moves --keys n`: moves keys of different quorums to another vertex under random faults.

Besides the faults of `soak`, some parties are silent after their vote, a relay spoils all messages of some keys, and
one vertex gets an old database back in the middle of the move. The leaving vertex takes no part in the moves of some
keys.

Operators decide once at each vertex. The client's call is repeated after each error, as its users do. In the end, the
invariants are checked for each key, and each key must sign. The exit code is 0 only if all of this succeeded.
"""

import argparse
import random
import signal
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from functools import partial
from itertools import combinations
from pathlib import Path

from vertex_client import Key, Quorum, QuorumError, Vertex, VertexError
from vertex_client.config import load

from cluster.vertex import WORKER
from tests.faults.arming import arm
from tests.faults.harness import Harness
from tests.faults.invariants import violations
from tests.faults.points import point_named
from tests.faults.proxy import HONEST
from tests.faults.restore import put_back
from tests.faults.soak import Soak, Tally
from tests.faults.struck import LyingRelay
from tests.faults.vertices import Snapshot, thaw
from tests.logs.collector import keeping_logs

LEAVING, JOINING = "c", "d"
PATIENCE = 120.0  # seconds after which a call of the client is repeated


class MoveUnderFaults(Soak):
    """A soak test whose only operation is one move of many keys."""

    def __init__(self, harness: Harness, tally: Tally, number: int, quorum: Quorum, minutes: float) -> None:
        super().__init__(harness, tally, time.monotonic() + 60 * minutes)
        self._quorum, self._moved = quorum, 0
        self._copy: tuple[str, Snapshot] | None = None
        self._restored = False
        self._rng = random.Random(harness.seed)
        self.keys = [self._repeated_keygen(*each) for each, _ in zip(self._quorums(), range(number), strict=False)]

    @property
    def over(self) -> bool:
        return self._moved >= len(self.keys) or super().over

    def _quorums(self) -> Iterator[tuple[int, tuple[str, ...]]]:
        """Yield thresholds and vertices, with the leaving vertex and without the joining one, for ever."""
        others = [name for name in self.world.names if name not in (LEAVING, JOINING)]
        while True:
            for size in (1, 2, 3):
                for names in combinations(others, size):
                    yield self._rng.randint(2, size + 1), (LEAVING, *names)

    def _repeated_keygen(self, threshold: int, names: tuple[str, ...]) -> Key:
        while True:
            try:
                return self._quorum.keygen("ecdsa", threshold, names)
            except QuorumError:
                time.sleep(1)

    def move(self) -> None:
        """Move all keys. Repeat the call until it succeeds or the time is over.

        The leaving vertex takes no part in the moves of every fourth key that doesn't need it.
        """
        spared = [key.public_key for key in self.keys if len(key.names) > key.threshold]
        refused, public_keys, tries = set(spared[::4]), [key.public_key for key in self.keys], 0
        while not self.over:
            tries += 1
            try:
                if self._restored:
                    self._carry_receipts()
                left = [key for key in map(self._quorum.find, public_keys) if JOINING not in key.usable]
                self._moved = len(self.keys) - len(left)
                for absent in (False, True):
                    self._move([key for key in left if (key.public_key in refused) is absent], absent=absent)
            except (QuorumError, VertexError, TimeoutError, ValueError) as error:
                print(f"try {tries}: {error}"[:300], file=sys.stderr, flush=True)
                time.sleep(1)
        self.tally.operation(f"move in {tries} tries")

    def _move(self, keys: list[Key], *, absent: bool) -> None:
        before = self._moved
        for progress in self._quorum.move(keys, LEAVING, JOINING, absent=absent, timeout=PATIENCE) if keys else ():
            self._moved = before + progress.stages.get("moved", 0)
            print(f"{progress.stages} {list(progress.failures.values())[:2]}", file=sys.stderr, flush=True)
            self._approve()

    def _approve(self) -> None:
        for vertex in self._quorum.vertices.values():
            for line in vertex.each(Vertex.moves(limit=1000)):
                if line.state == "waiting":
                    vertex.approve_move(line.move_id)

    def kinds(self, rng: random.Random) -> list[Callable[[random.Random, str], None]]:
        """Return the kinds of faults that are possible now. Copy and restore a database once, at certain times."""
        if self._copy is None and self._moved > len(self.keys) / 4:
            return [self._copy_database]
        if self._copy is not None and not self._restored and self._moved > len(self.keys) / 2:
            return [self._restore_database]
        some_rooms = replace(HONEST, corrupt=1.0, rooms=rng.choice("0123456789abcdef"))
        spoils = LyingRelay("spoils some keys", some_rooms, seconds=20.0)
        cut = LyingRelay("is cut off", replace(HONEST, partition=True), seconds=10.0)
        required: dict[str, Callable[[random.Random, str], None]] = {
            "silent after its vote": self._silence_after_vote,
            spoils.name: partial(self.strike, spoils),
            cut.name: partial(self.strike, cut),
        }
        missing = [fault for name, fault in required.items() if not self.tally.faults[name]]
        return missing if missing and self._moved else [*super().kinds(rng), *required.values()]

    def _silence_after_vote(self, rng: random.Random, vertex: str) -> None:
        """Suspend a vertex's worker for half a minute as soon as it has signed a vote to delete a share."""
        order = arm(self.harness.cluster.faulty(vertex).orders, point_named("after receipt: CONFIRMED"), action="stop")
        deadline = time.monotonic() + 20
        while order.fired_at is None and time.monotonic() < deadline:
            time.sleep(0.1)
        order.withdraw()
        if order.fired_at is not None:
            time.sleep(30)
            thaw(self.harness.cluster.vertex(vertex).children[WORKER])
            self.tally.fault("silent after its vote")

    def _copy_database(self, rng: random.Random, vertex: str) -> None:
        if vertex == LEAVING:
            return  # its restore would prove little, because it has fewer shares every minute
        cluster, supervisor = self.harness.cluster, self.supervisor
        supervisor.hold(vertex, WORKER)
        try:
            killed = supervisor.kill(vertex, WORKER)
            while cluster.vertex(vertex).children[WORKER].running:
                time.sleep(0.01)
            self._copy = vertex, supervisor.run_in_main_thread(lambda: cluster.snapshot(vertex, "old"))
        finally:
            supervisor.release(vertex, WORKER)
        supervisor.restarted_at(vertex, WORKER, killed - 1)

    def _restore_database(self, rng: random.Random, _: str) -> None:
        """Give a vertex its old database back."""
        assert self._copy is not None
        self._restored = True
        vertex, snapshot = self._copy
        self.tally.violated(put_back(self.world, self.supervisor, vertex, snapshot, keystore=False))
        self.tally.fault("old database restored")

    def _carry_receipts(self) -> None:
        """Copy the receipts about open and aborted reshares to all vertices.

        Otherwise a share stays `retiring` if the restored database lacks its reshare (docs/run/recovery.md).
        """
        listed = [
            line for vertex in self._quorum.vertices.values() for line in vertex.each(Vertex.reshares(limit=1000))
        ]
        for rid in {line.rid for line in listed if line.rid and line.state not in ("clean", "complete")}:
            self._quorum.copy_receipts(rid)

    def judge(self) -> None:
        """Check the invariants of each key, and sign with it."""
        for key in self.keys:
            found = violations(self.world.witness.gather(bytes.fromhex(key.public_key)))
            now = self._quorum.find(key.public_key)
            if JOINING not in now.usable:
                found.append(f"{key.public_key} was not moved: {now.states}")
            try:
                self._quorum.sign(now, b"after the move")
            except QuorumError as error:
                found.append(f"{key.public_key} can't sign: {error}")
            self.tally.violated(found)


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.faults.moves", description=__doc__)
    parser.add_argument("--keys", type=int, default=200)
    parser.add_argument("--minutes", type=float, default=30.0, help="the time in which all keys must move")
    parser.add_argument("--seed", type=int, default=int(time.time()))
    arguments = parser.parse_args()
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    tally = Tally()
    print(f"seed {arguments.seed}", flush=True)
    with (
        tempfile.TemporaryDirectory(prefix="vertex-moves-") as run_dir,
        Harness(Path(run_dir), seed=arguments.seed, say=lambda text: print(text, file=sys.stderr)) as harness,
        Quorum(load(cluster=harness.cluster.write_description().parent)) as quorum,
    ):
        soak = MoveUnderFaults(harness, tally, arguments.keys, quorum, arguments.minutes)
        begun = time.monotonic()
        harness.supervisor.run([soak.move, soak.inject_faults])
        print(f"{len(soak.keys)} keys in {time.monotonic() - begun:.0f} s", flush=True)
        harness.supervisor.run([soak.judge])
        tally.wrong += harness.chains()
    print(tally)
    print(*tally.wrong, sep="\n")
    return int(bool(tally.wrong))


if __name__ == "__main__":
    sys.exit(keeping_logs(main))
