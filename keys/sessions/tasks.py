"""The Celery tasks that run protocols, and the start of a worker's threads for signatures."""

from functools import partial
from typing import Any
from uuid import UUID

from celery import shared_task
from celery.signals import worker_ready

from keys.sessions import signature_queue
from keys.sessions.dispatch import PROTOCOL
from keys.sessions.turns import Turns
from keys.sessions.worker import run_next_session
from vertex.liveness import reconciled

# By queue. A forked child of a worker keeps this value, because it runs one task at a time.
_turns = {PROTOCOL: Turns(PROTOCOL, threads=1)}


@shared_task(name="protocol.keygen")
def keygen_task(session_id: str) -> None:
    """Run a key generation until it ends or has to wait."""
    run_protocol("keygen", session_id)


@shared_task(name="protocol.import")
def import_task(session_id: str) -> None:
    """Run the import of a key until it ends or has to wait."""
    run_protocol("import", session_id)


@shared_task(name="protocol.export")
def export_task(session_id: str) -> None:
    """Run the export of a key until it ends or has to wait for its room."""
    run_protocol("export", session_id)


@shared_task(name="keys.session_run")
def next_session_task(queue: str) -> None:
    """Run the next session of a queue. Release 24741f1 sends this task, so an upgraded worker can find it queued."""
    if reconciled():
        run_next_session(queue)


def run_protocol(kind: str, session_id: str) -> None:
    """Run a session in the thread of its task."""
    _turns[PROTOCOL].run(kind, UUID(session_id), reconciled())


@worker_ready.connect
def _share_threads(sender: Any, **kwargs: Any) -> None:
    """Reserve a quarter of the threads for the tasks of other queues, because signatures wait for some of them."""
    threads = sender.pool.limit
    has_other_queues = set(sender.app.amqp.queues.consume_from) != {PROTOCOL}
    _turns[PROTOCOL] = Turns(PROTOCOL, threads=threads, reserved=threads // 4 if has_other_queues else 0)


@worker_ready.connect
def _start_runners(sender: Any, **kwargs: Any) -> None:
    """Start the threads for signatures if this worker serves their queue."""
    if signature_queue.NAME in sender.app.amqp.queues.consume_from:
        turns = Turns(signature_queue.NAME, threads=sender.pool.limit)
        signature_queue.SignatureReader(partial(turns.run, "sign"), threads=sender.pool.limit).end_with_worker()
