"""The start of a protocol session: store it, and join its room.

The process that receives a client's request does only this. A worker runs the protocol once the room is full.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from django.conf import settings
from django.db import IntegrityError, connection, transaction
from django.db.models.functions import Now
from django.utils.functional import cached_property

from audit import services as audit
from keys import clock
from keys.calls import abandoned
from keys.models import ApiUser, KeyShare, Operation, ProtocolSession
from keys.models.sessions import SessionParams
from keys.safeguards.stopping import check_running
from keys.selectors import share_of_user
from keys.sessions import failover, queries
from keys.sessions.conflicts import is_outsider
from keys.sessions.faults import (
    KEY_NOT_LISTED,
    OTHER_ROOM_SIZE,
    PARTIES_DO_NOT_FIT,
    CallMismatch,
)
from keys.sessions.handler import is_replayed, makes_shares
from keys.sessions.queries import sessions_in
from keys.sessions.relays import name_of, resolve
from keys.sessions.rooms import ROOM_REFUSALS, Room, RoomRefused, join, size_range
from keys.sessions.services import dispatch_on_commit, process_join_answer, session_fail
from keys.validation.key_ids import KeyId
from mpc.identity import encode_keygen_id
from relay.client import RelayRefused
from vertex import contacts
from vertex.errors import ApiError
from vertex.postgres.rows import attach, new
from vertex.requests import request_id


@dataclass(frozen=True)
class Participant:
    """This vertex's side of a protocol run: a user's key, and the room in which it meets the other parties."""

    user: ApiUser
    key_id: KeyId
    scheme: str
    room: Room
    operation: Operation | None = None  # the API request that waits for the result. A plan's session has none
    requested_by: str = ""  # if it is not the user

    @cached_property
    def share(self) -> KeyShare:
        """The share that `key_id` names. The first use reads it, and raises ApiError if the user has no such key."""
        return share_of_user(user=self.user, key_id=self.key_id, scheme=self.scheme)

    @property
    def actor(self) -> str:
        """The requester's name in the audit log."""
        return self.requested_by or f"user:{self.user.id}"


@dataclass(frozen=True, kw_only=True)
class SessionSpec:
    """A session to open: its parameters for the worker, and the room sizes that it accepts."""

    kind: str
    params: SessionParams
    min_size: int
    max_size: int
    events: list[dict[str, Any]]  # the data of the `<kind>.requested` audit events, one for each request of a batch
    is_unlisted: bool = False  # whether `keygen_ids` omitted this party, which can explain a wrong room size


@contextmanager
def session_transaction(party: Participant, spec: SessionSpec) -> Iterator[ProtocolSession]:
    """Store a session and its audit events in one transaction with the `with` block. Raise ApiError if that fails.

    Afterwards, call `join_room` for a key generation, import or reshare. Other sessions go straight to a worker, which
    joins their room.
    """
    share, room, operation = party.share, party.room, party.operation
    if room.size is not None and not spec.min_size <= room.size <= spec.max_size:
        sizes = size_range(spec.min_size, spec.max_size)
        refused = RoomRefused("bad_request_params", f"room_size must be {sizes} for this request")
        raise _size_mismatch(refused, share, spec.is_unlisted) if makes_shares(spec.kind) else refused
    # The relay itself keeps outsiders from a signature's room, which needs a secret of the key.
    if spec.kind != "sign" and operation is not None and is_outsider(party.user, share, sessions_in(room.uuid)):
        raise RoomRefused(
            "bad_request_params", "another user's request is using this room, and doesn't list this party"
        )
    check_running()
    params = spec.params | {"sizes": [spec.min_size, spec.max_size]}
    if operation is None and request_id():
        params["request_id"] = request_id()
    try:
        with transaction.atomic():
            if operation is not None:
                abandoned.require_pending(operation)
            session = new_session(spec.kind, share, params, room, operation=operation)
            if is_replayed(session) and (operation is None or room.relay_address is None):
                failover.allow(session)
            _insert(session)
            yield session
            _announce(session, party.actor, spec.events)
            if not session.woken:
                session.created_at = clock.now()  # `join_room` needs the database's time, and `_insert` set the host's
    except IntegrityError as error:
        raise RoomRefused("bad_request_params", ROOM_REFUSALS["room_used"]) from error


