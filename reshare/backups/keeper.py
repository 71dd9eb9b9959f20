"""The writing, checking and deleting of this vertex's automatic backups. Only one worker may do this at a time.

The steps are ordered so that a crash after any of them leaves no file that the ledger lacks, and no claim about a file
that isn't there:

* To write: the journal's record, the declaration `pending`, the file, its read-back, the declaration `readable`.
* To delete: the journal's record, the file, the declaration that it is gone, the end of the record.

A file that is not where the vertex has put it may have been moved. It stays in the ledger until operators order its
deletion, and thereby state that it exists nowhere else.
"""

import errno
import hashlib
import json
from collections.abc import Collection, Iterable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass, field
from uuid import UUID

import msgspec
from django.conf import settings
from django.db import transaction
from msgspec.structs import replace

from audit import declarations
from audit.declarations import FileState
from audit.models import Holding
from keys.exports.backup import backup_of
from keys.models import KeyShare, PartyIdentity
from keys.safeguards.stopping import check_running
from keys.shares.copies import declare_file, generation_of, last_file_declaration
from keys.shares.holdings import Generation, Source, store_declaration
from keys.shares.storage import ShareUnusable
from keystore import keystore
from reshare.backups.directory import BackupDirectory
from reshare.backups.replacement import reason_to_delete, statements_to_repeat
from reshare.backups.selectors import file_name, needs_file
from reshare.ledger import queries

JOURNAL = "backup-file/"  # then the party and `gid`


class FileRecord(msgspec.Struct, frozen=True):
    """What the journal knows about a file, so that a restored database can't lose track of it.

    `digest` is the SHA-256 of its content. With `has_strays`, a copy may be out of this vertex's reach. `deleting_as`
    is set before the deletion.
    """

    name: str
    generation: int
    directory_id: str
    backup_key: str
    digest: bytes
    has_strays: bool = False
    deleting_as: FileState | None = None


@dataclass
class _File:
    """One party's backup of one generation. `state` is None before its first declaration."""

    identity: PartyIdentity
    generation: Generation
    state: FileState | None = None
    is_ordered: bool = False  # whether operators have ordered its deletion
    record: FileRecord | None = None
    count: int = 1

    def __post_init__(self) -> None:
        data = keystore().journal.read(self._journal_name)
        self.record = None if data is None else msgspec.msgpack.decode(data, type=FileRecord)

    def save(self, record: FileRecord) -> None:
        if record != self.record:
            keystore().journal.replace(self._journal_name, msgspec.msgpack.encode(record))
            self.record = record

    def forget(self) -> None:
        keystore().journal.destroy(self._journal_name)

    @property
    def _journal_name(self) -> str:
        return f"{JOURNAL}{bytes(self.identity.public).hex()}/{self.generation.gid.hex()}"


def _generation_of(row: Holding) -> Generation:
    return Generation(row.key_id, bytes(row.gid), bytes(row.gid), row.threshold, row.is_old)


def _listed_file(identity: PartyIdentity, row: Holding) -> _File | None:
    """Return the file of a holding, or None if it is gone. A restored database may lack its last declaration."""
    generation = _generation_of(row)
    if (last := last_file_declaration(identity, generation.gid)) is not None and last != bytes(row.declaration or b""):
        with transaction.atomic():
            store_declaration(generation, last, declarations.parse(last), source=Source.JOURNAL)
        row.refresh_from_db()
    if row.ended_at is not None:
        return None
    return _File(identity, generation, FileState(row.file_state), row.stated_at is not None, count=row.count)


