"""The approval of a peer's keys with terms, and standing approvals."""

from uuid import UUID

from django.db import transaction
from drf_spectacular.utils import extend_schema, extend_schema_serializer
from rest_framework.request import Request
from rest_framework.response import Response

from audit import services as audit
from audit.services.decisions import renewing
from keys.validation.requests import valid
from keys.views import decisions
from keys.views.authentication import principal_in
from keys.views.base import OperatorDecision, ReaderView
from peers.kits.decision import FEW_OWNERS, MakeKit
from peers.plans import standing
from peers.plans.decisions import NewKey, PlannedMove, terms_set
from peers.plans.members import Members
from peers.plans.terms import Terms
from peers.views.kit_serializers import ApproveKitSerializer
from peers.views.plan_serializers import ApproveSerializer, StandingApprovalListAnswer
from vertex.errors import ApiError
from vertex.openapi import Empty, refuses


@extend_schema_serializer(component_name="Approve")
class AnyApprovalSerializer(ApproveSerializer, ApproveKitSerializer):
    """An operator's approval. The fields from `user_id` to `keys_a_day` are the terms of a share of a peer's keys."""


class Approve(decisions.Approve):
    """POST /decisions/{id}/approve"""

    @refuses(
        "not_found",
        "already_voted",
        "policy_validation_failed",
        "policy_not_found",
        "user_id_not_exists",
        "share_erased",
    )
    @extend_schema(request=AnyApprovalSerializer, responses={200: decisions.ApprovedAnswer})
    def post(self, request: Request, decision_id: str) -> Response:
        """Approve a request or a proposal.

        If two operators must decide, the second one does it at the console. Changing the terms creates a new decision,
        whose ID is in the response. `statement_hash` is the hash from before the change.
        """
        decision = decisions.open_decision(request, decision_id)
        if decision.kind == MakeKit.name:
            fields = valid(ApproveKitSerializer, request.data)
            if decision.statement["few_owners"] and not fields["accept_kit_risk"]:
                raise ApiError("bad_request_params", f"{FEW_OWNERS}: send accept_kit_risk")
            with renewing(kind=decision.kind, subject=decision.subject):
                return self.approve(request, decision, fields)
        if decision.kind not in (NewKey.name, PlannedMove.name):
            return super().post(request, decision_id)
        fields = valid(ApproveSerializer, request.data)
        with renewing(kind=decision.kind, subject=decision.subject), transaction.atomic(), audit.recorded_last():
            if terms := {name: fields[name] for name in Terms.__struct_fields__ if name in fields}:
                seen, actor = fields.get("statement_hash"), principal_in(request).actor
                decision = terms_set(subject=decision.subject, actor=actor, seen=seen, **terms)
                fields["statement_hash"] = seen and bytes(decision.statement_hash)
            return self.approve(request, decision, fields)


class StandingApprovals(ReaderView):
    """GET /standing-approvals"""

    @extend_schema(responses=StandingApprovalListAnswer)
    def get(self, request: Request) -> Response:
        """List standing approvals. They let peers create keys without a further decision."""
        members, rows = Members.read(), standing.all_standing().order_by("created_at")
        return Response({"results": [standing.standing_line(row, members) for row in rows]})


class StandingApprovalView(OperatorDecision):
    """DELETE /standing-approvals/{id}"""

    @refuses("not_found", "policy_validation_failed")
    @extend_schema(responses={200: Empty})
    def delete(self, request: Request, standing_approval_id: str) -> Response:
        """End a standing approval. Operators then decide about each further key."""
        try:
            wanted = UUID(standing_approval_id)
        except ValueError as error:
            raise ApiError("not_found", "there is no such standing approval") from error
        standing.standing_end(standing_id=wanted, actor=principal_in(request).actor)
        return Response({})
