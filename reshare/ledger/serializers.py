"""Requests and answers of the ledger's routes."""

from typing import Any

from rest_framework import serializers

from audit.models import Holding
from keys.serializers.answer_fields import Hex, KeygenId
from keys.serializers.people import DecisionSerializer
from keys.validation.fields import StrictBooleanField, StrictCharField, StrictDictField, StrictListField
from keys.validation.unknown_fields import RequestSerializer
from reshare.account.serializers import ErasureAnswer
from reshare.ledger.files import FORMAT, MAX_ENTRIES
from reshare.ledger.survival import Condition


class HoldingAnswer(serializers.Serializer[Any]):
    holding_id = serializers.UUIDField()
    keygen_id = KeygenId()
    holder = serializers.CharField(allow_null=True, help_text="The name of the party's vertex, if it is verified.")
    reported_holder = serializers.CharField(allow_null=True, help_text="Otherwise its name as `reported_by` claims it.")
    reported_by = serializers.CharField(allow_null=True, help_text="The peer that has asked for a move without it.")
    possible_holders = serializers.DictField(
        child=serializers.CharField(allow_null=True),
        required=False,
        help_text="For an import whose importer is unknown: the names of the parties that may have it, by keygen id.",
    )
    here = serializers.BooleanField()
    kind = serializers.CharField(help_text=f"One of {', '.join(Holding.Kind.values)}.")
    count = serializers.IntegerField(help_text="The number of copies that were made.")
    disputed = serializers.BooleanField(help_text="Whether a statement about it was signed, but not by its vertex.")
    since = serializers.DateTimeField()
    lost_at = serializers.DateTimeField(allow_null=True, help_text="When operators recorded its vertex as lost.")


class RemainsAnswer(serializers.Serializer[Any]):
    gid = Hex(32)
    generation = serializers.IntegerField(allow_null=True, help_text="Null if this vertex had no share of it.")
    state = serializers.CharField(help_text="One of old, parked, present, and waiting (for an open reshare).")
    threshold = serializers.IntegerField()
    parties = serializers.IntegerField(help_text="The distinct parties whose share remains or has a copy.")
    holdings = HoldingAnswer(many=True)


class LedgerCustodianAnswer(serializers.Serializer[Any]):
    fingerprint = serializers.CharField()
    keygen_id = KeygenId(allow_null=True, help_text="The party that is declared as its owner. Null for one outside.")
    holder = serializers.CharField(allow_null=True, help_text="The name of that party's vertex, if it is verified.")
    has_left = serializers.BooleanField()
    drilled = serializers.BooleanField(help_text="Within a year. This is only a claim until the kit `protects`.")
    drilled_on = serializers.DateField(allow_null=True, help_text="The day of the newest drill, also of an older one.")
    drill_age = serializers.IntegerField(allow_null=True, help_text="The days since then.")


class LedgerKitAnswer(serializers.Serializer[Any]):
    kit_id = Hex(32)
    since = serializers.DateTimeField()
    threshold = serializers.IntegerField()
    protects = serializers.BooleanField(help_text="Whether `threshold` custodians have drilled within a year.")
    lapses_on = serializers.DateField(allow_null=True, help_text="When it stops protecting. Null if it never has.")
    is_lapsing = serializers.BooleanField(help_text="Whether that day has come, or comes within 30 days.")
    custodians = LedgerCustodianAnswer(many=True)


class SurvivalAnswer(serializers.Serializer[Any]):
    parties = serializers.IntegerField()
    by_shares = serializers.IntegerField(
        help_text="The further vertices that the key may lose, and still has t shares."
    )
    backups = serializers.IntegerField(help_text="The parties whose present share has a backup.")
    by_kit = serializers.BooleanField(help_text="Whether a kit protects the key.")
    lost_vertices = serializers.IntegerField(help_text="The key survives the loss of any so many further vertices.")
    recorded_lost = serializers.IntegerField(help_text="The vertices that operators have recorded as lost.")
    condition = serializers.CharField(help_text=f"One of {', '.join(Condition)}.")
    after_next_loss = serializers.CharField(help_text="The worst `condition` after the loss of one more vertex.")


class HolderSerializer(DecisionSerializer):
    holder = StrictCharField(max_length=100, help_text="A peer's name, or the keygen id of one party.")


class DrillsSerializer(RequestSerializer):
    drills = StrictCharField(help_text="The text of the custodians' drills.")


class KeyLedgerAnswer(serializers.Serializer[Any]):
    key_id = serializers.UUIDField(help_text="This vertex's present or last share.")
    name = serializers.CharField()
    public_key = Hex(allow_null=True)
    could_sign = serializers.BooleanField(help_text="Whether the listed holdings or kits give the private key.")
    old_quorum = serializers.BooleanField(help_text="Whether those of an old or parked generation do.")
    whole_key = serializers.BooleanField(help_text="Whether an exported or imported key still counts.")
    since = serializers.DateTimeField(allow_null=True)
    generations = RemainsAnswer(many=True)
    kits = LedgerKitAnswer(many=True)
    survives = SurvivalAnswer(allow_null=True)
    erasures = ErasureAnswer(many=True, required=False, help_text="The erased shares. `GET /ledger` omits them.")
    erasures_truncated = serializers.BooleanField(required=False, help_text="Whether older generations are left out.")


class LedgerAnswer(serializers.Serializer[Any]):
    results = KeyLedgerAnswer(many=True)
    next = serializers.CharField(allow_null=True)


class ReceiptsFileAnswer(serializers.Serializer[Any]):
    format = serializers.CharField(help_text=FORMAT)
    is_whole = serializers.BooleanField(help_text="False if not all fitted, so that the exchange must be repeated.")
    entries = serializers.ListField(child=serializers.DictField())


class ReceiptsFileSerializer(RequestSerializer):
    """The answer of another vertex to `GET /keys/{key_id}/ledger/receipts`."""

    format = StrictCharField(max_length=100)
    is_whole = StrictBooleanField(required=False)
    entries = StrictListField(child=StrictDictField(), max_length=MAX_ENTRIES)
