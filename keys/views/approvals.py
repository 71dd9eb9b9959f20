"""/approvals: aliases of /decisions for the calls that the rule `operator_approval` holds."""

from typing import Any

from django.db import transaction
from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.generics import get_object_or_404
from rest_framework.request import Request
from rest_framework.response import Response

from audit import services as audit
from audit.models import Decision
from audit.peer_names import keygen_ids_in
from audit.services import OperatorAnswer
from keys.names import add_party_names
from keys.policies.as_approval import STATES, approval_of, approvals
from keys.policies.request import ACTIONS
from keys.selectors import seen_by
from keys.serializers import help_texts
from keys.serializers.answer_fields import Hex, PartyNames
from keys.serializers.people import DecisionSerializer
from keys.validation.fields import PageSerializer
from keys.validation.requests import valid
from keys.views.authentication import principal_in
from keys.views.base import AdminView, ApiView, paged
from vertex.errors import ApiError
from vertex.openapi import refuses, with_values


class ApprovalAnswer(serializers.Serializer[Any]):
    approval_id = serializers.UUIDField(help_text="ID of the approval, which is also its `decision_id`.")
    rule_id = serializers.UUIDField(help_text="ID of the rule that requires the approval.")
    key_id = serializers.UUIDField(help_text=help_texts.KEY_ID)
    user_id = serializers.UUIDField(help_text=help_texts.OWNER)
    action = serializers.ChoiceField(choices=ACTIONS, help_text="The action that was requested.")
    request = serializers.DictField(help_text="The request fields that the approval covers.")
    party_names = PartyNames(required=False)
    statement_hash = Hex(32, help_text=help_texts.STATEMENT_HASH)
    state = serializers.ChoiceField(
        choices=STATES,
        help_text=with_values(
            "State of the approval.",
            pending="Waiting for an approver.",
            approved="The request can now pass once.",
            denied="Rejected by an operator.",
            used="Consumed by the request.",
            expired="Ran out of time, or no longer applies.",
        ),
    )
    asked_at = serializers.DateTimeField(help_text="When the approval was requested.")
    decided_by = serializers.CharField(allow_null=True, help_text="Who approved or rejected it, or null if nobody has.")
    decided_at = serializers.DateTimeField(
        allow_null=True, help_text="When it was decided, or null while it is pending."
    )


class ApprovalListAnswer(serializers.Serializer[Any]):
    results = ApprovalAnswer(many=True, help_text=help_texts.PAGE)
    next = serializers.CharField(allow_null=True, help_text=help_texts.NEXT)


class Approvals(ApiView):
    """GET /approvals"""

    @extend_schema(parameters=[PageSerializer], responses=ApprovalListAnswer)
    def get(self, request: Request) -> Response:
        """List pending and past approval requests. Users see their own, and admins see all."""
        page = paged(request, seen_by(principal_in(request), approvals()), approval_of)
        add_party_names([approval for approval in page.data["results"] if keygen_ids_in(approval)], keygen_ids_in)
        return page


class _Decide(AdminView):
    """An approver's answer to a call that waits."""

    operator_groups = frozenset({"approver"})

    def answer(self, request: Request, approval_id: str, *, approve: bool) -> Response:
        fields, decision = valid(DecisionSerializer, request.data), get_object_or_404(approvals(), id=approval_id)
        approval, seen = approval_of(decision), fields.get("statement_hash")
        if seen is not None and seen.hex() != approval["statement_hash"]:
            raise ApiError(
                "policy_validation_failed", "statement_hash doesn't match this approval: fetch the approval again"
            )
        if decision.state != Decision.State.PROPOSED:
            raise ApiError("already_voted", f"this request is already {approval['state']}")
        answer = OperatorAnswer(principal_in(request).actor, fields["reason"], bytes(decision.statement_hash))
        ended: Decision | None
        with transaction.atomic():
            if approve:
                ended = audit.decide(
                    kind=decision.kind, subject=decision.subject, answer=answer, arguments=decision.arguments
                )
            else:
                ended = audit.reject(kind=decision.kind, subject=decision.subject, answer=answer)
            # The services find a decision by its call. Roll back if this one ended meanwhile, and they found another.
            if ended is None or ended.id != decision.id:
                raise ApiError("already_voted", "this request is no longer pending: it was decided or has expired")
        return Response(approval_of(ended))


class Approve(_Decide):
    """POST /approvals/{id}/approve"""

    @refuses("not_found", "already_voted", "policy_validation_failed")
    @extend_schema(request=DecisionSerializer, responses={200: ApprovalAnswer})
    def post(self, request: Request, approval_id: str) -> Response:
        """Approve a request, so that it can pass once.

        Under the two-person rule, the final approval must be given in the console.
        """
        return self.answer(request, approval_id, approve=True)


class Deny(_Decide):
    """POST /approvals/{id}/deny"""

    @refuses("not_found", "already_voted", "policy_validation_failed")
    @extend_schema(request=DecisionSerializer, responses={200: ApprovalAnswer})
    def post(self, request: Request, approval_id: str) -> Response:
        """Deny a request. Identical requests are then rejected for a while."""
        return self.answer(request, approval_id, approve=False)
