"""A key with its parties, and the calls that its users and operators make. One key is used for many scenarios."""

import queue
import threading
import time
import uuid
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field, replace
from itertools import permutations
from typing import Any

import coincurve
import httpx
import psycopg

from cluster import peers
from mpc.identity import decode_keygen_id
from tests.faults.client import Unanswered, call, ok
from tests.faults.evidence import Witness
from tests.faults.vertices import STORE_BY, FaultyCluster
from tests.vertices.outside import Caller, new_user

MESSAGE = b"abc"
POLL = 0.1  # seconds between two checks of a condition


class Stuck(Exception):
    """An error: a condition did not become true within the time limit, for example because a reshare hangs."""


@dataclass(frozen=True, slots=True)
class Member:
    """A party of the key: its vertex, API clients for its user and its admin there, and its current share."""

    vertex: str
    user: Caller = field(repr=False)
    admin: Caller = field(repr=False)
    key_id: str
    keygen_id: str

    @property
    def party(self) -> str:
        """The party's identity (hex)."""
        return decode_keygen_id(self.keygen_id).hex()


@dataclass
class Circle:
    """Three vertices that sign through one of them. The first scenario makes them peers, and generates their key."""

    names: list[str]
    life: "Life | None" = None


class World:
    """The cluster with a user on each vertex, a reader of all databases (`witness`), and the time limit for waits."""

    def __init__(self, cluster: FaultyCluster, patience: float) -> None:
        self.cluster, self.patience = cluster, patience
        self.names = [vertex.name for vertex in cluster.vertices]
        self.witness = Witness(
            {vertex.name: cluster.owner_url(vertex.name) for vertex in cluster.vertices},
            {vertex.name: (vertex.keystore, vertex.master_key) for vertex in cluster.vertices},
        )
        self._users = {vertex.name: new_user(vertex.url, vertex.admin_token)[0] for vertex in cluster.vertices}
        self._admins = {vertex.name: Caller(vertex.url, vertex.admin_token) for vertex in cluster.vertices}
        self._pool = ThreadPoolExecutor(64, thread_name_prefix="user")
        self.signatures = 0
        self._count = threading.Lock()
        self._peers: set[tuple[str, str]] = set()  # (vertex, the peer whose card it has accepted)
        self.circles: queue.Queue[Circle] = queue.Queue()  # those that no scenario uses now
        for start in range(0, len(self.names) - 2, 3):
            self.circles.put(Circle(self.names[start : start + 3]))

    def together(self, calls: Sequence[Callable[[], Any]]) -> list[Any]:
        """Run calls in parallel and return their results in order. If calls fail, wait for all others and then raise
        the first error.
        """
        futures = [self._pool.submit(each) for each in calls]
        for future in futures:
            future.exception()
        return [future.result() for future in futures]

    def member(self, vertex: str) -> Member:
        """Create a key without a share on this vertex, and return its party."""
        user = self._users[vertex]
        key = ok(user, "GET /ecdsa/create", patience=self.patience)
        return Member(vertex, user, self._admins[vertex], key["key_id"], key["keygen_id"])

    def make_peers(self, names: Sequence[str]) -> None:
        """Make these vertices peers of each other, unless they are. Return when letters reach them."""
        vertices = [self.cluster.vertex(name) for name in names]
        self.until(lambda: all(vertex.ready for vertex in vertices), lambda: f"{names} are ready")
        for name, peer in sorted(set(permutations(names, 2)) - self._peers):
            card = ok(self._admins[peer], "GET /card", patience=self.patience)["card"]
            ok(self._admins[name], "POST /peers", {"name": peer, "card": card}, patience=self.patience)
            self._peers.add((name, peer))
        peers.wait_for_letterboxes(self.cluster, vertices)

    def room(self, member: Member, size: int) -> str:
        return str(ok(member.user, "POST /create-room", {"room_size": size}, patience=self.patience)["room_uuid"])

    def until(self, holds: Callable[[], bool], what: Callable[[], str], *, more: float = 0.0) -> float:
        """Wait until the condition holds, and return the time (Unix seconds). After the time limit and `more` seconds,
        raise Stuck with the text that `what` returns.
        """
        deadline = time.monotonic() + self.patience + more
        while True:
            try:
                if holds():
                    return time.time()
            except (psycopg.OperationalError, httpx.HTTPError):
                pass  # a database or another server is unavailable: try again
            if time.monotonic() > deadline:
                raise Stuck(f"not within {self.patience + more:.0f} s: {what()}")
            time.sleep(POLL)

    def signed(self) -> None:
        with self._count:
            self.signatures += 1


