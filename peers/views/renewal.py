"""/renewal: the replacement of this vertex's card and of its party in every key."""

from typing import Any

from drf_spectacular.utils import extend_schema
from rest_framework import serializers
from rest_framework.request import Request
from rest_framework.response import Response

from keys.serializers.decisions import ReasonSerializer
from keys.validation.fields import StrictBooleanField
from keys.validation.requests import valid
from keys.views.authentication import principal_in
from keys.views.base import OperatorDecision
from peers.renewal.orders import renewal_continue, renewal_prepare, renewal_switch
from peers.renewal.progress import progress
from peers.views.peers import waiting_answer
from vertex.openapi import Waiting, refuses, with_values

STATES = {
    "none": "This vertex has never renewed its identity.",
    "preparing": "A worker is making the new card.",
    "prepared": "The new card waits for the switch. Nothing uses it yet.",
    "switching": "Operators have approved, and a worker is about to switch.",
    "moving": "The vertex uses the new card, and waits for `peers` or `keys`.",
    "retiring": "All keys have new parties. The old parties are kept until no other holder needs their receipts.",
    "done": "The old card and the old parties are destroyed.",
}
STATE_NAMES = list(STATES)
KEY_STAGES = {
    "peers": "The holders in `waits_for` have not accepted the new card, or are suspended here.",
    "busy": "The key is in another reshare, or its share can't be used.",
    "due": "The vertex requests the move within a minute, unless it is stopped.",
    "moving": "The move `move_id` waits for operators, or is running.",
    "stopped": "The key's move has ended without it, or can't be requested. `POST /renewal/continue` requests another.",
    "room": "A holder is no peer, or has several shares. Replace this vertex's party in a room.",
}


class SwitchSerializer(ReasonSerializer):
    was_stolen = StrictBooleanField(
        help_text="Whether somebody may have copied this vertex's shares. If so, the ledger lists them as stolen."
    )


class RemainingKeyAnswer(serializers.Serializer[Any]):
    key_id = serializers.UUIDField(source="share.id", help_text="The id of the old party's share.")
    name = serializers.CharField(source="share.title", help_text="The key's name.")
    public_key = serializers.CharField(help_text="The key's public key (hex).")
    stage = serializers.ChoiceField(list(KEY_STAGES), help_text=with_values("What the key waits for.", **KEY_STAGES))
    waits_for = serializers.ListField(child=serializers.CharField(), help_text="The peers that hold it up.")
    move_id = serializers.UUIDField(allow_null=True, help_text="The move that concerns the key, if there is one.")
    reason = serializers.CharField(help_text="Why the key is `busy` or `stopped`, if that is known.")


class RenewalAnswer(serializers.Serializer[Any]):
    state = serializers.ChoiceField(STATE_NAMES, help_text=with_values("How far the last renewal is.", **STATES))
    card = serializers.CharField(allow_null=True, help_text="The new card, for the peers' operators.")
    digits = serializers.CharField(allow_null=True, help_text="The new card's 30-digit fingerprint.")
    public_key = serializers.CharField(allow_null=True, help_text="The new ES256 public key (PEM), for rule servers.")
    decision_id = serializers.UUIDField(allow_null=True, help_text="The open decision about the switch.")
    was_stolen = serializers.BooleanField(help_text="Whether operators have stated that shares may have been copied.")
    switched_at = serializers.DateTimeField(allow_null=True, help_text="The time of the switch.")
    peers = serializers.ListField(
        child=serializers.CharField(), help_text="The peers that have not responded to the new card yet."
    )
    keys = RemainingKeyAnswer(many=True, help_text="The keys in which this vertex still has an old party.")
    old_parties = serializers.IntegerField(help_text="Number of replaced parties whose identity keys still exist.")


def _shown() -> Response:
    return Response(RenewalAnswer(progress()).data)


class RenewalView(OperatorDecision):
    """GET, POST /renewal"""

    @extend_schema(responses=RenewalAnswer)
    def get(self, request: Request) -> Response:
        """Get the progress of this vertex's identity renewal."""
        return _shown()

    @refuses("not_ready")
    @extend_schema(request=None, responses={200: RenewalAnswer})
    def post(self, request: Request) -> Response:
        """Prepare a new card for this vertex. Nothing uses it before the switch.

        A card lasts seven days, or until a secret is changed or an operator is disabled. Then prepare another."""
        renewal_prepare(actor=principal_in(request).actor)
        return _shown()


class Switch(OperatorDecision):
    """POST /renewal/switch"""

    @refuses("already_voted", "not_ready", "policy_validation_failed")
    @extend_schema(request=SwitchSerializer, responses={200: RenewalAnswer, 202: Waiting()})
    def post(self, request: Request) -> Response:
        """Switch to the prepared card. With this call you state that all other secrets are changed, and that the rule
        servers have the new public key. Each peer is then unreachable until it accepts the card."""
        waiting = renewal_switch(actor=principal_in(request).actor, **valid(SwitchSerializer, request.data))
        return _shown() if waiting is None else waiting_answer(waiting)


class Continue(OperatorDecision):
    """POST /renewal/continue"""

    @refuses("already_voted")
    @extend_schema(request=None, responses={200: RenewalAnswer})
    def post(self, request: Request) -> Response:
        """Request new moves for a renewal's stopped keys."""
        renewal_continue(actor=principal_in(request).actor)
        return _shown()
