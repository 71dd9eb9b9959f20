"""Scenarios with a fault while a user signs through one vertex, with a 2-of-3 key.

The vertices' rules change with each scenario, so these scenarios have keys of their own (`life.Circle`).
"""

import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from typing import Any

from cluster import peers
from tests.faults.client import ok
from tests.faults.life import Circle, Life, Member
from tests.faults.outcomes import Counted, Ended, wrong_outcomes
from tests.faults.points import Path, Role
from tests.faults.scenario import TRIES, Run
from tests.faults.struck import AtPoint

# A fault at a random time comes within 1.5 s. So calls are made for longer, and an approval comes later.
STREAM, PAUSE = 2.0, 0.02  # seconds of a stream of calls, and between two of them
RATE = {"calls": 100_000, "seconds": 86_400}


class OneVertexRun(Run):
    """A scenario in which a process or a server fails during asynchronous calls without a room.

    Each call must end. It must be signed, unless the fault has left no quorum.
    """

    initiator: Member
    invited: Member
    third: Member

    def perform(self) -> None:
        with self._circle() as circle:
            self.life = circle.life or self._new_key(circle)
            circle.life = None  # a scenario that fails may leave requests behind
            self._twice(self._sign)
            circle.life = None if self.result.wrong else self.life

    @contextmanager
    def _circle(self) -> Iterator[Circle]:
        """Wait for three vertices, and keep other faults away from them, because the key tolerates only one."""
        circle = self.world.circles.get()
        with ExitStack() as stack:
            stack.callback(self.world.circles.put, circle)
            for name in circle.names:
                stack.enter_context(self.supervisor.locks[name])
            self.world.make_peers(circle.names)
            yield circle

    def _new_key(self, circle: Circle) -> Life:
        """Generate a key, and wait until each vertex knows which peers hold the other parties."""
        world = self.world
        life = Life(world, [world.member(name) for name in circle.names], 2)
        life.keygen()
        world.until(
            lambda: all(len(self._peers_of(life, each)) == 2 for each in life.members), lambda: "peers' parties"
        )
        return life

    def _peers_of(self, life: Life, initiator: Member) -> list[Member]:
        """Return the other parties, in the order in which the initiator will ask them."""
        members = {member.vertex: member for member in life.members}
        parties = [bytes.fromhex(member.party) for member in life.members]
        return [members[name] for (name,) in self.world.witness.query(initiator.vertex, _HOLDERS, parties)]

    # The calls -----------------------------------------------------------------------------------------------------

    def _sign(self) -> None:
        life, path = self.life, self.scenario.path
        self.initiator = self.rng.choice(life.members)
        self.invited, self.third = self._peers_of(life, self.initiator)
        policies = {member: self._attach_policy(member) for member in life.members}
        before = {member: self._counted(member, policies[member], [], 0).count for member in life.members}
        calls: dict[bytes, str] = {}
        made: list[bool] = []

        def begin() -> None:
            self._make_calls(calls)
            made.append(True)

        def done() -> bool:
            return bool(made) and life.ended([(self.initiator, each) for each in calls.values()])

        self._under_fault(self.invited if self.scenario.role == Role.INVITED else self.initiator, begin, done)
        self.world.until(lambda: not self._left_behind(), lambda: f"left behind: {self._left_behind()}")
        ended = [Ended(message, *life.operation(self.initiator, each)) for message, each in calls.items()]
        counted = [self._counted(member, policies[member], ended, before[member]) for member in life.members]
        self.result.outcome = " or ".join(sorted({each.outcome for each in ended}))
        may_fail = path == Path.ONE_PEER or (path == Path.PEERS and self.fault.exclusive)
        self.result.wrong += wrong_outcomes(life.public_key, ended, counted, self.initiator.vertex, may_fail=may_fail)
        barred = {Path.ONE_PEER: self.third, Path.PEER_REFUSES: self.invited, Path.PEER_APPROVES: self.third}.get(path)
        if barred and counted[life.members.index(barred)].released:
            self.result.wrong.append(f"{barred.vertex} has released a share although it must not sign")
        self._sign_afterwards()

    def _attach_policy(self, member: Member, *, plain: bool = False) -> str:
        """Give a party a new policy with a limit, and with what the path needs unless `plain`. Return its id."""
        path = Path.PEERS if plain else self.scenario.path
        asks_operator = path == (Path.OWN_APPROVAL if member is self.initiator else Path.PEER_APPROVES)
        rules: dict[str, Any] = {"rate": RATE} | ({"operator_approval": {}} if asks_operator else {})
        callers = [] if path == Path.PEER_REFUSES and member is self.invited else self.life.vertices
        share = peers.VertexShare(
            self.world.cluster.vertex(member.vertex), member.key_id, self.life.public_key.hex(), ""
        )
        return peers.allow(share, callers, rules, sign_anything=bool(callers))

    def _make_calls(self, calls: dict[bytes, str]) -> None:
        """Make the scenario's calls, and add the id of each operation by its message. Approve what the path needs."""
        path, until = self.scenario.path, time.monotonic() + STREAM * (not isinstance(self.fault, AtPoint))
        while not calls or (path == Path.PEERS and time.monotonic() < until):
            message = self.rng.randbytes(32)
            calls[message] = self._call(message, only_invited=path == Path.ONE_PEER)
            time.sleep(PAUSE)
        if path in (Path.PEER_APPROVES, Path.OWN_APPROVAL):
            time.sleep(max(0.0, until - time.monotonic()))
            [(message, operation)] = calls.items()
            self._approve(self.invited if path == Path.PEER_APPROVES else self.initiator, message, operation)

    def _call(self, message: bytes, *, only_invited: bool) -> str:
        body = {"key_id": self.life.public_key.hex(), "msg": message.hex(), "hash_algo": "sha256"}
        signers = {"signers": [self.invited.vertex]} if only_invited else {}
        return self.life.begin(self.initiator, "POST /ecdsa/sign", body | signers)

    def _approve(self, member: Member, message: bytes, operation: str) -> None:
        """Approve a request once it waits. This happens only once, so the approval must outlast the fault."""
        query, decisions = self.world.witness.query, []

        def waits() -> bool:
            if self.life.operation(self.initiator, operation)[0] != "pending":
                return True
            if query(self.initiator.vertex, _WAITING, self.initiator.key_id):
                decisions.extend(query(member.vertex, _DECISION, message.hex()))
            return bool(decisions)

        self.world.until(waits, lambda: f"a request that waits for {member.vertex}: {self._left_behind()}")
        for (decision,) in decisions:
            ok(member.admin, f"POST /decisions/{decision}/approve", {}, patience=self.world.patience)

    def _sign_afterwards(self) -> None:
        """Check that the initiator and the invited peer sign together again. A busy peer may be too slow at first."""
        self.world.make_peers(self.life.vertices)
        for member in (self.initiator, self.invited):
            self._attach_policy(member, plain=True)
        message = self.rng.randbytes(32)
        for _ in range(TRIES):
            operation = self._call(message, only_invited=True)
            self.life.await_operations([(self.initiator, operation)])
            ended = Ended(message, *self.life.operation(self.initiator, operation))
            if ended.is_valid(self.life.public_key):
                return
        self.result.wrong.append(f"the same vertices must sign afterwards: {ended.result}")

    # What the vertices have stored ---------------------------------------------------------------------------------

    def _left_behind(self) -> list[tuple[Any, ...]]:
        query = self.world.witness.query
        return [
            (each.vertex, *row) for each in self.life.members for row in query(each.vertex, _OPEN, *[each.key_id] * 2)
        ]

    def _counted(self, member: Member, policy: str, ended: list[Ended], taken_over: int) -> Counted:
        query, digests = self.world.witness.query, [each.digest for each in ended]
        [(count,)] = query(member.vertex, _COUNT, policy)
        released = {digest for (digest,) in query(member.vertex, _RELEASED, member.key_id, digests)}
        return Counted(member.vertex, int(count) - taken_over, released)


_HOLDERS = """SELECT name FROM peers_peer peer JOIN peers_activity activity ON activity.peer_id = peer.id
                JOIN peers_peerparty held ON held.peer_id = peer.id
               WHERE party = ANY(%s) ORDER BY failed_at NULLS FIRST, name"""
_WAITING = "SELECT 1 FROM peers_signingrequest WHERE share_id = %s AND history->>'step' = 'wait'"
_DECISION = "SELECT id FROM audit_decision WHERE state = 'proposed' AND statement->'request'->>'msg' = %s"
_OPEN = """SELECT 'request', history::text FROM peers_signingrequest WHERE share_id = %s
           UNION ALL SELECT 'session', state FROM keys_protocolsession WHERE share_id = %s AND finished_at IS NULL
           UNION ALL SELECT 'operation', caller FROM keys_operation WHERE with_peers AND state = 'pending'"""
_COUNT = """SELECT coalesce(sum(amount), 0) FROM keys_rulecount JOIN keys_policy_rules USING (rule_id)
             WHERE policy_id = %s"""
_RELEASED = """SELECT data->>'digest' FROM audit_event
                WHERE action = 'sign.released' AND subject = %s AND data->>'digest' = ANY(%s)"""
