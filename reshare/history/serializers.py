"""The account of a reshare in API responses."""

from typing import Any

from rest_framework import serializers

from keys.serializers import help_texts
from keys.serializers.answer_fields import Hex, KeygenId
from reshare.history.timeline import Step
from reshare.proofs.conduct import ErasureCause, OldShare, Vote
from vertex.openapi import with_values


class ErasureFactAnswer(serializers.Serializer[Any]):
    state = serializers.CharField(
        help_text=with_values(
            "Progress of this part of the erasure.",
            done="The holder's vertex has verified it.",
            reported="Not verified. For memory, it is inferred from the workers' database connections, as with Vault. "
            "For snapshots, the holder has declared that no earlier copy of its keystore exists.",
            pending="Waiting for the workers' replacement, or for the next root key rotation.",
            not_covered="Neither a TPM nor a declaration covers the share, or its erasure has no record of this.",
        )
    )
    time = serializers.DateTimeField(allow_null=True, help_text="When it was `done` or `reported`. Otherwise null.")


class ErasureAnswer(serializers.Serializer[Any]):
    gid = Hex(32, help_text=help_texts.GID)
    keygen_id = KeygenId(help_text=help_texts.KEYGEN_ID)
    is_claim = serializers.BooleanField(help_text="True for a peer's signed claim, which this vertex can't check.")
    memory = ErasureFactAnswer(help_text="Whether the share is cleared from the memory of its workers.")
    snapshots = ErasureFactAnswer(help_text="Whether it is unreadable in earlier snapshots of that vertex's disk.")


class OldHolderAnswer(serializers.Serializer[Any]):
    keygen_id = KeygenId(help_text=help_texts.KEYGEN_ID)
    position = serializers.ChoiceField(
        choices=list(map(str, Vote)),
        help_text=with_values(
            "How the holder voted.",
            none="This vertex has received no vote.",
            confirmed="Its operators or its policy confirmed.",
            rejected="An operator rejected.",
            aborted="Its vertex voted against without a decision, as after a timeout.",
            followed="It gave up its share without confirming.",
            disputed="Its votes contradict each other, or may be forged.",
        ),
    )
    decided_by = serializers.CharField(
        allow_null=True, help_text="Who decided on that vote, such as `two operators` or `its policy`, if known."
    )
    old_share = serializers.ChoiceField(
        choices=list(map(str, OldShare)),
        help_text=with_values(
            "What happened to the holder's old share.",
            pending="In use until the vote has a result.",
            due="Must be erased, because enough holders have confirmed.",
            erased="The holder has signed a receipt for its erasure.",
            copy_erased="A copy restored from a backup is erased, but the original may still exist.",
            absent="Its data key was missing when it had to be erased, so it may still exist.",
            kept="The reshare ended without erasing it.",
            lost="Operators have recorded it as lost.",
            stolen="Operators have recorded it as stolen.",
            refused="Operators have recorded that the holder refuses to erase it.",
            disputed="The erasure receipt may be forged.",
        ),
    )
    erasure_cause = serializers.ChoiceField(
        choices=list(map(str, ErasureCause)),
        allow_null=True,
        help_text=with_values(
            "Why the share was erased, or null if it wasn't.",
            confirmed="The holder confirmed the deletion.",
            outvoted="It voted against, but enough others confirmed.",
            ordered="Its operators ordered the erasure after it had voted against.",
            followed="It followed the other holders without confirming.",
            unknown="The receipts don't show why.",
        ),
    )
    has_copies = serializers.BooleanField(help_text="Whether the ledger lists a backup or another copy of the share.")
    erasure = ErasureAnswer(
        allow_null=True,
        help_text="Whether the share is also gone from memory and snapshots. Null if it is not erased, or the holder "
        "has not reported.",
    )


class OwnDecisionAnswer(serializers.Serializer[Any]):
    about = serializers.CharField(
        help_text=with_values(
            "What was decided.",
            deletion="The deletion of this vertex's old share.",
            move="The quorum change that this reshare belongs to.",
            request="A quorum change of the same shares, from which this vertex was absent.",
            waiver="Going ahead without a new holder's proof. Only in `waivers`.",
        )
    )
    approved = serializers.BooleanField(help_text="False for a rejection.")
    time = serializers.DateTimeField(help_text="When it was decided.")
    proposed_by = serializers.CharField(allow_null=True, help_text="The first operator, if there were two.")
    proposed_reason = serializers.CharField(
        allow_null=True, allow_blank=True, help_text="The first operator's reason. Null for API users."
    )
    decided_by = serializers.CharField(help_text="Who approved or rejected. `system` stands for the key's policy.")
    reason = serializers.CharField(
        allow_null=True, allow_blank=True, help_text="The last reason that was given. Null for API users."
    )


class WaiverAnswer(serializers.Serializer[Any]):
    keygen_id = KeygenId(help_text="The new holder whose proof was waived.")
    status = serializers.CharField(help_text="Its `status` in `new_holders` at that time.")
    time = serializers.DateTimeField(help_text="When the waiver was given.")
    decision = OwnDecisionAnswer(allow_null=True, help_text="Who gave it and why. Null if only the event log has that.")


class TimelineEntryAnswer(serializers.Serializer[Any]):
    time = serializers.DateTimeField(help_text="When this vertex learned of the step.")
    step = serializers.ChoiceField(
        choices=list(map(str, Step)),
        help_text=with_values(
            "What happened.",
            started="The reshare began.",
            failed="A party could not store its new share.",
            pending="All new shares are stored, and the deletions await confirmation.",
            waived="This vertex's operators waived a new holder's proof.",
            confirmed="A holder confirmed the deletion.",
            rejected="A holder's operator rejected it.",
            aborted="A holder voted against without a decision.",
            disputed="A holder's receipts contradict each other, or may be forged.",
            erased="A holder signed a receipt for its old share's erasure. `old_share` has the result.",
            completed="The new shares can sign.",
            cancelled="Too many holders voted against.",
            lost="All remaining shares were written off as lost, stolen or refused.",
            memory_cleared="This vertex's old share is gone from its workers' memory.",
            snapshots_unreadable="It is unreadable in earlier disk snapshots.",
            uncopied="Its operators have declared that no copy of the keystore contains it.",
        ),
    )
    keygen_id = KeygenId(
        allow_null=True, help_text="The party that took the step, or was waived. Null for the reshare as a whole."
    )
