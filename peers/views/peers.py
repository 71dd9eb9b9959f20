"""/card: this vertex's card. /peers: the vertices whose cards operators have accepted."""

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework.request import Request
from rest_framework.response import Response

from audit.models import Decision
from keys.selectors import READERS
from keys.serializers.decisions import ReasonSerializer
from keys.validation.requests import valid
from keys.views.authentication import principal_in
from keys.views.base import ApiView, OperatorDecision
from peers.cards import own_card, read_card
from peers.models import Activity, Peer
from peers.remaining import Company, remaining_of
from peers.selectors import all_peers, former_cards, get_company, get_peer
from peers.services.accepting import peer_accept
from peers.services.removing import peer_remove, relay_revoked
from peers.services.suspending import peer_limit, peer_resume, peer_suspend
from peers.views.serializers import (
    AcceptPeerSerializer,
    CardAnswer,
    FormerCardAnswer,
    PeerAnswer,
    PeerDetailAnswer,
    PeerListAnswer,
    RemovePeerSerializer,
    ResumePeerSerializer,
)
from vertex.errors import ApiError
from vertex.openapi import Empty, Waiting, refuses


def _shown(peer: Company) -> dict[str, Any]:
    card, activity = read_card(peer.card), peer.activity if isinstance(peer, Peer) else Activity()
    return {
        "name": peer.name,
        "vertex_name": card.name,
        "digits": card.digits,
        "card": card.text,
        "state": peer.state,
        "created_at": peer.created_at,
        "last_contact": activity.last_contact,
        "invited": {
            "done": activity.invited_done,
            "refused": activity.invited_refused,
            "failed": activity.invited_failed,
        },
        "asked": {"done": activity.asked_done, "refused": activity.asked_refused, "failed": activity.asked_failed},
        "letters_refused": activity.letters_refused,
        "leaves_unfinished": activity.leaves_unfinished,
    }


def _changed(name: str, waiting: Decision | None) -> Response:
    """Answer 200 with the peer if the change is made, or 202 if another operator must approve it."""
    return Response(_shown(get_peer(name))) if waiting is None else waiting_answer(waiting)


def waiting_answer(waiting: Decision) -> Response:
    """Return the answer for a change that another operator must approve."""
    return Response({"decision_id": str(waiting.id)}, status=202, headers={"Location": f"/decisions/{waiting.id}"})


class OwnCardView(ApiView):
    """GET /card"""

    @extend_schema(responses=CardAnswer)
    def get(self, request: Request) -> Response:
        """Get this vertex's card. The operators of another vertex accept it to make this vertex their peer."""
        card = own_card()
        return Response({"card": card.text, "name": card.name, "digits": card.digits})


class ReadByAll(OperatorDecision):
    """A path at which operators make changes. API users and operators in every group can read it."""

    methods_of_users = ("GET",)

    def check_permissions(self, request: Request) -> None:
        principal = principal_in(request)
        if request.method not in self.methods_of_users:
            super().check_permissions(request)
        elif principal.user is None and not principal.in_groups(READERS):
            raise ApiError(
                "access_denied",
                "this token's operator doesn't belong to any group: ask to be added to one, or use a different token",
            )


class Peers(ReadByAll):
    """GET, POST /peers"""

    @extend_schema(responses=PeerListAnswer)
    def get(self, request: Request) -> Response:
        """List the peers by name, and their former cards. API users may call this too."""
        former = FormerCardAnswer(former_cards(), many=True).data
        return Response({"results": [_shown(peer) for peer in all_peers()], "former_cards": former})

    @refuses("policy_validation_failed")
    @extend_schema(request=AcceptPeerSerializer, responses={200: PeerAnswer, 202: Waiting()})
    def post(self, request: Request) -> Response:
        """Accept the card of another vertex. With this call you state that you have compared the card's digits over
        another channel. Two operators decide."""
        fields = valid(AcceptPeerSerializer, request.data)
        return _changed(fields["name"], peer_accept(**fields, actor=principal_in(request).actor))


class PeerView(ReadByAll):
    """GET, DELETE /peers/{name}"""

    @refuses("not_found")
    @extend_schema(responses=PeerDetailAnswer)
    def get(self, request: Request, name: str) -> Response:
        """Get a peer, and what it can still do.

        API users may call this too. A removed peer has a name such as `c (removed)`.
        """
        company = get_company(name)
        return Response(_shown(company) | {"remaining": remaining_of(company).to_data(principal_in(request).user)})

    @refuses("not_found")
    @extend_schema(parameters=[RemovePeerSerializer], responses={200: Empty})
    def delete(self, request: Request, name: str) -> Response:
        """Remove a peer. Its open requests, `callers` permissions and standing approvals end.

        If it still holds keys, the call fails and names them, unless you send `despite_keys=true`.
        """
        despite_keys = valid(RemovePeerSerializer, request.query_params.dict()).get("despite_keys") == "true"
        peer_remove(name=name, actor=principal_in(request).actor, despite_keys=despite_keys)
        return Response({})


class Suspend(OperatorDecision):
    """POST /peers/{name}/suspend"""

    @refuses("not_found")
    @extend_schema(request=ReasonSerializer, responses={200: PeerAnswer})
    def post(self, request: Request, name: str) -> Response:
        """Suspend a peer immediately.

        Its open requests end, and it is neither served nor invited until it is resumed.
        """
        peer_suspend(name=name, actor=principal_in(request).actor, **valid(ReasonSerializer, request.data))
        return _changed(name, None)


class Limit(OperatorDecision):
    """POST /peers/{name}/limit"""

    @refuses("not_found")
    @extend_schema(request=ReasonSerializer, responses={200: PeerAnswer})
    def post(self, request: Request, name: str) -> Response:
        """Limit a peer to exchanging receipts.

        It must have left every key. Its open requests, `callers` permissions and standing approvals end.
        """
        peer_limit(name=name, actor=principal_in(request).actor, **valid(ReasonSerializer, request.data))
        return _changed(name, None)


class RelayRevoked(OperatorDecision):
    """POST /peers/{name}/relay-revoked"""

    @refuses("not_found")
    @extend_schema(request=ReasonSerializer, responses={200: PeerAnswer})
    def post(self, request: Request, name: str) -> Response:
        """Record that a company's relay access has ended.

        This revokes nothing. Call it once the relays' operators have deleted the company's API keys.
        """
        relay_revoked(name=name, actor=principal_in(request).actor, **valid(ReasonSerializer, request.data))
        return Response(_shown(get_company(name)))


class Resume(OperatorDecision):
    """POST /peers/{name}/resume"""

    @refuses("not_found", "already_voted", "policy_validation_failed")
    @extend_schema(request=ResumePeerSerializer, responses={200: PeerAnswer, 202: Waiting()})
    def post(self, request: Request, name: str) -> Response:
        """Resume a suspended or limited peer."""
        fields = valid(ResumePeerSerializer, request.data)
        return _changed(name, peer_resume(name=name, actor=principal_in(request).actor, **fields))
