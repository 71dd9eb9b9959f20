"""/operations: calls, the peers for which they wait, and their cancellation."""

from dataclasses import asdict
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from keys.models import Operation
from keys.serializers.answers import OperationAnswer
from keys.serializers.decisions import ReasonSerializer
from keys.sessions.cancelling import cancel_room_request
from keys.validation.requests import valid
from keys.views import operations
from keys.views.authentication import principal_in
from keys.views.base import ApiView, OperatorDecision
from peers.plans import progress as plans
from peers.plans.move_progress import request_progress
from peers.plans.orders import plan_cancel
from peers.signing.calls import LONGEST_OPEN
from peers.signing.cancelling import operation_cancel
from peers.signing.progress import progress_of
from reshare.erasure_progress import erasures_of
from vertex.errors import ApiError
from vertex.openapi import refuses


def _listed(operation: Operation, caller: str) -> dict[str, Any]:
    latest = operation.created_at + LONGEST_OPEN if operation.with_peers else operation.deadline
    return operations.shown(operation, caller) | {"deadline": min(operation.deadline, latest)}


def _with_erasures(answers: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Bring the results of refreshes up to date, and return the answers."""
    results = [answer["result"] for answer in answers if answer["action"].endswith(".refresh") and answer["result"]]
    erasures = erasures_of([result["key_id"] for result in results]) if results else {}
    for result in results:
        result.update(erasures.get(result["key_id"], {}))
    return answers


def _shown(operation: Operation, caller: str) -> dict[str, Any]:
    waits = operation.with_peers and operation.state == Operation.State.PENDING
    if not waits:
        return _with_erasures([_listed(operation, caller)])[0]
    if not operation.plans.exists():
        return _listed(operation, caller) | progress_of(operation.id)
    summaries = plans.summaries_of(operation.plans.all())
    shown = _listed(operation, caller) | plans.awaited_by(summaries)
    if "move_ids" in shown:
        shown["progress"] = asdict(request_progress(summaries))
    return shown


def check_user_or_operator(request: Request) -> None:
    """Raise `you_have_to_be_admin` unless the caller is an API user, or an operator who may decide."""
    principal = principal_in(request)
    if principal.user is None and not principal.in_groups(OperatorDecision.operator_groups):
        raise ApiError("you_have_to_be_admin", "use the caller's API key, or the token of an operator or approver")


class Operations(operations.Operations):
    """GET /operations"""

    shown = staticmethod(_listed)

    def updated(self, answers: list[dict[str, Any]]) -> list[dict[str, Any]]:
        return _with_erasures(answers)


class OperationView(operations.OperationView):
    """GET /operations/{id}"""

    shown = staticmethod(_shown)


class CancelOperation(ApiView):
    """POST /operations/{id}/cancel"""

    @refuses("not_found", "you_have_to_be_admin")
    @extend_schema(request=ReasonSerializer, responses={200: OperationAnswer})
    def post(self, request: Request, operation_id: str) -> Response:
        """Cancel an operation.

        A request in a room ends for all its parties. Once the room is full, the response is `bad_request_params`.

        Without a room, this ends a batch's open requests, and a move's keys that have not started. A running signature
        or reshare stays `pending` and may still succeed, but gets no further attempt. Finished operations are not
        affected.
        """
        check_user_or_operator(request)
        actor, fields = principal_in(request).actor, valid(ReasonSerializer, request.data)
        operation = operations.find(request, operation_id)
        for plan_id in (planned := list(operation.plans.values_list("id", flat=True))):
            plan_cancel(plan_id=plan_id, actor=actor, **fields)
        if not planned:
            cancel = operation_cancel if operation.with_peers else cancel_room_request
            cancel(operation, actor=actor, **fields)
        return Response(_shown(operations.find(request, operation_id), actor))
