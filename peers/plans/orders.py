"""Orders of this vertex's users and operators about an open plan, and the deletion of old plans."""

from collections.abc import Collection
from datetime import timedelta
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import CharField, Exists, OuterRef
from django.db.models.functions import Cast, Now

from audit import services as audit
from audit.models import Decision
from audit.names import describe_actor
from keys.models import KeyShare
from peers.letters.plan_kinds import MAX_TURN
from peers.models import Plan, PlannedKey
from peers.plans.content import LIFE, works_without
from peers.plans.quorums import check_may_be_absent
from peers.plans.state import Heard, changing
from peers.plans.waking import wake
from reshare.models import Move
from reshare.orders.waiting import cancel_move
from reshare.quorum_risks import old_needed
from vertex.error_codes import ErrorCode
from vertex.errors import ApiError

_BATCH, _MOVES = 200, 10


def plan_continue(*, plan_id: UUID, absent: Collection[str] = (), actor: str) -> None:
    """Make this vertex the driver of a move, and wait no longer for the leaving vertices with these names.

    Raise ApiError if the move has no plan or has ended, or if it can't complete without them.
    """
    with changing(plan_id) as state:
        if state is None or state.plan.kind != "move":
            raise ApiError(
                "bad_request_params", "this quorum change uses rooms: to continue it, run the original command again"
            )
        plan, content, members = state.plan, state.content, state.members
        if plan.ended_at is not None or plan.stop is not None:
            raise ApiError("already_voted", "this quorum change has ended and can't be continued: request it again")
        if state.joins:
            raise ApiError(
                "bad_request_params",
                "this vertex is joining the quorum, and only a holder in the old quorum can continue a quorum change",
            )
        away = {members.named(name, "absent") for name in absent}
        if away - set(plan.absent) and not content.may_dismiss(state.own):
            raise ApiError(
                "bad_request_params",
                "absent: this vertex is also leaving. Continue from a vertex that stays in the quorum",
                code=ErrorCode.INVALID_VERTEX,
            )
        for vertex in away:
            check_may_be_absent(members, vertex, content.old, content.new)
        if not works_without(content, away | set(plan.absent)):
            needed = old_needed(len(content.keys[0].parties), content.old_threshold)
            raise ApiError(
                "bad_n_and_t_params",
                f"absent: at least {needed} old holders must take part in the reshare and delete their shares",
            )
        plan.absent = sorted(away | set(plan.absent))
        plan.driver, plan.turn, plan.relay, plan.due_at = state.own, min(plan.turn + 1, MAX_TURN), None, state.now
        state.heard.update({vertex: Heard() for vertex in state.heard})
        for record in state.relays.values():
            record.unanswered.clear()
            record.lost_at.clear()
        state.changed()
        audit.record(action="move.continued", actor=actor, subject=str(plan.id), data={"absent": members.names(away)})
        wake(plan.id)


def plan_cancel(*, plan_id: UUID, actor: str, reason: str = "") -> None:
    """Let no further attempt of a plan begin, and leave the deletions that this vertex hasn't voted for pending.

    Committed attempts go on, because a delay could cost a key.
    """
    with changing(plan_id) as state:
        if state is not None and state.plan.kind == "move":
            cancel_move(plan_id, actor=actor)
        if state is None or state.plan.ended_at is not None or state.plan.stop is not None:
            return
        state.halt(state.own_refusal("cancelled", f"it was cancelled by {describe_actor(actor)}"))
        state.plan.due_at = state.now
        audit.record(action="plan.cancelled", actor=actor, subject=str(plan_id), data={"reason": reason})
        wake(plan_id)


@transaction.atomic
def delete_old_plans() -> int:
    """Delete ended plans once nobody can send them again. Return their number.

    A move stays if an operator here has answered it, or while this vertex has a share that it has outdated.
    """
    kept = max(timedelta(seconds=settings.VERTEX_OPERATION_LIFE), 2 * LIFE)
    old = Plan.objects.filter(created_at__lt=Now() - kept, ended_at__isnull=False)
    decisions = Decision.objects.filter(kind="move", subject=Cast(OuterRef("id"), CharField()))
    unanswered = old.filter(kind="move", move__approved_at=None).exclude(Exists(decisions.exclude(decided_by=None)))
    outdated = PlannedKey.objects.filter(plan=OuterRef("id"), share__state=KeyShare.State.ACTIVE)
    unanswered = unanswered.exclude(Exists(outdated.filter(plan__stop__cause__code="went_on")))
    ids = list(old.filter(kind__in=("key", "refresh", "kit")).values_list("id", flat=True)[:_BATCH])
    if moves := list(unanswered.values_list("id", flat=True)[:_MOVES]):
        Decision.objects.filter(kind="move", subject__in=list(map(str, moves))).delete()
        Move.objects.filter(id__in=moves).delete()
    if ids:
        Plan.objects.filter(id__in=ids).delete()
    return len(ids) + len(moves)
