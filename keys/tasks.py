"""Tasks of the workers, and the threads that run protocol sessions. Every task may run twice."""

from typing import Any
from uuid import UUID

from celery.signals import worker_ready, worker_shutting_down

from keys.calls.sealed_secrets import box_renew
from keys.host_changes import check_rules
from keys.policies.external import question_task
from keys.services.audit_head import head_task
from keys.services.backup import backup_export
from keys.services.create import key_create_task
from keys.services.party_lists import party_list_task
from keys.sessions import session_queue
from keys.sessions.worker import run_next_session
from keys.webhooks.sending import send_task
from vertex.postgres.rows import execute

__all__ = [
    "backup_export",
    "box_renew",
    "check_rules",
    "head_task",
    "key_create_task",
    "party_list_task",
    "question_task",
    "send_task",
]


def run_session(queue: str, session_id: UUID) -> bool:
    """Run a session of this queue. Return False if it must wait, because its user has too many running."""
    if run_next_session(queue, session_id):
        return True
    return not execute("SELECT FROM keys_protocolsession WHERE id = %s AND woken AND finished_at IS NULL", [session_id])


@worker_ready.connect
def _start_runners(sender: Any, **kwargs: Any) -> None:
    """Start the threads for each queue of sessions that the worker's option `-Q` names."""
    for queue in session_queue.NAMES:
        if queue in sender.app.amqp.queues.consume_from:
            runners = session_queue.Runners(queue, run_session, threads=sender.pool.limit)
            worker_shutting_down.connect(lambda runners=runners, **_: runners.end(), weak=False)
