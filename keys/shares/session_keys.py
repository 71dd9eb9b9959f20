"""Records in the keystore about sessions that can be replayed.

A record names the session's key and the last round that was sent. A database restore doesn't change the record, so it
shows which messages and keys the restored database has lost.
"""

from typing import NamedTuple
from uuid import UUID

from keys.models import ProtocolSession
from keystore import JournalChanged, keystore

NOTHING_SENT = -1
_PREFIX = "session/"
State = ProtocolSession.State


class SessionRecord(NamedTuple):
    """The keystore's record of one session: the reference of its data key, and the last round that was sent.

    Both are stored as text, with a space between them. A stored record may have only the round.
    """

    data_key: str | None
    sent: int

    def encode(self) -> bytes:
        return f"{self.data_key or ''} {self.sent}".strip().encode()


def record_read(session_id: UUID) -> SessionRecord | None:
    """Return the keystore's record of a session, or None if there is none.

    Raises Tampered if the stored record was changed.
    """
    entry = keystore().journal.read(_name(session_id))
    if entry is None:
        return None
    data_key, _, sent = entry.decode().rpartition(" ")
    return SessionRecord(data_key or None, int(sent))


def record_write(session_id: UUID, record: SessionRecord, *, known: SessionRecord | None) -> None:
    """Replace the keystore's record of a session.

    ``known`` is the record to replace, or None if there is none yet. Raises JournalChanged if another worker has
    changed the record meanwhile.
    """
    journal, name = keystore().journal, _name(session_id)
    try:
        journal.swap(name, known.encode() if known else None, record.encode())
    except JournalChanged:
        if journal.read(name) != record.encode():  # an earlier try of this write may have succeeded
            raise


def session_material_destroy(session: ProtocolSession) -> None:
    """Destroy a session's keys and its record in the keystore. Idempotent.

    After that, the session's messages in the database can't be decrypted any more. The record is destroyed last. So if
    this process crashes before that, the record still names the keys that are left.
    """
    _keys_destroy(session.id, session.data_key)
    keystore().journal.destroy(_name(session.id))


def session_key_exists(session_id: UUID) -> bool:
    """Return whether the keystore still has a session's encryption key.

    The session's row is not read, because a restored database may have lost the key's reference.
    """
    record = record_read(session_id)
    return record is not None and record.data_key is not None and keystore().keys.exists(record.data_key)


def destroy_orphaned_keys() -> None:
    """Destroy the encryption keys of sessions that are not running. A crash or a database restore can leave them.

    If such a session is unfinished, keep its record in the keystore. After a database restore, only the record shows
    that the session had begun. A session that starts meanwhile keeps its key, because its row is marked as running
    before its record exists.
    """
    for name in keystore().journal.list(_PREFIX):
        session_id = UUID(hex=name.removeprefix(_PREFIX))
        row = ProtocolSession.objects.filter(id=session_id).first()
        if row is None or row.finished_at is not None:
            session_material_destroy(row or ProtocolSession(id=session_id))
        elif row.state not in (State.RUNNING, State.SETTLING):
            _keys_destroy(session_id)


def _keys_destroy(session_id: UUID, *known: str | None) -> None:
    record = record_read(session_id)
    for ref in {*known, record.data_key if record else None} - {None}:
        keystore().keys.destroy(str(ref))


def _name(session_id: UUID) -> str:
    return f"{_PREFIX}{session_id.hex}"