@dataclass
class Keeper:
    """One pass over some keys. `directory` is None if the approved directory can't be used.

    `declared` collects the last declaration about each file, by key and `gid`, and `errors` the failures.
    """

    directory: BackupDirectory | None
    declared: dict[tuple[UUID, bytes], bytes] = field(default_factory=dict)
    errors: list[OSError | ShareUnusable] = field(default_factory=list)

    def keep(self, key_ids: Collection[UUID], *, replaced: Collection[UUID] = ()) -> None:
        """Bring these keys' files up to date. The keys in `replaced` are proven to have later backups elsewhere."""
        key_ids = {*key_ids, *queries.successors_of(key_ids)}  # their files replace those of the parties that have left
        identities = {identity.id: identity for identity in queries.signing_identities(key_ids)}
        in_use = filter(needs_file, queries.activated_shares(identities))
        shares = {(share.identity_id, bytes(share.gid or b"")): share for share in in_use}
        rows = queries.standing_files(identities)
        own = [row for row in rows if row.party == identities[row.key_id].public]
        repeated = statements_to_repeat(own, {row.key_id for row in rows if row.is_old})
        listed = (_listed_file(identities[row.key_id], row) for row in own)
        files = {(file.identity.id, file.generation.gid): file for file in listed if file is not None}
        for (key_id, gid), share in shares.items():
            if (key_id, gid) not in files:
                files[key_id, gid] = _File(identities[key_id], generation_of(share))
        for place, file in files.items():
            with self._errors_noted(file):
                self._check(file, again=place in repeated)
                if place in shares and file.state != FileState.READABLE and not file.is_ordered:
                    self._write(file, shares[place].id)
        readable = {gid for (_, gid), file in files.items() if file.state == FileState.READABLE}
        for place, file in files.items():
            if place not in shares or file.is_ordered:
                with self._errors_noted(file):
                    self._retire(file, readable, is_replaced=file.identity.id in replaced)

    def declare_uncopied(self, rows: Iterable[Holding]) -> None:
        """Declare again that these files are gone, now that the directory is declared free of snapshots."""
        for row in rows:
            identity = PartyIdentity.objects.get(id=row.key_id)
            file = _File(identity, _generation_of(row), FileState(row.file_state))
            with self._errors_noted(file):
                self._declare(file, FileState(row.file_state), again=True)

    @contextmanager
    def _errors_noted(self, file: _File) -> Iterator[None]:
        """Go on with the other files after an error. A file that has caused one no longer counts as protection."""
        try:
            yield
        except (OSError, ShareUnusable) as error:
            self.errors.append(error)
            with suppress(ShareUnusable):
                self._withdraw(file)

    def _check(self, file: _File, *, again: bool = False) -> None:
        """Read a file back, and declare whether the key can rely on it."""
        directory, record = self.directory, file.record
        if file.state is None or file.is_ordered:
            return
        if directory is None or record is None or record.deleting_as is not None:
            self._withdraw(file)
            return
        digest, is_here = directory.digest_of(record.name), record.directory_id == directory.id
        if not is_here or (digest is None and file.state != FileState.PENDING):
            file.save(replace(record, has_strays=True))
        if is_here and digest == record.digest and record.backup_key == settings.VERTEX_BACKUP_PUBLIC_KEY:
            self._declare(file, FileState.READABLE, again=again)
        else:
            self._withdraw(file)

    def _withdraw(self, file: _File) -> None:
        if file.state == FileState.READABLE and not file.is_ordered:
            self._declare(file, FileState.UNREADABLE)

    def _write(self, file: _File, share_id: UUID) -> None:
        if self.directory is None:
            return
        # A listed file without a record is that of the party's earlier vertex.
        earlier, key = file.record, settings.VERTEX_BACKUP_PUBLIC_KEY
        has_strays = earlier.has_strays if earlier is not None else file.state is not None
        with transaction.atomic():
            check_running()
            # With this lock, the share's DELETED receipt either carries the declaration, or no file is written.
            if not needs_file(share := queries.lock_share(share_id)):
                return
            share.identity = file.identity
            name, data = file_name(share), _content_of(share)
            digest = hashlib.sha256(data).digest()
            file.save(FileRecord(name, share.generation, self.directory.id, key, digest, has_strays))
            if file.state is None or earlier is None:
                self._declare(file, FileState.PENDING, again=True)
        self.directory.write(name, data)
        self._check(file)
        if file.state != FileState.READABLE:
            raise OSError(errno.EIO, f"{name} differs from what was written")

    def _retire(self, file: _File, readable: Collection[bytes], *, is_replaced: bool) -> None:
        """Delete the file of a share that is not in use, if there is evidence or an order for that."""
        record = file.record
        if record is not None and self.directory is not None:
            is_missing = file.state != FileState.READABLE and self.directory.digest_of(record.name) is None
            state = _end_without_file(file, record) if is_missing else None
            if (state := state or _reason(file, record, readable, is_replaced=is_replaced)) is None:
                return
            file.save(replace(record, deleting_as=state))
            self.directory.delete(record.name)
            is_stray = record.has_strays or record.directory_id != self.directory.id
            if is_stray and not file.is_ordered:
                self._withdraw(file)
            else:
                self._end(file, state)
        elif file.is_ordered and (record is None or not settings.VERTEX_BACKUP_DIRECTORY):
            self._end(file, FileState.DELETED)  # operators have stated that it is destroyed

    def _end(self, file: _File, state: FileState) -> None:
        self._declare(file, state)
        file.forget()

    def _declare(self, file: _File, state: FileState, *, again: bool = False) -> None:
        count = 2 if file.record is not None and file.record.has_strays else 1
        if again or (state, count) != (file.state, file.count):
            with transaction.atomic(savepoint=False):
                encoded = declare_file(file.identity, file.generation, state, count=count)
            file.state, file.count, self.declared[file.identity.id, file.generation.gid] = state, count, encoded


def _content_of(share: KeyShare) -> bytes:
    """Return a share's file, as `vertex-client backup save` would write it."""
    backup = backup_of(share, "encrypted")
    return json.dumps({"scheme": share.scheme, "export_type": backup.kind, "key_share": backup.text()}).encode()


def _end_without_file(file: _File, record: FileRecord) -> FileState | None:
    """Return the last state of a file that is not in the directory, if this vertex has deleted or never written it."""
    if record.deleting_as is not None or file.state != FileState.PENDING:
        return record.deleting_as
    shares = KeyShare.objects.filter(identity=file.identity, gid=file.generation.gid, state__in=KeyShare.LIVING)
    return None if shares.exists() else FileState.UNWRITTEN


def _reason(file: _File, record: FileRecord, readable: Collection[bytes], *, is_replaced: bool) -> FileState | None:
    """Return the state in which a file may be deleted, or None if it must stay."""
    if is_replaced:
        return FileState.REPLACED
    if file.is_ordered:
        return FileState.DELETED
    return reason_to_delete(file.identity.id, file.generation.gid, record.generation, readable)
