"""The migrations of an empty database, once for all processes of a run. Later databases are loaded from its dump."""

import fcntl
import os
import subprocess
from collections.abc import Callable, Iterator
from pathlib import Path
from unittest.mock import patch

import pytest
from django.conf import settings
from django.core import management
from django.db import connection
from psycopg.conninfo import conninfo_to_dict, make_conninfo

from cluster import cluster as launcher
from cluster.cluster import CHECKOUT, Cluster
from cluster.server_programs import server_programs
from tests.servers import EMBEDDED_FLAG
from tests.suites.scheduling import SHARED_FOLDER

_ROLE = "<the application's role>"


def migrate_once(url: str, role: str, migrate: Callable[[], object]) -> None:
    """Fill an empty database. Call `migrate` if this run has no dump yet, or if the servers are the user's."""
    is_shared = {SHARED_FOLDER, EMBEDDED_FLAG} <= os.environ.keys()
    if not (is_shared and all((server_programs().postgres / name).exists() for name in ("pg_dump", "psql"))):
        migrate()
        return
    with Path(os.environ[SHARED_FOLDER], "migrated.sql").open("a+") as file:
        fcntl.flock(file, fcntl.LOCK_EX)
        file.seek(0)
        if not (dump := file.read()):
            migrate()
            file.write(_run("pg_dump", url, "--no-owner").replace(f" TO {role};", f" TO {_ROLE};"))
            return
    _run("psql", url, "-X", "--single-transaction", "--set=ON_ERROR_STOP=1", "--file=-", text=dump.replace(_ROLE, role))


def _run(program: str, url: str, *options: str, text: str = "") -> str:
    address = conninfo_to_dict(url)
    env = {"PGPASSWORD": address.pop("password")}
    command = [server_programs().postgres / program, *options, make_conninfo(**address)]
    return subprocess.run(command, input=text, env=env, stdout=subprocess.PIPE, text=True, check=True).stdout


@pytest.fixture(scope="session", autouse=True)
def shared_migrations() -> Iterator[None]:
    """Let clusters use `migrate_once`. The demo, the image and the upgrade tests run their own migrations."""
    migrate = Cluster._migrate

    def of_cluster(cluster: Cluster) -> None:
        if launcher.CHECKOUT != CHECKOUT:  # a stand-in has other tables
            migrate(cluster)
            return
        migrate_once(cluster.databases.template_url, cluster.databases.role, lambda: migrate(cluster))

    with patch.object(Cluster, "_migrate", of_cluster):
        yield


def share_migrations_of_test_database() -> None:
    """Let Django use `migrate_once` when it makes the test database."""
    call_command, creation = management.call_command, connection.creation
    create = creation.create_test_db

    def command(name: str, **options: object) -> None:
        if name != "migrate":
            call_command(name, **options)
            return
        url = make_conninfo(os.environ["DATABASE_URL"], dbname=connection.settings_dict["NAME"])
        migrate_once(url, settings.VERTEX_APP_ROLE, lambda: call_command(name, **options))

    if EMBEDDED_FLAG in os.environ:
        creation.create_test_db = patch.object(management, "call_command", command)(create)
