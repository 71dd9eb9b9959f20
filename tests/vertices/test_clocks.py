"""A test of two real vertices, whose databases' clocks are five minutes slow and five minutes fast."""

import subprocess
import sys

import psycopg
import pytest

from cluster.cluster import CHECKOUT, Cluster
from tests.vertices.outside import keygen, new_party, parallel_map, renewed, room, sign, until

pytestmark = pytest.mark.long

AHEAD = {"a": -300, "b": 300}


class WrongClocks(Cluster):
    def settings_of(self, name):
        """Hide PostgreSQL's functions of the time in the new database of a vertex, before the vertex starts."""
        with psycopg.connect(self.owner_url(name), autocommit=True) as owner:
            for function in ("now", "clock_timestamp", "statement_timestamp"):
                shifted = f"SELECT pg_catalog.{function}() + interval '{AHEAD[name]} seconds'"
                owner.execute(f"CREATE FUNCTION public.{function}() RETURNS timestamptz LANGUAGE sql AS $${shifted}$$")
            owner.execute(f'ALTER DATABASE "{owner.info.dbname}" SET search_path = public, pg_catalog')
        return {}


def test_vertices_with_wrong_clocks_work_and_doctor_names_the_clock(tmp_path):
    with WrongClocks(2, tmp_path) as cluster:
        parties = [new_party(vertex.url, vertex.admin_token, "ed25519") for vertex in cluster.vertices]
        keygen(parties, 2)
        sign(parties)
        name = room(parties[0], 2)
        answers = parallel_map(
            parties, lambda party: party.user.ok("POST /ed25519/refresh", {"key_id": party.key_id, "room_uuid": name})
        )
        parties = renewed(parties, [answer["key_id"] for answer in answers])
        until(lambda: [party.key["state"] for party in parties], ["active"] * 2)
        sign(parties)
        command = [sys.executable, "manage.py", "doctor"]
        doctor = subprocess.run(
            command, env=cluster.vertex("a").worker_env, cwd=CHECKOUT, capture_output=True, text=True
        )
    [line] = [line for line in doctor.stdout.splitlines() if line.startswith("clocks")]
    assert line.startswith("clocks: WRONG. the clock of the database is 30")
    assert line.endswith("seconds behind that of this process, Redis, the relay")
