"""Requests and answers of decisions, and of the emergency stop."""

from typing import Any

from rest_framework import serializers

from audit.models import Decision
from audit.services.decisions import DECISION_KINDS
from keys.serializers.answer_fields import Hex, PartyNames
from keys.serializers.effects import Described
from keys.validation.fields import PageSerializer, StrictCharField, StrictChoiceField
from keys.validation.unknown_fields import RequestSerializer


class ReasonSerializer(RequestSerializer):
    reason = StrictCharField(required=False, allow_blank=True, max_length=1000, default="")


class DecisionPageSerializer(PageSerializer):
    state = StrictChoiceField(Decision.State.values, required=False, help_text="Those that wait are `proposed`.")
    kind = StrictCharField(required=False, help_text="One of the kinds in docs/reference/decisions.md.")

    def validate_kind(self, kind: str) -> str:
        if kind not in DECISION_KINDS:
            raise serializers.ValidationError(f"Must be one of: {', '.join(sorted(DECISION_KINDS))}.")
        return kind


class DecisionDetailAnswer(Described):
    decision_id = serializers.UUIDField()
    kind = serializers.CharField(help_text="One of the kinds in docs/reference/decisions.md.")
    subject = serializers.CharField()
    statement = serializers.DictField(help_text="The facts that operators see when they decide.")
    statement_hash = Hex(32)
    party_names = PartyNames()
    ledger_warnings = serializers.ListField(
        child=serializers.CharField(), required=False, help_text="The old shares that could remain after this change."
    )
    restore_warning = serializers.CharField(required=False, help_text="If it may have ended in a lost period.")
    state = serializers.ChoiceField(choices=Decision.State.choices)
    asked_by = serializers.CharField()
    proposed_by = serializers.CharField(allow_null=True)
    decided_by = serializers.CharField(allow_null=True)
    decided_at = serializers.DateTimeField(allow_null=True)
    created_at = serializers.DateTimeField()


class WaitingDeletionAnswer(serializers.Serializer[Any]):
    rid = Hex(32)
    key_id = serializers.UUIDField(help_text="The old share.")
    statement = serializers.DictField()
    statement_hash = Hex(32)
    asked_by = serializers.CharField()
    ready_at = serializers.DateTimeField()


class DecisionListAnswer(serializers.Serializer[Any]):
    results = DecisionDetailAnswer(many=True)
    next = serializers.CharField(allow_null=True)
    waiting_deletions = WaitingDeletionAnswer(
        many=True, help_text="The oldest 100 old shares that wait for `POST /reshares/{rid}/confirm-deletion`."
    )


class LostPeriodAnswer(serializers.Serializer[Any]):
    """A period whose changes a restore of the database has lost."""

    since = serializers.DateTimeField(help_text="The time of the last event that was kept.")
    until = serializers.DateTimeField(help_text="The time of the last event that is known to be lost.")
    found_at = serializers.DateTimeField(help_text="Changes up to this time may be lost too.")


class StopAnswer(serializers.Serializer[Any]):
    stopped = serializers.BooleanField()
    stopped_by = serializers.CharField(allow_null=True)
    stopped_at = serializers.DateTimeField(allow_null=True)
    reason = serializers.CharField(allow_null=True)
    lost_periods = LostPeriodAnswer(many=True, required=False, help_text="Those of recent restores, if there are any.")
