"""API routes that change a key's quorum in a room, or delete a share."""

from contextlib import suppress
from datetime import datetime
from http import HTTPStatus

from django.db import DatabaseError
from drf_spectacular.utils import OpenApiParameter, extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from audit import services as audit
from audit.models import Deletion
from keys.models import Operation
from keys.receipts.receipts import Bundle
from keys.selectors import share_id_of, share_seen_by
from keys.serializers.answers import KeyIdAnswer, ReceiptsAnswer, ReceivedAnswer
from keys.serializers.calls import ReceiptsSerializer
from keys.serializers.decisions import DecisionDetailAnswer
from keys.serializers.people import DecisionSerializer
from keys.sessions.rooms import Room
from keys.sessions.services import session_cancel
from keys.shares.permissions import possible_errors
from keys.validation.requests import valid
from keys.views.authentication import principal_in, user_in
from keys.views.base import (
    ApiView,
    CallResponse,
    OperatorDecision,
    RoomCall,
    UserView,
    operator_answer,
    paged,
    parse_key_id,
    perform_call,
)
from keys.views.decisions import check_exports_destroyed, decision_answer
from reshare import selectors
from reshare.orders import attempt_orders
from reshare.orders.decisions import Override, Waive
from reshare.serializers.progress import (
    OverrideSerializer,
    ReshareAnswer,
    ReshareListAnswer,
    ResharePageSerializer,
    VoteSerializer,
    WaiverSerializer,
)
from reshare.serializers.start import JoiningSerializer, ReshareApprovalSerializer, ReshareSerializer
from reshare.services import delete_share
from reshare.services.approve_reshare import approve_reshare
from reshare.services.queries import attempts_of_operation
from reshare.services.receive_receipts import bundle_of, receive
from reshare.services.start_reshare import Role, start_reshare
from vertex.errors import ApiError
from vertex.openapi import Empty, protocol_call, refuses

_UUID = "[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}"
NAME = OpenApiParameter(
    "name",
    {"type": "string", "pattern": f"^({_UUID}|[0-9a-f]{{64}})$"},
    OpenApiParameter.PATH,
    description="The `reshare_id` of this vertex, or the `rid`, which is the same at all vertices.",
)


_OF_A_RESHARE = ("key_id_not_exists", "executor_result", "reshare_conflict")
_OF_A_QUORUM = (*_OF_A_RESHARE, "bad_n_and_t_params", "policy_validation_failed", *possible_errors("reshare"))
_OF_A_VOTE = ("not_found", "already_voted", "deletion_not_ready", "policy_validation_failed")


class ReshareCall(RoomCall):
    """A request that starts this vertex's part in a reshare."""

    links_reshare = True  # for the OpenAPI document


def with_reshare_link(response: CallResponse) -> Response:
    """Add the `Link` header that points to the request's reshare, if it has one."""
    if response.operation_id is None or response.status_code == HTTPStatus.SERVICE_UNAVAILABLE:
        return response
    with suppress(DatabaseError):  # the outcome matters more to the caller than the link
        for reshare_id in attempts_of_operation(response.operation_id):
            response["Link"] = f'</reshares/{reshare_id}>; rel="related"'
    return response


class ExistingPartyView(ReshareCall):
    """POST /{s}/reshare/existing-party"""

    @protocol_call(ReshareSerializer, KeyIdAnswer, *_OF_A_QUORUM)
    def post(self, request: Request) -> Response:
        """Take part in a reshare as a remaining party.

        The response's `key_id` is that of the new share.

        Unless the key's policies allow `reshare`, operators must first approve the new quorum. Until then, the response
        is `policy_validation_failed` with a `decision_id`, and all parties must repeat their requests in a new room.

        The old share signs until it is superseded or erased.

        The room holds the new quorum and the departing parties that take part. While an attempt hangs, a party whose
        share is superseded or erased can join another attempt, only to receive its new share.
        """
        fields = valid(ReshareSerializer, request.data)
        reshare = ReshareSerializer.to_request(fields, Role.EXISTING)

        def start(operation: Operation, deadline: datetime) -> None:
            with self.participant(Room.from_fields(fields, deadline), operation) as party:
                start_reshare(party, reshare)

        response = perform_call(request, action=f"{self.scheme}.reshare", start=start, cancel=session_cancel)
        return with_reshare_link(response)


