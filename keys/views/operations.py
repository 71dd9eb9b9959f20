"""/operations: state and results of calls."""

from typing import Any

from django.db.models import QuerySet
from drf_spectacular.utils import extend_schema
from rest_framework.generics import get_object_or_404
from rest_framework.request import Request
from rest_framework.response import Response

from keys.calls.answers import public_result
from keys.models import Operation
from keys.selectors import fields_of, seen_by
from keys.serializers.answers import OperationAnswer, OperationListAnswer
from keys.validation.fields import PageSerializer
from keys.views.authentication import principal_in
from keys.views.base import ApiView, paged
from vertex.errors import for_valid_caller
from vertex.openapi import refuses
from vertex.retry_advice import NEW_KEY, SAME_KEY, with_advice


def _seen(request: Request) -> QuerySet[Operation]:
    """Return the operations that the caller may see: a user's own, or all for admins."""
    return seen_by(principal_in(request), Operation.objects.all())


def find(request: Request, operation_id: str) -> Operation:
    """Return an operation. Another user's is answered like an unknown one, as `not_found`."""
    return get_object_or_404(_seen(request), id=operation_id)


def shown(operation: Operation, caller: str) -> dict[str, Any]:
    """Return an operation as JSON. Only its own caller gets the result, because that may be a signature."""
    failed = operation.state == Operation.State.FAILED
    status, outcome = for_valid_caller(operation.status, public_result(operation))
    if operation.caller == caller and operation.request_digest is not None:  # the call had an Idempotency-Key
        outcome = with_advice(outcome, SAME_KEY if operation.idempotency_key is None else NEW_KEY)
    return {
        "operation_id": str(operation.id),
        "result": None if failed or operation.caller != caller else outcome,
        "error": outcome if failed else None,
        "request_id": operation.request_id or None,
        "status": status,
        **fields_of(operation, "action", "state", "created_at", "deadline", "finished_at"),
    }


class Operations(ApiView):
    """GET /operations. The app `peers` routes it."""

    shown = staticmethod(shown)

    @extend_schema(parameters=[PageSerializer], responses=OperationListAnswer)
    def get(self, request: Request) -> Response:
        """List operations, oldest first.

        An operation records a request that ran a protocol or had an `Idempotency-Key`. Admins see all users'
        operations, without results.
        """
        page = paged(request, _seen(request), lambda operation: self.shown(operation, principal_in(request).actor))
        page.data["results"] = self.updated(page.data["results"])
        return page

    def updated(self, answers: list[dict[str, Any]]) -> list[dict[str, Any]]:
        """Return a page's operations, with what has happened since their ends."""
        return answers


class OperationView(ApiView):
    """GET /operations/{id}. The app `peers` routes it, and shows more."""

    shown = staticmethod(shown)

    @refuses("not_found")
    @extend_schema(responses=OperationAnswer)
    def get(self, request: Request, operation_id: str) -> Response:
        """Get an operation's state and result. Admins can see other callers' operations, without results."""
        return Response(self.shown(find(request, operation_id), principal_in(request).actor))
