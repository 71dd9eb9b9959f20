"""PostgreSQL and Valkey for a cluster: new servers that end with this process, or existing servers."""

import os
import secrets
import signal
import time
from collections.abc import Callable, Mapping
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import Protocol, Self
from urllib.parse import quote, urlsplit, urlunsplit

import psycopg
import redis
from vertex_input.values import unquoted

from cluster.ports import reserve_port
from cluster.process import Child, StartError, run, spawn
from cluster.rundir import RunDir, ServerDir, server_user
from cluster.server_programs import server_programs

START_TIMEOUT = 60.0
REDIS_DATABASES = 64

POSTGRES_SETTINGS = {
    "listen_addresses": "",
    "max_connections": "200",
    "shared_buffers": "64MB",
    "fsync": "on",
    "synchronous_commit": "on",
    "full_page_writes": "on",
    "unix_socket_permissions": "0700",
    "timezone": "UTC",
}


class Servers(Protocol):
    """The servers on which a cluster creates its databases. Each vertex needs its own databases."""

    ephemeral: bool
    """True if `close` destroys all databases."""

    def database_url(self, name: str, *, user: str | None = None, password: str | None = None) -> str:
        """Return the URL of database `name` for the owner, or for another role."""
        ...

    def redis_url(self, number: int) -> str: ...

    def close(self) -> None: ...


def until(ready: Callable[[], bool], child: Child, timeout: float = START_TIMEOUT) -> None:
    """Wait until `ready` returns True. Raise StartError after `timeout` seconds, or if the child process ends."""
    deadline = time.monotonic() + timeout
    while not ready():
        if not child.running or time.monotonic() > deadline:
            raise StartError(f"{child.name} did not start:\n{child.tail()}")
        time.sleep(0.03)


class Postgres:
    """PostgreSQL on a Unix socket that only its user and root can open. Clients still need a password."""

    OWNER = "vertex_owner"

    def __init__(self, run_dir: ServerDir, settings: Mapping[str, str] = POSTGRES_SETTINGS, password: str = "") -> None:
        self.user = server_user()
        self._settings = settings
        self._home = run_dir.make("pg", user=self.user)
        self._log = run_dir.path / "postgres.log"
        self._password = password or secrets.token_hex(24)
        self._programs = server_programs().postgres
        self._env = {"PATH": "/usr/bin:/bin", "LC_ALL": "C", "HOME": str(self._home), "TZ": "UTC"}
        self.child: Child | None = None
        self._init()

    def _init(self) -> None:
        password_file = self._home / "password"
        password_file.touch(mode=0o600)
        password_file.write_text(self._password)
        if self.user is not None:
            os.chown(password_file, self.user, self.user)
        options = ["--no-sync", "--no-instructions", "--encoding=UTF8", "--locale=C", "--auth=scram-sha-256"]
        options += [f"--username={self.OWNER}", f"--pwfile={password_file}", f"--pgdata={self._home / 'data'}"]
        if server_programs().has_icu:
            # The official image uses en_US.utf8, which many hosts lack. With C, tests would miss sorting bugs.
            options += ["--locale-provider=icu", "--icu-locale=en-US"]
        run(
            "initdb",
            [self._programs / "initdb", *options],
            timeout=START_TIMEOUT,
            log=self._log,
            env=self._env,
            cwd=self._home,
            user=self.user,
        )
        password_file.unlink()

    def start(self) -> None:
        """Start the server. After a crash, first wait until all processes of the old server have ended."""
        deadline = time.monotonic() + START_TIMEOUT
        while self._left_over() and time.monotonic() < deadline:
            time.sleep(0.03)
        settings = {"unix_socket_directories": str(self._home), **self._settings}
        self.child = spawn(
            "postgres",
            [self._programs / "postgres", "-D", self._home / "data", *(f"--{k}={v}" for k, v in settings.items())],
            log=self._log,
            env=self._env,
            cwd=self._home,
            user=self.user,
            death_signal=signal.SIGINT,
        )
        until(self._answers, self.child)

    def _left_over(self) -> bool:
        """Return whether a process of a killed server still runs. Some end later than the main process."""
        data = str(self._home.resolve() / "data")  # the working directory of all its processes
        for path in Path("/proc").iterdir():
            with suppress(OSError):
                if path.name.isdigit() and os.readlink(path / "cwd") == data:
                    return True
        return False

    def _answers(self) -> bool:
        try:
            psycopg.connect(self.url("postgres"), connect_timeout=5).close()
        except psycopg.OperationalError:
            return False
        return True

    @property
    def _host(self) -> str:
        return quote(str(self._home), safe="")

    def url(self, name: str, user: str | None = None, password: str | None = None) -> str:
        return f"postgresql://{user or self.OWNER}:{password or self._password}@{self._host}/{name}"

    def stop(self) -> None:
        """Shut down fast: roll back open transactions and write all data to disk."""
        self._end(signal.SIGINT)

    def abandon(self) -> None:
        """Shut down immediately, like in a crash, because nobody needs the data any more."""
        self._end(signal.SIGQUIT)

    def _end(self, sig: int) -> None:
        if self.child is not None:
            self.child.terminate(sig)
            self.child.wait(20)


