"""Changes of the ledger's holdings. Callers verify receipts and declarations, and hold the transaction."""

import time
from collections.abc import Mapping
from datetime import UTC, datetime
from typing import NamedTuple
from uuid import UUID

from audit import queries
from audit.declarations import Declaration
from audit.models import Holding
from audit.services.events import record

# Seconds between two comparisons of a holding with peers. Most old shares are erased before the first one.
SHORTEST_PAUSE, LONGEST_PAUSE = 4.0, 3_600.0
_MOST_AHEAD = 100 * 365 * 86_400  # seconds


class Generation(NamedTuple):
    """A generation of a key's shares. The fields are those of `Holding`."""

    key_id: UUID
    gid: bytes
    origin: bytes
    threshold: int
    is_old: bool


def store_shares(generation: Generation, *, since: datetime, ends: Mapping[bytes, datetime | None]) -> None:
    """Record the old or parked shares of a generation. `ends` has each party, with the time of its erasure or None."""
    kind = Holding.Kind.SHARE if generation.gid == generation.origin else Holding.Kind.PARKED
    queries.upsert_shares_later(generation, kind.value, since=since, ends=ends, pause=SHORTEST_PAUSE)


def store_declaration(generation: Generation, encoded: bytes, declared: Declaration, *, holder: str = "") -> bool:
    """Record a declaration and its event. Return False if the same or a later one is stored."""
    if declared.serial > (time.time() + _MOST_AHEAD) * 1_000:  # it would leave no serials for later declarations
        return False
    row = Holding(
        party=declared.party,
        holder=holder,
        kind=declared.kind,
        count=declared.count,
        declaration=encoded,
        serial=declared.serial,
        since=datetime.fromtimestamp(declared.since, UTC),
        ended_at=None if declared.destroyed_at is None else datetime.fromtimestamp(declared.destroyed_at, UTC),
    )
    if not queries.upsert_declared(generation, row):
        return False
    data = {"party": row.keygen_id, "what": row.kind, "count": row.count, "declaration": encoded.hex()}
    if row.ended_at is None:
        record(action="holding.declared", actor="system", subject=generation.origin.hex(), data=data)
    else:
        record(action="holding.destroyed", actor="system", subject=generation.origin.hex(), data=data)
    return True


def store_undeclared(generation: Generation, *, party: bytes, count: int, since: datetime) -> None:
    """Record the copies that a party of release 0.2.0 admits in its DELETED receipt."""
    kind = Holding.Kind.BACKUP.value
    queries.upsert_declared(generation, Holding(party=party, holder="", kind=kind, count=count, serial=-1, since=since))


def take_due(limit: int) -> list[tuple[UUID, bytes]]:
    """Return the keys and generations to compare with peers now, and set the time of their next comparison."""
    return queries.take_due_holdings(limit=limit, shortest=SHORTEST_PAUSE, longest=LONGEST_PAUSE)
