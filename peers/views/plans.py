"""The routes that make, refresh and move keys. A call that names no room and no parties goes through the peers."""

from collections.abc import Callable
from datetime import datetime, timedelta
from typing import Any

from drf_spectacular.utils import OpenApiResponse, PolymorphicProxySerializer, extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from keys.expected_key import check_expected_key
from keys.keygen.start import start_keygen
from keys.models import KeyShare, Operation
from keys.selectors import share_of_user, with_share_ids
from keys.serializers.calls import KeygenSerializer
from keys.sessions.rooms import Room
from keys.sessions.services import session_cancel
from keys.shares.permissions import possible_errors
from keys.validation.requests import valid
from keys.views.authentication import principal_in, user_in
from keys.views.base import ApiView, RoomCall, UserView, perform_call
from keys.views.preferences import preference_in
from peers.models import Plan
from peers.plans import orders, progress, requests
from peers.plans.content import LIFE
from peers.plans.requests import Requester
from peers.views import plan_serializers as named
from peers.views.operations import check_user_or_operator
from reshare import move_views
from reshare.serializers.moves import MoveAnswer
from reshare.services.move_keys import move_detail
from reshare.services.start_reshare import check_refresh, start_refresh
from reshare.views import ReshareCall, with_reshare_link
from vertex.errors import ApiError
from vertex.openapi import IDEMPOTENCY_KEY, PREFER, protocol_call, refuses

_THROUGH_PEERS = ("bad_n_and_t_params", "executor_result", "policy_validation_failed", "reshare_conflict")
OF_OLD_KEYS = (*_THROUGH_PEERS, "key_id_not_exists", *possible_errors("reshare"))
_ASKED = OpenApiResponse(named.MoveAcceptedAnswer, description="The quorum change has been requested")


def named_shares(request: Request, key_ids: list[Any]) -> list[KeyShare]:
    """Return the caller's shares that `key_ids` name. If it is empty, return all that are in use."""
    ids = with_share_ids(principal_in(request), key_ids)
    shares = KeyShare.objects.filter(user=user_in(request)).defer("sealed_share").order_by("created_at")
    found = list(shares.filter(id__in=ids) if ids else shares.filter(state__in=requests.IN_USE))
    if len(found) < len(ids):
        raise ApiError("key_id_not_exists", "key_ids: a key does not exist, or is listed twice")
    return found


def requester(request: Request, operation: Operation, reason: str | None) -> Requester:
    """Return a call's user, with the time that its plan may take. The plan outlasts a waiting call."""
    lifetime = preference_in(request).lifetime
    life = LIFE if lifetime is None else timedelta(seconds=lifetime)
    return Requester(operation.caller, operation, life, reason or "", principal_in(request).time)


def accepted(request: Request, action: str, start: Callable[[Operation, datetime], None]) -> Response:
    """Answer a call that asks for moves or kits with 202, because operators must decide first."""
    answer = perform_call(request, action=action, start=start, at_once=True)
    if answer.status_code == 202:
        plans = Plan.objects.filter(operation=answer.data["operation_id"]).order_by("created_at")
        if not (ids := list(map(str, plans.values_list("id", flat=True)))):
            raise ApiError("not_ready", "an identical request is being processed: retry this one", retry_after=1)
        answer.data |= {"plan_ids": ids} if action == "kit" else {"move_id": ids[0], "move_ids": ids}
    return answer


class Keygen(RoomCall):
    """POST /{scheme}/keygen"""

    @protocol_call(
        named.KeygenSerializer, named.KeygenAnswer, "key_id_not_exists", *_THROUGH_PEERS, *possible_errors("keygen")
    )
    def post(self, request: Request) -> Response:
        """Generate a key with the other parties.

        Without a room, this vertex invites its peers, whose operators decide. With one, all parties call at the same
        time. The request returns once the key is `active`.
        """
        fields = valid(named.KeygenSerializer, request.data)
        action = f"{self.scheme}.keygen"

        def start_in_room(operation: Operation, deadline: datetime) -> None:
            with self.participant(Room.from_fields(fields, deadline), operation) as party:
                start_keygen(party, KeygenSerializer.to_request(fields))

        def invite_peers(operation: Operation, deadline: datetime) -> None:
            requests.key_request(
                requester(request, operation, fields.get("reason")),
                scheme=self.scheme,
                parties=fields["parties"],
                threshold=fields["threshold"],
                name=fields["name"],
                callers=fields.get("callers"),
            )

        if "room_uuid" in fields:
            return perform_call(request, action=action, start=start_in_room, cancel=session_cancel)
        return perform_call(request, action=action, start=invite_peers, unfinished=progress.unfinished_error)


