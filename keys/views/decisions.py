"""/decisions: the decisions of operators. /admin/stop and /admin/start: the emergency stop.

Pending deletions are listed in `waiting_deletions`, so that a program that approves all `results` doesn't erase shares.
"""

from collections.abc import Mapping
from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework.generics import get_object_or_404
from rest_framework.request import Request
from rest_framework.response import Response

from audit import services as audit
from audit.models import Decision, Deletion
from audit.peer_names import keygen_ids_in
from audit.prospects import warnings_about
from keys.address_book.vocabulary import vocabularies
from keys.address_book.wording import Wording
from keys.effects import effects_to_sign
from keys.models import KeyShare, Stop
from keys.names import add_party_names
from keys.policies.as_approval import approval_of, approvals
from keys.policies.call_decisions import is_revocable
from keys.safeguards import lost_periods, stopping
from keys.selectors import fields_of, seen_by
from keys.serializers.decisions import (
    DecisionDetailAnswer,
    DecisionListAnswer,
    DecisionPageSerializer,
    ReasonSerializer,
    StopAnswer,
)
from keys.serializers.people import ConfirmationSerializer, DecisionSerializer
from keys.validation.requests import valid
from keys.views.approvals import ApprovalAnswer
from keys.views.authentication import principal_in
from keys.views.base import ApiView, OperatorDecision, ReaderView, operator_answer, paged
from vertex.errors import ApiError
from vertex.openapi import refuses

MAX_DELETIONS = 100


def decision_answer(request: Request, decision: Decision) -> dict[str, Any]:
    """Return a decision as the API shows it."""
    answer = _without_names(decision)
    _add_words(request, [answer])
    return answer


def _add_words(request: Request, answers: list[dict[str, Any]]) -> None:
    """Add the parties' names, and the effects of signatures in words. Only operators get the names of recipients."""
    add_party_names(answers, keygen_ids_in)
    waiting = [answer for answer in answers if answer["state"] == Decision.State.PROPOSED]
    warned = warnings_about((answer["kind"], answer["subject"], answer["statement"]) for answer in waiting)
    for proposal in waiting:
        if risks := warned.get((proposal["kind"], proposal["subject"])):
            proposal["ledger_warnings"] = [risk.text for risk in risks]
    signing = [(answer, effects) for answer in answers if (effects := effects_to_sign(answer["statement"]))]
    known = vocabularies((answer["statement"]["key_id"], effects) for answer, effects in signing)
    for answer, effects in signing:
        statement = answer["statement"]
        vocabulary = known[statement["key_id"]].stating(statement.get("decimals"))
        if principal_in(request).kind == "user":
            vocabulary = vocabulary.for_users()
        words = Wording(effects, vocabulary, statement.get("text_of_the_caller")).to_json()
        answer.update(words, effects=statement["effects"])


def _without_names(decision: Decision) -> dict[str, Any]:
    return {
        "decision_id": str(decision.id),
        "statement_hash": bytes(decision.statement_hash).hex(),
        **fields_of(decision, "kind", "subject", "statement", "state", "asked_by", "proposed_by"),
        **fields_of(decision, "decided_by", "decided_at", "created_at"),
        **({"restore_warning": decision.restore_warning} if decision.restore_warning else {}),
    }


def _waiting_deletions(request: Request) -> list[dict[str, Any]]:
    """Return this vertex's oldest deletions that wait for a confirmation. Only a proposal makes one a `Decision`."""
    shares = seen_by(principal_in(request), KeyShare.objects.all())
    rows = Deletion.objects.filter(own=True, state=Deletion.State.PENDING, ready_at__isnull=False, key_id__in=shares)
    return [
        {
            "rid": row.attempt,
            "key_id": str(row.key_id),
            "statement": row.statement,
            "statement_hash": audit.statement_hash(row.statement).hex(),
            "asked_by": row.requested_by,
            **fields_of(row, "ready_at"),
        }
        for row in rows.order_by("created_at")[:MAX_DELETIONS]
    ]


def _found(request: Request, decision_id: str) -> Decision:
    return get_object_or_404(seen_by(principal_in(request), Decision.objects.all()), id=decision_id)


def open_decision(request: Request, decision_id: str) -> Decision:
    """Return a decision that waits. Raise ApiError for any other id."""
    decision = _found(request, decision_id)
    if decision.state != Decision.State.PROPOSED:
        raise ApiError("already_voted", f"this decision is already {decision.state}")
    return decision


class Decisions(ApiView):
    """GET /decisions"""

    @extend_schema(parameters=[DecisionPageSerializer], responses=DecisionListAnswer)
    def get(self, request: Request) -> Response:
        """List decisions, oldest first. Users see those about their keys and calls, admins see all."""
        given = valid(DecisionPageSerializer, request.query_params.dict())
        chosen = {name: given[name] for name in ("state", "kind") if name in given}
        rows = seen_by(principal_in(request), Decision.objects.filter(**chosen))
        page = paged(request, rows, _without_names, serializer=DecisionPageSerializer, **chosen)
        _add_words(request, page.data["results"])
        has_deletions = chosen.items() <= {("state", Decision.State.PROPOSED.value), ("kind", audit.DeleteShare.name)}
        page.data["waiting_deletions"] = _waiting_deletions(request) if has_deletions else []
        return page