def open_session(party: Participant, spec: SessionSpec) -> None:
    """Store a session that needs no other change in its transaction, and whose room a worker joins."""
    with session_transaction(party, spec):
        pass


def join_room(party: Participant, spec: SessionSpec, session: ProtocolSession) -> None:
    """Join a new session's room at the relay. If this party fills the room, `room_full` queues the Celery task.

    If joining fails, end the session and raise ApiError.
    """
    connection.close()
    if contacts.is_left_to_listen(contacts.relay_part(name_of(session.relay))):
        ProtocolSession.objects.filter(id=session.id).update(poll_at=Now())  # the next sweep joins
        return
    try:
        joined = join(session)
    except ApiError as error:
        if party.operation is None and error.err_type == "not_ready":  # no caller waits, and its plan joins again
            return
        has_wrong_size = isinstance(error.__cause__, RelayRefused) and error.__cause__.err_type == "room_size"
        failure = _size_mismatch(error, party.share, spec.is_unlisted) if has_wrong_size else error
        if session_fail(session_id=session.id, error=failure, actor=party.actor):
            raise failure from error.__cause__
        return  # a worker has begun the session meanwhile, so the call goes on
    process_join_answer(session, joined)


def _size_mismatch(error: ApiError, share: KeyShare, is_unlisted: bool) -> CallMismatch:
    """Turn an error about the room's size into one that the other parties learn, because they would wait in vain."""
    if not isinstance(error, RoomRefused):  # the size suits this call, but another call has stated a different one
        return CallMismatch(error.err_type, error.message, OTHER_ROOM_SIZE)
    text = f"the number of parties in this request doesn't match the room size ({error.message})"
    if not is_unlisted:
        return CallMismatch(error.err_type, text, PARTIES_DO_NOT_FIT)
    own = encode_keygen_id(bytes(share.identity.public))
    text = f"the keygen id of key_id, {own}, is not in keygen_ids, so it counts as one more party, and {text}"
    return CallMismatch(error.err_type, text, KEY_NOT_LISTED)


def new_session(
    kind: str,
    share: KeyShare,
    params: SessionParams,
    room: Room,
    *,
    operation: Operation | None = None,
    peer: str = "",
) -> ProtocolSession:
    """Return a session that is not stored yet. `peer` is the name of the peer that has asked for it."""
    session = new(
        ProtocolSession,
        kind=kind,
        share_id=share.id,
        operation_id=operation.id if operation else None,
        peer=peer,
        params=params,
        relay=resolve(room.relay_address),
        room=room.uuid,
        room_size=room.size,
        deadline=room.deadline,
    )
    attach(session, share=share, operation=operation)
    return session


def session_store(session: ProtocolSession, *, actor: str, data: list[dict[str, Any]]) -> None:
    """Store a new session and one event for each item of `data`, in the caller's transaction.

    If the session can't be replayed, a worker joins its room after the commit. The transaction raises IntegrityError if
    the share has used this room before.
    """
    _insert(session)
    _announce(session, actor, data)


def _insert(session: ProtocolSession) -> None:
    session.woken = not is_replayed(session)
    # If this process dies before it stores the relay's answer, the periodic sweep joins again at this time.
    queries.insert_session(session, poll_in=10 * settings.VERTEX_SWEEP)


def _announce(session: ProtocolSession, actor: str, data: list[dict[str, Any]]) -> None:
    about = {"session": str(session.id), "room": session.room}
    subject = str(session.share_id)
    audit.record_each(
        action=f"{session.kind}.requested", actor=actor, subject=subject, data=[about | details for details in data]
    )
    if session.woken:  # a signature or export; other sessions are dispatched by `room_full`
        dispatch_on_commit(session)
