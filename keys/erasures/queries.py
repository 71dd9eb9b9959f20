"""The SQL of erasures, and of the epochs of workers that share no directory."""

from typing import Any
from uuid import UUID

import psycopg

from vertex.postgres.rows import execute_later, fetch

_EPOCH_LOCKS = 0x6570_6F63  # the upper half of each lock's number: "epoc" in ASCII


def record_erasure(
    cause: str, share_id: UUID | None = None, *, data_key: str | None = None, has_snapshot_protection: bool = False
) -> None:
    """Record that a secret has just been destroyed in the keystore. `cause` is one of `Erasure.Cause`."""
    query = """
        INSERT INTO keys_erasure (cause, share_id, data_key, has_snapshot_protection, created_at)
        VALUES (%s, %s, %s, %s, clock_timestamp())
    """
    execute_later(query, [str(cause), share_id, data_key, has_snapshot_protection])


def hold_epoch_on(database: psycopg.Connection[Any], epoch: int) -> None:
    """Take the shared lock of an epoch, until this connection ends."""
    database.execute("SELECT pg_advisory_lock_shared(%s)", [_EPOCH_LOCKS << 32 | epoch])


def held_epochs() -> list[int]:
    """Return the epochs whose locks are held."""
    query = """
        SELECT objid::bigint FROM pg_locks JOIN pg_database ON pg_database.oid = database
         WHERE locktype = 'advisory' AND objsubid = 1 AND classid::bigint = %s AND datname = current_database()
    """
    return [epoch for (epoch,) in fetch(query, [_EPOCH_LOCKS])]