class NewPartyView(ReshareCall):
    """POST /{s}/reshare/new-party"""

    @protocol_call(JoiningSerializer, KeyIdAnswer, *_OF_A_RESHARE, "bad_n_and_t_params", *possible_errors("join"))
    def post(self, request: Request) -> Response:
        """Take part in a reshare as a joining party.

        The `key_id` is that of a key made by `create`.

        If no old party stays, send `expected_pubkey`, because no member of the new quorum can confirm the key. Without
        it the attempt fails, and the joining parties need new key ids.
        """
        fields = valid(JoiningSerializer, request.data)
        reshare = JoiningSerializer.to_request(fields, Role.JOINING)

        def start(operation: Operation, deadline: datetime) -> None:
            with self.participant(Room.from_fields(fields, deadline), operation) as party:
                start_reshare(party, reshare)

        response = perform_call(request, action=f"{self.scheme}.join", start=start, cancel=session_cancel)
        return with_reshare_link(response)


class DepartingPartyView(ReshareCall):
    """POST /{s}/reshare/departing-party"""

    @protocol_call(ReshareSerializer, KeyIdAnswer, *_OF_A_QUORUM)
    def post(self, request: Request) -> Response:
        """Take part in a reshare as a departing party.

        The response's `key_id` is that of the old share.

        The party deals this share and votes on its deletion. It needs the same approval as a remaining party.
        """
        fields = valid(ReshareSerializer, request.data)
        reshare = ReshareSerializer.to_request(fields, Role.DEPARTING)

        def start(operation: Operation, deadline: datetime) -> None:
            with self.participant(Room.from_fields(fields, deadline), operation) as party:
                start_reshare(party, reshare)

        response = perform_call(request, action=f"{self.scheme}.leave", start=start, cancel=session_cancel)
        return with_reshare_link(response)


class ApproveReshare(OperatorDecision):
    """POST /keys/{key_id}/approve-reshare"""

    @refuses(
        "key_id_not_exists",
        "bad_n_and_t_params",
        "policy_validation_failed",
        "reshare_conflict",
        *possible_errors("reshare"),
    )
    @extend_schema(request=ReshareApprovalSerializer, responses={200: DecisionDetailAnswer})
    def post(self, request: Request, key_id: str) -> Response:
        """Approve a key's new quorum in advance.

        The key's user can then call `existing-party` or `departing-party` with exactly this quorum, in any room. The
        approval lasts seven days, until this vertex deals, or until the share is refreshed. It doesn't confirm the
        deletion of the old share. If two operators must decide, this call only proposes it.
        """
        fields = valid(ReshareApprovalSerializer, request.data)
        share = share_seen_by(principal_in(request), key_id=parse_key_id(key_id))
        answer = operator_answer(request, fields)
        decision = approve_reshare(share.id, fields["keygen_ids"], fields["new_threshold"], answer)
        return Response(decision_answer(request, decision))


class Delete(UserView):
    """DELETE /{s}/delete-key-share/{key_id}"""

    @protocol_call(None, Empty, "key_id_not_exists", "executor_result", *possible_errors("delete"), *_OF_A_VOTE)
    def delete(self, request: Request, key_id: str) -> Response:
        """Delete a share.

        This can't be undone.

        To erase an `active` share, retry with the same `Idempotency-Key` after operators have approved.

        For a `retiring` share, this call is the vertex's vote to delete it. If the share's policy leaves that vote to
        operators, the response is `deletion_not_ready`. A `superseded` share is erased immediately, or returns
        `share_superseded` if it must wait. The new share of an incomplete reshare returns `reshare_conflict`.
        """

        def start(operation: Operation, deadline: datetime) -> None:
            share_id = share_id_of(principal_in(request), parse_key_id(key_id), scheme=self.scheme, sole=True)
            delete_share.delete_request(user=user_in(request), operation=operation, key_id=share_id, scheme=self.scheme)
            operation.refresh_from_db()  # read the answer, which `delete_request` may have stored

        return perform_call(request, action=f"{self.scheme}.delete", start=start)


