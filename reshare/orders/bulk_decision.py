"""The decision about a bulk deletion."""

from collections.abc import Mapping
from typing import Any
from uuid import UUID

from django.db.models import F, Q, QuerySet

from audit import services as audit
from audit.models import Decision, Deletion
from audit.services import DecisionKind, OperatorAnswer, Question
from reshare import webhook_events
from reshare.models import BulkDeletion, BulkDeletionItem
from reshare.orders import bulk_deletions, waiting
from vertex.errors import ApiError

State = BulkDeletionItem.State


class DeleteShares(DecisionKind):
    """The decision to confirm many deletions. Rejecting it casts no vote, so the deletions stay pending."""

    name = bulk_deletions.KIND
    title = "Confirm these deletions"
    meaning = (
        "This vertex then votes for each deletion, a few keys at a time. It keeps each old share until the new holders "
        "have proved their shares and enough old holders have confirmed. Confirm only if your company has agreed to "
        "this change for all of these keys."
    )
    reject_title = "Cancel this bulk deletion"

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        bulk = bulk_deletions.locked(UUID(subject))
        if bulk.decision_id is not None:
            raise ApiError("already_voted", "this bulk deletion was already approved")
        if bulk.items.filter(state=State.CANCELLED).exists():
            raise ApiError("already_voted", "an operator cancelled this bulk deletion")
        if not self.may_reject(subject):
            raise ApiError("deletion_not_ready", "all of the selected deletions are left out")
        owners = bulk.items.filter(facts__isnull=False).values_list("deletion__owner", flat=True).distinct()
        involved = frozenset[str]().union(*map(audit.owner_actors, owners))
        return Question(bulk_deletions.statement_of(bulk), involved=involved)

    def announce_proposal(self, decision: Decision) -> None:
        covered = BulkDeletionItem.objects.filter(bulk=UUID(decision.subject), state=State.WAITING)
        webhook_events.deletions_proposed(Deletion.objects.filter(id__in=covered.values("deletion")))

    def carry_out(self, decision: Decision) -> None:
        BulkDeletion.objects.filter(id=UUID(decision.subject)).update(decision=decision)

    def lock(self, subject: str) -> None:
        bulk_deletions.locked(UUID(subject))

    def may_reject(self, subject: str) -> bool:
        is_queued = BulkDeletionItem.objects.filter(bulk=UUID(subject), state=State.WAITING).exists()
        return is_queued or waiting.withdrawable(_confirmed_by(UUID(subject))).exists()

    def reject(self, subject: str, answer: OperatorAnswer) -> None:
        """Leave out the deletions that are queued, or whose confirmation waits. This also works after the approval."""
        withdrawn = waiting.withdraw(_confirmed_by(UUID(subject)), actor=answer.actor)
        uncast = BulkDeletionItem.objects.filter(Q(state=State.WAITING) | Q(deletion__in=withdrawn), bulk=UUID(subject))
        number = uncast.update(state=State.CANCELLED)
        data = {"deletions": number, "reason": answer.reason}
        audit.record(action="bulk_deletion.cancelled", actor=answer.actor, subject=subject, data=data)


def _confirmed_by(bulk_id: UUID) -> QuerySet[Deletion]:
    """Return the deletions whose last decision is that of this bulk deletion."""
    items = bulk_deletions.confirmed_items().filter(bulk=bulk_id, deletion__reason=F("bulk__decision__reason"))
    return Deletion.objects.filter(id__in=items.values("deletion"))
