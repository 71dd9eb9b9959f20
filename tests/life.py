"""A vertex for tests that has all parties of a key, with a relay in memory and a keystore in a temporary directory.

Tests run the vertex's sessions and tasks themselves. Signers wait for each other, so each has a thread of its own.
"""

import threading
import time
import uuid
from collections.abc import Callable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass, field
from datetime import timedelta
from functools import partial
from pathlib import Path
from typing import Any

import pytest
from django.db import connection, connections
from django.utils import timezone
from msgspec.structs import replace

from keys.calls.sealed_secrets import ensure_box
from keys.exports.whole_key import start_export
from keys.keygen.importing import start_import
from keys.keygen.start import start_keygen
from keys.models import ApiUser, KeyShare, Operation, ProtocolSession, Receipt
from keys.requests import ImportRequest, KeygenRequest
from keys.sessions import evidence, relays, replay, rooms, services, signature_queue, worker
from keys.sessions.handler import queue_of
from keys.sessions.start import Participant
from keys.shares.identities import identity_create
from keys.signing.start import start_signing
from mpc.identity import encode_keygen_id
from mpc.importing import ImportedKey
from mpc.secret import Secret
from relay.client import Exchanged, Joined, Message, Parties, RelayRefused
from reshare.models import Reshare
from reshare.tasks import advance_task
from tests.decided import with_approval
from tests.shortcuts import SHARED_TRANSFERS
from vertex.celery import app
from vertex.postgres.rows import execute

RELAY = "http://relay.test"
State = ProtocolSession.State


@dataclass
class Room:
    """A room of `MemoryRelay`. It keeps one message body for each session, round, sender and receiver."""

    size: int
    joined: list[str] = field(default_factory=list)
    joined_at: dict[str, int] = field(default_factory=dict)  # Unix milliseconds, by party
    filled: int | None = None
    until: int = 0  # Unix seconds by which all parties must have joined
    group: str | None = None  # set by the first party that joins
    refusals: dict[str, str] = field(default_factory=dict)  # error types of refusals, by the refusing party's group
    slots: dict[tuple[str, int, str, str], bytes] = field(default_factory=dict)

    @property
    def refused(self) -> str | None:
        """The error type with which a party of this room's group has refused to take part, or None."""
        return next((each for group, each in self.refusals.items() if self.group in (None, group)), None)


