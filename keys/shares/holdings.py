"""The only writers of the ledger's shares and declarations. Callers verify signatures, and hold the transaction.

A backup contains its party's identity key, so its reader can sign as that party. Therefore no received signature ends a
holding of this vertex. Only the erasure of a share does, or a declaration from the journal. A statement about an
automatic backup counts only with the signature of the party's vertex.
"""

from collections.abc import Collection, Mapping
from datetime import UTC, datetime, timedelta
from enum import Enum, auto
from typing import NamedTuple
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import Exists, OuterRef, Q, QuerySet

from audit import services as audit
from audit.declarations import Declaration, FileState
from audit.holdings import LONGEST_FILE_PAUSE, SHORTEST_FILE_PAUSE, SHORTEST_PAUSE, standing
from audit.models import Holding
from keys import clock
from keys.models import KeyShare, PartyIdentity
from keys.shares import queries
from keys.shares.backup_requests import request_backups
from keys.shares.file_statements import vouching_holder
from vertex.celery import TaskReference, enqueue

DECLARE_TASK = TaskReference[()]()
# The milliseconds by which another vertex's serial may be ahead of the clock. A destruction from the future would
# outrank later copies, so it must wait. A copy counts at once, unless it leaves no serials for its destruction.
_DESTRUCTION_AHEAD, _COPY_AHEAD = 5 * 60_000, 100 * 365 * 86_400_000


class Source(Enum):
    """The origin of a declaration."""

    JOURNAL = auto()  # a worker of this vertex has signed it
    RECEIVED = auto()


class Generation(NamedTuple):
    """A generation of a key's shares. The fields are those of `Holding`."""

    key_id: UUID
    gid: bytes
    origin: bytes
    threshold: int
    is_old: bool


def store_shares(
    generation: Generation,
    *,
    rid: bytes,
    since: datetime,
    ends: Mapping[bytes, datetime | None],
    stored: Collection[bytes] = (),
) -> None:
    """Record the old or new shares of the attempt `rid`. `ends` has each party, with the time of its erasure or None.

    A share that this vertex has not erased stays listed, whatever `ends` or an earlier statement says. The shares of
    parties in `stored` count again if only a receipt has ended them: a STORED outranks a FAILED, and a DELETED may not
    prove an erasure. New shares are listed under `rid` until their `gid` is known, so this replaces such rows.
    """
    kind = Holding.Kind.SHARE if generation.gid == generation.origin else Holding.Kind.PARKED
    provisional = None if generation.gid == rid else rid
    queries.upsert_held_shares_later(
        generation, kind.value, replaces=provisional, since=since, ends=ends, stored=stored, pause=SHORTEST_PAUSE
    )
    if kind == Holding.Kind.SHARE and all(ends.values()):
        request_backups(generation.key_id)  # no further backup of this generation can appear


def store_declaration(generation: Generation, encoded: bytes, declared: Declaration, *, source: Source) -> bool:
    """Record a declaration and its event. Return False if the same or a later one is stored, or if it doesn't count."""
    place = _place_of(generation, declared)
    if declared.file is not None and source is Source.RECEIVED and queries.has_serial(*place, declared.serial):
        return False  # each DELETED receipt brings one again, and checking its vertex costs more
    is_own = source is Source.JOURNAL and declared.witness is None
    row = Holding(
        party=declared.party,
        holder=settings.VERTEX_NAME if is_own else "",
        kind=declared.kind,
        is_old=generation.is_old,
        count=declared.count,
        declaration=encoded,
        serial=declared.serial,
        since=datetime.fromtimestamp(declared.since, UTC),
        ended_at=None if declared.destroyed_at is None else datetime.fromtimestamp(declared.destroyed_at, UTC),
        dispute=Holding.Dispute.DECLARED.value if declared.disputes and declared.destroyed_at is None else "",
    )
    if declared.file is not None:
        row.file_state, row.uncopied = declared.file.state.value, declared.file.uncopied
    if source is Source.RECEIVED:
        is_admitted = _admit(declared, row) if declared.file is None else _admit_file(generation, declared, row)
        if not is_admitted:
            return False
    if not queries.upsert_declared(generation, row, is_own=is_own, pause=_first_pause(row)):
        return False
    if source is Source.RECEIVED and _may_release_file(generation, row):
        request_backups(generation.key_id)
    subject = generation.origin.hex()
    data = {"party": row.keygen_id, "what": row.kind, "count": row.count, "declaration": encoded.hex()}
    # Every refresh declares many files, and their holders' names need no second query.
    peer = None if row.holder == settings.VERTEX_NAME else row.holder
    names = {row.keygen_id: peer} if declared.file is not None and row.holder else None
    if row.ended_at is not None:
        audit.record_each(action="holding.destroyed", actor="system", subject=subject, data=[data], names=names)
    elif row.dispute:
        audit.record(action="holding.disputed", actor="system", subject=subject, data=data)
    else:
        audit.record_each(action="holding.declared", actor="system", subject=subject, data=[data], names=names)
    return True


