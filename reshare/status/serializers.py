"""The situation and the risks of a reshare in API responses."""

from collections.abc import Iterable
from typing import Any

from rest_framework import serializers

from keys.serializers.answer_fields import KeygenId
from reshare.status.phases import Action, Effect, Phase
from vertex.openapi import with_values


def _listed(values: Iterable[str]) -> str:
    return ", ".join(f"`{value}`" for value in values)


class RiskAnswer(serializers.Serializer[Any]):
    kind = serializers.CharField(
        help_text=with_values(
            "The kind of risk.",
            signs_alone="One vertex gets enough shares to sign alone.",
            several_new_shares="One vertex gets several shares.",
            several_old_shares="One vertex holds several old shares, and so has several votes.",
            stranger="A joining party is not known as a peer.",
            suspended="A suspended peer takes part.",
            absent_rejoins="A vertex gets a new share, although its old share takes no part.",
            too_few_take_part="The reshare can't complete without old holders that were not in the room.",
            lower_threshold="Fewer holders are needed to sign.",
            joiners_sign="The joining vertices can sign without the others.",
            no_spare="All new holders are needed to sign.",
            unidentified="A joining party is unknown until it has stored its share.",
            absent="Some old holders were not in the room.",
        )
    )
    rank = serializers.CharField(help_text="`danger`, `caution` or `note`, for this vertex's role.")
    keygen_ids = serializers.ListField(child=KeygenId(), help_text="The parties that cause it, if any.")
    text = serializers.CharField(help_text="The risk in words for people.")


class ActionAnswer(serializers.Serializer[Any]):
    action = serializers.CharField(help_text=f"The action: {_listed(Action)}.")
    effect = serializers.CharField(help_text=f"What it does now, unless another holder acts first: {_listed(Effect)}.")
    text = serializers.CharField(help_text="That effect in words for people.")


class SituationAnswer(serializers.Serializer[Any]):
    phase = serializers.CharField(help_text=f"More detail than `state`: {_listed(Phase)}. Releases may add phases.")
    waits_for = serializers.ListField(child=KeygenId(), help_text="The parties that it waits for, if they are known.")
    needed = serializers.IntegerField(help_text="How many of `waits_for` must act.")
    since = serializers.DateTimeField(allow_null=True, help_text="When the wait began, if that is known.")
    text = serializers.CharField(help_text="The phase in words for people.")
    advice = serializers.CharField(allow_blank=True, help_text="What operators should know and do.")
    actions = ActionAnswer(many=True, help_text="The actions of this vertex's operators that can succeed now.")
    untold = serializers.ListField(
        child=KeygenId(), help_text="The old holders outside the room that haven't heard of the reshare."
    )
    carry_file_to = serializers.ListField(
        child=KeygenId(), help_text="The parties to which people must carry `GET /keys/{id}/ledger/receipts` next."
    )
