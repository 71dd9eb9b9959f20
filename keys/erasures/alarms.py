"""The alarms about erased secrets that remain in memory or snapshots, for the console, `doctor` and the metrics."""

from collections.abc import Iterator
from contextlib import suppress
from datetime import datetime, timedelta
from typing import NamedTuple

import redis
from django.conf import settings
from django.utils import timezone

from keys import clock
from keys.erasures import snapshots
from keys.erasures.memory import uncleared
from keys.models import Erasure
from vertex import liveness

MEMORY_GRACE = timedelta(hours=1)
ROTATION_GRACE = timedelta(hours=6)  # two rotations of a large keystore, because one may have just begun
_SEE_LOG = "Check the worker logs and see docs/run/keystore.md."
ROOT_KEY_LOST = "the TPM has lost the root key or is unreachable, so a restart can destroy all of this vertex's shares"
RESCUE = (
    "Don't restart or stop any worker, not even to change a setting. Unless you can make the TPM reachable with its "
    "key, move all keys to other vertices now: docs/run/keystore.md"
)
UNRECOVERABLE = "a share under the TPM has neither a recovery kit nor a backup, so root key rotations are postponed"
ADD_RECOVERY = "Create and drill a recovery kit, or back up the share: docs/run/recovery.md"


class Notice(NamedTuple):
    """A problem and its remedy. It is only advice, unless it `is_alarm`."""

    problem: str
    remedy: str
    since: datetime
    is_alarm: bool = True


def overdue() -> dict[str, datetime | None]:
    """Return for each fact the time of the oldest erasure for which it is overdue, or None."""
    replaced = clock.now() - timedelta(seconds=settings.VERTEX_REPLACE_WORKERS_EVERY)
    rotated = replaced - timedelta(seconds=settings.VERTEX_ROTATE_ROOT_KEY_EVERY)
    unrotated = Erasure.objects.filter(has_snapshot_protection=True, root_key_rotated_at=None)
    late = {
        "memory": uncleared().filter(created_at__lt=replaced - MEMORY_GRACE),
        "snapshots": unrotated.filter(created_at__lt=rotated - ROTATION_GRACE),
    }
    return {
        fact: rows.order_by("created_at").values_list("created_at", flat=True).first() for fact, rows in late.items()
    }


def root_key_loss() -> Notice | None:
    """Return the urgent alarm that only running workers may have the root key. It needs no database."""
    with suppress(redis.RedisError):  # the health checks report that
        if cause := snapshots.root_key_loss():
            return Notice(ROOT_KEY_LOST, f"{RESCUE}. The cause: {cause}.", timezone.now())
    return None


def has_unrecoverable_share() -> bool:
    """Return whether losing the root key would destroy a share that nothing could recover."""
    with suppress(redis.RedisError):
        return bool(snapshots.unrecoverable_share())
    return False


def notices() -> Iterator[Notice]:
    """Yield the other alarms, and the workers' advice while an erasure is not yet cleared from memory.

    There are none during a `root_key_loss`, because their remedies would end the workers.
    """
    advice = fault = share_id = ""
    stop_workers = _SEE_LOG  # without Redis, nobody knows whether the workers may be stopped
    with suppress(redis.RedisError):
        if snapshots.root_key_loss():
            return
        advice, fault = liveness.memory_advice(), snapshots.rotation_fault()
        share_id = snapshots.unrecoverable_share()
        stop_workers = f"Stop all workers and commands that started before the erasure. {_SEE_LOG}"
    late, oldest = overdue(), uncleared().order_by("created_at").first()
    if since := late["memory"]:
        yield Notice("clearing erased secrets from memory is overdue", advice or stop_workers, since)
    elif oldest and advice:
        yield Notice("erased secrets may still be in memory", advice, oldest.created_at, is_alarm=False)
    if share_id:
        yield Notice(UNRECOVERABLE, f"{ADD_RECOVERY}. Start with the key {share_id}.", clock.now())
    if since := late["snapshots"]:
        remedy = ADD_RECOVERY if share_id else _SEE_LOG
        yield Notice("the root key's rotation is overdue, so snapshots still contain erased shares", remedy, since)
    if fault:
        yield Notice(f"the root key can't be rotated: {fault}", _SEE_LOG, since or clock.now())