@dataclass
class Calls:
    """The asynchronous calls that users have made, by the id of their operation.

    `made`: the route and the body of the call. `again`: the id of the new operation, if the call was repeated.
    """

    made: dict[str, tuple[str, dict[str, Any]]] = field(default_factory=dict)
    again: dict[str, str] = field(default_factory=dict)
    lock: threading.Lock = field(default_factory=threading.Lock)

    def latest(self, operation: str) -> str:
        """Return the id of the latest repetition of this operation, or its own id if it was never repeated."""
        while operation in self.again:
            operation = self.again[operation]
        return operation


@dataclass
class Life:
    """A key with its current parties. `past` has the parties of earlier generations."""

    world: World
    members: list[Member]
    threshold: int
    public_key: bytes = b""
    past: list[list[Member]] = field(default_factory=list)
    calls: Calls = field(default_factory=Calls)

    @property
    def vertices(self) -> list[str]:
        return [member.vertex for member in self.members]

    def keygen(self) -> None:
        """Generate the key, and wait until it is active at all parties."""
        operations = self.keygen_begin()
        self.await_operations(operations)
        states = [(member.vertex, *self.operation(member, operation)) for member, operation in operations]
        if any(state != "done" for _, state, _ in states):
            raise Refused(f"a key generation failed: {states}")
        self.keygen_end()

    def keygen_begin(self) -> list[tuple[Member, str]]:
        room = self.world.room(self.members[0], len(self.members))
        return self.world.together(
            [lambda member=member: (member, self.ask_keygen(member, room)) for member in self.members]
        )

    def ask_keygen(self, member: Member, room: str) -> str:
        """Request the key generation as this party's user, and return the id of the operation."""
        body = {
            "key_id": member.key_id,
            "num_parties": len(self.members),
            "threshold": self.threshold,
            "others_keygen_ids": [each.keygen_id for each in self.members if each is not member],
            "room_uuid": room,
        }
        return self.begin(member, "POST /ecdsa/keygen", body)

    def keygen_end(self) -> None:
        member = self.members[0]
        [(public,)] = self.world.witness.query(
            member.vertex, "SELECT public_key FROM keys_keyshare WHERE id = %s", member.key_id
        )
        self.public_key = bytes(public)

    def begin(self, member: Member, route: str, body: dict[str, Any]) -> str:
        """Make an asynchronous call as this party's user, and return the id of its operation."""
        once = uuid.uuid4().hex
        answer = call(
            member.user, route, body, patience=self.world.patience, prefer="respond-async", idempotency_key=once
        )
        if answer.status == 202:
            operation = str(answer.headers["location"].rsplit("/", 1)[-1])
        elif ended := self.world.witness.query(member.vertex, _ENDED, once, answer.status):
            operation = str(ended[0][0])  # the first answer was lost, and the signature has ended meanwhile
        else:
            raise Refused(f"{member.vertex} {route}: {answer.status} {answer.body}")
        self.calls.made[operation] = (route, body)
        return operation

    def reshare_begin(
        self, staying: Sequence[Member], joining: Sequence[Member], leaving: Sequence[Member], threshold: int
    ) -> list[tuple[Member, str]]:
        """Call reshare at all remaining, joining and departing parties. Return (party, id of its operation) for
        each.
        """
        new = [*staying, *joining]
        body = {
            "keygen_ids": [member.keygen_id for member in new],
            "new_threshold": threshold,
            "room_uuid": self.world.room(staying[0], len(new) + len(leaving)),
        }
        roles = [(staying, "existing-party"), (joining, "new-party"), (leaving, "departing-party")]
        calls = [(member, role) for members, role in roles for member in members]

        def start(member: Member, role: str) -> tuple[Member, str]:
            return member, self.ask_reshare(member, role, body)

        return self.world.together([lambda each=each: start(*each) for each in calls])

    def ask_reshare(self, member: Member, role: str, body: dict[str, Any]) -> str:
        """Request a reshare, which an old party's operator approves first. Return the id of the operation."""
        if role != "new-party":
            route = f"POST /keys/{member.key_id}/approve-reshare"
            quorum = {"keygen_ids": body["keygen_ids"], "new_threshold": body["new_threshold"]}
            if (answer := call(member.admin, route, quorum, patience=self.world.patience)).status != 200:
                raise Refused(f"{member.vertex} {route}: {answer.status} {answer.body}")
        return self.begin(member, f"POST /ecdsa/reshare/{role}", body | {"key_id": member.key_id})

    def refresh_begin(self) -> list[tuple[Member, str]]:
        room = self.world.room(self.members[0], len(self.members))
        return self.world.together(
            [
                lambda member=member: (
                    member,
                    self.begin(member, "POST /ecdsa/refresh", {"key_id": member.key_id, "room_uuid": room}),
                )
                for member in self.members
            ]
        )

    def await_operations(self, operations: Sequence[tuple[Member, str]]) -> float:
        """Wait until all operations have ended, and return the time (Unix seconds)."""
        return self.world.until(
            lambda: self.ended(operations),
            lambda: "operations: " + ", ".join(f"{m.vertex} {self.operation(m, o)}" for m, o in operations),
        )

    def ended(self, operations: Sequence[tuple[Member, str]]) -> bool:
        """Return whether all operations have ended. Repeat calls that failed because a vertex was not ready."""
        # Call `self.operation` for all operations, even if one is pending, because it also repeats failed calls.
        return "pending" not in [self.operation(*each)[0] for each in operations]

    def operation(self, member: Member, operation: str) -> tuple[str, Any]:
        """Return the state and the result of an operation. Repeat its call if it failed because the vertex was not
        ready.
        """
        state, result = self._operation(member, self.calls.latest(operation))
        if state == "failed" and result.get("err_type") == "not_ready":
            with self.calls.lock:
                latest = self.calls.latest(operation)
                if self._operation(member, latest)[0] == "failed" and latest in self.calls.made:
                    self.calls.again[latest] = self.begin(member, *self.calls.made[latest])
            return "pending", None
        return state, result

    def _operation(self, member: Member, operation: str) -> tuple[str, Any]:
        [row] = self.world.witness.query(
            member.vertex, "SELECT state, result FROM keys_operation WHERE id = %s", operation
        )
        return row[0], row[1]

    def attempt_of(self, member: Member, operation: str) -> tuple[str, str, bytes | None]:
        """Return the reshare that an operation started: its row's id, its state, and its attempt id (`rid`)."""
        [row] = self.world.witness.query(member.vertex, _RESHARE, self.calls.latest(operation))
        return str(row[0]), row[1], bytes(row[2]) if row[2] is not None else None

    def vote(self, member: Member, operation: str, word: str) -> None:
        """Send an operator's decision about a reshare. Repeat the call until the vertex accepts it."""
        route = f"POST /reshares/{self.attempt_of(member, operation)[0]}/{word}"
        deadline = time.monotonic() + self.world.patience
        while True:
            answer = call(member.admin, route, {}, patience=self.world.patience)
            if answer.status == 200 or answer.error[1] == "already_voted":
                return
            if answer.error[1] != "deletion_not_ready" or time.monotonic() > deadline:
                raise Stuck(f"{member.vertex} {word}: {answer.body}")
            time.sleep(POLL)

    def late(self, operations: Sequence[tuple[Member, str]], begun: float) -> bool:
        """Return whether a reshare was aborted because its deadline has passed, as happens on a slow machine.

        `begun`: the start of the reshare (monotonic clock).
        """
        attempts = [self.attempt_of(*each) for each in operations]
        if time.monotonic() < begun + STORE_BY or {state for _, state, _ in attempts} != {"aborted"}:
            return False
        confirmed = {
            bytes(party)
            for (member, _), (_, _, rid) in zip(operations, attempts, strict=True)
            for (party,) in self.world.witness.query(member.vertex, _CONFIRMED, rid)
        }
        return len(confirmed) <= len(self.members) - self.threshold

    def give_up(self, operations: Sequence[tuple[Member, str]]) -> None:
        """Let the old parties vote to abort a reshare that has failed at one of the parties."""
        for member, operation in operations:
            if member in self.members and self.attempt_of(member, operation)[1] == "voting":
                try:
                    self.vote(member, operation, "abort")
                except Stuck:  # not an error if the reshare has ended meanwhile
                    if self.attempt_of(member, operation)[1] == "voting":
                        raise

    def renewed(self, members: Sequence[Member], operations: Sequence[tuple[Member, str]]) -> list[Member]:
        """Return the new quorum: these parties with the key ids of the new shares that the operations have made."""
        made = {member.keygen_id: self.operation(member, operation)[1] for member, operation in operations}
        return [replace(member, key_id=made[member.keygen_id]["key_id"]) for member in members]

    def move_on(self, members: list[Member], threshold: int) -> None:
        """Make these parties the current quorum, which later scenarios use."""
        self.past.append(self.members)
        self.members, self.threshold = members, threshold

    # Signing attempts ----------------------------------------------------------------------------------------------

    def sign(self, signers: Sequence[Member], *, patient: bool = False) -> str | None:
        """Sign with these parties. Return None if the signature is valid, else the reason for the failure.

        If `patient`, try again after errors that the fault of another scenario can cause.
        """
        deadline = time.monotonic() + (self.world.patience if patient else 0)
        while (refused := self._sign(signers)) and AGAIN.issuperset(refused.split("; ")):
            if time.monotonic() > deadline:
                break
            time.sleep(POLL)
        return refused

    def _sign(self, signers: Sequence[Member]) -> str | None:
        try:
            room = self.world.room(signers[0], len(signers))
        except Unanswered as error:
            return str(error)
        body = {"msg": MESSAGE.hex(), "hash_algo": "sha256", "room_uuid": room}
        answers = self.world.together(
            [
                lambda member=member: call(
                    member.user, "POST /ecdsa/sign", body | {"key_id": member.key_id}, patience=self.world.patience
                )
                for member in signers
            ]
        )
        refused = [answer for answer in answers if answer.status != 200]
        if any(answer.body.get("err_msg", "").startswith(NO_ROOM) for answer in refused):
            return ROOM_LOST
        if refused:
            return "; ".join(sorted({str(answer.body.get("err_type")) for answer in refused}))
        self.world.signed()
        if not all(_is_valid(self.public_key, answer.body) for answer in answers):
            raise AssertionError("a signature does not verify")
        return None


ROOM_LOST = "room lost"
AGAIN = {"executor_result", "may_be_signed", ROOM_LOST}  # errors after which a user asks again for the same signature
NO_ROOM = "the room is unknown or has expired"


class Refused(Exception):
    """An error: a vertex refused a call, or a key generation failed."""


def _is_valid(public_key: bytes, signature: dict[str, Any]) -> bool:
    return coincurve.PublicKey(public_key).verify(bytes.fromhex(signature["der"]), MESSAGE)


_ENDED = "SELECT id FROM keys_operation WHERE with_peers AND idempotency_key = %s AND status = %s"
_CONFIRMED = "SELECT party FROM keys_receipt WHERE kind = 'CONFIRMED' AND subject = %s"
_RESHARE = """SELECT reshare.id, reshare.state, reshare.rid
                FROM reshare_reshare reshare JOIN keys_protocolsession session ON session.id = reshare.session_id
               WHERE session.operation_id = %s"""
