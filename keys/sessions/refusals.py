"""Hints by which a vertex reports that it refuses a call, and so will never join the call's room."""

from contextlib import suppress

import structlog

from keys.models import ApiUser, KeyShare
from keys.selectors import share_of_user
from keys.sessions import relays
from keys.sessions.conflicts import is_outsider
from keys.sessions.queries import sessions_in
from keys.sessions.rooms import Room, group_of
from relay.client import NOBODY, RelayRefused, RelayUnavailable
from vertex.errors import ApiError

log = structlog.get_logger()


def send_refusal(room: Room, err_type: str, *, user: ApiUser | None, signs: bool = False, repeat: bool = True) -> bool:
    """Report to the parties in a room that this vertex refuses a call. Return False if the relay does not answer.

    The hint names the party if the call's key belongs to ``user``. ``signs``: whether the call is for a signature whose
    group is not known yet. ``repeat``: whether to wait for a relay that restarts.
    """
    share = _key_of(room, user)
    if user is not None and _would_end_other_request(room, user, share):
        return True
    try:
        relays.relay(relays.resolve(room.relay_address)).refuse(
            room.uuid,
            party=bytes(share.identity.public).hex() if share else NOBODY,
            err_type=err_type,
            group=group_of(share, room.uuid) if share and signs else room.group,
            room_size=room.size or 0,
            repeat=repeat,
        )
    except (ApiError, RelayRefused, RelayUnavailable) as error:
        log.info("room_not_told", room=room.uuid)
        return not isinstance(error, RelayUnavailable)
    return True


def _would_end_other_request(room: Room, user: ApiUser, share: KeyShare | None) -> bool:
    """Return whether the room has an earlier request of the same party, or belongs to another user's request."""
    sessions = sessions_in(room.uuid)
    return any(session.share == share for session in sessions) or is_outsider(user, share, sessions)


def _key_of(room: Room, user: ApiUser | None) -> KeyShare | None:
    with suppress(ApiError):
        if user is not None and room.key_id is not None:
            return share_of_user(user=user, key_id=room.key_id)
    return None
