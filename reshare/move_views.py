"""API routes that move many keys to other vertices after one decision, and the report for auditors."""

from datetime import datetime
from typing import Any
from uuid import UUID

from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from audit import services as audit
from audit.services.decisions import renewing
from keys.calls import worker_calls
from keys.models import Operation
from keys.selectors import READERS, seen_by, share_seen_by, with_share_ids
from keys.tasks import party_list_task
from keys.validation.fields import PageSerializer
from keys.validation.requests import valid
from keys.views.authentication import principal_in, user_in
from keys.views.base import ApiView, OperatorDecision, UserView, operator_answer, paged, perform_call, run_call_now
from reshare.models import Move
from reshare.orders import moves
from reshare.orders.move_decision import MoveKeys
from reshare.proofs.rendering import as_lines, as_page
from reshare.serializers.moves import (
    MoveAnswer,
    MoveListAnswer,
    MoveVoteSerializer,
    PartyListAnswer,
    PartyListSerializer,
    ReportAnswer,
    ReportSerializer,
)
from reshare.services.move_keys import move_detail, move_lines, move_request
from reshare.services.proof_scopes import scope_of
from reshare.services.write_proof import proof_of, report_about
from vertex.auth import IsAuthenticated
from vertex.errors import ApiError, get_or_refuse
from vertex.openapi import protocol_call, refuses


class PartyList(UserView):
    """POST /party-list"""

    @protocol_call(PartyListSerializer, PartyListAnswer, "executor_result", "key_id_not_exists")
    def post(self, request: Request) -> Response:
        """Get this vertex's signed list of its own parties. Send it to the other vertices of a move."""
        key_ids = valid(PartyListSerializer, request.data)["key_ids"]

        def start(operation: Operation, deadline: datetime) -> None:
            arguments = {"key_ids": [str(key_id) for key_id in with_share_ids(principal_in(request), key_ids)]}
            worker_calls.send_to_worker(operation, task=party_list_task, arguments=arguments)

        return perform_call(request, action="party-list", start=start)


def find_move(request: Request, move_id: str) -> Move:
    """Return a move that the caller may see. Raise ApiError `not_found` for any other id."""
    try:
        wanted = UUID(move_id)
    except ValueError as error:
        raise ApiError("not_found", "there is no such move") from error
    seen = seen_by(principal_in(request), Move.objects.all())
    return get_or_refuse(seen, "not_found", "there is no such move", id=wanted)


class Moves(UserView):
    """GET /moves. The app `peers` routes it, and adds POST."""

    def get_permissions(self) -> Any:
        """Return the permissions for this request. Operators can read moves too."""
        return [IsAuthenticated()] if self.request.method == "GET" else super().get_permissions()

    @extend_schema(parameters=[PageSerializer], responses=MoveListAnswer)
    def get(self, request: Request) -> Response:
        """List moves, oldest first. Users see their own, admins see all."""
        page = paged(request, seen_by(principal_in(request), Move.objects.all()), lambda move: {"move": move})
        page.data["results"] = move_lines([row["move"] for row in page.data["results"]])
        return page

    @staticmethod
    def with_rooms(request: Request, fields: dict[str, Any]) -> Response:
        """Ask this vertex's operators to let keys move, which the caller then reshares in rooms."""

        def make() -> tuple[dict[str, Any], dict[str, Any]]:
            # The approval of a move confirms the deletion of each share that it names.
            asked = with_share_ids(principal_in(request), fields, sole=True)
            answer = move_detail(move_request(user=user_in(request), **asked))
            return answer, answer

        return run_call_now(request, action="move", make=make)


class MoveView(ApiView):
    """GET /moves/{id}"""

    @refuses("not_found")
    @extend_schema(responses=MoveAnswer)
    def get(self, request: Request, move_id: str) -> Response:
        """Get the progress of a move. Each key has a stage, and the vertices for which it waits."""
        return Response(move_detail(find_move(request, move_id)))


class ApproveMove(OperatorDecision):
    """POST /moves/{id}/approve"""

    @refuses("not_found", "already_voted", "policy_validation_failed")
    @extend_schema(request=MoveVoteSerializer, responses={200: MoveAnswer})
    def post(self, request: Request, move_id: str) -> Response:
        """Approve a move, or resume a paused one. If two operators must decide, this call only proposes it."""
        move, fields = find_move(request, move_id), valid(MoveVoteSerializer, request.data)
        answer = operator_answer(request, fields, acknowledged=fields["exports_destroyed"])
        with renewing(kind=MoveKeys.name, subject=str(move.id)):
            audit.decide(kind=MoveKeys.name, subject=str(move.id), answer=answer)
        move.refresh_from_db()
        return Response(move_detail(move))


class PauseMove(OperatorDecision):
    """POST /moves/{id}/pause"""

    @refuses("not_found", "already_voted")
    @extend_schema(request=None, responses={200: MoveAnswer})
    def post(self, request: Request, move_id: str) -> Response:
        """Pause a move.

        This vertex stops confirming deletions and starting reshares for its keys. Committed reshares continue.
        """
        move = find_move(request, move_id)
        moves.pause(move, actor=principal_in(request).actor)
        return Response(move_detail(move))


class ReportView(ApiView):
    """GET /report"""

    @refuses("not_found", "key_id_not_exists")
    @extend_schema(parameters=[ReportSerializer], responses=ReportAnswer)
    def get(self, request: Request) -> Response:
        """Get the report for auditors, with its proof. It covers a move, a key or a period. Users see their keys."""
        principal, fields = principal_in(request), valid(ReportSerializer, request.query_params.dict())
        if request.query_params.keys() - fields.keys():  # a misspelt filter would give an auditor all keys
            raise ApiError(
                "bad_request_params", "unknown parameter: only move_id, key_id, from and until are supported"
            )
        if principal.user is None and not principal.in_groups(READERS):
            raise ApiError("not_found", "this operator doesn't belong to any group and can't view keys")
        move = find_move(request, str(fields["move_id"])) if "move_id" in fields else None
        share = share_seen_by(principal, key_id=fields["key_id"]) if "key_id" in fields else None
        period = {"start": fields.get("from", ""), "end": fields.get("until", "")}
        proof = proof_of(scope_of(user=principal.user, move=move, share=share, **period))
        report = report_about(proof)
        forms = {"text": "".join(f"{line}\n" for line in as_lines(report)), "page": as_page(report), "proof": proof}
        return Response(
            {
                "verdict": report.verdict,
                "settled": report.is_settled,
                "only_kits_stand": report.only_kits_stand,
                "only_lost_shares_stand": report.only_lost_shares_stand,
                "keystore_copies_could_sign": report.keystore_copies_could_sign,
                **forms,
            }
        )
