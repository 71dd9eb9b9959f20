"""Tasks of the workers. Every task may run twice, or be lost."""

from peers.delivery import deliver
from peers.erasures import claims_task
from peers.generations import generation_changed_task
from peers.kits.handler import kit_task
from peers.ledger import ledger_task
from peers.letters.letterboxes import letterboxes_task
from peers.missing_shares import missing_shares_task
from peers.parties.exchange import which_parties_task
from peers.plans.steps import step_task
from peers.schedule.starting import scheduled_refreshes_task
from peers.signing.awaited import decided_task
from peers.signing.sent_invitations import ask_task, settle_task

__all__ = [
    "ask_task",
    "claims_task",
    "decided_task",
    "deliver",
    "generation_changed_task",
    "kit_task",
    "ledger_task",
    "letterboxes_task",
    "missing_shares_task",
    "scheduled_refreshes_task",
    "settle_task",
    "step_task",
    "which_parties_task",
]
