"""Servers that a test may break, and the means to connect the vertex's code to them."""

import os
import re
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any
from urllib.parse import quote, urlsplit

import psycopg
import pytest
import redis
from django.db import connections
from psycopg import sql

from cluster.embedded import until
from cluster.ports import reserve_port
from cluster.process import spawn
from cluster.rundir import RunDir
from cluster.server_programs import server_programs
from tests.faults.wire import Address
from vertex import back_ends, liveness, postgres, redis_commands
from vertex.postgres.base import DatabaseWrapper
from vertex.postgres.pool import Pool


def database_address() -> Address:
    """Return the address of the tests' PostgreSQL."""
    entry = connections["default"].settings_dict
    host, port = entry["HOST"], int(entry["PORT"] or 5432)
    return f"{host}/.s.PGSQL.{port}" if host.startswith("/") else (host, port)


def database_url(*ports: int, query: str = "") -> str:
    """Return the URL of the test database behind these loopback ports."""
    login = urlsplit(os.environ["DATABASE_URL"]).netloc.rpartition("@")[0]
    hosts = ",".join(f"127.0.0.1:{port}" for port in ports)
    return f"postgresql://{login}@{hosts}/{connections['default'].settings_dict['NAME']}{query}"


@contextmanager
def using_database(url: str) -> Iterator[Any]:
    """Make this URL the thread's database, with the options of the settings and a pool of its own."""
    usual, entry = connections["default"], back_ends.database(url)
    entry |= {"ENGINE": "vertex.postgres", "OPTIONS": postgres.options(entry.get("OPTIONS", {}), pool=4)}
    connections["default"] = database = DatabaseWrapper(usual.settings_dict | entry)
    database._pool = Pool(4)
    try:
        yield database
    finally:
        connections["default"] = usual
        database.close()
        database.close_pool()


def with_password(url: str, password: str) -> str:
    """Return the URL with another password."""
    return re.sub(r"(?<=://)(?:([^:@/]*)(?::[^@]*)?@)?", rf"\1:{password}@", url, count=1)


@pytest.fixture
def application_role(transactional_db: None) -> Iterator[tuple[str, str]]:
    """The name of a new role without any rights, and the URL with which it logs in to the test database."""
    role, password = f"app_{secrets.token_hex(4)}", secrets.token_hex(16)
    entry = connections["default"].settings_dict
    with connections["default"].cursor() as cursor:
        cursor.execute(f"CREATE ROLE {role} LOGIN PASSWORD '{password}'")
    yield (
        role,
        f"postgresql://{role}:{password}@{quote(entry['HOST'], safe='')}:{entry['PORT'] or 5432}/{entry['NAME']}",
    )
    with connections["default"].cursor() as cursor:
        cursor.execute(f"DROP OWNED BY {role}; DROP ROLE {role}")


@contextmanager
def read_only_database() -> Iterator[None]:
    """Make the test database read-only for sessions that begin in this block."""
    usual: Any = connections.create_connection("default")
    name = sql.Identifier(usual.settings_dict["NAME"])
    with psycopg.connect(os.environ["DATABASE_URL"], autocommit=True) as owner:
        owner.execute(sql.SQL("ALTER DATABASE {} SET default_transaction_read_only = on").format(name))
        try:
            yield
        finally:
            owner.execute(sql.SQL("ALTER DATABASE {} RESET default_transaction_read_only").format(name))


@contextmanager
def valkey(*settings: str) -> Iterator[int]:
    """Run a Valkey without a password, with these lines in its configuration. Yield its plain port."""
    port, run_dir = reserve_port(), RunDir(tmpfs=True)
    lines = ["bind 127.0.0.1", f"port {port}", 'save ""', f"dir {run_dir.path}", *settings]
    log = run_dir.path / "log"
    child = spawn("valkey", [server_programs().redis, "-"], log=log, env={}, stdin="\n".join(lines).encode())
    try:
        until(lambda: "Ready to accept" in log.read_text(), child)
        yield port
    finally:
        child.terminate()
        child.wait(10)
        run_dir.remove()


def demote(port: int) -> None:
    """Make a Valkey the replica of a server that doesn't run. Its clients stay connected."""
    with redis.Redis("127.0.0.1", port) as client:
        client.replicaof("127.0.0.1", reserve_port())


@pytest.fixture
def own_redis(settings: Any) -> Iterator[Any]:
    """The settings, in which a test may set REDIS_URL before it uses Redis."""
    liveness.connection.cache_clear()
    yield settings
    liveness.connection.cache_clear()
    redis_commands._pool.cache_clear()