class Reshares(ApiView):
    """GET /reshares"""

    @extend_schema(parameters=[ResharePageSerializer], responses=ReshareListAnswer)
    def get(self, request: Request) -> Response:
        """List reshares, oldest first. Users see their own, admins see all."""
        query = valid(ResharePageSerializer, request.query_params.dict())
        filters = {name: query[name] for name in ("key_id", "state", "rid") if name in query}
        rows = selectors.filter_reshares(selectors.reshares_seen_by(principal_in(request)), **filters)
        kept = {name: request.query_params.dict()[name] for name in filters}
        return paged(request, rows, selectors.reshare_line, serializer=ResharePageSerializer, **kept)


def _reshare_response(request: Request, name: str) -> Response:
    """Read a reshare with its related rows, and describe it."""
    row = selectors.reshare_of(selectors.reshares_seen_by(principal_in(request)), name)
    return Response(selectors.reshare_detail(row, with_reasons=principal_in(request).user is None))


class ReshareView(ApiView):
    """GET /reshares/{id}"""

    @refuses("not_found")
    @extend_schema(parameters=[NAME], responses=ReshareAnswer)
    def get(self, request: Request, name: str) -> Response:
        """Get a reshare's quorums and progress.

        The response shows which parties have stored, voted and deleted, and what is still needed.
        """
        return _reshare_response(request, name)


class ConfirmDeletion(OperatorDecision):
    """POST /reshares/{id}/confirm-deletion"""

    @refuses(*_OF_A_VOTE)
    @extend_schema(request=VoteSerializer, parameters=[NAME], responses={200: ReshareAnswer})
    def post(self, request: Request, name: str) -> Response:
        """Confirm the deletion of this vertex's old share. If two operators must decide, this call only proposes it."""
        row = selectors.reshare_of(selectors.reshares_seen_by(principal_in(request)), name)
        fields = valid(VoteSerializer, request.data)
        deletion = attempt_orders.deletion_of(row)
        if deletion.ready_at is not None and deletion.state in (Deletion.State.PENDING, Deletion.State.ABORTED):
            check_exports_destroyed(deletion.statement, fields)
        answer = operator_answer(request, fields, acknowledged=fields["exports_destroyed"])
        audit.decide(kind=audit.DeleteShare.name, subject=str(deletion.id), answer=answer)
        return _reshare_response(request, str(row.id))


class AbortView(OperatorDecision):
    """POST /reshares/{id}/abort"""

    @refuses(*_OF_A_VOTE)
    @extend_schema(request=VoteSerializer, parameters=[NAME], responses={200: ReshareAnswer})
    def post(self, request: Request, name: str) -> Response:
        """Vote to abort a reshare, withdrawing a held confirmation.

        The vote waits until enough old holders have proved their shares.
        """
        row = selectors.reshare_of(selectors.reshares_seen_by(principal_in(request)), name)
        attempt_orders.abort(row=row, answer=operator_answer(request, valid(VoteSerializer, request.data)))
        return _reshare_response(request, str(row.id))


class Decide(OperatorDecision):
    """POST /reshares/{id}/supersede, /carry, /agree, /discard"""

    decision = ""

    @property
    def summary(self) -> str:
        """The route's summary in the OpenAPI document."""
        return {
            "supersede": "Allow another reshare to replace a hung one",
            "carry": "Propose a hung, committed reshare again",
            "agree": "Continue a reshare despite an alarm",
            "discard": "Destroy the unused share of an aborted reshare",
        }[self.decision]

    @refuses(*_OF_A_VOTE, "share_superseded")
    @extend_schema(request=DecisionSerializer, parameters=[NAME], responses={200: ReshareAnswer})
    def post(self, request: Request, name: str) -> Response:
        """Decide about a reshare. If two operators must decide, this call only proposes it."""
        row = selectors.reshare_of(selectors.reshares_seen_by(principal_in(request)), name, decision=self.decision)
        fields = valid(DecisionSerializer, request.data)
        audit.decide(kind=self.decision, subject=str(row.id), answer=operator_answer(request, fields))
        return _reshare_response(request, str(row.id))


