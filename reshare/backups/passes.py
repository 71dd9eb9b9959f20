"""The tasks that keep automatic backups up to date.

A change of a key, or news about its backups, queues that key (`keys.shares.backup_requests`). A slow sweep finds the
keys whose requests were lost, retries failed writes, and has every file read back once a day.
"""

from collections.abc import Collection, Iterator
from contextlib import contextmanager
from pathlib import Path
from uuid import UUID

from celery import shared_task
from django.conf import settings
from django.db.models import Exists, OuterRef, QuerySet

from audit import services as audit
from audit.declarations import FileState
from audit.holdings import standing
from audit.models import Decision, Holding
from keys.models import BackupApproval
from keys.queries import is_stopped
from keys.shares.backup_requests import continue_with_rest, queue_keys, take_keys
from reshare.backups import news
from reshare.backups.approval import UNAPPROVED, clear_fault, is_configured, record_fault, valid_approval
from reshare.backups.directory import BackupDirectory
from reshare.backups.keeper import Keeper
from reshare.backups.replacement import proves_replacement
from reshare.backups.selectors import name_ending, own_files, own_holdings, shares_to_back_up, shares_without_file
from vertex import redis_commands
from vertex.celery import enqueue, enqueue_on_commit
from vertex.liveness import reconciled
from vertex.locks import free_database_locks

APPROVAL, SUBJECT = "automatic_backups", "vertex"  # the kind and the subject of the operators' decision
LOCK = 0x6261_636B  # the number of the database lock that lets only one worker touch the files
AT_ONCE = 100  # keys in one pass
_SWEEPS_BETWEEN = 150  # five minutes by default
_READ_BACK_EVERY = 86_400  # seconds


def request_backup_sweep() -> None:
    """Have a worker sweep if that is due, or the settings have changed, and this vertex makes or lists any files."""
    period = f"sweep:{settings.VERTEX_BACKUP_PUBLIC_KEY}:{settings.VERTEX_BACKUP_DIRECTORY}"
    if not _begins(period, _SWEEPS_BETWEEN * settings.VERTEX_SWEEP):
        return
    if is_configured() or standing().filter(kind=Holding.Kind.AUTOMATIC).exists():
        enqueue(sweep_task)


def _begins(period: str, seconds: float) -> bool:
    """Return True if no process has begun this period within these seconds."""
    name = f"{settings.VERTEX_NAME}:backups:{period}"
    return bool(redis_commands.send(("SET", name, 1, "NX", "PX", max(1, round(seconds * 1_000))))[0])


@shared_task(name="reshare.backups")
def backups_task() -> None:
    """Bring the files of the queued keys up to date."""
    with _turn() as keeper:
        if keeper is None:
            return
        keeper.keep(take_keys(AT_ONCE))
    continue_with_rest()


@shared_task(name="reshare.backup_sweep")
def sweep_task() -> None:
    """Ask operators for a missing approval, and queue each key whose files are not as they should be."""
    news.catch_up()
    if is_configured() and valid_approval() is None:
        _ask_operators()
    with _turn() as keeper:
        if keeper is None:
            return
        queue_keys(_unsettled_keys(keeper.directory))
        if keeper.directory is not None and settings.VERTEX_BACKUP_DIRECTORY_UNCOPIED:
            keeper.declare_uncopied(_deleted_since_approval()[: 10 * AT_ONCE])
    continue_with_rest()


def take_later_backups(gid: bytes, declarations: Collection[bytes]) -> None:
    """Have a worker delete a leaver's files if these declarations prove that the new holders have enough."""
    if declarations and is_configured():
        for key_id in own_files().filter(origin=gid).values_list("key_id", flat=True):
            if proves_replacement(key_id, declarations):
                enqueue_on_commit(later_backups_task, str(key_id), [encoded.hex() for encoded in declarations])


