"""The decision by which operators back up a share without its API user.

The approval stores no backup, because the database's copies would keep it after the share's erasure. A worker makes the
backup when an operator downloads it.

The download enters the backup in the ledger and the vertex keeps no copy, so operators must decide again if the file
doesn't arrive. The same applies after a reshare, a refresh, or a change of policy or backup key. The key's rules still
check the `backup` action, but no `allows` permission is needed.
"""

from collections.abc import Mapping
from typing import Any

from django.conf import settings

from audit import services as audit
from audit.models import Decision
from audit.services import DecisionKind, OperatorAnswer, Question
from audit.services.people import PROPOSE, check_may
from keys.models import KeyShare
from keys.policies.approvals import SHARE_BACKUP, NotApproved, find_approval
from keys.policies.check import refusal_now
from keys.policies.content import content_of
from keys.policies.request import GuardedCall
from keys.safeguards.stopping import check_running
from keys.selectors import public_key_hex
from keys.shares.bans import lock_share
from keys.shares.permissions import require
from vertex.errors import ApiError


class ShareBackup(DecisionKind):
    """The decision that replaces the API key and the grant `allows`, for one encrypted backup."""

    name = SHARE_BACKUP
    is_used_by_a_call = True
    title = "Back up this share"
    meaning = (
        "An operator who approved can then download one backup from the key's page. Only the backup key can decrypt "
        "it, so check that key against your records. Backups from a threshold of holders add up to the whole private "
        "key, which can sign without any policy."
    )
    done = "Approved. The backup is created when you download it."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        share = lock_share(subject)
        statement = _statement(share)
        if refusal := refusal_now(share, "backup", {"key_id": share.id}, asker="operators"):
            raise ApiError("policy_validation_failed", refusal)
        return Question(statement, user_id=share.user_id, involved=audit.owner_actors(share.user.owner_name))

    def check_answer(self, question: Question, answer: OperatorAnswer) -> None:
        """Refuse a further proposal, because it would replace an approval that an operator can still use."""
        subject = question.statement["key_id"]
        if (last := audit.last_decision(kind=self.name, subject=subject)) is None:
            return
        share = lock_share(subject)
        if able := [actor for actor in (last.proposed_by, last.decided_by) if actor and may_download(share, actor)]:
            raise ApiError("already_voted", f"this backup is already approved: {' or '.join(able)} can download it")


def check_download(decision: Decision, share: KeyShare, actor: str) -> None:
    """Raise ApiError unless this operator has agreed to the decision, and its facts still hold in this process."""
    check_may(actor, PROPOSE)
    if actor not in (decision.proposed_by, decision.decided_by):
        raise ApiError("policy_validation_failed", "other operators have approved this backup: ask them to download it")
    if audit.statement_hash(_statement(share)) != bytes(decision.statement_hash):
        text = "the policies or the worker's VERTEX_BACKUP_PUBLIC_KEY differ from those that operators have approved"
        raise ApiError(
            "policy_validation_failed",
            f"{text}. Configure the same key for all processes, then approve the backup again",
        )


def may_download(share: KeyShare, actor: str) -> bool:
    """Return whether this operator has an unused approval for a backup of the share."""
    try:
        check_download(find_approval(GuardedCall(share, "backup", {}, asker=actor)), share, actor)
    except (NotApproved, ApiError):
        return False
    return True


def _statement(share: KeyShare) -> dict[str, Any]:
    """Return the facts that operators approve. Raise ApiError if share, stop or settings allow no such backup."""
    require(share, "backup")
    return backup_facts(share)


def backup_facts(share: KeyShare) -> dict[str, Any]:
    """Return the facts of any backup that operators download. Raise ApiError if a stop or the settings forbid it."""
    check_running()
    if settings.VERTEX_BACKUP != "encrypted" or not settings.VERTEX_BACKUP_PUBLIC_KEY:
        text = "operators can only download encrypted backups: start all processes with VERTEX_BACKUP=encrypted"
        raise ApiError("server_share_backup_setting_disabled", f"{text} and VERTEX_BACKUP_PUBLIC_KEY")
    return {
        "key_id": str(share.id),
        "public_key": public_key_hex(share.scheme, share.public_key),
        "generation": share.generation,
        "backup_key": settings.VERTEX_BACKUP_PUBLIC_KEY,
        "policies": [content_of(policy) for policy in (share.policy, share.user.default_policy) if policy is not None],
    }
