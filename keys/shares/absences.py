"""The journal's record of whether an erasure found a share's data key. Only workers can call these functions.

A key that was missing may have been moved rather than destroyed, so its share counts as a possible copy. After a crash
or a database restore, a destroyed key looks just like a missing one. The first attempt to erase a share therefore
records what it found, before it destroys anything. These records are kept for ever.

A key that returns is destroyed. Its share still counts, because the key may have been copied while it was away.
"""

from collections.abc import Collection, Iterator, Set
from contextlib import suppress
from uuid import UUID

import msgspec
import structlog
from django.db import transaction

from audit import services as audit
from keys.erasures.queries import record_erasure
from keys.models import Erasure, KeyShare
from keystore import JournalExists, keystore

log = structlog.get_logger()
_ABSENT = "absent/"  # followed by `<identity>/<gid>`
_FOUND = "erased/"  # followed by the data key's reference, so that one listing shows which keys must not exist


class ErasureRecord(msgspec.Struct, frozen=True):
    """A share that had to be erased, with the references of its data key and of all its keys."""

    key_id: UUID
    data_key: str
    refs: list[str]


def was_absent(identity: bytes, gid: bytes) -> bool:
    """Return whether the data key of a party's share was missing when the share had to be erased."""
    return keystore().journal.read(_absent_name(identity, gid)) is not None


def record_finding(share: KeyShare, data_key: str | None, refs: Collection[str]) -> bool:
    """Record whether a share's data key exists, unless that is recorded already. Return whether it was absent.

    Call this only once the journal has the decision to erase the share, because the record authorises destroying
    `refs`. `data_key` is None if the share was never stored, or if its erasure has already cleared the reference.
    """
    identity, gid, store = bytes(share.identity.public), bytes(share.gid or b""), keystore()
    if share.gid is not None and was_absent(identity, gid):
        return True
    if data_key is None:
        return False
    is_absent = not store.keys.exists(data_key) and store.journal.read(_FOUND + data_key) is None
    record = msgspec.msgpack.encode(ErasureRecord(share.id, data_key, sorted(refs)))
    with suppress(JournalExists):
        store.journal.create(_absent_name(identity, gid) if is_absent else _FOUND + data_key, record)
    return is_absent


def destroy_returned_keys(existing: Set[str] = frozenset()) -> None:
    """Destroy the keys that were absent at their share's erasure, and that the keystore has again.

    If `existing` lists the keystore's keys, also destroy those that were destroyed before and have been put back.
    """
    keys = keystore().keys
    for record in _records(existing):
        returned = [ref for ref in record.refs if keys.exists(ref)]
        # While the share's row names its key, the erasure is still in progress and destroys the key itself.
        if not returned or KeyShare.objects.filter(id=record.key_id).exclude(data_key=None).exists():
            continue
        log.error("erased_key_returned", key=str(record.key_id))
        with transaction.atomic():  # first, so that no crash hides the return
            record_erasure(Erasure.Cause.SHARE, record.key_id, data_key=record.data_key)
            audit.record(action="share.key_returned", actor="system", subject=str(record.key_id), data={})
        for ref in returned:
            keys.destroy(ref)


def _records(existing: Set[str]) -> Iterator[ErasureRecord]:
    journal = keystore().journal
    found = journal.list(_FOUND) if existing else []
    for name in (*journal.list(_ABSENT), *(name for name in found if name.removeprefix(_FOUND) in existing)):
        if (data := journal.read(name)) is not None:
            yield msgspec.msgpack.decode(data, type=ErasureRecord)


def _absent_name(identity: bytes, gid: bytes) -> str:
    return f"{_ABSENT}{identity.hex()}/{gid.hex()}"
