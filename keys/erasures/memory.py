"""The clearing of erased secrets from memory.

Python can't wipe its memory, so a secret counts as cleared only when every process that could have read it has ended.
After erasures, a worker begins a new epoch. Workers of earlier epochs then ask to be replaced (`node.replacement`), and
once none is left, the time is recorded. Each step can be repeated after a crash or a restore of the database.
"""

from datetime import datetime, timedelta
from typing import Any

from django.conf import settings
from django.db import transaction
from django.db.models import QuerySet

from audit import services as audit
from keys import clock
from keys.erasures import queries
from keys.erasures.epochs import DatabaseEpochs, worker_epochs
from keys.models import Erasure, KeyShare
from keys.shares.erasure import session_keys_left
from keystore import keystore
from vertex import liveness
from vertex.locks import free_database_locks

LOCK = 0x6D65_6D6F  # "memo" in ASCII
SETTLE = 30.0  # seconds between an erasure and the next epoch, so that no worker starts during a reshare's pause
BATCH = 1_000  # erasures in one event


def uncleared() -> QuerySet[Erasure]:
    """Return the erasures whose secrets may still be in a process's memory."""
    return Erasure.objects.filter(memory_cleared_at=None)


def still_erased(erasures: list[Erasure]) -> list[Erasure]:
    """Return the erasures whose data keys are still gone. If a key was restored, its erasure becomes pending again."""
    restored = {erasure.id for erasure in erasures if erasure.data_key and keystore().keys.exists(erasure.data_key)}
    if restored:
        rows = Erasure.objects.filter(id__in=restored).exclude(epoch=None)
        rows.update(epoch=None, memory_cleared_at=None, memory_withdrawn_at=clock.now())
    return [erasure for erasure in erasures if erasure.id not in restored]


def advance() -> None:
    """Take the steps that are due. Each worker calls this regularly."""
    _withdraw_reports()
    oldest, has_epoch, now = queries.pending_erasures()
    if oldest is None or not (has_epoch or (oldest <= now - settling_time() and _may_begin_epoch(now))):
        return
    with free_database_locks([LOCK]) as [is_mine]:
        if is_mine:
            _begin_epoch(clock.now())
            _record_cleared()


def settling_time() -> timedelta:
    """Return the time after an erasure in which no work follows it, so that a reshare's pause stays short."""
    return timedelta(seconds=min(SETTLE, settings.VERTEX_REPLACE_WORKERS_EVERY))


def _may_begin_epoch(now: datetime) -> bool:
    return not 0 <= now.timestamp() - worker_epochs().current() < settings.VERTEX_REPLACE_WORKERS_EVERY


def _withdraw_reports() -> None:
    """Make erasures pending again if a worker of an earlier epoch is back, because it had only lost its connection."""
    if not isinstance(worker_epochs(), DatabaseEpochs) or not (held := queries.held_epochs()):
        return
    wrong = Erasure.objects.filter(is_only_reported=True, epoch__gt=min(held))
    with transaction.atomic():
        if erasures := list(wrong.select_for_update(skip_locked=True)[:BATCH]):
            rows = Erasure.objects.filter(id__in=[erasure.id for erasure in erasures])
            rows.update(
                memory_cleared_at=None,
                memory_withdrawn_at=clock.now(),
                is_only_reported=False,
                is_announced=False,
                is_memory_announced=False,
            )
            _record("erasure.memory_uncleared", erasures)


def _begin_epoch(now: datetime) -> None:
    """Begin an epoch for the erasures that have none, at most once in `VERTEX_REPLACE_WORKERS_EVERY`.

    An epoch's number is the Unix time of its start, so numbers keep growing after a restore.
    """
    epochs = worker_epochs()
    current = epochs.current()
    waiting = uncleared().exclude(epoch__lte=current)  # a restored keystore has lost its later epochs
    if not _may_begin_epoch(now) or not waiting.filter(created_at__lte=now - settling_time()).exists():
        return
    # Read the erasures first. One that happens after the epoch has begun must wait for the next.
    noted = {erasure.id: erasure.share_id for erasure in still_erased(list(waiting))}
    shares = KeyShare.objects.filter(id__in=list(filter(None, noted.values()))).only("predecessor")
    readable = {share.id for share in shares if session_keys_left(share)}  # a new process could still learn these
    ids = [erasure for erasure, share in noted.items() if share not in readable]
    epoch = max(current + 1, int(now.timestamp()))
    if ids and not epochs.is_held_from(epoch):
        epochs.begin(epoch)
        Erasure.objects.filter(id__in=ids).update(epoch=epoch)


def _record_cleared() -> None:
    """Record the time for the erasures of the earliest pending epoch, if all earlier processes have ended."""
    epochs = worker_epochs()
    epoch = uncleared().exclude(epoch=None).order_by("epoch").values_list("epoch", flat=True).first()
    if epoch is None or epochs.is_held_before(epoch) or liveness.has_old_worker():
        return
    cleared = still_erased(list(uncleared().filter(epoch=epoch).order_by("id")[:BATCH]))
    if not cleared:
        return
    is_only_reported = isinstance(epochs, DatabaseEpochs)
    with transaction.atomic():
        rows = Erasure.objects.filter(id__in=[erasure.id for erasure in cleared])
        rows.update(memory_cleared_at=clock.now(), is_only_reported=is_only_reported)
        _record("erasure.memory_cleared", cleared, only_reported=is_only_reported)


def _record(action: str, erasures: list[Erasure], **more: Any) -> None:
    key_ids = sorted({str(erasure.share_id) for erasure in erasures if erasure.share_id})
    data = {"erasures": len(erasures), **more, "key_ids": key_ids}
    audit.record(action=action, actor="system", subject=settings.VERTEX_NAME, data=data)