class Refresh(ReshareCall):
    """POST /{s}/refresh"""

    @protocol_call(named.RefreshSerializer, named.RefreshedAnswer, *OF_OLD_KEYS)
    def post(self, request: Request) -> Response:
        """Refresh the shares of a key.

        The quorum and the public key stay the same. Without a room, this vertex invites its peers. With one, all
        parties call at the same time. The response comes before the old shares are erased.
        """
        fields = valid(named.RefreshSerializer, request.data)
        refresh, action = named.RefreshSerializer.to_request(fields), f"{self.scheme}.refresh"
        preference = preference_in(request, awaits_people=True)

        def start_in_room(operation: Operation, deadline: datetime) -> None:
            with self.participant(Room.from_fields(fields, deadline), operation) as party:
                start_refresh(party, refresh)

        def invite_peers(operation: Operation, deadline: datetime) -> None:
            share = share_of_user(user=user_in(request), key_id=fields["key_id"], scheme=self.scheme)
            check_refresh(share, refresh)
            life = timedelta(seconds=preference.seconds)  # it expires with a waiting call
            caller = Requester(
                operation.caller, operation, life, fields.get("reason") or "", principal_in(request).time
            )
            requests.refresh_request(caller, share=share)

        if "room_uuid" in fields:
            return with_reshare_link(perform_call(request, action=action, start=start_in_room, cancel=session_cancel))
        return perform_call(
            request, action=action, start=invite_peers, unfinished=progress.unfinished_error, preference=preference
        )


class NewQuorum(UserView):
    """POST /{s}/reshare"""

    @refuses(*OF_OLD_KEYS)
    @extend_schema(
        request=named.NewQuorumSerializer,
        parameters=[PREFER, IDEMPOTENCY_KEY],
        responses={200: named.ResharedAnswer, 202: _ASKED},
    )
    def post(self, request: Request) -> Response:
        """Change a key's quorum.

        This vertex invites its peers, and the operators of each vertex approve once.

        The response is 202. Poll the operation, which ends when the new quorum can sign. After that, a retry with the
        same `Idempotency-Key` returns the result too.
        """
        fields = valid(named.NewQuorumSerializer, request.data)

        def start(operation: Operation, deadline: datetime) -> None:
            share = share_of_user(user=user_in(request), key_id=fields["key_id"], scheme=self.scheme)
            check_expected_key(share, fields.get("expected_pubkey"), fields.get("old_threshold"))
            requests.reshare_request(
                requester(request, operation, fields.get("reason")),
                share=share,
                parties=fields["parties"],
                new_threshold=fields["new_threshold"],
                absent=fields["absent"],
                callers=fields.get("callers"),
            )

        return accepted(request, f"{self.scheme}.new-quorum", start)


class Moves(move_views.Moves):
    """GET, POST /moves"""

    @refuses(*OF_OLD_KEYS, "not_ready")
    @extend_schema(
        request=named.MoveSerializer,
        parameters=[PREFER, IDEMPOTENCY_KEY],
        responses={
            200: PolymorphicProxySerializer("MoveOrMoved", [MoveAnswer, named.MovedAnswer], None),
            202: _ASKED,
        },
    )
    def post(self, request: Request) -> Response:
        """Change the quorum of many keys with one approval.

        With `from` and `to`, this vertex invites its peers and reshares the keys. With `keys`, send the request to each
        vertex, and then reshare each key in a room.
        """
        fields = valid(named.MoveSerializer, request.data)
        if "keys" in fields:
            return self.with_rooms(request, fields)

        def start(operation: Operation, deadline: datetime) -> None:
            requests.replacement_request(
                requester(request, operation, fields.get("reason")),
                shares=named_shares(request, fields.get("key_ids", [])),
                every="key_ids" not in fields,
                leaving=fields["from"],
                joining=fields["to"],
                absent=fields["absent"],
                callers=fields.get("callers"),
            )

        return accepted(request, "move", start)


class ContinueMove(ApiView):
    """POST /moves/{id}/continue"""

    @refuses("not_found", "already_voted", "bad_n_and_t_params", "you_have_to_be_admin")
    @extend_schema(request=named.ContinueSerializer, responses={200: MoveAnswer})
    def post(self, request: Request, move_id: str) -> Response:
        """Take over coordination of a move.

        Any party of the old quorum can do this if the initiator is gone, or to continue without leaving vertices.
        Existing approvals stay valid.
        """
        check_user_or_operator(request)
        move, fields = move_views.find_move(request, move_id), valid(named.ContinueSerializer, request.data)
        orders.plan_continue(plan_id=move.id, actor=principal_in(request).actor, **fields)
        return Response(move_detail(move))
