"""The cancellation of a request that is waiting for other parties to join its room.

A party sends its first message only after its session has become `running`, and a cancellation ends only a session that
no worker has begun. One row lock decides between the two. So if the room fills during a cancellation, the other parties
never get this party's hello, and none of them deals or stores a share.
"""

from django.db import transaction
from django.db.models import Q

from audit import services as audit
from audit.names import describe_actor
from keys.models import Operation, ProtocolSession
from keys.sessions.faults import CANCELLED
from keys.sessions.rooms import parties_in_room
from keys.sessions.services import report_failure, session_fail
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError

State = ProtocolSession.State


def may_cancel(session: ProtocolSession) -> bool:
    """Return whether a session belongs to an API request, and its room is not known to be full."""
    return session.operation_id is not None and session.state in (State.JOINING, State.WAITING)


def cancel_room_request(operation: Operation, *, actor: str, reason: str = "") -> bool:
    """End a request whose room isn't full, and tell the parties in it. In a batch, end all such requests.

    Return False if it had already ended. Raise ApiError if it is pending, and no part of it could be cancelled.
    """
    sessions = ProtocolSession.objects.filter(Q(operation=operation) | Q(operation__parent=operation), finished_at=None)
    waiting = [session for session in sessions.select_related("share__identity") if _has_free_place(session)]
    cancelled = [session for session in waiting if _cancel(session, actor, reason)]
    if not cancelled and Operation.objects.filter(id=operation.id, state=Operation.State.PENDING).exists():
        raise _not_cancelled(sessions.first())
    return bool(cancelled)


def _has_free_place(session: ProtocolSession) -> bool:
    """Ask the relay too, because its news may be late. A relay that doesn't respond can't prevent a cancellation."""
    if not may_cancel(session):
        return False
    room = parties_in_room(session)
    return room is None or len(room.joined) < room.room_size


def _cancel(session: ProtocolSession, actor: str, reason: str) -> bool:
    """End a session and tell its room. Return False if a worker has claimed it meanwhile."""
    error = ApiError("executor_result", f"cancelled by {describe_actor(actor)}", code=ErrorCode.CANCELLED)
    with transaction.atomic():
        if not session_fail(session_id=session.id, error=error, actor=actor, tell=False):
            return False
        data = {"reason": reason, "requests": 1, "in_session": 0}
        audit.record(action="operation.cancelled", actor=actor, subject=str(session.operation_id), data=data)
    report_failure(session, error, cause=CANCELLED)
    return True


def _not_cancelled(session: ProtocolSession | None) -> ApiError:
    if session is None:
        return ApiError("bad_request_params", "this request can't be cancelled, and will end by its deadline")
    if session.state == State.JOINING:
        return ApiError("not_ready", "this request is just joining its room: cancel it again", retry_after=1)
    end = "An operator can still vote to abort the reshare" if session.kind == "reshare" else "Wait for its result"
    return ApiError("bad_request_params", f"all parties have joined, so this request can't be cancelled. {end}")
