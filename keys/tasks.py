"""Tasks of the workers, and the threads that run protocol sessions. Every task may run twice."""

from functools import partial
from typing import Any
from uuid import UUID

from celery.signals import worker_ready, worker_shutting_down

from keys.calls.sealed_secrets import box_renew
from keys.host_changes import check_rules
from keys.models import ProtocolSession
from keys.policies.external import question_task
from keys.services.audit_head import head_task
from keys.services.backup import backup_export
from keys.services.create import key_create_task
from keys.services.party_lists import party_list_task
from keys.sessions import session_queue
from keys.sessions.worker import run_next_session
from keys.webhooks.sending import send_task
from vertex.liveness import compared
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


def run_session(queue: str, session_id: UUID, reconciled: bool, *, threads: int = 0) -> bool:
    """Run a session of this queue. Return False if it must wait, because its user has too many running.

    While the vertex compares its database with the keystore, only sign, and only with keys that are compared. The
    periodic sweep queues the other sessions again.
    """
    may_run = reconciled or _signs_with_compared_key(session_id)
    if not may_run or run_next_session(queue, session_id, threads=threads):
        return True
    return not execute("SELECT FROM keys_protocolsession WHERE id = %s AND woken AND finished_at IS NULL", [session_id])


def _signs_with_compared_key(session_id: UUID) -> bool:
    signature = ProtocolSession.objects.filter(id=session_id, kind="sign")
    return any(compared(bytes(party)) for party in signature.values_list("share__identity__public", flat=True))


@worker_ready.connect
def _start_runners(sender: Any, **kwargs: Any) -> None:
    """Start the threads for each queue of sessions that the worker's option `-Q` names."""
    for queue in session_queue.NAMES:
        if queue in sender.app.amqp.queues.consume_from:
            threads = sender.pool.limit
            runners = session_queue.Runners(queue, partial(run_session, threads=threads), threads=threads)
            worker_shutting_down.connect(lambda runners=runners, **_: runners.end(), weak=False)