def store_undeclared(generation: Generation, *, party: bytes, count: int, since: datetime) -> None:
    """Record the copies that a DELETED receipt without declarations admits, unless the journal has them."""
    kind = Holding.Kind.BACKUP.value
    if not _own_rows(party, generation.gid, kind).exclude(declaration=None).exists():
        row = Holding(party=party, holder="", kind=kind, count=count, serial=-1, since=since, dispute="")
        queries.upsert_declared(generation, row, is_own=False)


def store_unsigned(generation: Generation, *, party: bytes, count: int, since: int) -> None:
    """Record the journal's backups that an own party could not declare, unless the ledger already counts as many."""
    made, kind = datetime.fromtimestamp(since, UTC), Holding.Kind.BACKUP.value
    row = Holding(party=party, holder=settings.VERTEX_NAME, kind=kind, count=count, serial=-1, since=made, dispute="")
    queries.upsert_declared(generation, row, is_own=True)


def forget_lost_shares(key_id: UUID, gid: bytes) -> None:
    """Delete a joiner's records of lost holders of a generation that stays in use. No later reshare would end them."""
    standing().filter(key_id=key_id, gid=gid, kind=Holding.Kind.SHARE, is_old=False, key_absent=False).delete()


def mark_absent(key_id: UUID, gid: bytes, kind: Holding.Kind, parties: Collection[bytes]) -> None:
    """Record that these parties' shares still count because their data keys were absent at the erasure."""
    if parties:
        rows = standing().filter(key_id=key_id, gid=gid, kind=kind, party__in=parties)
        rows.filter(key_absent=False).update(key_absent=True)


def has_absent_shares() -> bool:
    """Return whether a data key of this vertex was absent at an erasure, and so may return."""
    own = PartyIdentity.objects.filter(id=OuterRef("key_id"), public=OuterRef("party"))
    return Holding.objects.filter(Exists(own), key_absent=True).exists()


def to_declare() -> QuerySet[Holding]:
    """Return the holdings whose stated destruction, or whose dispute, a worker must still sign."""
    due = standing().filter(Q(stated_at__isnull=False) | Q(dispute=Holding.Dispute.DUE))
    return due.exclude(kind=Holding.Kind.AUTOMATIC)  # their files must be deleted first


def request_declarations() -> None:
    """Have a worker sign the declarations that are due. The sweep repeats this for a lost task."""
    if to_declare().exists():
        enqueue(DECLARE_TASK)


def _may_release_file(generation: Generation, row: Holding) -> bool:
    """Return whether another party's declaration may be the evidence for which an old file of this vertex waits."""
    if row.file_state == FileState.READABLE and settings.VERTEX_BACKUP_DIRECTORY:
        return queries.has_own_file(generation.key_id, besides=generation.gid)
    return row.file_state == FileState.UNWRITTEN


def _first_pause(row: Holding) -> timedelta | None:
    """Return the time until a declared holding is compared with peers. Automatic backups are announced instead."""
    if not row.file_state:
        return timedelta()
    if row.ended_at is not None:
        return None
    return LONGEST_FILE_PAUSE if row.file_state == FileState.READABLE and not row.is_old else SHORTEST_FILE_PAUSE


