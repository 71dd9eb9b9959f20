"""The periodic work of `listen`: it queues tasks that are due or were lost, and deletes old rows."""

from audit import services as audit
from audit.services.decisions import expire as decisions_expire
from keys import retention
from keys.calls import sealed_secrets, worker_calls
from keys.policies.external import delete_old_questions
from keys.receipts.audit_heads import compare_heads
from keys.sessions.sweep import sweep as sweep_sessions
from keys.shares.address_index import store_addresses
from keys.shares.holdings import request_declarations
from keys.webhooks import sending as webhooks
from node import queries
from peers.generations import withdraw_futile_decisions
from peers.plans.orders import delete_old_plans
from peers.sweep import sweep as sweep_peers
from reshare.engine.losses import wake_lost
from reshare.orders import wake
from reshare.orders.kept_backups import review_decisions
from reshare.services import clean_up, restore_backup
from reshare.services.recover_shares import missing_shares
from reshare.tasks import reconcile_task, recover_task
from vertex.celery import enqueue
from vertex.liveness import partly_reconciled, reconciled
from wallets.ethereum.payments.retention import delete_old_payments
from wallets.ethereum.payments.watching import sweep as sweep_payments
from wallets.history.merging import merge_notes
from wallets.history.upkeep import maintain_history


def sweep_once() -> None:
    """Queue all tasks that are due but that no worker performs.

    If database and keystore have not been compared since the start, queue that comparison. Once some keys can sign,
    also do what their signatures need.
    """
    if not (complete := reconciled()):
        enqueue(reconcile_task)
        if not partly_reconciled():
            return
    if queries.has_unattended_work():
        if complete:
            worker_calls.requeue_lost_calls()
        sweep_sessions()
    webhooks.schedule_due_deliveries()
    compare_heads()
    if complete:
        wake.sweep()
    sweep_peers()
    sweep_payments()
    merge_notes(batches=2)  # few, because the next sweep's sessions wait


def clean_once() -> bool:
    """Do the periodic work that is not urgent, such as deleting old rows. Return whether work may be left."""
    if not reconciled():
        return True
    restore_backup.requeue_lost_agreements()
    if missing_shares().exists():
        enqueue(recover_task)
    request_declarations()
    wake_lost()
    sealed_secrets.request_renewal()
    delete_old_questions()
    decisions_expire()
    review_decisions()
    withdraw_futile_decisions()
    delete_old_plans()
    audit.record_counted_refusals()
    has_more = delete_old_payments() | (max(retention.delete_expired().values()) >= retention.BATCH)
    return clean_up.request_clean_up() | store_addresses() | maintain_history() | has_more
