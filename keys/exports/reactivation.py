"""The decision of operators that a restored share may sign again."""

from collections.abc import Mapping
from typing import Any

from audit import services as audit
from audit.models import Decision
from audit.services import DecisionKind, Question
from keys.models import KeyShare
from keys.policies.content import content_of
from keys.shares import bans
from keys.signals import restored_share_agreed
from mpc.identity import encode_keygen_id
from vertex.errors import ApiError

KIND = "let_act"


def statement_of(share: KeyShare) -> dict[str, Any]:
    """Return the facts about a restored share that operators see when they decide whether it may sign again."""
    return {
        "decision": KIND,
        "key_id": str(share.id),
        "gid": bytes(share.gid or b"").hex(),
        "public_key": bytes(share.public_key or b"").hex(),
        "policy": content_of(share.policy) if share.policy is not None else None,
        "bans_known_until": share.backed_up_at.isoformat() if share.backed_up_at else None,
        "banned": [encode_keygen_id(bytes(pair.peer)) for pair in bans.open_bans(share)],
    }


def pending_reactivation(share: KeyShare) -> dict[str, Any] | None:
    """Return what API and console show about a restored share that is suspended, or None for any other share."""
    if share.suspended != KeyShare.RESTORED:
        return None
    proposal = audit.open_proposal(kind=KIND, subject=str(share.id))
    return {
        "bans_known_until": share.backed_up_at,
        "statement_hash": audit.statement_hash(statement_of(share)).hex(),
        "proposed_by": proposal.proposed_by if proposal is not None else None,
    }


class LetAct(DecisionKind):
    """The decision that a restored share may sign and take part in reshares again."""

    name = KIND
    title = "Let this share act"
    meaning = (
        "The share can sign and take part in reshares again, and sets up new pairwise secrets with every holder "
        "that is not banned here. Approve only if its old vertex is permanently gone, no reshare of this key "
        "was in progress there, and you know of no ban that is missing here. A holder banned after the backup was "
        "taken would get another guess at this vertex's secrets."
    )
    done = "Approved: the suspension is being lifted."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        share = bans.lock_share(subject)
        if share.suspended != KeyShare.RESTORED:
            raise ApiError("bad_request_params", "this share was not restored, or is no longer suspended")
        return Question(statement_of(share), user_id=share.user_id, involved=audit.owner_actors(share.user.owner_name))

    def carry_out(self, decision: Decision) -> None:
        share = bans.lock_share(decision.subject)
        restored_share_agreed.send(sender=KeyShare, share=share, decision=decision)
