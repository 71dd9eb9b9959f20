"""Functions that join a session's room at the relay, and create the room again if the relay has lost it."""

import math
import time
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta
from typing import Any, Self

from django.conf import settings
from django.db import connection

from keys import clock
from keys.models import KeyShare, ProtocolSession
from keys.sessions.faults import (
    AWAITS_OPERATORS,
    CANCELLED,
    CORRECT_THE_CALLS,
    MISMATCHES_EXPLAINED,
    OLD_MULTIPLICATION,
    OLD_MULTIPLICATION_EXPLAINED,
    PartyFault,
)
from keys.sessions.inboxes import forget_inboxes, inboxes_at
from keys.sessions.move_batches import step_aside
from keys.sessions.relay_health import Service, watching
from keys.sessions.relays import relay
from keys.validation.key_ids import KeyId
from mpc.hashing import TH
from mpc.identity import encode_keygen_id
from relay.client import RELEASES_DIFFER, Joined, Message, Parties, RelayRefused, RelayUnavailable
from vertex.errors import ApiError
from vertex.version import PROTOCOL_VERSION, VERSION

# Seconds that a worker waits for the other parties to join a room. A call can't be cancelled meanwhile, so this wait
# must be shorter than the shortest time limit of a call (1 second).
JOIN_WAIT = 0.7
# A room that is not full outlasts the call by this time, so that the party can still ask who has joined, and can leave
# its refusal for those that come later.
AFTER_DEADLINE = timedelta(seconds=10)
RESTORED_ROOM_LIFE = timedelta(days=1)  # minimum life of a restored room; when it has expired, it can be restored again
UNKNOWN_ROOM = ("room_not_found", "not_joined")
ROOM_REFUSALS = {
    "room_not_found": "the room is unknown or has expired",
    "room_full": "the room is full",
    "room_used": "the room was used before: retry the request with a new room",
    "room_size": "the room is the wrong size for this request",
    "room_kind": "the room is in use for a different kind of request, or for signing with a different key",
}


@dataclass(slots=True)
class Room:
    """The relay room in which the parties of a call meet, and the time until which they may join it.

    `size` is the number of parties, or None if another call has made the room. `group` is the secret that `group_of`
    returns, or empty if the call doesn't sign. `key_id` is the key that the call names.
    """

    uuid: str
    relay_address: str | None
    deadline: datetime
    group: str = ""
    size: int | None = None
    key_id: KeyId | None = None

    @classmethod
    def from_fields(cls, fields: Mapping[str, Any], deadline: datetime) -> Self:
        """Return the room that a request's validated fields name."""
        uuid, address = str(fields["room_uuid"]), fields.get("relay_address")
        return cls(uuid, address, deadline, size=fields.get("room_size"), key_id=fields["key_id"])

    @property
    def fields(self) -> dict[str, Any]:
        """The fields of a call that name the room."""
        return {"room_uuid": self.uuid, "relay_address": self.relay_address}


class RoomRefused(ApiError):
    """The error for a room that this party can't use. It is not reported to the other parties in the room."""


class PartyRefused(PartyFault, RoomRefused):
    """The error for a call in which another party has refused to take part. `cause` is that party's unsigned reason."""


def releases_differ(other: int | None = None) -> str:
    """Return the message for parties with different protocol versions. ``other`` is another party's, if known."""
    return (
        f"the parties run different releases: {VERSION} with protocol version {PROTOCOL_VERSION} here, "
        f"{'another protocol version' if other is None else f'protocol version {other}'} at another party; upgrade "
        "all parties to the same release, then retry with a new room"
    )


def refused_error(err_type: str, party: str | None = None) -> PartyRefused:
    """Return the error for a call that the relay or another party (``party`` in hex, if known) has refused."""
    if err_type == RELEASES_DIFFER:
        return PartyRefused(releases_differ(), "releases_differ")
    named = f": {encode_keygen_id(bytes.fromhex(party))}, according to an unsigned report" if party else ""
    text = f"another party refused the request for this room ({err_type[:40]}){named}"
    if err_type == CANCELLED:
        text = f"another party cancelled its request for this room{named}; nothing was changed"
    elif err_type == AWAITS_OPERATORS:
        text = f"another party is waiting for its operators to approve this reshare{named}; nothing was changed"
        text += ". Once they have approved, all parties must repeat their requests in a new room"
    elif err_type == OLD_MULTIPLICATION:
        text += f"; {OLD_MULTIPLICATION_EXPLAINED}"
    elif err_type in MISMATCHES_EXPLAINED:
        text += f"; {MISMATCHES_EXPLAINED[err_type]}. {CORRECT_THE_CALLS}"
    return PartyRefused(text, err_type, [bytes.fromhex(party)] if party else ())


def group_of(share: KeyShare, room: str) -> str:
    """Return a secret for this room (hex) that needs the key's chain code, which its parties and its xpub have.

    The relay lets only parties with the same secret sign together. So strangers can't take part, even if they know the
    room's id. Other kinds of calls have no such secret, because some of their parties don't know the key yet.
    """
    return TH("room", bytes(share.chain_code or b""), room.encode()).hex()


