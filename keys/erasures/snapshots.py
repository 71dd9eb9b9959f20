"""The rotation of the root key in a TPM, which makes erased secrets unreadable in earlier snapshots of the disk.

`keystore.root_rotation` has the mechanism. This module decides when it runs, and which erasures it covers.
Each worker calls it from `node.root_key`.
"""

from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from time import sleep
from typing import Any

from django.conf import settings
from django.db import transaction
from django.db.models import Max, QuerySet

from audit import services as audit
from keys import clock
from keys.erasures.epochs import STOP_OLD_WORKER
from keys.erasures.memory import BATCH, still_erased
from keys.erasures.queries import record_erasure
from keys.models import Erasure
from keystore import KeystoreClosed, KeystoreError, keystore
from keystore.base import RootKeyError
from keystore.files import FileKeystore
from keystore.root_keys import BARE, State
from keystore.root_rotation import Rotation, rotating
from vertex import liveness, redis_commands

FLUSH_WAIT = 180.0  # seconds for which a new root key stays unused, so that a virtual TPM's host can flush it
_PLAN_KEPT_FOR = 3600  # seconds
COMMAND_WAIT = 60.0  # seconds for which a command waits for another rotation


@dataclass(frozen=True)
class Note:
    """The facts that a rotation stores in the keystore as it begins, so that it claims no more when it is resumed.

    It covers the erasures up to `last_id` and `last_epoch`. An erasure gets its epoch only once no session key reveals
    its secret, and later epochs have higher numbers. Times are Unix seconds by the database's clock.
    """

    turned_on_at: float
    begun_at: float
    last_id: float
    last_epoch: float


def rotation_fault() -> str:
    """Return why the root key can't be rotated, or empty text. This needs no keystore, so `web` can call it."""
    [fault] = redis_commands.send(("GET", _fault_name()))
    return fault.decode() if fault else ""


def root_key_loss() -> str:
    """Return why a restarted worker would not get the root key, or empty text. `web` can call this too."""
    [loss] = redis_commands.send(("GET", _loss_name()))
    return loss.decode() if loss else ""


def unrecoverable_share() -> str:
    """Return the id of a share that nothing could recover if the root key were lost, or empty text."""
    [share_id] = redis_commands.send(("GET", _unrecoverable_name()))
    return share_id.decode() if share_id else ""


def set_unrecoverable_share(share_id: str) -> None:
    """Record the result of `unrecoverable_share`."""
    redis_commands.send(("SET", _unrecoverable_name(), share_id) if share_id else ("DEL", _unrecoverable_name()))


def check_root_key() -> None:
    """Read the root key from the TPM. A RootKeyError also becomes the `root_key_loss` and the `rotation_fault`.

    An unreachable TPM counts too, because nobody knows whether it will return with the key.
    """
    try:
        file_keystore().root.check_root_key()
    except RootKeyError as error:
        redis_commands.send(("MSET", _loss_name(), str(error), _fault_name(), str(error)))
        raise
    redis_commands.send(("DEL", _loss_name()))


def advance(*, may_begin: bool = True) -> None:
    """Resume a rotation, or plan or begin one that is due. A KeystoreError also becomes the `rotation_fault`."""
    try:
        store = file_keystore()
        state, _ = store.root.reload()  # unlike `state`, this notices a lost state file
        if state.is_on or state.previous:
            with rotating(store) as rotation:
                if rotation is None:
                    return
                if rotation.state.previous:
                    _finish(rotation)
                elif not (may_begin and is_due(rotation.state)):
                    rotation.destroy_retired_key()
                elif not _plan(rotation):
                    _rotate(rotation, use_tpm=True)
        else:
            _withdraw_protection(_unrotated())  # a restored database may still wait for a rotation
    except KeystoreError as error:
        redis_commands.send(("SET", _fault_name(), str(error)))
        raise
    redis_commands.send(("DEL", _fault_name()))


def switch(*, use_tpm: bool, is_moved: bool = False) -> None:
    """Turn the TPM on or off. If it is on already, rotate. Raises KeystoreError, and can then be repeated.

    With `use_tpm`, this takes at least `flush_wait` seconds.
    """
    check_root_key()  # first, because other errors advise stopping workers
    with rotating(file_keystore(), COMMAND_WAIT) as rotation:
        if rotation is None:
            raise KeystoreError("another rotation is in progress: wait for it to finish")
        if is_moved:
            rotation.accept_move()
        if rotation.state.previous:
            _finish(rotation)
        while use_tpm and (seconds := _plan(rotation)):
            sleep(seconds)
        if use_tpm or rotation.state.is_on:
            _rotate(rotation, use_tpm=use_tpm)
        else:
            rotation.end()
    redis_commands.send(("DEL", _fault_name(), _unrecoverable_name()))


