"""A pytest plugin that provides PostgreSQL and Redis for the tests. pyproject.toml loads it before all other plugins.

If DATABASE_URL and REDIS_URL are not set, the plugin starts embedded servers for each pytest process. It stores their
addresses in the environment before Django reads its settings. On the user's own servers, each pytest-xdist worker
gets its own Redis database.

The servers run in memory with production settings, so tests cover process crashes but not power failures. Give a
fixture that starts a cluster `package` scope, so that it stops before the xdist worker moves on.
"""

import os
import re
import secrets
from collections.abc import Generator, Iterator
from contextlib import closing

import pytest
import redis

from cluster.embedded import EmbeddedServers, Servers, open_servers
from cluster.queries import ensure_role

EMBEDDED_FLAG = "VERTEX_TEST_EMBEDDED"
# All other settings have production's defaults. A test that needs the two-person rule uses the `production` fixture.
DEFAULTS = {"VERTEX_NAME": "test", "VERTEX_INSECURE_HTTP": "1", "VERTEX_TWO_PERSON": "0"}
SERVERS = pytest.StashKey[EmbeddedServers]()


def without_embedded_servers() -> dict[str, str]:
    """Return the environment in which a cluster starts its own servers, unless the user has named some."""
    hidden = ("DATABASE_URL", "REDIS_URL") if EMBEDDED_FLAG in os.environ else ()
    return {name: value for name, value in os.environ.items() if name not in hidden}


@pytest.fixture(scope="package")
def cluster_servers() -> Iterator[Servers]:
    """PostgreSQL and Redis for real vertices only, because other tests delete all data in Redis.

    Import this fixture in a folder's conftest.py. Otherwise the folder's cluster finds the data of an earlier one.
    A second cluster needs servers of its own, because its vertices would share queues and heartbeats with the first's.
    """
    with closing(open_servers(without_embedded_servers(), tmpfs=True)) as servers:
        yield servers


@pytest.fixture
def production(settings) -> None:
    """Give the vertex in this process all of production's defaults. For a cluster, see `cluster.cluster.PRODUCTION`."""
    settings.VERTEX_TWO_PERSON = True


@pytest.fixture(scope="session")
def _rate_counters() -> Iterator[redis.Redis]:
    with redis.Redis.from_url(os.environ["REDIS_URL"]) as client:
        yield client


@pytest.fixture(autouse=True)
def fresh_rate_limits(_rate_counters: redis.Redis) -> None:
    """Forget the calls of earlier tests. A test that exceeds a limit by itself sets that limit to None."""
    if names := _rate_counters.keys("*:rate:*"):
        _rate_counters.delete(*names)


def _worker_redis() -> None:
    number = re.sub(r"\D", "", os.environ["PYTEST_XDIST_WORKER"])
    os.environ["REDIS_URL"] = re.sub(r"/\d*$", f"/{int(number) + 1}", os.environ["REDIS_URL"])


@pytest.hookimpl(wrapper=True)
def pytest_load_initial_conftests(early_config: pytest.Config) -> Generator[None, None, None]:
    # This hook is a wrapper, so that it runs before the hook of pytest-django, which reads the settings.
    os.environ["VERTEX_DOTENV"] = ""  # even a child process that lacks a required setting must not read .env
    for name, value in DEFAULTS.items():
        os.environ.setdefault(name, value)
    for name in ("VERTEX_SECRET_KEY", "VERTEX_MASTER_KEY", "VERTEX_ADMIN_TOKEN"):
        os.environ.setdefault(name, secrets.token_hex(32))
    if "PYTEST_XDIST_WORKER" in os.environ and EMBEDDED_FLAG not in os.environ:
        _worker_redis()
    else:
        servers = open_servers(without_embedded_servers(), tmpfs=True)
        if isinstance(servers, EmbeddedServers):
            early_config.stash[SERVERS] = servers
            os.environ |= {
                "DATABASE_URL": servers.database_url("postgres"),
                "REDIS_URL": servers.redis_url(0),
                EMBEDDED_FLAG: "1",
            }
            # Migrations grant rights to this role, so it must exist, although the tests connect as the tables' owner.
            ensure_role(servers.database_url("postgres"), "vertex_app", secrets.token_hex(16))
            early_config.add_cleanup(servers.close)
    yield
