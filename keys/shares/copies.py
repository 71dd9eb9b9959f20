"""This vertex's own declarations: about backups of its shares, the whole key, and shares that are not in use.

Each one about a copy is in the keystore's journal before the copy leaves the vertex, so that a restored database can't
forget it. Its numbers come from the journal and the clock, never from a received declaration. Only workers can call
these functions.
"""

from collections.abc import Callable
from datetime import datetime

import msgspec
import structlog
from django.conf import settings
from django.db import transaction
from django.db.models import QuerySet
from msgspec.structs import replace

from audit import declarations
from audit.declarations import AUTOMATIC, MAX_COUNT, Declaration, FileState, FileStatement, Kind
from audit.holdings import standing
from audit.models import Holding
from keys import clock
from keys.models import KeyShare, PartyIdentity, ShareExport
from keys.shares import queries
from keys.shares.file_statements import countersigned
from keys.shares.holdings import Generation, Source, mark_absent, store_declaration, store_shares, store_unsigned
from keys.shares.identities import identity_open
from keys.shares.storage import ShareUnusable
from keystore import keystore

log = structlog.get_logger()
JOURNAL = "declared/"  # then the signer, `gid`, the kind, and the start of the party that has the copy
UNSIGNED = "unsigned-backups/"  # then the party and `gid`


class DeclarationRecord(msgspec.Struct, frozen=True, array_like=True):
    """A declaration in the journal, with the threshold of its generation."""

    declaration: bytes
    threshold: int


class UnsignedBackups(msgspec.Struct, frozen=True, array_like=True):
    """The journal's count of a share's backups, if its party could not declare the last one. `since` is Unix time."""

    party: bytes
    gid: bytes
    threshold: int
    count: int
    since: int


def generation_of(share: KeyShare) -> Generation:
    """Return a share's generation. The completion of a reshare marks it as old."""
    gid = bytes(share.gid or b"")
    return Generation(share.identity_id, gid, gid, share.threshold or 0, is_old=False)


def declare_copy(
    share: KeyShare, kind: Kind, *, at: bytes | None = None, made: datetime | None = None, at_least: int = 1
) -> None:
    """Declare one more copy, which was `made` now by default. `at` is the party that has it, if it is another one."""
    me, generation = bytes(share.identity.public), generation_of(share)
    since = int((made or clock.now()).timestamp())
    with transaction.atomic():
        if at is not None and at != me:
            declared = Declaration(party=at, gid=generation.gid, kind=kind, since=since, serial=0, witness=me)
        else:
            last = _last_locked(share.identity, generation.gid, kind)
            count = min(max(at_least, last.count + 1 if last else 1), MAX_COUNT)
            since = min(since, last.since) if last and last.destroyed_at is None else since
            declared = Declaration(
                party=me, gid=generation.gid, kind=kind, count=count, since=since, serial=_serial_after(last)
            )
        _declare(share.identity, generation, declared)


def declare_file(identity: PartyIdentity, generation: Generation, state: FileState, *, count: int = 1) -> bytes:
    """Declare the state of this party's automatic backup, and return the encoded declaration. Needs a transaction."""
    last, time = _last_locked(identity, generation.gid, AUTOMATIC), clock.now()
    now = int(time.timestamp())
    is_continued = last is not None and (last.destroyed_at is None or state.is_gone)
    declared = Declaration(
        party=bytes(identity.public),
        gid=generation.gid,
        kind=AUTOMATIC,
        count=count,
        since=last.since if last and is_continued else now,
        destroyed_at=((last and last.destroyed_at) or now) if state.is_gone else None,
        serial=_serial_after(last, time),
        file=FileStatement(state, uncopied=state.is_gone and settings.VERTEX_BACKUP_DIRECTORY_UNCOPIED),
    )
    return _declare(identity, generation, countersigned(declared))


def last_file_declaration(identity: PartyIdentity, gid: bytes) -> bytes | None:
    """Return the journal's last declaration about this party's automatic backup of a generation, or None."""
    me = bytes(identity.public)
    record = read_record(record_name(me, gid, AUTOMATIC, me))
    return None if record is None else record.declaration


