"""The manual's SQL for a hosted database, run by an administrator who is no superuser."""

import re
import subprocess

import psycopg
import pytest

from cluster.embedded import Postgres
from cluster.rundir import RunDir
from cluster.server_programs import server_programs
from tests.suites.table import CHECKOUT

pytestmark = pytest.mark.check
# On Azure, a role of the provider owns the schema `public` of each new database, and the administrator is its member.
AS_ON_AZURE = (
    "CREATE ROLE provider",
    "CREATE ROLE administrator LOGIN PASSWORD 'x' CREATEDB CREATEROLE IN ROLE provider",
    "ALTER SCHEMA public OWNER TO provider",
)


@pytest.fixture
def postgres():
    run_dir = RunDir(tmpfs=True)
    server = Postgres(run_dir)
    try:
        server.start()
        yield server
    finally:
        server.abandon()
        run_dir.remove()


@pytest.mark.parametrize("setup", [AS_ON_AZURE, AS_ON_AZURE[:2]], ids=["another role's schema", "the owner's schema"])
def test_owner_can_create_tables_after_the_manuals_sql(postgres, setup):
    with psycopg.connect(postgres.url("template1"), autocommit=True) as superuser:
        for statement in setup:
            superuser.execute(statement)
    [script] = re.findall(r"(?s)```sql\n(CREATE ROLE.*?)```", (CHECKOUT / "docs/run/availability.md").read_text())

    def psql(user, database, text):
        url = psycopg.conninfo.make_conninfo(postgres.url(database), user=user, password="x")
        command = [server_programs().postgres / "psql", "--set=ON_ERROR_STOP=1", url]
        done = subprocess.run(command, input=text, capture_output=True, text=True, check=False)
        assert done.returncode == 0, done.stderr

    psql("administrator", "postgres", script.replace("…", "x").replace("vertex", "hosted"))  # its names are taken
    psql("hosted_owner", "hosted", "CREATE TABLE example ()")
