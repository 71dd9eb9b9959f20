"""The cancellation of a call that is signed through this vertex, by its user or by an operator."""

from django.db import transaction

from audit import services as audit
from keys.models import Operation
from peers.signing import queries, requests
from peers.signing.outcomes import cancelled
from vertex.errors import ApiError


@transaction.atomic
def operation_cancel(operation: Operation, *, actor: str, reason: str = "") -> None:
    """End a pending call's open requests. A request that a session has gets no further attempt, but may be signed.

    An ended call stays as it is. Raise `bad_request_params` for a pending call that doesn't go through the peers.
    """
    if operation.state != Operation.State.PENDING:
        return
    if not operation.with_peers:
        text = "only a call without a room can be cancelled. This call ends by its deadline"
        raise ApiError("bad_request_params", text)
    found = queries.requests_of_call(operation.id)
    with requests.changing(*requests.by_share(found)) as changes:
        asked = [each for each in requests.with_ids([each for _, each in found]) if not each.history.cancelled_by]
        for request in asked:
            request.history.cancelled_by = actor
            if request.is_in_session:
                changes.keep(request)  # the planning after the session ends it
            else:
                changes.end(request, cancelled(request))
        if asked:
            data = {"reason": reason, "requests": len(asked), "in_session": sum(each.is_in_session for each in asked)}
            audit.record(action="operation.cancelled", actor=actor, subject=str(operation.id), data=data)
