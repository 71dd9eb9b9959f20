"""Answers about the new holders and the lost old shares of a reshare."""

from typing import Any

from rest_framework import serializers

from keys.serializers import help_texts
from keys.serializers.answer_fields import KeygenId
from vertex.openapi import with_values


class OldLossAnswer(serializers.Serializer[Any]):
    keygen_id = KeygenId(help_text=help_texts.KEYGEN_ID)
    here = serializers.BooleanField(help_text="Whether this vertex is the holder.")
    cause = serializers.CharField(
        help_text=with_values(
            "The evidence that the old share is gone.",
            missing="The holder reports its share as missing.",
            recorded="This vertex's operators have recorded the holder as lost.",
            erased="The holder has erased or deleted its share.",
        )
    )
    since = serializers.DateTimeField(allow_null=True, help_text="When the loss was reported or recorded, or null.")


class NewHolderAnswer(serializers.Serializer[Any]):
    keygen_id = KeygenId(help_text=help_texts.KEYGEN_ID)
    here = serializers.BooleanField(help_text="Whether this vertex is the holder.")
    status = serializers.CharField(
        help_text=with_values(
            "What this vertex knows about the holder's new share.",
            proved="The holder proved its share within about two minutes.",
            pair_state_missing="The holder proved its share, which counts but needs a repair once it is active. "
            "Confirmations wait until operators waive that.",
            silent="There is no recent proof. This is normal unless the holder is `unresponsive`, because the vertex "
            "asks only when it needs a proof.",
            lost="The share doesn't count. `loss` gives the reason.",
        )
    )
    loss = serializers.CharField(
        allow_null=True,
        help_text=with_values(
            "The evidence that the share is lost. Null unless `status` is `lost`.",
            missing="The holder reports its share as missing.",
            unproved="The holder has withdrawn that report, but has not proved its share since.",
            recorded="This vertex's operators have recorded the holder as lost.",
        ),
    )
    waived = serializers.BooleanField(help_text="Whether this vertex's operators have chosen not to wait for it.")
    proved_at = serializers.DateTimeField(
        allow_null=True,
        help_text="When this vertex asked for the holder's last proof. Storing the share counts as one.",
    )
    asked_since = serializers.DateTimeField(
        allow_null=True, help_text="When this vertex sent the oldest request for a proof that is still unanswered."
    )
    unresponsive = serializers.BooleanField(
        help_text="Whether the holder is silent although it was asked for a proof, or because it can't be asked."
    )
    warning = serializers.CharField(
        allow_null=True,
        help_text=with_values(
            "Why the holder couldn't sign at its last proof, if there was a reason. This delays nothing.",
            stopped="Its vertex is stopped.",
            suspended="Its share is suspended until its operators decide.",
            rules_not_attached="Its operators have not attached a policy to the share.",
        ),
    )
