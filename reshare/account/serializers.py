"""The account of a reshare in API responses."""

from typing import Any

from rest_framework import serializers

from keys.serializers.answer_fields import Hex, KeygenId
from reshare.account.holders import ErasureCause, OldShare, Vote
from reshare.account.timeline import Step


class ErasureFactAnswer(serializers.Serializer[Any]):
    state = serializers.CharField(
        help_text="One of done, reported (done, but the vertex could not check it), pending, and not_covered."
    )
    time = serializers.DateTimeField(allow_null=True, help_text="Set if the state is done or reported.")


class ErasureAnswer(serializers.Serializer[Any]):
    gid = Hex(32)
    keygen_id = KeygenId()
    is_claim = serializers.BooleanField(help_text="True for a peer's signed claim, which this vertex can't check.")
    memory = ErasureFactAnswer(help_text="Whether the share is cleared from the memory of its vertex.")
    snapshots = ErasureFactAnswer(help_text="Whether it is unreadable in earlier snapshots of that vertex's disk.")


class OldHolderAnswer(serializers.Serializer[Any]):
    keygen_id = KeygenId()
    position = serializers.ChoiceField(
        choices=list(map(str, Vote)),
        help_text="How the holder voted. `none`: this vertex has received no vote. `confirmed`: its operators or its "
        "policy confirmed. `rejected`: an operator rejected. `aborted`: its vertex voted against without a decision, "
        "as after a timeout. `followed`: it gave up its share without confirming. `disputed`: its votes contradict "
        "each other, or may be forged.",
    )
    decided_by = serializers.CharField(
        allow_null=True, help_text="Who decided on that vote, such as `two operators` or `its policy`, if known."
    )
    old_share = serializers.ChoiceField(
        choices=list(map(str, OldShare)),
        help_text="`pending`: in use until the vote has a result. `due`: must be erased. `kept`: the reshare ended "
        "without erasing it. `lost`: recorded as lost. `disputed`: the receipt of its erasure may be forged. "
        "`copy_erased`: a copy that was restored from a backup is erased, but the original may still exist.",
    )
    erasure_cause = serializers.ChoiceField(
        choices=list(map(str, ErasureCause)),
        allow_null=True,
        help_text="Why the share was erased. `ordered`: its operators ordered that after it had voted against.",
    )
    has_copies = serializers.BooleanField(help_text="Whether the ledger lists a backup or another copy of the share.")
    erasure = ErasureAnswer(allow_null=True, help_text="Null if the share is not erased, or no statement has arrived.")


class TimelineEntryAnswer(serializers.Serializer[Any]):
    time = serializers.DateTimeField(help_text="When this vertex learned of the step.")
    step = serializers.ChoiceField(
        choices=list(map(str, Step)),
        help_text="`pending`: all new shares are stored, and the deletions await confirmation. `completed`: the new "
        "shares can sign. `cancelled`: too many holders voted against. `failed`: a party could not store its share. "
        "`memory_cleared` and `snapshots_unreadable` are only about this vertex's old share.",
    )
    keygen_id = KeygenId(allow_null=True, help_text="The party that took the step. Null for the reshare as a whole.")
