"""Requests and answers of the ledger's routes."""

from typing import Any

from rest_framework import serializers

from keys.serializers import help_texts
from keys.serializers.answer_fields import Hex, KeygenId
from keys.serializers.people import DecisionSerializer
from keys.validation.fields import StrictBooleanField, StrictCharField, StrictDictField, StrictListField
from keys.validation.unknown_fields import RequestSerializer
from reshare.history.serializers import ErasureAnswer
from reshare.ledger.files import FORMAT, MAX_ENTRIES
from vertex.openapi import with_values


class HoldingAnswer(serializers.Serializer[Any]):
    holding_id = serializers.UUIDField(help_text="ID of the ledger entry.")
    keygen_id = KeygenId(help_text=help_texts.KEYGEN_ID)
    holder = serializers.CharField(allow_null=True, help_text="The name of the party's vertex, if it is verified.")
    reported_holder = serializers.CharField(
        allow_null=True, help_text="The holder's unverified name according to `reported_by`, if `holder` is null."
    )
    reported_by = serializers.CharField(
        allow_null=True, help_text="The peer that named this holder as absent from a move, if any."
    )
    possible_holders = serializers.DictField(
        child=serializers.CharField(allow_null=True),
        required=False,
        help_text="For an import whose importer is unknown: the names of the parties that may have it, by keygen id.",
    )
    here = serializers.BooleanField(help_text="Whether this vertex is the holder.")
    kind = serializers.CharField(
        help_text=with_values(
            "What the holder has.",
            share="A share, usually one that a reshare has replaced.",
            parked="A new share of a reshare that is open, aborted or superseded.",
            backup="Backups of one share.",
            automatic="The file that a vertex keeps of its share in its backup directory.",
            restored="A share restored from this holder's backup.",
            export="The whole private key, received in an export.",
            stolen="A thief's copy of this holder's share. It stays listed for ever.",
            **{"import": "The whole private key, which it imported."},
        )
    )
    count = serializers.IntegerField(help_text="The number of copies that were made.")
    disputed = serializers.BooleanField(help_text="Whether a statement about it was signed, but not by its vertex.")
    key_absent = serializers.BooleanField(
        help_text="Whether the share's data key was missing when its vertex had to erase it. Such a share counts "
        "until that vertex's operators state its destruction."
    )
    since = serializers.DateTimeField(help_text="When the entry began to count.")
    lost_at = serializers.DateTimeField(allow_null=True, help_text="When operators recorded its vertex as lost.")
    stolen_at = serializers.DateTimeField(allow_null=True, help_text="When operators recorded it as stolen.")
    refused_at = serializers.DateTimeField(
        allow_null=True, help_text="When operators recorded that its holder refuses to erase it."
    )


class RemainsAnswer(serializers.Serializer[Any]):
    gid = Hex(32, help_text=help_texts.GID)
    generation = serializers.IntegerField(
        allow_null=True, help_text="Generation number, or null if this vertex had no share of it."
    )
    state = serializers.CharField(
        help_text=with_values(
            "State of the generation.",
            old="Replaced by a reshare.",
            parked="Created by a reshare that hangs, or was aborted or superseded.",
            present="Currently in use.",
            waiting="Created by a reshare that is in progress.",
        )
    )
    threshold = serializers.IntegerField(help_text=help_texts.THRESHOLD)
    parties = serializers.IntegerField(help_text="Number of distinct parties whose share remains or has a copy.")
    holdings = HoldingAnswer(many=True, help_text="The generation's remaining shares and copies.")


class LedgerCustodianAnswer(serializers.Serializer[Any]):
    fingerprint = serializers.CharField(help_text="Fingerprint of the custodian's public key.")
    keygen_id = KeygenId(
        allow_null=True, help_text="The party declared as the custodian's owner, or null for an outside custodian."
    )
    holder = serializers.CharField(allow_null=True, help_text="The name of that party's vertex, if it is verified.")
    has_left = serializers.BooleanField(help_text="Whether that party has left the key's quorum.")
    drilled = serializers.BooleanField(
        help_text="Whether the custodian has tested their key on the kit within a year. This is only a claim until "
        "the kit `protects`."
    )
    drilled_on = serializers.DateField(allow_null=True, help_text="Date of the latest drill, however old, if known.")
    drill_age = serializers.IntegerField(allow_null=True, help_text="Days since `drilled_on`.")


class LedgerKitAnswer(serializers.Serializer[Any]):
    kit_id = Hex(32, help_text="ID of the recovery kit.")
    since = serializers.DateTimeField(help_text="When the kit entered the ledger.")
    threshold = serializers.IntegerField(help_text="Number of custodians needed to open the kit.")
    protects = serializers.BooleanField(help_text="Whether `threshold` custodians have drilled within a year.")
    lapses_on = serializers.DateField(
        allow_null=True,
        help_text="When `protects` ends without new drills. Null if the kit has never protected the key.",
    )
    is_lapsing = serializers.BooleanField(help_text="Whether `lapses_on` has passed or is within 30 days.")
    custodians = LedgerCustodianAnswer(many=True, help_text="The kit's custodians and their drills.")