class Valkey:
    """Valkey or Redis on a loopback port, with a password. It writes nothing to disk."""

    def __init__(self, run_dir: RunDir, port: int = 0, password: str = "") -> None:
        self.user = server_user()
        self._home = run_dir.make("redis", user=self.user)
        self._log = run_dir.path / "redis.log"
        self._password = password or secrets.token_hex(24)
        self._program = server_programs().redis
        self.port = port or reserve_port()
        self.child: Child | None = None

    def start(self) -> None:
        """Start the server. A restart uses the same port, because clients know it."""
        # Settings go through standard input, because all users could see a password in the arguments.
        settings = f"""bind 127.0.0.1
port {self.port}
requirepass {self._password}
databases {REDIS_DATABASES}
save ""
appendonly no
maxmemory-policy noeviction
dir {self._home}
"""
        self.child = spawn(
            "redis",
            [self._program, "-"],
            log=self._log,
            env={"LC_ALL": "C"},
            cwd=self._home,
            user=self.user,
            stdin=settings.encode(),
        )
        until(self._answers, self.child)

    def _answers(self) -> bool:
        try:
            with redis.Redis.from_url(self.url(0), socket_timeout=5) as client:
                return bool(client.ping())
        except redis.RedisError:
            return False

    def url(self, number: int) -> str:
        return f"redis://:{self._password}@127.0.0.1:{self.port}/{number}"

    def stop(self) -> None:
        if self.child is not None:
            self.child.terminate()
            self.child.wait(10)


class EmbeddedServers:
    """PostgreSQL and Valkey in one run directory, which is removed when both have stopped. Valkey stops first."""

    ephemeral = True
    run_dir_type: type[RunDir] = RunDir
    settings: Mapping[str, str] = POSTGRES_SETTINGS

    def __init__(self, *, tmpfs: bool = False) -> None:
        with ExitStack() as started:
            run_dir = self.run_dir_type(tmpfs=tmpfs)
            started.callback(run_dir.remove)
            self.postgres = Postgres(run_dir, self.settings)
            started.callback(self.postgres.abandon)
            self.postgres.start()
            self.redis = Valkey(run_dir)
            started.callback(self.redis.stop)
            self.redis.start()
            self._stop = started.pop_all()
        self._run_dir = run_dir
        self.run_dir = run_dir.path

    def database_url(self, name: str, *, user: str | None = None, password: str | None = None) -> str:
        return self.postgres.url(name, user, password)

    def redis_url(self, number: int) -> str:
        return self.redis.url(number)

    def close(self) -> None:
        self._stop.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()


class ExistingServers:
    """Servers that run already. The role in the database URL must be allowed to create databases and roles."""

    ephemeral = False

    def __init__(self, database_url: str, redis_url: str) -> None:
        self._database, self._redis = urlsplit(database_url), urlsplit(redis_url)

    def database_url(self, name: str, *, user: str | None = None, password: str | None = None) -> str:
        netloc = self._database.netloc
        if user is not None:
            netloc = f"{user}:{password}@{netloc.rpartition('@')[2]}"
        return urlunsplit(self._database._replace(netloc=netloc, path=f"/{name}"))

    def redis_url(self, number: int) -> str:
        return urlunsplit(self._redis._replace(path=f"/{number}"))

    def check(self) -> None:
        """Raise StartError if a server doesn't answer. The message names the setting, but not its password."""
        if self._database.scheme not in ("postgres", "postgresql"):
            raise StartError("DATABASE_URL must have the form postgresql://user:password@host/database")
        if self._redis.scheme not in ("redis", "rediss"):
            raise StartError("REDIS_URL must have the form redis://:password@host:port")
        try:
            psycopg.connect(self.database_url("postgres"), connect_timeout=10).close()
        except psycopg.Error as error:
            reason = str(error).partition("\n")[0] if isinstance(error, psycopg.OperationalError) else "it is invalid"
            raise StartError(f"DATABASE_URL can't be used: {reason}") from None
        try:
            with redis.Redis.from_url(self.redis_url(0), socket_timeout=10) as client:
                client.ping()
        except (redis.RedisError, ValueError) as error:
            reason = str(error) if isinstance(error, redis.RedisError) else "it is invalid"
            raise StartError(f"REDIS_URL can't be used: {reason}") from None

    def close(self) -> None:
        """Do nothing, because the cluster has not started these servers."""


def open_servers(
    env: Mapping[str, str], *, tmpfs: bool = False, embedded: type[EmbeddedServers] = EmbeddedServers
) -> Servers:
    """Return the servers of DATABASE_URL and REDIS_URL, or start embedded ones if neither is set."""
    given = unquoted(env.get("DATABASE_URL", "")), unquoted(env.get("REDIS_URL", ""))
    if given[0] and given[1]:
        return ExistingServers(given[0], given[1])
    if given[0] or given[1]:
        raise StartError("set both DATABASE_URL and REDIS_URL, or neither")
    return embedded(tmpfs=tmpfs)