class WaiveView(OperatorDecision):
    """POST /reshares/{id}/waive"""

    @refuses(*_OF_A_VOTE)
    @extend_schema(request=WaiverSerializer, parameters=[NAME], responses={200: ReshareAnswer})
    def post(self, request: Request, name: str) -> Response:
        """Waive the new holders that are lost or not responding.

        A silent holder then counts as having its share, so a mistake can lose the key. A lost holder never counts. The
        waiver binds only this vertex, and covers the same vertices in all keys of a move. If two operators must
        decide, this call only proposes it.
        """
        row = selectors.reshare_of(selectors.reshares_seen_by(principal_in(request)), name, decision=Waive.name)
        fields = valid(WaiverSerializer, request.data)
        answer = operator_answer(request, fields, acknowledged=fields["checked_with_holders"])
        audit.decide(kind=Waive.name, subject=str(row.id), answer=answer)
        return _reshare_response(request, str(row.id))


class OverrideView(OperatorDecision):
    """POST /reshares/{id}/override"""

    @refuses(*_OF_A_VOTE)
    @extend_schema(request=OverrideSerializer, parameters=[NAME], responses={200: ReshareAnswer})
    def post(self, request: Request, name: str) -> Response:
        """Allow an abort or a discard without proved old shares.

        This can lose the key. It binds only this vertex, and covers all keys of a move. It ends after a day, at a
        restart, when a holder that it names is back, or when another is lost or silent. If two operators must decide,
        this call only proposes it.
        """
        row = selectors.reshare_of(selectors.reshares_seen_by(principal_in(request)), name, decision=Override.name)
        fields = valid(OverrideSerializer, request.data)
        answer = operator_answer(request, fields, acknowledged=fields["accept_key_loss"])
        audit.decide(kind=Override.name, subject=str(row.id), answer=answer)
        return _reshare_response(request, str(row.id))


class Receipts(ApiView):
    """GET, POST /reshares/{id}/receipts"""

    @refuses("not_found")
    @extend_schema(parameters=[NAME], responses=ReceiptsAnswer)
    def get(self, request: Request, name: str) -> Response:
        """Get the receipts of a reshare. Send them to other parties' vertices if the relay did not."""
        row = selectors.reshare_of(selectors.reshares_seen_by(principal_in(request)), name)
        bundle = bundle_of(bytes(row.rid)) if row.rid is not None else Bundle([], None)
        return Response(bundle.to_data())

    @refuses("not_found", "bad_receipt", "deletion_not_ready")
    @extend_schema(request=ReceiptsSerializer, parameters=[NAME], responses={200: ReceivedAnswer})
    def post(self, request: Request, name: str) -> Response:
        """Add receipts of a reshare. The parties have signed them, so anybody may send them."""
        fields = valid(ReceiptsSerializer, request.data)
        bundle = Bundle(fields["receipts"], fields.get("preimage"))
        new = receive(rid=self._rid(request, name), bundle=bundle, actor=principal_in(request).actor)
        return Response({"new": new})

    @staticmethod
    def _rid(request: Request, name: str) -> bytes:
        try:
            row = selectors.reshare_of(selectors.reshares_seen_by(principal_in(request)), name)
        except ApiError:
            if len(name) == 64 and all(digit in "0123456789abcdef" for digit in name.lower()):
                return bytes.fromhex(name)
            raise
        if row.rid is None:
            raise ApiError(
                "deletion_not_ready", "not all parties have joined this reshare's room yet: retry the request later"
            )
        return bytes(row.rid)