def size_range(smallest: int, largest: int) -> str:
    """Return the possible sizes of a room in words."""
    return str(smallest) if smallest == largest else f"{smallest} to {largest}"


def join(
    session: ProtocolSession, *, wait: float = 0.0, messages: Sequence[Message] = (), now: datetime | None = None
) -> Joined:
    """Join the session's room at the relay. Idempotent. Raises RoomRefused if that fails.

    Create the room if there is none and the session knows its size. Wait up to ``wait`` seconds until all parties have
    joined. If they have, the relay posts ``messages`` too. After that, or if this is uncertain, the errors are those of
    the relay's client, because the room can't be used again.

    ``now`` is the database's time. By default it is the time at which the session was created, which saves a query.
    """
    if session.kind == "reshare":  # a renewal may have replaced them, and signatures can't afford the query
        forget_inboxes()
    # A stored session may have no `sizes`.
    min_size, max_size = session.params.get("sizes", (1, settings.VERTEX_MAX_PARTIES * 2))
    try:
        with watching(session.relay, Service.ROOMS, wait=wait):
            return _take_place(
                session,
                session.relay,
                inboxes_at(session.relay),
                until=_until(session.deadline + AFTER_DEADLINE - (now or session.created_at)),
                min_size=min_size,
                max_size=max_size,
                group=group_of(session.share, session.room) if session.kind == "sign" else "",
                wait=int(1000 * wait),
                room_size=session.room_size or 0,
                messages=messages,
            )
    except RelayRefused as refusal:
        if messages and refusal.err_type not in ROOM_REFUSALS:
            raise
        message = ROOM_REFUSALS.get(refusal.err_type, refusal.message)
        if refusal.err_type == "room_size":
            if session.room_size is not None:  # tell the others, because they would wait in vain
                raise ApiError(
                    "executor_result", "another party specified a different room_size for this room"
                ) from refusal
            message += f": {size_range(min_size, max_size)}"
        raise RoomRefused("bad_request_params", message) from refusal
    except RelayUnavailable as error:
        if messages:
            raise
        raise RoomRefused("not_ready", str(error), retry_after=5) from error


def _take_place(session: ProtocolSession, url: str, inboxes: Sequence[str], **terms: Any) -> Joined:
    """Do `Relay.join` with the first inbox that the relay accepts. A place stays with the inbox that took it."""
    party = bytes(session.share.identity.public).hex()
    try:
        return relay(url).join(session.room, party=party, inbox=inboxes[0], kind=session.kind, **terms)
    except RelayRefused as refusal:
        if refusal.err_type != "party_taken" or len(inboxes) == 1:
            raise
    return _take_place(session, url, inboxes[1:], **terms)


def _until(left: timedelta) -> int:
    """Return the end of a wait by this process's clock, which may differ from the database's."""
    return math.ceil(time.time() + max(1.0, left.total_seconds()))


def ask_for_parties(session: ProtocolSession) -> Parties | None:
    """Return the relay's unsigned list of the room's parties. It is empty if this party has not joined.

    Return None if the relay has lost the room. Raise RelayUnavailable if it doesn't answer.
    """
    step_aside()
    try:
        return relay(session.relay).parties(session.room, party=bytes(session.share.identity.public).hex())
    except RelayRefused as refusal:
        return Parties(session.room_size or 1, {}) if refusal.err_type == "not_joined" else None


def parties_in_room(session: ProtocolSession) -> Parties | None:
    """Return the result of `ask_for_parties`, or None if the relay doesn't answer."""
    try:
        return ask_for_parties(session)
    except RelayUnavailable:
        return None


def is_unknown_room(refusal: BaseException | None) -> bool:
    """Return whether the relay refused a request because the room is unknown or this party is not in it."""
    return isinstance(refusal, RelayRefused) and refusal.err_type in UNKNOWN_ROOM


def restore_room(session: ProtocolSession, url: str) -> None:
    """Create a session's room at a relay that has lost it or has never had it, and join the room.

    The new room lasts at least a day, because the other parties may return late. Raises RelayUnavailable or
    RelayRefused.
    """
    if session.room_size is None:
        raise RelayRefused("room_not_found", "the relay has lost the room, whose size is unknown")
    step_aside()
    inboxes, until = inboxes_at(url), _until(max(session.deadline - clock.now(), RESTORED_ROOM_LIFE))
    connection.close()
    with watching(url, Service.ROOMS):
        _take_place(
            session,
            url,
            inboxes,
            until=until,
            min_size=1,
            max_size=session.room_size,
            room_size=session.room_size,
        )


def rejoin(session: ProtocolSession) -> Joined:
    """Join a session's room again, in case a notification from the relay was lost.

    If the relay has lost the room, this creates it again. Raises RoomRefused if that fails.
    """
    try:
        return join(session, now=clock.now())
    except RoomRefused as refused:
        if is_unknown_room(refused.__cause__):  # the session doesn't know the size of the room
            raise RoomRefused("not_ready", "the relay has lost the room; try again later") from refused
        raise
