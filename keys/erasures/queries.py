"""The SQL of erasures, and of the epochs of workers that share no directory."""

from collections.abc import Iterable
from datetime import UTC, datetime
from typing import Any
from uuid import UUID

import msgspec
import psycopg
from django.conf import settings

from keys.erasures.facts import Claim
from vertex.postgres.rows import execute, execute_later, fetch

_EPOCH_LOCKS = 0x6570_6F63  # the upper half of each lock's number: "epoc" in ASCII


def record_erasure(
    cause: str, share_id: UUID | None = None, *, data_key: str | None = None, has_snapshot_protection: bool = False
) -> None:
    """Record that a secret has just been destroyed in the keystore. `cause` is one of `Erasure.Cause`."""
    query = """
        INSERT INTO keys_erasure (cause, share_id, data_key, has_snapshot_protection, created_at, declared_uncopied_at)
        VALUES (%s, %s, %s, %s, clock_timestamp(), CASE WHEN %s THEN clock_timestamp() END)
    """
    execute_later(query, [str(cause), share_id, data_key, has_snapshot_protection, settings.VERTEX_KEYSTORE_UNCOPIED])


def pending_erasures() -> tuple[datetime | None, bool, datetime]:
    """Return the time of the oldest uncleared erasure, whether any uncleared one has an epoch, and the time now."""
    query = """
        SELECT min(created_at), count(epoch) > 0, clock_timestamp() FROM keys_erasure WHERE memory_cleared_at IS NULL
    """
    [(oldest, has_epoch, now)] = fetch(query)
    return oldest, has_epoch, now


def store_claims(claims: Iterable[Claim], signer: str) -> int:
    """Store the verified claims of the vertex with these digits, and return the number of new ones.

    Each replaces only an older one about its share.
    """
    query = """
        INSERT INTO keys_erasureclaim AS stored (gid, party, signer, at, encoded)
        SELECT DISTINCT ON (1, 2) decode(gid, 'hex'), decode(party, 'hex'), %s::text, at, encoded
          FROM unnest(%s::text[], %s::text[], %s::timestamptz[], %s::text[]) AS given (gid, party, at, encoded)
         ORDER BY 1, 2, 4 DESC
            ON CONFLICT (gid, party, signer) DO UPDATE SET at = excluded.at, encoded = excluded.encoded
         WHERE stored.at < excluded.at
    """
    rows = [(claim.gid, claim.party, claim.at.astimezone(UTC), msgspec.json.encode(claim).decode()) for claim in claims]
    return execute(query, [signer, *map(list, zip(*rows, strict=True))]) if rows else 0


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