class MemoryRelay:
    """A replacement for `relay.client.Relay` with rooms in memory. If `down` is an exception, every call raises it."""

    def __init__(self) -> None:
        self.rooms: dict[str, Room] = {}
        self.down: Exception | None = None
        self.left: list[tuple[str, str]] = []
        self._order = 0
        self._changed = threading.Condition()

    def create_room(self, room_size: int) -> str:
        name = str(uuid.uuid4())
        self.put_room(name, room_size=room_size)
        return name

    def put_room(self, room: str, *, room_size: int) -> None:
        self._room(room, make=room_size)

    def join(
        self,
        room: str,
        *,
        party: str,
        until: int,
        group: str = "",
        wait: int = 0,
        room_size: int = 0,
        messages: Sequence[Message] = (),
        **wanted: Any,
    ) -> Joined:
        joined = self._wait_until_full(room, party, until, group, wait, room_size or None)
        if joined.full and messages:
            return replace(joined, exchanged=self.exchange(room, party=party, wait=wait, messages=messages))
        return joined

    def _wait_until_full(self, room: str, party: str, until: int, group: str, wait: int, make: int | None) -> Joined:
        with self._changed:
            self._room(room, make)
            joined = self._join(room, party, until, group)
            self._changed.notify_all()
            self._changed.wait_for(lambda: self._room(room).filled or self._room(room).refused, timeout=wait / 1000)
            return self._join(room, party, until, group) if wait else joined

    def _join(self, room: str, party: str, until: int, group: str) -> Joined:
        found = self._room(room)
        if found.group not in (None, group):
            raise RelayRefused("room_kind", "the room is used for another key")
        found.group = group
        found.until = max(found.until, until)
        if party not in found.joined:
            found.joined.append(party)
            found.joined_at[party] = int(1000 * time.time())
        if len(found.joined) == found.size and found.filled is None:
            self._order += 1
            found.filled = self._order
        full = found.filled is not None
        return Joined(full, found.size, len(found.joined), found.refused, found.filled)

    def exchange(
        self, room: str, *, party: str, after: str = "", wait: int = 0, want: int = 1, messages: Sequence[Message] = ()
    ) -> Exchanged:
        with self._changed:
            found = self._room(room)
            if party not in found.joined:
                raise RelayRefused("not_joined", "you have not joined this room")
            for message in messages:
                place = (message.session, message.round, message.sender, message.receiver)
                found.slots.setdefault(place, message.body)
            self._changed.notify_all()
            seen = int(after or 0)
            self._changed.wait_for(lambda: len(found.slots) > seen or found.refused, timeout=wait / 1000)
            new = [Message(*place, body) for place, body in list(found.slots.items())[seen:]]
            for_me = [m for m in new if m.sender != party and m.receiver in ("", party)]
            return Exchanged(tuple(for_me), str(len(found.slots)), found.refused)

    def refuse(
        self, room: str, *, party: str, err_type: str, group: str = "", room_size: int = 0, repeat: bool = True
    ) -> None:
        with self._changed:
            found = self._room(room, room_size or None)
            if found.filled is None or found.group:  # in a full room, a refusal can end only a signature
                found.refusals.setdefault(group, err_type)
            self._changed.notify_all()

    def parties(self, room: str, *, party: str) -> Parties:
        found = self._room(room)
        if party not in found.joined:
            raise RelayRefused("not_joined", "you have not joined this room")
        return Parties(found.size, dict(found.joined_at))

    def done(self, room: str, *, party: str) -> None:
        self._room(room)
        self.left.append((room, party))

    def _room(self, room: str, make: int | None = None) -> Room:
        if self.down is not None:
            raise self.down
        known = self.rooms.get(room)
        if known is not None and known.joined and known.filled is None and known.until < time.time():
            del self.rooms[room]  # not all parties joined in time
        if room not in self.rooms and make is None:
            raise RelayRefused("room_not_found", "no such room")
        return self.rooms.setdefault(room, Room(make or 0))


@dataclass
class Party:
    """A party and its key. `share` is read from the database at each use."""

    name: str
    user: ApiUser
    key_id: uuid.UUID
    identity: bytes

    @property
    def keygen_id(self) -> str:
        return encode_keygen_id(self.identity)

    @property
    def share(self) -> KeyShare:
        return KeyShare.objects.select_related("identity").get(id=self.key_id)

    @property
    def state(self) -> str:
        return str(self.share.state)


def keygen_request(*, num_parties, threshold, keygen_ids, **party):
    """Start a key generation. `party` has the fields of a `Participant`."""
    start_keygen(Participant(**party), KeygenRequest(num_parties, threshold, keygen_ids))


def import_request(*, num_parties, threshold, keygen_ids, user, key_id, scheme, room, operation, dealt=None, **more):
    """Start an import. Only the importer passes `dealt`, an `ImportedKey`."""
    if dealt is not None:
        more |= {"private_key": dealt.key, "key_format": "scalar", "chain_code": dealt.chain_code}
    request = ImportRequest(quorum=KeygenRequest(num_parties, threshold, keygen_ids), **more)
    start_import(Participant(user, key_id, scheme, room, operation), request)


class Killed(BaseException):
    """An exception that simulates a killed process. `except Exception` doesn't catch it."""


