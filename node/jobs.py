"""The periodic jobs of `listen`, which queue work that is due or was lost, and delete old rows.

`listen` runs one round of jobs, called a sweep, every `VERTEX_SWEEP` seconds. The jobs run one after another in its
main thread, so they leave slow work to Celery tasks. A job that fails is logged, and doesn't stop the others.

A sweep first asks in one statement which jobs have work. A frequent job needs a condition in `node.queries` for that.
"""

import math
import time
from collections.abc import Callable, Collection, Iterable
from dataclasses import dataclass
from enum import IntEnum
from functools import partial

import structlog
from django.conf import settings
from psycopg.errors import DeadlockDetected, LockNotAvailable, QueryCanceled

from audit import services as audit
from audit.services.decisions import expire as expire_decisions
from keys import catch_up, retention
from keys.audit_head import request_head
from keys.calls import sealed_secrets, worker_calls
from keys.notifications.webhooks import sending as webhooks
from keys.policies.external import delete_old_questions
from keys.receipts.audit_heads import compare_heads
from keys.sessions.sweep import sweep as sweep_sessions
from keys.shares.address_index import store_addresses
from keys.shares.holdings import has_absent_shares, request_declarations
from node.queries import idle_jobs
from peers import erasures, ledger, missing_shares, revived
from peers.generations import withdraw_futile_decisions
from peers.letters.letterboxes import request_letterboxes
from peers.letters.refusals import store_refusals
from peers.models import Peer
from peers.parties import exchange as parties
from peers.plans import waking
from peers.plans.orders import delete_old_plans
from peers.renewal import steps as renewal
from peers.schedule import starting
from peers.signing import awaited, replies, unfinished
from relay.client import failing_fast
from reshare.backups.passes import request_backup_sweep
from reshare.engine.losses import wake_lost
from reshare.orders import bulk_deletions, wake
from reshare.orders.kept_backups import review_decisions
from reshare.protocol.attempts import request_missed
from reshare.services import clean_up, recover_shares, restore_backup
from reshare.services.check_waiting import request_check
from reshare.tasks import reconcile_task, recover_task
from vertex import redis_commands
from vertex.celery import enqueue
from vertex.liveness import partly_reconciled, reconciled, record_if_outage
from vertex.outages import is_backend_down
from wallets.ethereum.payments.retention import delete_old_payments
from wallets.ethereum.payments.watching import sweep as sweep_payments
from wallets.history.merging import merge_notes
from wallets.history.upkeep import maintain_history

log = structlog.get_logger()


class Reconciled(IntEnum):
    """The progress of comparing the database with the keystore, which a worker does after `listen` starts."""

    NOT_YET = 0
    PARTLY = 1  # some keys can sign
    FULLY = 2


@dataclass(frozen=True)
class Job:
    """A periodic job. Its name is a metric label."""

    name: str
    run: Callable[[], object]
    needs: Reconciled = Reconciled.PARTLY
    every: int = 1  # sweeps
    in_batches: bool = False  # if so, `run` returns whether work is left, and then runs in the next sweep too


def _request_reconciliation() -> None:
    if not reconciled():
        enqueue(reconcile_task)


def _request_recovery() -> None:
    is_caught_up = catch_up.is_finished(catch_up.Job.IDENTITY_KEYS)
    if not is_caught_up or recover_shares.recoverable_shares().exists() or has_absent_shares():
        enqueue(recover_task)


def _delete_expired_rows() -> bool:
    return max(retention.delete_expired().values()) >= retention.BATCH


_housekeeping = partial(Job, needs=Reconciled.FULLY, every=15)
_deleting = partial(_housekeeping, every=60)