def _admit(declared: Declaration, row: Holding) -> bool:
    """Return whether a received declaration counts. One about this vertex's party can only add to `row`."""
    ahead = declared.serial - int(clock.now().timestamp() * 1_000)
    known = _own_rows(declared.party, declared.gid, declared.kind).first()
    own = known if known is not None and known.ended_at is None else None
    is_local = known is not None or PartyIdentity.objects.filter(public=declared.party).exists()
    if declared.destroyed_at is None and own is not None:
        row.count, row.since = max(row.count, own.count), min(row.since, own.since)
    was_destroyed = known is not None and (known.ended_at or known.stated_at) is not None
    if declared.destroyed_at is None and declared.kind == "backup" and was_destroyed:
        row.dispute = Holding.Dispute.DECLARED.value  # it may exist, but the key must not rely on it
    if declared.destroyed_at is None or own is None or not _is_here(own):
        most_ahead = _COPY_AHEAD if declared.destroyed_at is None else _DESTRUCTION_AHEAD
        return ahead < (0 if is_local else most_ahead)  # the journal's next serial must be higher
    # A declaration from the future can't be outranked yet, so one answer to it is enough for now.
    if declared.serial > own.serial and (ahead < 0 or not own.dispute):
        standing().filter(id=own.id).update(dispute=Holding.Dispute.DUE)
        transaction.on_commit(request_declarations, robust=True)
    return False


def is_from_future(declared: Declaration) -> bool:
    """Return whether a declaration about an automatic backup is dated too far ahead to count as evidence."""
    return declared.serial - int(clock.now().timestamp() * 1_000) >= _DESTRUCTION_AHEAD


def _admit_file(generation: Generation, declared: Declaration, row: Holding) -> bool:
    """Return whether a received declaration about an automatic backup counts.

    If it lacks the signature of the party's vertex or is from the future, it can only list a file of which the ledger
    knew nothing. Ignoring it would make the party's erasure look like one without a backup. A vertex with a fast clock
    can also withdraw its read-back, because an old file might otherwise be deleted on the strength of it.
    """
    holder = vouching_holder(generation.key_id, declared)
    if holder is not None and not is_from_future(declared):
        row.holder = holder
        return True
    row.serial = 0
    if holder is not None and row.file_state != FileState.READABLE:
        row.serial = declared.serial - 1  # so that no delayed read-back undoes this, but the declaration counts later
        files = standing().filter(key_id=generation.key_id, gid=declared.gid, party=declared.party, kind=row.kind)
        files.filter(serial__lt=row.serial).update(serial=row.serial)
        files.filter(file_state=FileState.READABLE).update(file_state=FileState.UNREADABLE)
    row.file_state, row.uncopied, row.dispute = FileState.PENDING.value, False, ""
    if row.serial and declared.destroyed_at is not None and not queries.has_serial(*_place_of(generation, declared), 0):
        row.declaration = row.ended_at = None  # so that peers send the deletion again, until it counts
        queries.upsert_declared(generation, row, is_own=False)
    return declared.destroyed_at is None


def _place_of(generation: Generation, declared: Declaration) -> tuple[UUID, bytes, bytes, str]:
    return generation.key_id, declared.gid, declared.party, declared.kind


def _own_rows(party: bytes, gid: bytes, kind: str) -> QuerySet[Holding]:
    """Return the holding of a party in its own key's ledger, if that party is on this vertex."""
    own = PartyIdentity.objects.filter(public=party).values("id")
    return Holding.objects.filter(key_id__in=own, gid=gid, party=party, kind=kind)


def _is_here(own: Holding) -> bool:
    """Return whether a holding of an own party is at this vertex. Its share can also be restored at another one."""
    shares = KeyShare.objects.filter(identity=own.key_id, gid=own.gid, erased_at=None)
    if own.kind == Holding.Kind.RESTORED and own.key_absent:
        return True
    if own.kind == Holding.Kind.RESTORED and not own.dispute:
        shares = shares.exclude(backed_up_at=None)
    return own.kind in Holding.COPIES or shares.exists()