class Vertex:
    """A vertex on which tests make requests as users do, and run sessions and tasks as workers do."""

    def __init__(self, relay: MemoryRelay) -> None:
        self.relay = relay
        self.tasks: list[tuple[str, list[Any]]] = []

    def party(self, name: str, scheme: str = "ecdsa") -> Party:
        user, _ = ApiUser.objects.get_or_create(name=name)
        identity = identity_create()
        share = KeyShare.objects.create(user=user, identity=identity, scheme=scheme)
        return Party(name, user, share.id, bytes(identity.public))

    def operation(self, party: Party) -> Operation:
        deadline = timezone.now() + timedelta(seconds=60)
        return Operation.objects.create(user=party.user, caller=party.name, action="test", deadline=deadline)

    def room(self, size: int) -> str:
        return self.relay.create_room(size)

    def ask_keygen(self, party: Party, parties: list[Party], t: int, room: str, **changed: Any) -> Operation:
        operation = self.operation(party)
        parameters: dict[str, Any] = {
            "user": party.user,
            "operation": operation,
            "key_id": party.key_id,
            "scheme": party.share.scheme,
            "num_parties": len(parties),
            "threshold": t,
            "keygen_ids": [each.keygen_id for each in parties if each is not party],
            "room": rooms.Room(room, None, operation.deadline),
        }
        keygen_request(**parameters | changed)
        return operation

    def keygen(self, names: str, t: int, scheme: str = "ecdsa") -> list[Party]:
        """Generate a key with one party for each letter of `names`. Return the parties, whose shares are active."""
        parties = [self.party(name, scheme) for name in names]
        room = self.room(len(parties))
        operations = [self.ask_keygen(party, parties, t, room) for party in parties]
        self.run()
        for operation in operations:
            operation.refresh_from_db()
        assert [operation.state for operation in operations] == ["done"] * len(parties), operations[0].result
        return parties

    def ask_sign(
        self,
        party: Party,
        room: str,
        signed: bytes = bytes(32),
        path: tuple[int, ...] = (),
        room_size: int | None = None,
        **more: Any,
    ) -> Operation:
        """Request a signature. `signed` is the message, or for ECDSA its digest. `room_size` creates the room."""
        operation, scheme = self.operation(party), party.share.scheme
        fields = {"key_id": party.key_id, "msg": signed, "hash_algo": "none", "derivation_path": path, **more}
        where = rooms.Room(room, None, operation.deadline, size=room_size)
        start_signing(Participant(party.user, party.key_id, scheme, where, operation), fields)
        return operation

    def sign(self, parties: list[Party], signed: bytes = bytes(range(32)), **more: Any) -> list[Operation]:
        """Sign with these parties, each in a thread of its own. Return their finished operations."""
        room, size = str(uuid.uuid4()), len(parties)
        operations = [self.ask_sign(party, room, signed, room_size=size, **more) for party in parties]
        self.run_signers()
        for operation in operations:
            operation.refresh_from_db()
        return operations

    def run_signers(self) -> None:
        """Run all waiting signatures and exports, each in a thread of its own."""
        waiting = ProtocolSession.objects.filter(kind__in=("sign", "export"), finished_at=None)
        in_parallel([partial(worker.run_next_session, queue_of(each.kind), each.id) for each in waiting])

    def ask_export(self, party: Party, to: Party, room: str, answer_to: bytes = bytes(31) + b"\x09") -> Operation:
        """Request an export of the private key to one party (`to`), and approve the request with the admin token."""
        operation = self.operation(party)
        where = rooms.Room(room, None, operation.deadline)

        def export():
            exporter = Participant(party.user, party.key_id, party.share.scheme, where, operation)
            start_export(exporter, export_to=to.keygen_id, expected_pubkey=None, answer_to=answer_to)

        with_approval(export)
        return operation

    def export(self, parties: list[Party], to: Party, answer_to: bytes = bytes(31) + b"\x09") -> list[Operation]:
        """Export the private key to one party (`to`). Return the finished operations of all parties."""
        room = self.room(len(parties))
        operations = [self.ask_export(party, to, room, answer_to) for party in parties]
        self.run_signers()
        for operation in operations:
            operation.refresh_from_db()
        return operations

    def import_key(self, parties: list[Party], t: int, key: bytes, chain_code: bytes, **others: Any) -> list[Operation]:
        """Import an encoded private key at the first party. Return the finished operations of all parties.

        `others`: more arguments of `import_request` for the other parties.
        """
        room, operations = self.room(len(parties)), []
        ensure_box()
        for party in parties:
            operation = self.operation(party)
            role = {"dealt": ImportedKey(Secret(key), Secret(chain_code))} if party is parties[0] else others
            import_request(
                user=party.user,
                operation=operation,
                key_id=party.key_id,
                scheme=party.share.scheme,
                num_parties=len(parties),
                threshold=t,
                keygen_ids=[each.keygen_id for each in parties if each is not party],
                room=rooms.Room(room, None, operation.deadline),
                **role,
            )
            operations.append(operation)
        self.run()
        for operation in operations:
            operation.refresh_from_db()
        return operations

    def run(self) -> None:
        """Run sessions and tasks until nothing changes any more."""
        progress = self._progress()
        for _ in range(100):
            for session in ProtocolSession.objects.filter(state__in=(State.RUNNING, State.SETTLING)):
                services.wake(session)
            while worker.run_next_session("protocol"):
                pass
            due, self.tasks = self.tasks, []
            for name, args in due:
                if name == "reshare.advance":
                    advance_task(*args)
            if progress == (progress := self._progress()):
                return
        raise AssertionError("sessions or tasks still change after 100 rounds")

    def _progress(self) -> tuple[Any, ...]:
        sessions = ProtocolSession.objects.order_by("id").values_list("state", "round", "messages")
        shares = KeyShare.objects.order_by("id").values_list("id", "state")
        posted = sum(len(room.slots) + len(room.joined) for room in self.relay.rooms.values())
        return list(sessions), list(shares), list(Reshare.objects.values_list("state")), Receipt.objects.count(), posted