def record_rescue(share: KeyShare) -> None:
    """Declare one more backup. If the party's identity key is lost, only this vertex's ledger lists it."""
    me, generation = bytes(share.identity.public), generation_of(share)
    name, journal = f"{UNSIGNED}{me.hex()}/{generation.gid.hex()}", keystore().journal
    last, earlier = _last_locked(share.identity, generation.gid, "backup"), read_unsigned(name)
    count = 1 + max(last.count if last else 0, earlier.count if earlier else 0)
    try:
        declare_copy(share, "backup", at_least=count)
    except ShareUnusable:
        since = min([int(clock.now().timestamp()), *(known.since for known in (last, earlier) if known)])
        record = UnsignedBackups(me, generation.gid, generation.threshold, count, since)
        journal.replace(name, msgspec.msgpack.encode(record))
        store_unsigned(generation, party=me, count=count, since=since)


def read_unsigned(name: str) -> UnsignedBackups | None:
    """Return the journal's count of backups with this name, or None."""
    data = keystore().journal.read(name)
    return None if data is None else msgspec.msgpack.decode(data, type=UnsignedBackups)


def declare_destroyed(identity: PartyIdentity, holding: Holding, *, at: datetime) -> None:
    """Declare that this party's copies are destroyed, unless it has made another since `holding` was read."""
    _declare_about(identity, holding, destroyed_at=int(at.timestamp()))


def declare_disputed(identity: PartyIdentity, holding: Holding) -> None:
    """Declare that a holding still exists, although a declaration in this party's name calls it destroyed."""
    _declare_about(identity, holding, destroyed_at=None)


@transaction.atomic
def declare_unerased(share: KeyShare) -> None:
    """Declare that a share still exists, although a DELETED receipt in its party's name exists.

    Its kind is `restored`, because every ledger counts that kind apart from the party's receipts.
    """
    me, generation = bytes(share.identity.public), generation_of(share)
    if not _restored(share).filter(dispute=Holding.Dispute.DECLARED).exists():
        serial = _serial_after(_last_locked(share.identity, generation.gid, "restored"))
        since = int(share.created_at.timestamp())
        declared = Declaration(party=me, gid=generation.gid, kind="restored", since=since, serial=serial, disputes=True)
        _declare(share.identity, generation, declared)


def declare_erased(share: KeyShare) -> None:
    """Declare the erasure of a share that is restored or disputed, because its party's DELETED doesn't end it."""
    for holding in _restored_here(share):
        declare_destroyed(share.identity, holding, at=clock.now())


@transaction.atomic
def list_absent(share: KeyShare) -> None:
    """List a share whose data key was absent at its erasure, so that operators can state its destruction.

    It needs no declaration: other holders count it as a present share until its DELETED receipt reports the absence.
    """
    me, generation = bytes(share.identity.public), generation_of(share)
    if _restored_here(share):
        mark_absent(share.identity_id, generation.gid, Holding.Kind.RESTORED, [me])
    last = _last_locked(share.identity, generation.gid, "restored")
    if share.backed_up_at is None and not (last and last.original):
        if not _own(share, Holding.Kind.SHARE).exists():
            store_shares(generation, rid=generation.gid, since=clock.now(), ends={me: None})
            _own(share, Holding.Kind.SHARE).update(holder=settings.VERTEX_NAME)
        mark_absent(share.identity_id, generation.gid, Holding.Kind.SHARE, [me])


@transaction.atomic
def declare_original_gone(share: KeyShare, *, at: datetime, countersign: Callable[[Declaration], Declaration]) -> None:
    """Declare that no keystore has an erased share any more, unless a restored or disputed copy of it still counts."""
    me, generation = bytes(share.identity.public), generation_of(share)._replace(is_old=True)
    serial = _serial_after(_last_locked(share.identity, generation.gid, "restored"))
    if not _restored(share).exists():
        since, ended = int(share.created_at.timestamp()), int(at.timestamp())
        gone = Declaration(
            party=me, gid=generation.gid, kind="restored", since=since, destroyed_at=ended, serial=serial
        )
        _declare(share.identity, generation, countersign(gone))
        # Receipts and this declaration end a replaced share. One that no reshare has replaced has no receipts.
        if _own(share, Holding.Kind.SHARE).filter(is_old=False, key_absent=True).exists():
            store_shares(generation_of(share), rid=generation.gid, since=at, ends={me: at})


