"""The tasks that make workers continue plans."""

from datetime import timedelta
from typing import Any
from uuid import UUID

from django.conf import settings
from django.db.models import Q
from django.db.models.functions import Now

from peers.models import Plan
from peers.plans import queries
from vertex.celery import TaskReference, enqueue, enqueue_on_commit
from vertex.scheduling import claim_due

STEP_TASK = TaskReference[str]()
LATER_STEP_TASK = TaskReference[str, int]()


def wake(plan_id: UUID) -> None:
    """Have a worker take a plan's next step, after the commit. If the task is lost, the step comes when it is due."""
    enqueue_on_commit(STEP_TASK, str(plan_id))


def wake_reliably(plan_id: UUID) -> None:
    """Wake a plan whose next step may be far off. If the task is lost, the next sweep repeats it."""
    queries.make_due(plan_id)
    wake(plan_id)


def on_batch_finished(*, move_id: UUID, **_: Any) -> None:
    """Let the driver start a move's next batch. A first batch of one key needs no task, because it is polled."""
    if Plan.objects.filter(Q(slots__gt=1) | Q(slots=1, batch_limit__isnull=False), id=move_id).exists():
        wake(move_id)


def wake_later(plan: Plan, seconds: float) -> None:
    """Have a worker take a plan's next step after this time, unless another step comes first."""
    enqueue(LATER_STEP_TASK, str(plan.id), plan.steps, countdown=seconds)


def wake_all() -> None:
    """Make the next step of each open plan due. Call this outside of transactions."""
    Plan.objects.filter(ended_at=None).update(due_at=Now())


def sweep() -> None:
    """Have workers take the steps that are due."""
    again_at = Now() + timedelta(seconds=5 * settings.VERTEX_SWEEP)
    for (plan_id,) in claim_due(Plan.objects.filter(ended_at=None), "id", limit=200, due_at=again_at):
        wake(plan_id)
