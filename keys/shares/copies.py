"""This vertex's own declarations about copies: backups of its shares, and the whole key after an export or import.

Each is in the keystore's journal before the copy leaves the vertex, so that a restored database can't forget it. Only
workers can call these functions.
"""

from datetime import datetime

import msgspec
from django.conf import settings
from django.db import transaction

from audit import declarations
from audit.declarations import Declaration, Kind
from audit.models import Holding
from audit.services.holdings import Generation, store_declaration
from keys import clock
from keys.models import KeyShare, PartyIdentity
from keys.shares.identities import identity_open
from keystore import keystore

JOURNAL = "declared/"  # then the signer, `gid`, the kind, and the start of the party that has the copy


class Record(msgspec.Struct, frozen=True, array_like=True):
    """A declaration in the journal, with the threshold of its generation."""

    declaration: bytes
    threshold: int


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
            count = max(at_least, last.count + 1 if last and last.witness is None else 1)
            since = min(since, last.since) if last and last.destroyed_at is None else since
            declared = Declaration(
                party=me, gid=generation.gid, kind=kind, count=count, since=since, serial=_serial_after(last)
            )
        _declare(share.identity, generation, declared)


@transaction.atomic
def declare_destroyed(identity: PartyIdentity, holding: Holding, *, at: datetime) -> None:
    """Declare that this party's copies are destroyed, unless it has made another since `holding` was read."""
    gid, kind = bytes(holding.gid), msgspec.convert(holding.kind, Kind)
    last = _last_locked(identity, gid, kind)
    generation = Generation(identity.id, gid, gid, holding.threshold, holding.is_old)
    # A restored database may lack the last declaration.
    if last is not None and last.witness is None and last.serial > holding.serial and last.count >= holding.count:
        _declare(identity, generation, last)
    elif Holding.objects.filter(id=holding.id, serial=holding.serial, ended_at=None).exists():
        declared = Declaration(
            party=bytes(identity.public),
            gid=gid,
            kind=kind,
            count=holding.count,
            since=int(holding.since.timestamp()),
            destroyed_at=int(at.timestamp()),
            serial=_serial_after(last),
        )
        _declare(identity, generation, declared)


def declare_erased(share: KeyShare) -> None:
    """Declare that a share from a backup is erased. The DELETED of its party could be that of the original vertex."""
    if share.backed_up_at is not None:
        own = Holding.objects.filter(key_id=share.identity_id, gid=share.gid, party=share.identity.public)
        for holding in own.filter(kind=Holding.Kind.RESTORED, ended_at=None):
            declare_destroyed(share.identity, holding, at=clock.now())


def read_record(name: str) -> Record | None:
    """Return the journal's record with this name, or None."""
    data = keystore().journal.read(name)
    return None if data is None else msgspec.msgpack.decode(data, type=Record)


def record_name(signer: bytes, gid: bytes, kind: str, party: bytes) -> str:
    """Return the name of a declaration's record in the journal."""
    return f"{JOURNAL}{signer.hex()}/{gid.hex()}/{kind}/{party[:16].hex()}"


def _last_locked(identity: PartyIdentity, gid: bytes, kind: Kind) -> Declaration | None:
    """Return the party's last declaration. After the loss of a keystore, only the row that peers have sent has it."""
    me = bytes(identity.public)
    rows = Holding.objects.select_for_update().filter(key_id=identity.id, gid=gid, party=me, kind=kind)
    known = [bytes(row.declaration) for row in rows if row.declaration is not None]
    if (record := read_record(record_name(me, gid, kind, me))) is not None:
        known.append(record.declaration)
    return max(map(declarations.parse, known), key=lambda each: each.serial, default=None)


def _serial_after(last: Declaration | None) -> int:
    """Return a serial by the clock, so that it also exceeds those that were lost with a keystore."""
    return max(int(clock.now().timestamp() * 1_000), last.serial + 1 if last else 1)


def _declare(identity: PartyIdentity, generation: Generation, declared: Declaration) -> None:
    encoded = declarations.issue(identity_open(identity), declared)
    name = record_name(declared.signer, declared.gid, declared.kind, declared.party)
    keystore().journal.replace(name, msgspec.msgpack.encode(Record(encoded, generation.threshold)))
    store_declaration(generation, encoded, declared, holder="" if declared.witness else settings.VERTEX_NAME)
