"""One reshare or key generation that runs under one fault until it ends, and the checks afterwards."""

import random
import threading
import time
from collections.abc import Callable, Sequence
from dataclasses import dataclass

import psycopg

from tests.faults.invariants import violations
from tests.faults.life import Life, Member, Refused, Stuck, World
from tests.faults.points import Path, Role
from tests.faults.result import Result
from tests.faults.shapes import Shape
from tests.faults.struck import AtPoint, Fault, NotReached, Stage, Times
from tests.faults.supervisor import Supervisor

TRIES = 3  # attempts at a reshare, because the fault may prevent or abort the first one


@dataclass(frozen=True, slots=True)
class Scenario:
    """A fault during the operation `path`, at the vertex of a party with the role `role`.

    `fault` makes a new Fault object for each run.
    """

    shape: Shape
    path: Path
    role: Role
    fault: Callable[[], Fault]
    name: str
    follows: bool = False  # True if the target is an old party whose operator does not confirm the deletion
    run: "type[Run] | None" = None  # the class that plays the scenario, by default Run
    alone: bool = False  # True if no other scenario may run at the same time, because the fault affects other keys too
    strikes: Path | None = None  # the phase in which the fault happens, if the operation has several phases

    @property
    def phase(self) -> Path:
        return self.strikes or self.path