JOBS = (
    Job("reconciliation", _request_reconciliation, needs=Reconciled.NOT_YET),
    Job("lost-requests", worker_calls.requeue_lost_calls, needs=Reconciled.FULLY),
    Job("sessions", sweep_sessions),
    Job("webhooks", webhooks.schedule_due_deliveries),
    Job("audit-heads", compare_heads),
    Job("reshares", wake.sweep, needs=Reconciled.FULLY),
    Job("bulk-deletions", bulk_deletions.confirm_next, needs=Reconciled.FULLY),
    Job("signing-requests", replies.sweep),  # also without peers, because the last one may just have been removed
    Job("plans", waking.sweep),
    Job("scheduled-refreshes", starting.sweep),
    Job("letterboxes", request_letterboxes),
    Job("awaited-decisions", awaited.sweep),
    Job("revived-decisions", revived.sweep),
    Job("party-names", parties.sweep),
    Job("erasure-claims", erasures.sweep),
    Job("share-reports", missing_shares.sweep),
    Job("peer-alarms", unfinished.forgive),
    Job("peer-refusals", store_refusals),
    Job("ledger", lambda: ledger.sweep(has_peers=Peer.objects.exists())),
    Job("payments", sweep_payments),
    Job("payment-notes", partial(merge_notes, batches=2)),  # few, because the next sweep's sessions wait
    _housekeeping("restore-agreements", restore_backup.requeue_lost_agreements),
    _housekeeping("share-recovery", _request_recovery),
    _housekeeping("declarations", request_declarations),
    _housekeeping("automatic-backups", request_backup_sweep),
    _housekeeping("lost-reshares", wake_lost),
    _housekeeping("missed-attempts", request_missed),
    _housekeeping("waiting-reshares", request_check, every=30),
    _housekeeping("sealed-secrets", sealed_secrets.request_renewal),
    _deleting("old-rule-questions", delete_old_questions),
    _housekeeping("decision-expiry", expire_decisions),
    _housekeeping("kept-backups", review_decisions),
    _housekeeping("futile-decisions", withdraw_futile_decisions),
    _housekeeping("renewal", renewal.request_steps),
    _deleting("old-plans", delete_old_plans),
    _housekeeping("counted-refusals", audit.record_counted_refusals),
    _housekeeping("own-audit-head", request_head),
    _deleting("old-payments", delete_old_payments, in_batches=True),
    _deleting("retention", _delete_expired_rows, in_batches=True),
    _housekeeping("old-sessions", clean_up.request_clean_up, in_batches=True),
    _housekeeping("address-index", store_addresses, in_batches=True),
    _housekeeping("payment-history", maintain_history, in_batches=True),
)


def due_jobs(sweep_number: int, postponed: Collection[Job] = ()) -> list[Job]:
    """Return the jobs of a sweep, including those that the previous sweep has postponed."""
    return [job for job in JOBS if sweep_number % job.every == 0 or job in postponed]


@failing_fast()
def run_jobs(jobs: Iterable[Job]) -> list[Job]:
    """Run jobs and record their successes. Return those that have work left, or must wait for reconciliation.

    Raise the error if PostgreSQL or Redis is down, because each remaining job would wait for its own timeout. For the
    same reason, all jobs together wait only once for a silent relay.
    """
    progress = Reconciled.FULLY if reconciled() else Reconciled.PARTLY if partly_reconciled() else Reconciled.NOT_YET
    idle = _idle_jobs() if progress > Reconciled.NOT_YET else set()
    postponed: list[Job] = []
    successes: list[str | float] = []
    for job in jobs:
        if progress < job.needs:
            postponed.append(job)
            continue
        try:
            if job.name not in idle and job.run() and job.in_batches:
                postponed.append(job)
        except Exception as error:
            if _is_outage(error):
                raise
            log.exception("job_failed", job=job.name)
            record_if_outage(error)
        else:
            successes += job.name, time.time()
    if successes:
        redis_commands.send(("HSET", _successes_key(), *successes))
    return postponed


def _idle_jobs() -> set[str]:
    """Return the names of the jobs without work. If that query fails, let each job find out by itself."""
    try:
        return idle_jobs()
    except Exception as error:
        if _is_outage(error):
            raise
        log.exception("job_failed", job="idle-jobs")
        return set()


def _is_outage(error: Exception) -> bool:
    # Django raises the same OperationalError for these as for a lost connection, but they concern only one query.
    is_query_error = isinstance(error.__cause__, DeadlockDetected | LockNotAvailable | QueryCanceled)
    return is_backend_down(error) and not is_query_error


def success_ages() -> dict[str, float]:
    """Return the seconds since each job last succeeded or had nothing to do. They are infinite if it never has."""
    names = [job.name for job in JOBS]
    [times] = redis_commands.send(("HMGET", _successes_key(), *names))
    ages = (max(time.time() - float(at), 0.0) if at else math.inf for at in times)
    return dict(zip(names, ages, strict=True))


def _successes_key() -> str:
    return f"{settings.VERTEX_NAME}:job-successes"