def in_parallel(calls: Sequence[Callable[[], object]]) -> None:
    """Run each call in a thread of its own, with a database connection of its own."""

    def call_and_close(call: Callable[[], object]) -> None:
        try:
            call()
        finally:
            connections.close_all()

    threads = [threading.Thread(target=call_and_close, args=(call,)) for call in calls]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def start_blocked(call: Callable[[], object]) -> Future[None]:
    """Start a call in another thread. Return as soon as it waits for a lock of this thread's transaction."""

    def call_and_close() -> None:
        with closing(connection):
            call()

    result = ThreadPoolExecutor(1).submit(call_and_close)
    while not execute("SELECT FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY(pg_blocking_pids(pid))"):
        assert not result.done(), "the call did not wait for a lock"
        time.sleep(0.01)
    return result


@pytest.fixture
def vertex(transactional_db: None, tmp_path: Path, settings: Any, monkeypatch: pytest.MonkeyPatch) -> Vertex:
    """A vertex with a keystore, a relay in memory, and a broker that only records tasks."""
    settings.VERTEX_EXPORT = True
    settings.VERTEX_KEYSTORE, settings.VERTEX_RELAY_URL = str(tmp_path / "keystore"), RELAY
    made = Vertex(MemoryRelay())
    for module in (services, relays, evidence, rooms):
        monkeypatch.setattr(module, "relay", lambda url: made.relay)
    monkeypatch.setattr("mpc.setup.base", SHARED_TRANSFERS)
    monkeypatch.setattr(replay, "PARK_AFTER", 0.0)
    monkeypatch.setattr(worker, "SETTLE_WAIT", 0.0)

    def record_task(name: str, args: Sequence[Any] = (), **options: Any) -> None:
        made.tasks.append((name, list(args)))

    monkeypatch.setattr(app, "send_task", record_task)
    monkeypatch.setattr(signature_queue, "push", lambda session_id: record_task("signature", [str(session_id)]))
    return made
