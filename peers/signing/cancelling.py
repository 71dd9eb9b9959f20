"""The early end of a call that is signed through this vertex: by its user or an operator, or when its time is over."""

from collections.abc import Collection
from uuid import UUID

from django.db import transaction

from audit import services as audit
from audit.names import describe_actor
from keys.models import Operation, ProtocolSession
from keys.sessions import relays, signing_requests
from keys.sessions.services import end_lost_session, has_worker
from peers.signing import queries, requests
from peers.signing.holders import Holders
from peers.signing.outcomes import no_signature
from peers.signing.requests import Request
from vertex.errors import ApiError


@transaction.atomic
def operation_cancel(operation: Operation, *, actor: str, reason: str = "") -> None:
    """End a pending call's open requests. A request that a session has gets no further attempt, but may be signed."""
    if operation.state != Operation.State.PENDING:
        return
    found, canceller = queries.requests_of_call(operation.id), describe_actor(actor)
    with requests.changing(*requests.by_share(found)) as changes:
        asked = [
            request
            for request in requests.with_ids([request_id for _, request_id in found])
            if not request.history.cancelled_by
        ]
        for request in asked:
            request.history.cancelled_by = canceller
            if request.is_in_session:
                changes.keep(request)  # the planning after the session ends it
            else:
                changes.end(request, request.cancelled_error())
        if asked:
            in_session = [request for request in asked if request.is_in_session]
            data = {"reason": reason, "requests": len(asked), "in_session": len(in_session)}
            audit.record(action="operation.cancelled", actor=actor, subject=str(operation.id), data=data)


def end_overdue_call(operation_id: UUID) -> None:
    """End the requests of a call or batch whose time is over, unless a worker is signing them."""
    for share_id, ids in requests.by_share(queries.requests_of_call(operation_id)).items():
        for request in requests.with_ids(ids):
            _end_stalled_session(request, ids)
        with requests.changing(share_id) as changes:
            holders = Holders.of(queries.key_with_id(share_id))
            for request in requests.with_ids(ids):
                if not request.is_in_session:
                    changes.end(request, no_signature(request, holders, late=True))


def _end_stalled_session(request: Request, overdue: Collection[UUID]) -> None:
    """End a request's session if no worker has it, or if its worker still waits for the relay.

    A session that also has requests which are not `overdue` goes on, unless an outage has failed an earlier attempt.
    """
    attempt = request.row.attempt if request.is_in_session else None
    if attempt is None:
        return
    session = ProtocolSession.objects.filter(room=str(attempt), share=request.row.share_id, finished_at=None).first()
    if session is None:
        return
    if not has_worker(session):
        end_lost_session(session, tell=False)
    elif session.sid is None and (
        request.history.local_failures or requests.in_attempt(attempt).keys() <= set(overdue)
    ):
        silence = ApiError("executor_result", f"no response through relay {relays.name_of(session.relay)}")
        end_lost_session(session, silence, tell=False)


def unfinished_error(operation_id: UUID) -> ApiError:
    """Return the error for a call without a room that still goes on when its caller's wait is over."""
    digests = [request.row.item["digest"] for request in requests.with_ids([operation_id])]
    return signing_requests.unfinished_error(operation_id, digests)
