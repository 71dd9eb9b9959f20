"""/operations: calls, the peers for which they wait, and their cancellation."""

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from keys.models import Operation
from keys.serializers.answers import OperationAnswer
from keys.serializers.decisions import ReasonSerializer
from keys.views import operations
from keys.views.authentication import principal_in
from keys.views.base import ApiView, OperatorDecision, valid
from peers.signing.calls import LONGEST_OPEN
from peers.signing.cancelling import operation_cancel
from peers.signing.progress import progress_of
from vertex.errors import ApiError
from vertex.openapi import refuses


def _listed(operation: Operation, caller: str) -> dict[str, Any]:
    latest = operation.created_at + LONGEST_OPEN if operation.with_peers else operation.deadline
    return operations.shown(operation, caller) | {"deadline": min(operation.deadline, latest)}


def _shown(operation: Operation, caller: str) -> dict[str, Any]:
    waits = operation.with_peers and operation.state == Operation.State.PENDING
    return _listed(operation, caller) | (progress_of(operation.id) if waits else {})


class Operations(operations.Operations):
    """GET /operations"""

    shown = staticmethod(_listed)


class OperationView(operations.OperationView):
    """GET /operations/{id}"""

    shown = staticmethod(_shown)


class CancelOperation(ApiView):
    """POST /operations/{id}/cancel"""

    @refuses("not_found", "you_have_to_be_admin")
    @extend_schema(request=ReasonSerializer, responses={200: OperationAnswer})
    def post(self, request: Request, operation_id: str) -> Response:
        """Cancel a signature without a room. This ends all open requests of a batch. A request that is being signed
        stays `pending` and may still be signed within seconds, but gets no further attempt. An ended call stays as it
        is."""
        principal = principal_in(request)
        if principal.user is None and not principal.in_groups(OperatorDecision.operator_groups):
            raise ApiError("you_have_to_be_admin", "use the caller's API key, or the token of an operator or approver")
        fields = valid(ReasonSerializer, request.data)
        operation_cancel(operations.find(request, operation_id), actor=principal.actor, **fields)
        return Response(_shown(operations.find(request, operation_id), principal.actor))
