"""Conflicts between a new request and the sessions that already use its share or its room."""

from collections.abc import Collection

from keys.models import ApiUser, KeyShare, ProtocolSession
from keys.sessions import queries
from keys.sessions.handler import handler_of
from vertex.errors import ApiError

State = ProtocolSession.State
_KINDS = {"keygen": "a key generation", "import": "an import", "reshare": "a reshare"}


def check_share_is_free(
    share: KeyShare, *, besides: ProtocolSession | None = None, err_type: str = "reshare_conflict"
) -> None:
    """Raise ApiError if the protocol of a key generation, import or reshare of this share has not finished."""
    for session in queries.unfinished_protocols(share.id, besides=besides.id if besides else None):
        raise conflict_with(session, err_type)


def conflict_with(session: ProtocolSession, err_type: str = "reshare_conflict") -> ApiError:
    """Return the error for a request that this session blocks. It names the session's request, and the way out."""
    text, operation = f"{_KINDS[session.kind]} of this key is in progress", session.operation_id
    if operation is None:
        move = session.params.get("batch")
        source = f"quorum change {move}" if move else f"session {session.id}, which has no API request here"
        return ApiError(err_type, f"{text} ({source}): retry the request after it ends")
    if session.state not in (State.JOINING, State.WAITING):
        return ApiError(err_type, f"{text} (operation {operation}): retry the request after it ends")
    wait = f"operation {operation} is waiting for other parties until {session.deadline:%Y-%m-%d %H:%M} UTC"
    return ApiError(err_type, f"{text}: {wait}. To end it now, send POST /operations/{operation}/cancel")


def is_outsider(user: ApiUser, share: KeyShare | None, sessions: Collection[ProtocolSession]) -> bool:
    """Return whether a request has no business in a room in which this vertex has these sessions.

    That is so if all of them belong to other users, and none expects the party of ``share``. The request must then fail
    alone, because both its refusal and its hello would end theirs.
    """
    return bool(sessions) and not any(
        session.share.user_id == user.id or (share is not None and handler_of(session).expects(session, share))
        for session in sessions
    )
