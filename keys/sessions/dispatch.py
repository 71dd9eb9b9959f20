"""The way of a session to a worker: a Celery task on the queue `protocol`, or the queue of signatures."""

from uuid import UUID

from django.conf import settings

from keys.sessions import signature_queue
from keys.sessions.handler import queue_of
from vertex import redis_commands
from vertex.celery import app

PROTOCOL = "protocol"


def dispatch(kind: str, session_id: UUID) -> None:
    """Have a worker run this session, for example in `reshare.tasks.reshare_task`, whose name is "protocol.reshare".

    The task is sent by name, because the apps' `tasks.py` are in higher layers.
    """
    if queue_of(kind) == signature_queue.NAME:
        signature_queue.push(session_id)
    else:
        app.send_task(f"protocol.{kind}", args=[str(session_id)], queue=PROTOCOL)


def backlog() -> int:
    """Return the number of tasks on the queue `protocol` that no worker has received yet."""
    prefix = settings.CELERY_BROKER_TRANSPORT_OPTIONS["global_keyprefix"]
    return int(redis_commands.send(("LLEN", f"{prefix}{PROTOCOL}"))[0])
