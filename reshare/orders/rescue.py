"""The decision by which operators back up a new share that may never become active.

Votes and promises are final, so a key can be left with too few old shares, and with new shares that no reshare will
activate. Their rescue backups give the private key offline. They can't be imported, because a rejected reshare could
then become a second quorum. As in `keys.exports.backup_decision`, one approval allows one download.
"""

from collections.abc import Mapping
from typing import Any
from uuid import UUID

from django.db import transaction

from audit import services as audit
from audit.models import Decision
from audit.services import DecisionKind, OperatorAnswer, Question
from audit.services.people import PROPOSE, check_may
from keys.exports.backup_decision import backup_facts
from keys.models import KeyShare
from keys.policies.approval_life import is_in_force
from keys.policies.check import refusal_now
from keys.shares.bans import lock_share
from keys.shares.permissions import require_policies_attached
from reshare.models import Reshare, ShareReport
from reshare.possession.messages import ShareState
from reshare.possession.old_quorum import old_quorum_now
from vertex.errors import ApiError

_NO_SHARE = "this vertex has no quarantined or parked share from this reshare"


class Rescue(DecisionKind):
    name = "rescue"
    title = "Make a rescue backup"
    meaning = (
        "An operator who approved can then download one encrypted backup of the new share from this page. Only the "
        "backup key can decrypt it, so check that key against your records. No vertex can import the file, but files "
        "from a threshold of new holders add up to the whole private key, which can sign without any policy. If the "
        "change can still be completed, do that instead."
    )
    done = "Approved. The rescue backup is created when you download it."
    is_used_by_a_call = True

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        row, share = lock_stranded(subject)
        statement = _statement(row, share)
        require_policies_attached(share)
        if refusal := refusal_now(share, "backup", {"key_id": share.id}, asker="operators"):
            raise ApiError("policy_validation_failed", refusal)
        return Question(statement, user_id=share.user_id, involved=audit.owner_actors(share.user.owner_name))

    def check_answer(self, question: Question, answer: OperatorAnswer) -> None:
        """Refuse a further proposal, because it would replace an approval that an operator can still use."""
        subject = question.statement["reshare"]
        if (last := audit.last_decision(kind=self.name, subject=subject)) is None:
            return
        if able := [actor for actor in (last.proposed_by, last.decided_by) if actor and may_download(subject, actor)]:
            raise ApiError("already_voted", f"this backup is already approved: {' or '.join(able)} can download it")


def refusal_of(row: Reshare) -> str | None:
    """Return the reason why an attempt's new share is not stranded, or None if it is."""
    if row.new_share is None or row.new_share.state not in KeyShare.WAITING:
        return _NO_SHARE
    reported = ShareReport.objects.filter(gid=row.new_gid, party=row.identity.public, state=ShareState.MISSING)
    if row.new_share.is_missing or reported.exists():
        return "this vertex's new share is missing, so it can't be backed up: repair the keystore first"
    if not old_quorum_now(row).is_short:
        return (
            "enough old shares are left to sign, as far as this vertex knows. If an old holder is gone for good, "
            "record it as lost on the reshare's page"
        )
    return None


def lock_stranded(subject: str) -> tuple[Reshare, KeyShare]:
    """Return an attempt and its locked new share. Raise ApiError unless the share is stranded."""
    rows = Reshare.objects.select_related("identity", "old_share", "new_share")
    if (share_id := rows.get(id=UUID(subject)).new_share_id) is None:
        raise ApiError("bad_request_params", _NO_SHARE)
    share = lock_share(str(share_id))
    row = rows.get(id=UUID(subject))  # the share may have become active before the lock
    if (refusal := refusal_of(row)) is not None:
        raise ApiError("bad_request_params", refusal)
    return row, share


def approval_of(subject: str, actor: str) -> tuple[Decision, KeyShare]:
    """Return an operator's unused approval, and the locked share. Call this in a transaction.

    Raise ApiError unless the share is still stranded, and the approved facts hold in this process.
    """
    check_may(actor, PROPOSE)
    row, share = lock_stranded(subject)
    facts = audit.statement_hash(_statement(row, share))
    last = audit.last_decision(kind=Rescue.name, subject=subject)
    is_approved = last is not None and last.state == Decision.State.TAKEN and is_in_force(last)
    if last is None or not is_approved or actor not in (last.proposed_by, last.decided_by):
        text = "your approval is missing, already used or expired: propose the rescue backup again"
        raise ApiError("policy_validation_failed", text)
    if facts != bytes(last.statement_hash):
        text = "the losses, the policies or VERTEX_BACKUP_PUBLIC_KEY differ from those that operators have approved"
        raise ApiError("policy_validation_failed", f"{text}: use the same key for all processes, and approve again")
    return last, share


def may_download(subject: str, actor: str) -> bool:
    """Return whether this operator has an unused approval."""
    try:
        with transaction.atomic():
            approval_of(subject, actor)
    except ApiError:
        return False
    return True


def _statement(row: Reshare, share: KeyShare) -> dict[str, Any]:
    gone = sorted({loss.keygen_id for loss in old_quorum_now(row).losses})
    return backup_facts(share) | {"reshare": str(row.id), "rid": row.attempt, "old_shares_gone": gone}
