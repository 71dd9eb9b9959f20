"""Scenarios in which a vertex gets an old copy of its database back, and sometimes also an old copy of its keystore.

The current keystore has all data that the old database lacks. With an old keystore, the vertex must notice that it has
lost data, and refuse to sign.
"""

import time
import uuid
from collections.abc import Callable

from cluster.vertex import PROCESSES, WORKER
from tests.faults.client import call, ok
from tests.faults.life import Member, World
from tests.faults.points import Point, Role, point_named
from tests.faults.scenario import Run, Scenario
from tests.faults.shapes import SAME, Shape
from tests.faults.struck import AtPoint, Stage, Times
from tests.faults.supervisor import Supervisor
from tests.faults.vertices import Snapshot
from tests.vertices.outside import Caller

# The database and the keystore are copied at these kill points.
STEPS = (
    ("before seed stored: reshare", (Role.REMAINING, Role.JOINING, Role.DEPARTING)),
    ("after journal: deal", (Role.REMAINING, Role.DEPARTING)),
    ("after round posted: round 1", (Role.REMAINING, Role.JOINING)),
    ("before sealed: store", (Role.REMAINING, Role.JOINING)),
    ("after sealed: store", (Role.REMAINING, Role.JOINING)),
    ("after receipt: STORED", (Role.REMAINING, Role.JOINING)),
    ("after journal: confirm", (Role.REMAINING, Role.DEPARTING)),
    ("after receipt: CONFIRMED", (Role.REMAINING, Role.DEPARTING)),
    ("after journal: accept confirmed", (Role.REMAINING, Role.DEPARTING)),
    ("after keys destroyed: superseded", (Role.REMAINING, Role.DEPARTING)),
    ("after database: erase", (Role.REMAINING, Role.DEPARTING)),
    ("after receipt: DELETED", (Role.REMAINING, Role.DEPARTING)),
    ("after database: activate", (Role.REMAINING, Role.JOINING)),
)


class Dumped(AtPoint):
    """A fault in which a worker kills itself at a kill point. The vertex's database and keystore are copied before a
    new worker starts.
    """

    def __init__(self, point: Point, *, keystore: bool) -> None:
        super().__init__(point)
        self.keystore = keystore
        self.name = dumped_name(point, keystore)
        self.snapshot: Snapshot | None = None

    def prepare(self, stage: Stage) -> None:
        super().prepare(stage)
        stage.supervisor.hold(stage.vertex, WORKER)

    def strike(self, stage: Stage) -> Times:
        fired = self.await_fired(stage)
        cluster, supervisor = stage.cluster, stage.supervisor
        while cluster.vertex(stage.vertex).children[WORKER].running:
            time.sleep(0.01)
        label = uuid.uuid4().hex[:8]
        self.snapshot = supervisor.run_in_main_thread(lambda: cluster.snapshot(stage.vertex, label))
        supervisor.release(stage.vertex, WORKER)
        back = supervisor.restarted_at(stage.vertex, WORKER, fired - 1)
        return Times(fired, back or time.time())

    def withdraw(self, stage: Stage) -> None:
        super().withdraw(stage)
        stage.supervisor.release(stage.vertex, WORKER)


def dumped_name(point: Point, keystore: bool) -> str:
    return f"restored from {point.name}, " + ("keystore too" if keystore else "today's keystore")


def put_back(
    world: World,
    supervisor: Supervisor,
    vertex: str,
    snapshot: Snapshot,
    *,
    keystore: bool,
    judge: Callable[[], object] = lambda: None,
) -> list[str]:
    """Give a vertex its old database back, and if `keystore` is true also its old keystore. Return what went wrong.

    `judge` is called before the vertex starts again.
    """
    cluster = world.cluster
    supervisor.hold(vertex, *PROCESSES)
    try:
        since = time.time()
        for process in PROCESSES:
            supervisor.kill(vertex, process)
        supervisor.run_in_main_thread(lambda: cluster.restore(vertex, snapshot, keystore=keystore))
        judge()
    finally:
        supervisor.release(vertex, *PROCESSES)
    for process in PROCESSES:
        supervisor.restarted_at(vertex, process, since - 1)
    world.until(lambda: cluster.vertex(vertex).ready, lambda: f"{vertex} ready after its restore")
    # Start the vertex again, because it stops itself if the restored database lacks a decision or a rule.
    admin = Caller(cluster.vertex(vertex).url, cluster.vertex(vertex).admin_token)
    started = call(admin, "POST /admin/start", {}, patience=world.patience)
    if started.status != 200 and started.body.get("err_type") != "already_voted":
        return [f"{vertex} is not started after its restore: {started.body}"]
    return []