def _restored_here(share: KeyShare) -> list[Holding]:
    """Return the `restored` holding if it stands for this share, and not for a copy at another vertex."""
    return [holding for holding in _restored(share) if holding.dispute or share.backed_up_at is not None]


def _restored(share: KeyShare) -> QuerySet[Holding]:
    return _own(share, Holding.Kind.RESTORED)


def _own(share: KeyShare, kind: Holding.Kind) -> QuerySet[Holding]:
    return standing().filter(key_id=share.identity_id, gid=share.gid, party=share.identity.public, kind=kind)


def read_record(name: str) -> DeclarationRecord | None:
    """Return the journal's record with this name, or None. Ignore one with a number that no vertex accepts."""
    if (data := keystore().journal.read(name)) is None:
        return None
    record = msgspec.msgpack.decode(data, type=DeclarationRecord)
    try:
        declarations.parse(record.declaration)
    except declarations.BadDeclaration:
        log.exception("declaration_in_journal_unusable", record=name)
        return None
    return record


def record_name(signer: bytes, gid: bytes, kind: str, party: bytes) -> str:
    """Return the name of a declaration's record in the journal."""
    return f"{JOURNAL}{signer.hex()}/{gid.hex()}/{kind}/{party[:16].hex()}"


@transaction.atomic
def _declare_about(identity: PartyIdentity, holding: Holding, *, destroyed_at: int | None) -> None:
    """Declare that a holding is destroyed, or else dispute its destruction."""
    gid, kind = bytes(holding.gid), msgspec.convert(holding.kind, Kind)
    last = _last_locked(identity, gid, kind)
    generation = Generation(identity.id, gid, bytes(holding.origin), holding.threshold, holding.is_old)
    if last is not None and last.serial > holding.serial:  # a restored database lacks the last declaration
        _declare(identity, generation, last)
    elif standing().filter(id=holding.id, serial=holding.serial).exists():
        # A DELETED receipt without declarations counts all exports of a share as backups.
        exports = ShareExport.objects.filter(share__identity=identity, share__gid=gid)
        admitted = exports.count() if kind == "backup" and holding.declaration is None else 1
        since = int(min(holding.since, clock.now()).timestamp())
        known = last or Declaration(party=bytes(identity.public), gid=gid, kind=kind, since=since, serial=0)
        known = replace(known, count=max(known.count, admitted), serial=_serial_after(last))
        _declare(identity, generation, replace(known, destroyed_at=destroyed_at, disputes=destroyed_at is None))


def _last_locked(identity: PartyIdentity, gid: bytes, kind: Kind) -> Declaration | None:
    """Lock the party's holding, and return its last declaration in the journal."""
    me = bytes(identity.public)
    queries.lock_holding(identity.id, gid, me, kind)
    record = read_record(record_name(me, gid, kind, me))
    return None if record is None else declarations.parse(record.declaration)


def _serial_after(last: Declaration | None, now: datetime | None = None) -> int:
    """Return a serial by the clock, so that it also exceeds those that were lost with a keystore."""
    return max(int((now or clock.now()).timestamp() * 1_000), last.serial + 1 if last else 1)


def _declare(identity: PartyIdentity, generation: Generation, declared: Declaration) -> bytes:
    encoded = declarations.issue(identity_open(identity), declared)
    declarations.parse(encoded)  # no record may enter the journal that the next start can't read
    if declared.kind != "parked":  # the keystore itself shows whether a parked share exists
        name = record_name(declared.signer, declared.gid, declared.kind, declared.party)
        keystore().journal.replace(name, msgspec.msgpack.encode(DeclarationRecord(encoded, generation.threshold)))
    store_declaration(generation, encoded, declared, source=Source.JOURNAL)
    return encoded
