"""The checks of `doctor` for poolers and Redis. Each yields its faults as pairs: what is wrong, and how to mend it."""

from collections.abc import Iterator
from contextlib import closing, suppress
from typing import Any

import psycopg
import redis
from django.db import connection
from psycopg.conninfo import make_conninfo

from node import queries
from vertex import liveness, postgres
from vertex.postgres.prepared import Connection
from vertex.postgres.watch import connect_briefly
from vertex.queries import check_writable_on

FIND_PRIMARY = (
    "let DATABASE_URL lead to the primary or list all hosts, promote the replica,"
    " or turn default_transaction_read_only off"
)
_ROUNDS = 5  # other clients of a pooler can hide the transaction mode in one round
_KEEPALIVES = {
    "tcp_keepidle": postgres.IDLE,
    "tcp_keepintvl": postgres.INTERVAL,
    "tcp_keepcnt": postgres.COUNT,
    "tcp_user_timeout": postgres.UNANSWERED,
}
_TOLERATED = 6  # factor by which PgBouncer's values may exceed those of `_KEEPALIVES`


def pooler_faults() -> Iterator[tuple[str, str]]:
    """Yield the faults of a pooler in front of PostgreSQL. Raise ReadOnly if the database accepts no changes."""
    parameters = connection.libpq_parameters() | {"autocommit": True}  # type: ignore[attr-defined]
    with closing(Connection.connect(**parameters)) as one, closing(Connection.connect(**parameters)) as other:
        check_writable_on(one)  # the URL's own target_session_attrs can allow a read-only connection
        rounds = {(queries.server_process(one), queries.server_process(other)) for _ in range(_ROUNDS)}
        is_pooled = queries.server_process(one) != one.info.backend_pid
    if len(rounds) > 1 or any(first == second for first, second in rounds):
        yield "a pooler shares sessions between connections, so locks protect nothing", "set its pool_mode = session"
    if is_pooled and (lacking := _lacking_keepalives(parameters)):
        yield "PgBouncer lets a vanished host keep its locks for too long", f"set in pgbouncer.ini: {lacking}"


def _lacking_keepalives(parameters: dict[str, Any]) -> str:
    """Return the settings that PgBouncer lacks. Return "" for other poolers, and if this role may not see them."""
    console: dict[str, Any] = {"dbname": "pgbouncer", "target_session_attrs": "any", "autocommit": None}
    try:
        with closing(connect_briefly(make_conninfo(**parameters | console))) as made:
            found = queries.pgbouncer_settings(made)
    except psycopg.Error:
        return ""
    lacking = {
        name: value for name, value in _KEEPALIVES.items() if not 0 < int(found.get(name, 0)) <= value * _TOLERATED
    }
    if found.get("tcp_keepalive") == "0":
        lacking["tcp_keepalive"] = 1
    return ", ".join(f"{name} = {value}" for name, value in lacking.items())


def redis_faults() -> Iterator[tuple[str, str]]:
    """Yield the faults of Redis."""
    try:
        liveness.check_writable()
    except redis.ReadOnlyError:
        yield "Redis is a read-only replica", "let REDIS_URL lead to the primary, or promote this one: REPLICAOF NO ONE"
    except redis.OutOfMemoryError:
        yield "Redis is full", "raise its maxmemory, and start a worker if none runs"
    except redis.ResponseError as error:
        yield f"Redis refuses changes: {error}", "read its log, and check its disk and this user's rights"
    policy = _eviction_policy()
    if policy is None:
        yield "Redis does not show whether it forgets work when it is full", "let this user run INFO (ACL rule +info)"
    elif policy != "noeviction":
        yield f"Redis forgets work when it is full (maxmemory-policy {policy})", "set maxmemory-policy noeviction"


def _eviction_policy() -> str | None:
    """Return Redis' `maxmemory-policy`, or None. Providers forbid CONFIG, and an ACL can forbid INFO."""
    client: Any = liveness.connection()
    with suppress(redis.ResponseError, KeyError):
        return str(client.info("memory")["maxmemory_policy"])
    with suppress(redis.ResponseError, KeyError):
        return str(client.config_get("maxmemory-policy")["maxmemory-policy"])
    return None