class DecisionView(ApiView):
    """GET /decisions/{id}"""

    @refuses("not_found")
    @extend_schema(responses=DecisionDetailAnswer)
    def get(self, request: Request, decision_id: str) -> Response:
        """Get a decision.

        If a request is waiting for this decision, retry the request once the decision is `taken`. Use the same
        `Idempotency-Key`, unless the error asks for a new one.
        """
        return Response(decision_answer(request, _found(request, decision_id)))


def check_exports_destroyed(statement: Mapping[str, Any], fields: Mapping[str, Any]) -> None:
    """Raise ApiError if the approval of these facts would state a destruction that the request doesn't state."""
    if statement.get("exports") and not fields["exports_destroyed"]:
        text = (
            "this declares that every exported copy of the old shares has been destroyed: to confirm, send "
            "exports_destroyed"
        )
        raise ApiError("bad_request_params", text)


class ApprovedAnswer(DecisionDetailAnswer):
    approval = ApprovalAnswer(required=False, help_text="The decision as `/approvals` lists it, if it is listed there.")


class Approve(OperatorDecision):
    """POST /decisions/{id}/approve. The app `peers` routes it, and adds terms."""

    def post(self, request: Request, decision_id: str) -> Response:
        """Approve a request or a proposal. If two operators must decide, the second one does it at the console."""
        fields = valid(ConfirmationSerializer, request.data)
        return self.approve(request, open_decision(request, decision_id), fields)

    @staticmethod
    def approve(request: Request, decision: Decision, fields: dict[str, Any]) -> Response:
        """Record the caller's approval of an open decision."""
        # The client's `approve(id)` calls this route, also in programs that took the id and the hash from `/approvals`.
        is_approval = approvals().filter(id=decision.id).exists()
        if is_approval and fields.get("statement_hash") == bytes.fromhex(approval_of(decision)["statement_hash"]):
            fields = {**fields, "statement_hash": bytes(decision.statement_hash)}
        check_exports_destroyed(decision.statement, fields)
        answer = operator_answer(request, fields, acknowledged=True)
        taken = audit.decide(kind=decision.kind, subject=decision.subject, answer=answer, arguments=decision.arguments)
        return Response(decision_answer(request, taken) | ({"approval": approval_of(taken)} if is_approval else {}))


class Reject(OperatorDecision):
    """POST /decisions/{id}/reject"""

    @refuses("not_found", "already_voted", "policy_validation_failed")
    @extend_schema(request=DecisionSerializer, responses={200: DecisionDetailAnswer})
    def post(self, request: Request, decision_id: str) -> Response:
        """Reject a request or a proposal.

        One operator suffices. The same call is then refused for a while. This also revokes the approval of a reshare
        that has not been used yet.
        """
        fields, decision = valid(DecisionSerializer, request.data), _found(request, decision_id)
        if not is_revocable(decision):
            decision = open_decision(request, decision_id)
        audit.reject(kind=decision.kind, subject=decision.subject, answer=operator_answer(request, fields))
        decision.refresh_from_db()
        return Response(decision_answer(request, decision))


def _state(row: Stop | None) -> Response:
    names = ("stopped_by", "stopped_at", "reason")
    state = {"stopped": row is not None} | {name: getattr(row, name, None) for name in names}
    return Response(state | lost_periods.to_data(lost_periods.recent()))


class StopVertex(ReaderView):
    """GET, POST /admin/stop"""

    @extend_schema(responses=StopAnswer)
    def get(self, request: Request) -> Response:
        """Get the state of the emergency stop."""
        return _state(Stop.objects.first())

    @refuses("policy_validation_failed")
    @extend_schema(request=ReasonSerializer, responses={200: StopAnswer})
    def post(self, request: Request) -> Response:
        """Trigger the emergency stop.

        The vertex won't sign, reshare, export or back up until two operators start it again.
        """
        actor = principal_in(request).actor
        return _state(stopping.stop(actor=actor, reason=valid(ReasonSerializer, request.data)["reason"]))


class StartVertex(OperatorDecision):
    """POST /admin/start"""

    @refuses("already_voted", "policy_validation_failed")
    @extend_schema(request=DecisionSerializer, responses={200: DecisionDetailAnswer})
    def post(self, request: Request) -> Response:
        """Start a stopped vertex. If two operators must decide, this call only proposes it."""
        answer = operator_answer(request, valid(DecisionSerializer, request.data))
        return Response(
            decision_answer(
                request, audit.decide(kind=stopping.StartDecision.name, subject=stopping.SUBJECT, answer=answer)
            )
        )