class SurvivalAnswer(serializers.Serializer[Any]):
    parties = serializers.IntegerField(help_text="Number of vertices that hold the key.")
    by_shares = serializers.IntegerField(
        help_text="How many more vertices can be lost, in the worst case, while enough shares remain to sign."
    )
    backups = serializers.IntegerField(help_text="Number of parties whose current share has a backup.")
    by_kit = serializers.BooleanField(help_text="Whether a drilled recovery kit protects the key.")
    lost_vertices = serializers.IntegerField(help_text="Like `by_shares`, but also counting backups and a drilled kit.")
    recorded_lost = serializers.IntegerField(
        help_text="Number of the key's vertices that operators have recorded as lost."
    )
    missing = serializers.IntegerField(
        help_text="Number of the key's vertices, besides those in `recorded_lost`, that report their current "
        "share as missing. It includes this vertex. Such a share is not erased, but the key can't rely on it."
    )
    condition = serializers.CharField(
        help_text=with_values(
            "What the key can do now.",
            works="It can sign and reshare.",
            needs_reshare="It can sign only after a reshare, because an ECDSA share was restored.",
            signs_only="It can sign, but too few parties are left to reshare.",
            needs_recovery="It can't sign until it is recovered from backups or a kit.",
            lost="Too few shares and backups remain, and it has no drilled kit.",
        )
    )
    after_next_loss = serializers.CharField(help_text="The worst `condition` after the loss of one more vertex.")


class HolderSerializer(DecisionSerializer):
    holder = StrictCharField(max_length=100, help_text="A peer's name, or the keygen id of one party.")


class UncopiedSerializer(DecisionSerializer):
    before = StrictCharField(
        max_length=64,
        help_text="A past time, such as `2026-01-31T14:05`, or the start of a day. UTC, unless it has an offset.",
    )


class KeystoreCopiesAnswer(serializers.Serializer[Any]):
    keygen_id = KeygenId(help_text=help_texts.KEYGEN_ID)
    holder = serializers.CharField(allow_null=True, help_text="The name of the party's vertex, if it is verified.")
    here = serializers.BooleanField(help_text="Whether this vertex is the holder.")
    shares = serializers.IntegerField(help_text="Number of its erased shares that could help to sign.")
    last_erased_at = serializers.DateTimeField(help_text="When it erased the last of them.")


class DrillsSerializer(RequestSerializer):
    drills = StrictCharField(help_text="The text of the custodians' drills.")


class KeyLedgerAnswer(serializers.Serializer[Any]):
    key_id = serializers.UUIDField(help_text="ID of this vertex's current or last share.")
    name = serializers.CharField(help_text="Name of the key.")
    public_key = Hex(allow_null=True, help_text=help_texts.PUBLIC_KEY)
    could_sign = serializers.BooleanField(
        help_text="Whether the listed shares, copies or kits are enough to reconstruct the private key."
    )
    old_quorum = serializers.BooleanField(
        help_text="Whether the remains of an old or parked generation are enough for that."
    )
    whole_key = serializers.BooleanField(help_text="Whether an exported or imported private key may still exist.")
    since = serializers.DateTimeField(allow_null=True, help_text="Time of the oldest entry, or null if there is none.")
    generations = RemainsAnswer(many=True, help_text="The remaining shares and copies, by generation.")
    kits = LedgerKitAnswer(many=True, help_text="The key's recovery kits, which stay listed forever.")
    keystore_copies = KeystoreCopiesAnswer(
        many=True,
        help_text="The holders whose erased shares may survive in copies of their keystores. It is empty unless those "
        "shares could sign, alone or with the remains in `generations`. They raise no alarm, and don't count towards "
        "`old_quorum`.",
    )
    survives = SurvivalAnswer(
        allow_null=True,
        help_text="Which further losses the key would survive, or null if this vertex has no current share.",
    )
    erasures = ErasureAnswer(many=True, required=False, help_text="The erased shares. `GET /ledger` omits them.")
    erasures_truncated = serializers.BooleanField(
        required=False, help_text="Whether `erasures` omits older generations."
    )


class LedgerAnswer(serializers.Serializer[Any]):
    results = KeyLedgerAnswer(many=True, help_text=help_texts.PAGE)
    next = serializers.CharField(allow_null=True, help_text=help_texts.NEXT)


class ReceiptsFileAnswer(serializers.Serializer[Any]):
    format = serializers.CharField(help_text=f"The file format, `{FORMAT}`.")
    is_whole = serializers.BooleanField(
        help_text="False if not all entries fit into the file. In that case, exchange files again."
    )
    entries = serializers.ListField(
        child=serializers.DictField(),
        help_text="Signed receipts, declarations and kit certificates. Pass them on unchanged.",
    )


class ReceiptsFileSerializer(RequestSerializer):
    """The answer of another vertex to `GET /keys/{key_id}/ledger/receipts`."""

    format = StrictCharField(max_length=100, help_text=f"The file format, `{FORMAT}`.")
    is_whole = StrictBooleanField(
        required=False, help_text="False if not all entries fit into the file. In that case, exchange files again."
    )
    entries = StrictListField(
        child=StrictDictField(),
        max_length=MAX_ENTRIES,
        help_text="Signed receipts, declarations and kit certificates. Pass them on unchanged.",
    )
