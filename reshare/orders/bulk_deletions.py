"""Bulk deletions: operators select many pending deletions, and confirm them with one decision.

The statement is fixed at the selection. A deletion that later fails a check is left out for good, so an approval
survives the change and never covers a deletion that a page has shown as left out. After the approval, this vertex
confirms a few deletions at a time, like a move, and checks each one again under its lock.
"""

from collections import Counter
from collections.abc import Sequence
from typing import Any, cast
from uuid import UUID

import msgspec
from django.db import transaction
from django.db.models import CharField, Q, QuerySet
from django.db.models.functions import Cast

from audit import services as audit
from audit.models import Decision, Deletion
from audit.names import names_of, uuids_in
from keys import clock
from keys.queries import is_stopped
from reshare.models import BulkDeletion, BulkDeletionItem
from reshare.orders import moves, queries
from reshare.orders.bulk_checks import Check, QuorumChange, check
from vertex.errors import ApiError, get_or_refuse

KIND = "bulk_deletion"  # of the decision, whose subject is the `BulkDeletion`
MAX_DELETIONS = 200  # an operator must be able to read the page, which checks each of them
State = BulkDeletionItem.State


def covered_items() -> QuerySet[BulkDeletionItem]:
    """Return the waiting items of the bulk deletions that operators have proposed or approved."""
    proposed = Decision.objects.filter(kind=KIND, state=Decision.State.PROPOSED).values("subject")
    waiting = BulkDeletionItem.objects.filter(state=State.WAITING).alias(subject=Cast("bulk", CharField()))
    return waiting.filter(Q(bulk__decision__isnull=False) | Q(subject__in=proposed))


def confirmed_items() -> QuerySet[BulkDeletionItem]:
    """Return the items whose deletion was confirmed by their bulk deletion's decision."""
    return BulkDeletionItem.objects.filter(state=State.CONFIRMED)


def select(chosen: QuerySet[Deletion]) -> BulkDeletion:
    """Return a bulk deletion of these rows. It covers those that pass the checks and have the most common change.

    If the others are all covered by one bulk deletion already, return that, so that a second operator finds it.
    Raise ApiError if there are too many.
    """
    own = chosen.filter(own=True)
    if not (number := own.count()):
        raise ApiError("bad_request_params", "select this vertex's old shares, because other holders decide on theirs")
    if number > MAX_DELETIONS:
        text = f"you selected {number} old shares, but one decision can cover at most {MAX_DELETIONS}"
        raise ApiError("bad_request_params", f"{text}. Filter the list, or select one page at a time")
    deletions = list(own.order_by("created_at"))
    checks = check(deletions)
    covered = dict(covered_items().filter(deletion__in=deletions).values_list("deletion", "bulk"))
    states = {pk: State.ELSEWHERE if pk in covered else found.state for pk, found in checks.items()}
    changes = Counter(checks[pk].change for pk, state in states.items() if state == State.WAITING)
    if not changes and len(others := set(covered.values())) == 1:
        return BulkDeletion.objects.get(id__in=others)
    [(change, _)] = changes.most_common(1) or [(checks[deletions[0].id].change, 0)]
    names = names_of(str(deletion.key_id) for deletion in deletions)
    _delete_abandoned()
    with transaction.atomic():
        bulk, items = BulkDeletion.objects.create(change=msgspec.to_builtins(change)), []
        for deletion in deletions:
            state, found = states[deletion.id], checks[deletion.id]
            if state == State.WAITING and found.change != change:
                state = State.DIFFERENT
            facts = _facts(deletion, found, names.get(str(deletion.key_id), "")) if state == State.WAITING else None
            items.append(BulkDeletionItem(bulk=bulk, deletion=deletion, state=state, facts=facts))
        BulkDeletionItem.objects.bulk_create(items)
    return bulk


def _facts(deletion: Deletion, found: Check, name: str) -> dict[str, Any]:
    return {
        "name": name,
        "key_id": str(deletion.key_id),
        "public_key": deletion.statement["key"]["public_key"],
        "rid": deletion.attempt,
        "statement_hash": audit.statement_hash(deletion.statement).hex(),
        "against": found.against,
    }


