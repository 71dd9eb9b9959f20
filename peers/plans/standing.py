"""Standing approvals: two operators decide once about all keys of one kind that a peer asks for.

An approval is bound to the policy's contents, so it must be renewed when they change, including the refresh schedule.
"""

from datetime import timedelta
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import Count, Q, QuerySet
from django.db.models.functions import Now

from audit import services as audit
from audit.services.people import PROPOSE, check_permission
from peers.models import Plan, StandingApproval
from peers.plans.members import Members
from peers.plans.state import PlanState
from peers.plans.terms import policy_hash
from vertex.errors import get_or_refuse

_DAY = timedelta(days=1)


def _bound(state: PlanState) -> dict[str, Any]:
    plan = state.content
    quorum = {"members": sorted(plan.new), "threshold": plan.new_threshold}
    return {"initiator": plan.initiator, "scheme": plan.keys[0].scheme, **quorum}


def covering(state: PlanState) -> QuerySet[StandingApproval]:
    """Return the standing approvals of keys like the one that a plan makes."""
    approvals = StandingApproval.objects.filter(**_bound(state))
    return approvals if state.plan.kind == "key" else approvals.none()


def standing_create(state: PlanState, *, keys_a_day: int, actor: str) -> None:
    """Extend the approval of this plan to later ones like it. It replaces an earlier standing approval of them."""
    key, peer = state.keys[0].row, state.members.peers[state.content.initiator]
    for earlier in StandingApproval.objects.filter(**_bound(state)).values_list("id", flat=True):
        end_standing_approval(earlier, actor)
    terms = {"user": state.plan.owner, "policy": key.policy, "policy_hash": key.policy_hash, "keys_a_day": keys_a_day}
    row = state.plan.standing = StandingApproval.objects.create(peer=peer, **terms, **_bound(state))
    data = {"id": str(row.id), "scheme": row.scheme, "threshold": row.threshold, "keys_a_day": keys_a_day}
    audit.record(action="standing_approval.created", actor=actor, subject=peer.actor, data=data)


def use_standing(state: PlanState) -> bool:
    """Approve a new key if a standing approval covers it and has a key left today. Return whether it does."""
    if not covering(state).exists():
        return False
    state.lock_peers()
    row = covering(state).select_for_update(no_key=True).first()
    if row is None or not is_in_force(row):
        return False
    if Plan.objects.filter(standing=row, approved_at__gt=state.now - _DAY).count() >= row.keys_a_day:
        return False
    state.plan.standing, state.plan.owner_id, state.plan.approved_at = row, row.user_id, state.now
    state.update(state.keys[0], policy_id=row.policy_id, policy_hash=row.policy_hash)
    data = {"id": str(row.id)}
    audit.record(action="standing_approval.used", actor=state.plan.asked_by, subject=str(state.plan.id), data=data)
    return True


def is_in_force(row: StandingApproval) -> bool:
    """Return whether the policy is still the one that operators have read."""
    return policy_hash(row.policy) == row.policy_hash


@transaction.atomic
def standing_end(*, standing_id: UUID, actor: str) -> None:
    """End a standing approval. One operator is enough. Raise `not_found` if there is none with this id."""
    check_permission(actor, PROPOSE)
    end_standing_approval(standing_id, actor)


def end_standing_approval(standing_id: UUID, actor: str) -> None:
    """End a standing approval in the caller's transaction, which has checked the actor's permission."""
    rows = StandingApproval.objects.select_for_update(of=("self",)).select_related("peer")
    row = get_or_refuse(rows, "not_found", "there is no such standing approval", id=standing_id)
    row.delete()
    audit.record(action="standing_approval.ended", actor=actor, subject=row.peer.actor, data={"id": str(standing_id)})


def all_standing() -> QuerySet[StandingApproval]:
    """Return all standing approvals, each with `keys_today`: the keys that it has approved within 24 hours."""
    today = Count("plans", filter=Q(plans__approved_at__gt=Now() - _DAY))
    return StandingApproval.objects.select_related("peer", "user", "policy").annotate(keys_today=today)


def standing_line(row: Any, members: Members) -> dict[str, Any]:
    """Return a row of `all_standing` as JSON."""
    return {
        "standing_approval_id": str(row.id),
        "peer": row.peer.name,
        "scheme": row.scheme,
        "parties": members.names(row.members),
        "threshold": row.threshold,
        "user_id": str(row.user_id),
        "policy_id": str(row.policy_id) if row.policy_id else None,
        "keys_a_day": row.keys_a_day,
        "keys_today": row.keys_today,
        "in_force": is_in_force(row) and all(map(members.is_active, row.members)),
        "created_at": row.created_at.isoformat(),
    }