class RestoreRun(Run):
    """A scenario that ends with a restore: the vertex that had the fault gets its old database back, and sometimes also
    its old keystore.
    """

    uses_up_key = True

    def after_reshare(self, target: Member, old: list[Member], new: list[Member]) -> None:
        assert isinstance(self.fault, Dumped)
        assert self.fault.snapshot is not None
        rid = self.life.attempt_of(*self._another(target))[2]
        assert rid is not None
        if self.fault.keystore:
            self.restored = frozenset({target.party})
        try:
            self._restore(target, self.fault.snapshot)
            self.judge()  # the invariants must hold even before the vertex gets its lost receipts back
            self._receipts_to(target, old, new, rid.hex())
            if self.fault.keystore:
                self._check_suspended(target, old)
            else:
                self._check_unchanged(target, old, new)
        finally:
            self.supervisor.run_in_main_thread(lambda: self.world.cluster.forget(self.fault.snapshot))  # type: ignore[attr-defined,arg-type]

    def _another(self, target: Member) -> tuple[Member, str]:
        """Return a party on a vertex that was not restored, and the id of this party's operation."""
        return next((m, o) for m, o in self.operations if m.vertex != target.vertex)

    def _restore(self, target: Member, snapshot: Snapshot) -> None:
        assert isinstance(self.fault, Dumped)
        self.result.wrong += put_back(
            self.world, self.supervisor, target.vertex, snapshot, keystore=self.fault.keystore, judge=self.judge
        )

    def _receipts_to(self, target: Member, old: list[Member], new: list[Member], rid: str) -> None:
        """Copy the receipts of all other parties to the restored vertex. It can't get them from the relay, because the
        room has ended.
        """
        for member in {each.vertex: each for each in (*old, *new) if each.vertex != target.vertex}.values():
            bundle = ok(member.user, f"GET /reshares/{rid}/receipts", patience=self.world.patience)
            answer = call(target.user, f"POST /reshares/{rid}/receipts", bundle, patience=self.world.patience)
            # 404: a joining party has lost all data about the reshare, so it needs no receipts.
            lost = self.fault.keystore and target not in old and answer.status == 404  # type: ignore[attr-defined]
            if answer.status != 200 and not lost:
                self.result.wrong.append(f"receipts of {member.vertex} refused: {answer.body}")

    def _check_unchanged(self, target: Member, old: list[Member], new: list[Member]) -> None:
        self.world.until(lambda: self._settled(old, new, False), lambda: self._open_sessions(target))
        self._expect(("share_erased",), self.life.sign(old[:2]), "after a restore erased shares must not sign")
        restored_shares = [each for each in new if each.vertex == target.vertex]
        signers = [*restored_shares, *(each for each in new if each not in restored_shares)][
            : self.scenario.shape.new_t
        ]
        self._expect(None, self.life.sign(signers, patient=True), "after a restore the new quorum must sign")
        self.result.outcome += ", restored: unchanged"

    def _check_suspended(self, target: Member, old: list[Member]) -> None:
        """Check that the restored vertex has noticed its loss of data, and no longer signs with this key."""
        old_shares = [each for each in old if each.vertex == target.vertex]
        if old_shares:
            self.world.until(
                lambda: (
                    bool(self.world.witness.query(target.vertex, _SUSPENDED, old_shares[0].key_id)[0][0])
                    or self.world.witness.query(target.vertex, _STATE, old_shares[0].key_id)[0][0] == "erased"
                ),
                lambda: f"{target.vertex} suspended: {self._open_sessions(target)}",
            )
            mixed = [old_shares[0], *(each for each in old if each is not old_shares[0])][: self.life.threshold]
            if self.life.sign(mixed) is None:
                self.result.wrong.append("a restored old share has signed")
        self.result.outcome += ", restored: suspended"


def restores(shape: Shape = SAME) -> list[Scenario]:
    """Return a scenario for each kill point in STEPS and each of its roles, once with the current and once with the old
    keystore.
    """
    found = []
    for name, roles in STEPS:
        point = point_named(name)
        for role in roles:
            for keystore in (False, True):
                found.append(
                    Scenario(
                        shape,
                        point.path,
                        role,
                        lambda point=point, keystore=keystore: Dumped(point, keystore=keystore),
                        dumped_name(point, keystore),
                        run=RestoreRun,
                        alone=True,
                    )
                )
    return found


_STATE = "SELECT state FROM keys_keyshare WHERE id = %s"
_SUSPENDED = "SELECT suspended FROM keys_keyshare WHERE id = %s"