@transaction.atomic
def _delete_abandoned() -> None:
    """Delete the old selections that no operator has answered."""
    old = BulkDeletion.objects.filter(decision=None, created_at__lt=clock.now() - audit.PROPOSAL_LIFE)
    ids = list(old.select_for_update(skip_locked=True).values_list("id", flat=True))
    answered = Decision.objects.filter(kind=KIND, subject__in=list(map(str, ids))).values_list("subject", flat=True)
    BulkDeletion.objects.filter(id__in=ids).exclude(id__in=uuids_in(list(answered))).delete()


def locked(bulk_id: UUID) -> BulkDeletion:
    """Lock a bulk deletion, which guards its items. Raise ApiError `not_found` for an unknown id."""
    rows = BulkDeletion.objects.select_for_update(no_key=True)
    return get_or_refuse(rows, "not_found", "there is no such bulk deletion", id=bulk_id)


def statement_of(bulk: BulkDeletion) -> dict[str, Any]:
    """Return the facts that operators approve: the common change, and each deletion with the hash of its own facts."""
    facts = bulk.items.filter(facts__isnull=False).order_by("id").values_list("facts", flat=True)
    return {"change": bulk.change, "deletions": list(facts)}


@transaction.atomic
def review(bulk_id: UUID) -> None:
    """Leave out the waiting deletions that no longer pass the checks. Call this before showing them to operators."""
    bulk = locked(bulk_id)
    _passing(bulk, list(bulk.items.filter(state=State.WAITING).select_related("deletion")))


def _passing(bulk: BulkDeletion, items: Sequence[BulkDeletionItem]) -> list[BulkDeletionItem]:
    """Return the items of a locked bulk deletion that still pass the checks, and leave out the others."""
    checks, change = check([item.deletion for item in items]), msgspec.convert(bulk.change, QuorumChange)
    for item in items:
        found, shown = checks[item.deletion_id], cast("dict[str, Any]", item.facts)
        is_same = found.change == change and _facts(item.deletion, found, shown["name"]) == shown
        item.state = State.CHANGED if found.state == State.WAITING and not is_same else found.state
    BulkDeletionItem.objects.bulk_update([item for item in items if item.state != State.WAITING], ["state"])
    return [item for item in items if item.state == State.WAITING]


def in_turn(items: QuerySet[BulkDeletionItem]) -> QuerySet[BulkDeletionItem]:
    """Return the waiting items by public key, so that all holders vote on the same keys at the same time."""
    return items.filter(state=State.WAITING).order_by("facts__public_key", "id")


def confirm_next() -> None:
    """Confirm as many approved deletions as the pace allows. Only `listen` calls this, so no two callers compete.

    A stopped vertex confirms none, because a delay before the vote only keeps the old share.
    """
    waiting = BulkDeletionItem.objects.filter(state=State.WAITING).values("bulk")
    for bulk in BulkDeletion.objects.filter(id__in=waiting).exclude(decision=None).order_by("created_at"):
        places = queries.free_bulk_places(bulk.id, at_once=moves.AT_ONCE, unanswered=moves.unanswered_after())
        for deletion_id in in_turn(bulk.items.all()).values_list("deletion", flat=True)[:places]:
            _confirm(bulk.id, deletion_id)


@transaction.atomic
def _confirm(bulk_id: UUID, deletion_id: UUID) -> None:
    bulk = locked(bulk_id)
    if is_stopped() or not queries.try_lock_deletion(deletion_id):
        return  # a later sweep tries again
    waiting = bulk.items.filter(deletion=deletion_id, state=State.WAITING)
    if not _passing(bulk, list(waiting.select_related("deletion"))):
        return
    waiting.update(state=State.CONFIRMED)
    if (single := audit.open_proposal(kind=audit.DeleteShare.name, subject=str(deletion_id))) is not None:
        audit.withdraw([single.id], asked_by=single.asked_by)
    decision = cast("Decision", bulk.decision)
    audit.deletion_confirm(
        deletion_id=deletion_id,
        actor=decision.decided_by or "",
        reason=decision.reason,
        proposed_by=decision.proposed_by,
        proposed_reason=decision.proposed_reason,
        bulk_id=bulk.id,
    )
