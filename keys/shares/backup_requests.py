"""The keys whose automatic backups a worker should look at. They wait in a Redis set, so that one task serves many.

A request can be lost. The sweep in `reshare.backups.passes` finds such keys again.
"""

from collections.abc import Collection
from typing import Any
from uuid import UUID
from zlib import crc32

from django.conf import settings
from django.db import transaction

from vertex import redis_commands
from vertex.celery import TaskReference, enqueue

BACKUPS_TASK = TaskReference[()]()
GATHER = 7.0  # the most seconds for which the task waits for further keys
_SPREAD = 4.0  # seconds
_TASK_LOST_AFTER = 60  # seconds


def request_backups(key_id: UUID) -> None:
    """Have a worker look at a key's automatic backups after the commit, if this vertex makes any."""
    if settings.VERTEX_BACKUP_DIRECTORY:
        transaction.on_commit(lambda: queue_keys([key_id]), robust=True)


def on_generation_changed(*, key_id: UUID, **_: Any) -> None:
    request_backups(key_id)


def queue_keys(key_ids: Collection[UUID]) -> None:
    """Add keys to the set, and send the task unless one is on its way."""
    if key_ids:
        add = ("SADD", _name("keys"), *map(str, key_ids))
        _, is_first = redis_commands.send(add, ("SET", _name("task"), 1, "NX", "EX", _TASK_LOST_AFTER))
        if is_first:
            enqueue(BACKUPS_TASK, countdown=_pause())


def take_keys(limit: int) -> list[UUID]:
    """Remove up to `limit` keys from the set, and return them."""
    _, taken = redis_commands.send(("DEL", _name("task")), ("SPOP", _name("keys"), limit))
    return [UUID(key_id.decode()) for key_id in taken]


def continue_with_rest() -> None:
    """Send the task again if keys are left. Those that came during a pass may have lost theirs to its lock."""
    _, left = redis_commands.send(("DEL", _name("task")), ("SCARD", _name("keys")))
    if left:
        enqueue(BACKUPS_TASK, countdown=_pause())


def _pause() -> float:
    """Return the seconds until the task runs. They differ between vertices, so that the holders of a key take turns.

    A later holder then knows the earlier ones' new files, and replaces its own in one pass and with one letter.
    """
    return GATHER - _SPREAD * crc32(settings.VERTEX_NAME.encode()) / 2**32


def _name(part: str) -> str:
    return f"{settings.VERTEX_NAME}:backups:{part}"