class Run:
    """One run of a scenario, with one key."""

    uses_up_key = False  # True if later scenarios can't use the key

    def __init__(self, world: World, supervisor: Supervisor, life: Life, scenario: Scenario, seed: str) -> None:
        self.world, self.supervisor, self.life, self.scenario = world, supervisor, life, scenario
        self.rng = random.Random(seed)
        self.result = Result(scenario)
        self.fault = scenario.fault()
        self.operations: list[tuple[Member, str]] = []  # (party, id of its operation) of the latest attempt
        self.restored: frozenset[str] = frozenset()  # parties whose keystore was replaced by an old copy
        self.missed: NotReached | None = None
        self._target: Member | None = None
        self._begun = 0.0  # start of the latest attempt (monotonic clock)

    def play(self) -> Result:
        """Run the scenario, then check the invariants even if the scenario failed. Errors are recorded in the result
        and not raised.
        """
        begun = time.monotonic()
        for part in (self.perform, self.judge):
            try:
                part()
            except Exception as error:
                self.result.broken_by(error)
        self.result.took = time.monotonic() - begun
        return self.result

    def perform(self) -> None:
        self._twice(self._keygen if self.scenario.path == Path.KEYGEN else self._reshare)

    def _twice(self, path: Callable[[], None]) -> None:
        """Run the operation, and repeat it once if the fault did not happen."""
        path()
        if self.missed is not None:
            self.missed, self.fault = None, self.scenario.fault()
            self._restore_shape()
            path()
        if self.missed is not None:
            raise self.missed

    def _restore_shape(self) -> None:
        """Judge the key and generate another one, if the first run has changed the size of its quorum."""
        shape = self.scenario.shape
        if (self.life.threshold, len(self.life.members)) != (shape.t, shape.n):
            self.judge()
            members = [self.world.member(name) for name in self.rng.sample(self.world.names, shape.n)]
            self.life = Life(self.world, members, shape.t)
            self.life.keygen()

    # Phases of a scenario ------------------------------------------------------------------------------------------

    def _keygen(self) -> None:
        names = self.rng.sample(self.world.names, self.scenario.shape.n)
        life = Life(self.world, [self.world.member(name) for name in names], self.scenario.shape.t)
        operations: list[tuple[Member, str]] = []

        def done() -> bool:
            return bool(operations) and life.ended(operations)

        def begin() -> None:
            operations.extend(life.keygen_begin())

        self._under_fault(life.members[0], begin, done)
        states = {life.operation(*each)[0] for each in operations}
        self.result.outcome = "active" if states == {"done"} else "failed"
        if states == {"done"}:
            life.keygen_end()
            self._expect(None, life.sign(life.members[: life.threshold], patient=True), "the new key must sign")

    def _reshare(self) -> None:
        for attempt in range(TRIES):
            try:
                done = self._one_reshare(strike=attempt == 0)
            except Refused as refused:
                if attempt == TRIES - 1:
                    raise Stuck(str(refused)) from refused
                continue
            if done:
                return
        raise Stuck(f"none of {TRIES} attempts succeeded")

    def _one_reshare(self, *, strike: bool) -> bool:
        """Make one reshare attempt. Return False if it failed or was unexpectedly aborted."""
        shape, life = self.scenario.shape, self.life
        order = life.members[:]
        self.rng.shuffle(order)
        staying, leaving = order[: shape.stay], order[shape.stay :]
        free = [name for name in self.world.names if name not in life.vertices]
        joining = [self.world.member(name) for name in self.rng.sample(free, shape.new_n - shape.stay)]
        target = {Role.REMAINING: staying, Role.DEPARTING: leaving, Role.JOINING: joining}[self.scenario.role][0]
        operations = self.operations = []
        if strike:
            self._target = target

        def begin() -> None:
            self._begun = time.monotonic()
            operations.extend(life.reshare_begin(staying, joining, leaving, shape.new_t))

        def done() -> bool:
            return bool(operations) and life.ended(operations)

        if strike and self.scenario.phase == Path.RESHARE:
            self._under_fault(target, begin, done)
        else:
            begin()
            self.world.until(done, lambda: self._where(operations))
        if any(life.operation(*each)[0] == "failed" for each in operations):
            self._await_abort(operations, order)
            return False
        new = life.renewed([*staying, *joining], operations)
        struck = target if strike and self.scenario.phase in (Path.CONFIRM, Path.ABORT) else None
        return self._vote(order, new, operations, struck)

    def _await_abort(self, operations: list[tuple[Member, str]], old: list[Member]) -> None:
        """Abort a failed attempt and wait until it has ended at all parties. Then check that the old quorum can still
        sign.
        """
        self.result.outcome = "aborted, repeated"

        def ended() -> bool:
            self.life.give_up(operations)
            return self._states(operations) <= {"aborted", "failed"}

        self.world.until(ended, lambda: self._where(operations))
        self._expect(
            None, self.life.sign(old[: self.life.threshold], patient=True), "after an abort the old quorum must sign"
        )

    def _vote(
        self, old: list[Member], new: list[Member], operations: list[tuple[Member, str]], target: Member | None
    ) -> bool:
        """Let the operators vote on the reshare, and wait for the outcome.

        Return False if the reshare was aborted only because the machine is slow.
        """
        life, operation_of = self.life, {member.keygen_id: operation for member, operation in operations}
        aborts = self.scenario.path == Path.ABORT
        needed = len(old) - life.threshold + 1
        voters = old if aborts else self._confirmers(old, needed, target)
        word = "abort" if aborts else "confirm-deletion"
        wanted = {"aborted"} if aborts else {"clean"}

        def begin() -> None:
            self.world.together(
                [lambda each=each: life.vote(each, operation_of[each.keygen_id], word) for each in voters]
            )

        def late() -> bool:
            return not aborts and life.late(operations, self._begun)

        def done() -> bool:
            return late() or (self._states(operations) <= wanted and self._settled(old, new, aborts))

        if target is not None:
            self._under_fault(target, begin, done)
        else:
            begin()
            self.world.until(done, lambda: self._where(operations))
        if late():
            self._await_abort(operations, old)
            return False
        self._afterwards(old, new, aborts)
        if self._target is not None and self.missed is None:
            self.after_reshare(self._target, old, new)
        return True

    def after_reshare(self, target: Member, old: list[Member], new: list[Member]) -> None:
        """Run further steps after the reshare. This method does nothing, and subclasses may override it."""

    def _confirmers(self, old: list[Member], needed: int, target: Member | None) -> list[Member]:
        if target is None or target not in old:
            return old[:needed]
        others = [member for member in old if member is not target]
        return others[:needed] if self.scenario.follows else [target, *others][:needed]

    def _settled(self, old: Sequence[Member], new: Sequence[Member], aborts: bool) -> bool:
        """Return whether the reshare is finished for all shares.

        After an abort, the old shares must be active, and the new ones parked or discarded. Otherwise the old shares
        must be erased, and the new ones active. A kill point can't prevent the discarding, and may lie within it.
        """
        given_up = {"discarded"} if isinstance(self.fault, AtPoint) else {"parked", "discarded"}
        wanted = [(member, {"active"} if aborts else {"erased"}) for member in old]
        wanted += [(member, given_up if aborts else {"active"}) for member in new]
        return all(self._state(member) in states for member, states in wanted)

    def _state(self, member: Member) -> str:
        return str(self.world.witness.query(member.vertex, _STATE, member.key_id)[0][0])

    def _afterwards(self, old: list[Member], new: list[Member], aborts: bool) -> None:
        """Check that only the new quorum can sign, or after an abort only the old one."""
        life, t = self.life, self.life.threshold
        new_t = self.scenario.shape.new_t
        self.result.outcome = self.result.outcome or ("aborted" if aborts else "complete")
        if aborts:
            self._expect(None, life.sign(old[:t], patient=True), "the old quorum must sign")
            self._expect(
                ("share_erased", "reshare_not_complete"), life.sign(new[:new_t]), "aborted shares must not sign"
            )
            return
        some = old[: t - 1]
        mixed = [*some, next(member for member in new if member.vertex not in {each.vertex for each in some})]
        self._expect(("share_erased",), life.sign(old[:t]), "erased shares must not sign")
        self._expect(("share_erased",), life.sign(mixed), "old and new shares together must not sign")
        life.move_on(new, new_t)
        self._expect(None, life.sign(new[:new_t], patient=True), "the new quorum must sign")

    # Methods that cause the fault ----------------------------------------------------------------------------------

    def _under_fault(self, target: Member, begin: Callable[[], None], done: Callable[[], bool]) -> None:
        """Run one phase while its target has the fault. `begin` makes the calls of the phase, and `done` returns
        whether the phase has ended.
        """
        refused = threading.Event()  # set if the calls failed, because the phase then never ends

        def over() -> bool:
            try:
                return refused.is_set() or done()
            except psycopg.OperationalError:
                return False

        stage = Stage(self.supervisor, target.vertex, self._party_of(target), self.rng, over, self.world.patience)
        with self.supervisor.locks[target.vertex]:
            times: Times | None = None
            try:
                self.fault.prepare(stage)
                try:
                    times = self._struck_while(stage, begin, refused)
                    self.result.struck = True
                except NotReached as missed:
                    self.missed = missed
                end = self.world.until(
                    done, lambda: f"{self.fault.name} at {target.vertex}: {self._open_sessions(target)}"
                )
            finally:
                self.fault.withdraw(stage)
        if times is None:
            return
        self.result.seconds = max(0.0, end - times.struck)
        if isinstance(self.fault, AtPoint):
            self.result.since_back = max(0.0, end - times.back)

    def _party_of(self, target: Member) -> str:
        """Return the party whose steps reach a kill point. An empty text stands for all parties of the vertex."""
        return target.party

    def _struck_while(self, stage: Stage, begin: Callable[[], None], refused: threading.Event) -> Times:
        """Make the calls of the phase and cause the fault in parallel, because the fault may stop a server that the
        calls need. If both fail, raise the error of the calls.
        """
        times: list[Times] = []

        def begun() -> None:
            try:
                begin()
            except BaseException:
                refused.set()
                raise

        self.world.together([begun, lambda: times.append(self.fault.strike(stage))])
        return times[0]

    # Checks --------------------------------------------------------------------------------------------------------

    def _states(self, operations: Sequence[tuple[Member, str]]) -> set[str]:
        return {self.life.attempt_of(*each)[1] for each in operations}

    def _where(self, operations: Sequence[tuple[Member, str]]) -> str:
        states = [f"{m.vertex} {self.life.operation(m, o)[0]}/{self.life.attempt_of(m, o)[1]}" for m, o in operations]
        return ", ".join(states)

    def _open_sessions(self, target: Member) -> str:
        """Return the rows of all unfinished sessions at the target's vertex, for an error message."""
        rows = self.world.witness.query(target.vertex, _SESSIONS)
        return "; ".join(str(row) for row in rows) or "no session left"

    def _expect(self, wanted: tuple[str, ...] | None, found: str | None, what: str) -> None:
        """Record a violation unless signing ended as wanted. `wanted`: the allowed errors, or None for a signature."""
        if (wanted is None and found is None) or (wanted and found and any(each in found for each in wanted)):
            return
        self.result.wrong.append(f"{what}: {found or 'signed'}")

    def judge(self) -> None:
        """Check the invariants against the data in all databases and keystores, and record each violation."""
        if self.life.public_key:
            self.result.wrong += violations(self.world.witness.gather(self.life.public_key), self.restored)


_STATE = "SELECT state FROM keys_keyshare WHERE id = %s"
_SESSIONS = """SELECT kind, state, round, woken, lease_until > now(), poll_at - now(), error
                 FROM keys_protocolsession WHERE finished_at IS NULL"""