def flush_wait() -> float:
    """Return the seconds between writing a new root key and using it."""
    return float(min(FLUSH_WAIT, settings.VERTEX_ROTATE_ROOT_KEY_EVERY))


def file_keystore() -> FileKeystore:
    """Return the keystore. Raises KeystoreClosed if its kind can't have a root key."""
    if settings.VERTEX_KEYSTORE_KIND != "files" or not isinstance(store := keystore(), FileKeystore):
        raise KeystoreClosed("only a files keystore can use a TPM; check VERTEX_KEYSTORE_KIND")
    return store


def _unrotated() -> QuerySet[Erasure]:
    return Erasure.objects.filter(root_key_rotated_at=None).exclude(cause=Erasure.Cause.ROOT_KEY)


def is_due(state: State) -> bool:
    """Return whether an erasure waits for a rotation, and the last one is old enough."""
    if not state.is_on or not _unrotated().exclude(epoch=None).exists():
        return False
    return not 0 <= clock.now().timestamp() - Note(**state.note).begun_at < settings.VERTEX_ROTATE_ROOT_KEY_EVERY


def _plan(rotation: Rotation) -> float:
    """Put the next root key into the TPM, and return the seconds until it may be used, or 0.

    The wait starts when that key is first read back. If Redis loses that time, the wait only starts again.
    """
    _refuse_old_worker()
    name = f"{settings.VERTEX_NAME}:planned-root-key:{rotation.plan()}"
    now = clock.now().timestamp()
    _, since = redis_commands.send(("SET", name, repr(now), "NX", "EX", _PLAN_KEPT_FOR), ("GET", name))
    return max(0.0, flush_wait() - max(0.0, now - float(since)))


def _rotate(rotation: Rotation, *, use_tpm: bool) -> None:
    _refuse_old_worker()
    now = clock.now().timestamp()
    turned_on_at = Note(**rotation.state.note).turned_on_at if rotation.state.is_on else now
    last = _unrotated().exclude(epoch=None).aggregate(last_id=Max("id", default=0), last_epoch=Max("epoch", default=0))
    rotation.begin(asdict(Note(turned_on_at, begun_at=now, **last)), use_tpm=use_tpm)
    _finish(rotation)


def _finish(rotation: Rotation) -> None:
    _refuse_old_worker()
    is_destroyed = rotation.complete()
    _record(rotation.state, is_destroyed=is_destroyed)
    rotation.end()


def _refuse_old_worker() -> None:
    if liveness.has_old_worker():  # its locks are on the directory that was replaced
        raise KeystoreError(STOP_OLD_WORKER)


def _record(state: State, *, is_destroyed: bool) -> None:
    """Record a rotation, and its erasures if the previous root key `is_destroyed`. After a crash, this is repeated."""
    note = Note(**state.note)
    earlier = _unrotated().filter(created_at__lt=datetime.fromtimestamp(note.turned_on_at, UTC))
    _withdraw_protection(earlier if settings.VERTEX_TPM_UNCOPIED else _unrotated())
    if state.previous == BARE:
        with transaction.atomic():
            audit.record(action="keystore.tpm_enabled", actor="system", subject=settings.VERTEX_NAME, data={})
        return
    if is_destroyed:
        noted = _unrotated().filter(id__lte=int(note.last_id), epoch__lte=int(note.last_epoch)).order_by("id")
        _record_rotated(list(noted[:BATCH]))  # a rotation without erasures has an event too
        while batch := list(noted[:BATCH]):
            _record_rotated(batch)
    with transaction.atomic():
        record_erasure(Erasure.Cause.ROOT_KEY)
        if not state.is_on:
            _withdraw_protection(_unrotated())  # their session keys may now be under the master key alone
            audit.record(action="keystore.tpm_disabled", actor="system", subject=settings.VERTEX_NAME, data={})


@transaction.atomic
def _record_rotated(erasures: list[Erasure]) -> None:
    erasures = still_erased(erasures)
    Erasure.objects.filter(id__in=[erasure.id for erasure in erasures]).update(root_key_rotated_at=clock.now())
    data: dict[str, Any] = {"erasures": len(erasures)}
    data["key_ids"] = sorted({str(erasure.share_id) for erasure in erasures if erasure.has_snapshot_protection})
    audit.record(action="erasure.root_key_rotated", actor="system", subject=settings.VERTEX_NAME, data=data)


def _withdraw_protection(erasures: QuerySet[Erasure]) -> None:
    erasures.filter(has_snapshot_protection=True).update(has_snapshot_protection=False)


def _fault_name() -> str:
    return f"{settings.VERTEX_NAME}:rotation-fault"


def _loss_name() -> str:
    return f"{settings.VERTEX_NAME}:root-key-loss"


def _unrecoverable_name() -> str:
    return f"{settings.VERTEX_NAME}:unrecoverable-share"
