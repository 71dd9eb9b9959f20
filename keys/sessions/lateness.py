"""The record of the parties that have kept this vertex waiting: metrics, and counts of the last hour in Redis.

A record is a hint for operators and decides nothing, because the relay or another party can make a party seem late.
"""

import time
from collections.abc import Collection
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Literal

import redis
import structlog
from django.conf import settings
from django.db import DatabaseError, InterfaceError, transaction

from audit.names import TypedName
from audit.peer_names import holders_of, keygen_ids_in
from keys.models import PartyName
from mpc.identity import decode_keygen_id, encode_keygen_id
from vertex import metrics, redis_commands

log = structlog.get_logger()
How = Literal["slow", "missing"]
SLOW = 0.5  # seconds of waiting for a party's message after which the party is slow, apart from the time on the way
TRIPS = 3  # round trips that the longest message of a signature takes to or from the relay on a new connection
MINUTES = 60  # how long `recent` remembers
MAX_PARTIES = 50  # entries that one minute stores, and that `recent` returns
# KEYS: a minute's hash. ARGV: entry, time, limit on fields, life. An entry has its count and the field `at:entry`.
_COUNT = """
if redis.call('HEXISTS', KEYS[1], ARGV[1]) == 1 or redis.call('HLEN', KEYS[1]) < tonumber(ARGV[3]) then
  redis.call('HINCRBY', KEYS[1], ARGV[1], 1)
  redis.call('HSET', KEYS[1], 'at:' .. ARGV[1], ARGV[2])
  redis.call('EXPIRE', KEYS[1], ARGV[4])
end
"""


@dataclass(frozen=True)
class Named:
    """A party and its `name`: that of its vertex, else a `TypedName` from operators, else its shortened keygen id."""

    keygen_id: str
    name: str
    is_peer: bool = False

    @property
    def in_logs(self) -> str:
        """The name. A typed one is in quotes, so that it can't pass for the verified name of a peer."""
        return f'"{self.name}"' if isinstance(self.name, TypedName) else self.name

    @property
    def in_errors(self) -> str:
        """The whole keygen id, by which events are found, after the name if the party has one."""
        return self.keygen_id if self.name == _short(self.keygen_id) else f"{self.in_logs} ({self.keygen_id})"


@dataclass(frozen=True)
class Late:
    """A party that was late in one way `count` times in the last hour. `name` is as in `Named`."""

    name: str
    how: How
    count: int
    last: datetime


def name_parties(parties: Collection[bytes]) -> dict[bytes, Named]:
    """Return the names of these parties (32 bytes each). If the database fails, their short ids are their names."""
    ids = {party: encode_keygen_id(party) for party in parties}
    found = {party: Named(keygen_id, _short(keygen_id)) for party, keygen_id in ids.items()}
    if not ids:
        return found
    try:
        with transaction.atomic():
            holders = holders_of(ids.values())
            typed = list(PartyName.objects.filter(party__in=list(ids)).values_list("party", "name"))
    except (DatabaseError, InterfaceError):
        log.warning("names_of_parties_not_read")
        return found
    found |= {bytes(party): Named(ids[bytes(party)], TypedName(name)) for party, name in typed}
    return found | {
        party: Named(keygen_id, holders[keygen_id] or settings.VERTEX_NAME, is_peer=holders[keygen_id] is not None)
        for party, keygen_id in ids.items()
        if keygen_id in holders
    }


def record_slow(party: bytes) -> Named:
    """Record that a party's message has kept this vertex waiting for too long. Return its name."""
    return _record(party, "slow")


def record_missing(party: bytes) -> Named:
    """Record that this vertex has given up waiting for a party, or has gone on without it. Return its name."""
    return _record(party, "missing")


def record_missing_peer(name: str) -> None:
    """Do `record_missing` for an accepted peer that was asked outside of a room."""
    _count(name, "missing", is_peer=True)


def recent() -> list[Late]:
    """Return the parties that were late in the last hour, the latest first. Raises RedisError.

    A vertex has one entry for each way in which its parties were late, however many keys it holds.
    """
    minute = int(time.time() // 60)
    entries = []
    for flat in redis_commands.send(*(("HGETALL", _hash(minute - ago)) for ago in reversed(range(MINUTES)))):
        fields = {name.decode(): value for name, value in zip(flat[::2], flat[1::2], strict=True)}
        for entry in fields:
            if not entry.startswith("at:"):
                how: How = "slow" if entry.startswith("slow:") else "missing"
                _, origin, name = entry.split(":", 2)
                last = datetime.fromtimestamp(float(fields[f"at:{entry}"]), UTC)
                entries.append(Late(TypedName(name) if origin == "typed" else name, how, int(fields[entry]), last))
    # A party without a name is stored by its keygen id, because a joining party's vertex often becomes known later.
    unnamed = keygen_ids_in([late.name for late in entries if not _origin(late.name)])
    names = {named.keygen_id: named.name for named in name_parties(list(map(decode_keygen_id, unnamed))).values()}
    counted: dict[tuple[str, str, str], Late] = {}
    for late in sorted(entries, key=lambda late: late.last):
        name = late.name if _origin(late.name) else names.get(late.name, late.name)
        key = late.how, _origin(name), name
        counted[key] = Late(name, late.how, late.count + (counted[key].count if key in counted else 0), late.last)
    return sorted(counted.values(), key=lambda late: late.last, reverse=True)[:MAX_PARTIES]


def _record(party: bytes, how: How) -> Named:
    named = name_parties([party])[party]
    _count(named.keygen_id if named.name == _short(named.keygen_id) else named.name, how, is_peer=named.is_peer)
    return named


def _count(name: str, how: How, *, is_peer: bool) -> None:
    counter = metrics.peer_slow if how == "slow" else metrics.peer_missing
    counter.labels(name if is_peer else metrics.OTHER).inc()
    entry, now = f"{how}:{_origin(name)}:{name}", time.time()
    try:
        redis_commands.send(("EVAL", _COUNT, 1, _hash(int(now // 60)), entry, now, 2 * MAX_PARTIES, 60 * MINUTES))
    except redis.RedisError:
        log.warning("late_party_not_stored", party=name)


def _origin(name: str) -> str:
    return "typed" if isinstance(name, TypedName) else ""


def _hash(minute: int) -> str:
    return f"{settings.VERTEX_NAME}:late:{minute}"


def _short(keygen_id: str) -> str:
    return f"{keygen_id[:10]}…{keygen_id[-6:]}"