@shared_task(name="reshare.later_backups")
def later_backups_task(key_id: str, declarations: list[str]) -> None:
    """Delete the files of a key that this vertex has left. If this task is lost, peers send the evidence again."""
    with _turn() as keeper:
        if keeper is None:
            return
        if proves_replacement(UUID(key_id), map(bytes.fromhex, declarations)):
            keeper.keep([UUID(key_id)], replaced=[UUID(key_id)])
    continue_with_rest()


@contextmanager
def _turn() -> Iterator[Keeper | None]:
    """Yield a keeper, and afterwards announce its work. Yield None if another worker is at it, or nobody may be.

    Letters are sent only after the lock is released, because sending gives the connection back to the pool.
    """
    with free_database_locks([LOCK]) as [is_mine]:
        if not is_mine or not reconciled() or is_stopped():
            yield None
            return
        keeper, approval = Keeper(None), valid_approval()
        try:
            keeper.directory = _directory_of(approval) if approval is not None else None
        except OSError as error:
            keeper.errors.append(error)
        yield keeper
        _report(keeper, approval)
    news.announce(keeper.declared)


def _directory_of(approval: BackupApproval) -> BackupDirectory:
    """Return the approved directory. At the first use of an approval, all files must be compared with it."""
    if approval.directory_id:
        directory = BackupDirectory(Path(approval.directory), approval.directory_id)
        directory.check()
        return directory
    directory = BackupDirectory.claim(Path(approval.directory))
    queue_keys(_keys_of(own_files()))
    BackupApproval.objects.filter(approved_at=approval.approved_at).update(directory_id=directory.id)
    return directory


def _report(keeper: Keeper, approval: BackupApproval | None) -> None:
    """Raise the alarm after a failure. End it once every share has its file."""
    if keeper.errors:
        error = keeper.errors[0]
        cause = error.strerror if isinstance(error, OSError) and error.strerror else str(error)
        record_fault(f"{settings.VERTEX_BACKUP_DIRECTORY}: {cause}")
    elif approval is None:
        record_fault(f"{UNAPPROVED}, which a worker has. Give all processes the same settings")
    elif approval.fault and not shares_without_file().exists():
        clear_fault()


def _unsettled_keys(directory: BackupDirectory | None) -> set[UUID]:
    """Return the keys with a share that lacks its file, or with a file that has vanished or waits for its deletion."""
    files = own_files()
    readable = files.filter(file_state=FileState.READABLE)
    if directory is None:
        return _keys_of(readable) | _keys_of(files.exclude(stated_at=None))
    found = set(shares_without_file().values_list("identity", flat=True))
    try:
        endings = {name.rpartition("-")[2] for name in directory.names()}
    except OSError:
        return found | _keys_of(files)
    if _begins("read-back", _READ_BACK_EVERY):
        return found | _keys_of(files)
    in_use = shares_to_back_up().filter(identity=OuterRef("key_id"), gid=OuterRef("gid"))
    listed = readable.values_list("key_id", "gid")
    vanished = {key_id for key_id, gid in listed if name_ending(key_id, bytes(gid)) not in endings}
    return found | vanished | _keys_of(files.exclude(Exists(in_use)))


def _keys_of(rows: QuerySet[Holding]) -> set[UUID]:
    return set(rows.values_list("key_id", flat=True))


def _deleted_since_approval() -> QuerySet[Holding]:
    """Return the deleted files that may be in snapshots. The setting says nothing about an earlier directory."""
    approved_at = BackupApproval.objects.values("approved_at")[:1]
    return own_holdings().filter(uncopied=False, count=1, ended_at__gte=approved_at)


def _ask_operators() -> None:
    """Open the decision about the present settings, unless operators have rejected it."""
    last = audit.last_decision(kind=APPROVAL, subject=SUBJECT)
    asked = settings.VERTEX_BACKUP_PUBLIC_KEY, settings.VERTEX_BACKUP_DIRECTORY
    is_rejected = last is not None and last.state == Decision.State.REJECTED
    if not (last and is_rejected and (last.statement["backup_key"], last.statement["directory"]) == asked):
        audit.request_decision(kind=APPROVAL, subject=SUBJECT, arguments={}, asked_by="system")
