"""Celery tasks. Each may run twice, or be lost. `keys.tasks` explains the unused imports."""

from uuid import UUID

from celery import shared_task

from keys.sessions.turns import run_protocol
from peers.delivery import deliver  # its reader starts with the worker
from peers.erasures import claims_task
from peers.generations import generation_changed_task
from peers.ledger import ledger_task
from peers.letters.letterboxes import letterboxes_task
from peers.missing_shares import missing_shares_task
from peers.models import Plan
from peers.parties.exchange import which_parties_task
from peers.plans.steps import step
from peers.renewal.steps import renewal_task
from peers.revived import ask_task as ask_revived_task
from peers.schedule.starting import scheduled_refreshes_task
from peers.signing.awaited import decided_task
from peers.signing.sent_invitations import send_attempt, send_settled
from vertex.liveness import reconciled


@shared_task(name="protocol.kit")
def kit_task(session_id: str) -> None:
    """Run the making of a recovery kit until it ends or has to wait for its room."""
    run_protocol("kit", session_id)


@shared_task(name="peers.plan_step")
def step_task(plan_id: str, after: int | None = None) -> None:
    """Take a plan's next step. With `after`, do that only if the plan has taken exactly so many steps."""
    open_plan = Plan.objects.filter(id=UUID(plan_id), ended_at=None)
    if reconciled() and (open_plan if after is None else open_plan.filter(steps=after)).exists():
        step(UUID(plan_id))


@shared_task(name="peers.ask")
def ask_task(attempt: str) -> None:
    send_attempt(UUID(attempt))


@shared_task(name="peers.settle")
def settle_task(peer: str, decisions: list[str]) -> None:
    send_settled(peer, decisions)
