"""Reshares with deadlines that are not the defaults, beside the last commit that needs equal ones."""

import psycopg
import pytest

from cluster.vertex import WORKER
from tests.upgrade.checkout import export, resolve
from tests.upgrade.installation import Installation
from tests.upgrade.releases import release_of
from tests.vertices.outside import keygen, new_party, parallel_map, reshare_body, reshare_of, reshared, room, until

pytestmark = pytest.mark.long
COMMIT = "2caa21e6"


class PatientCompanies(Installation):
    def settings_of(self, name):
        return {"VERTEX_VOTE_BY": "14d"}


@pytest.fixture(scope="module")
def companies(tmp_path_factory):
    """The vertex a, which is upgraded, and the vertex b."""
    folder = tmp_path_factory.mktemp("deadlines")
    old = export(resolve(COMMIT), folder / "source")
    with PatientCompanies(release_of(COMMIT), old, folder / "cluster", "localhost", parties=2) as started:
        started.upgrade_relay()
        started.upgrade("a")
        yield started


def new_key(companies):
    parties = [new_party(vertex.url, vertex.admin_token, "ed25519") for vertex in companies.vertices]
    keygen(parties, 2)
    return parties


def column(vertex, query):
    with psycopg.connect(vertex.database_url) as database:
        return [value for (value,) in database.execute(query)]


def test_deadlines_must_be_equal_only_until_all_have_upgraded(companies):
    a, b = companies.vertices
    reshared(equal := new_key(companies), 2)
    until(lambda: [reshare_of(party)["state"] for party in equal], ["voting"] * 2)

    a.settings["VERTEX_VOTE_BY"] = "7d"
    a.restart(WORKER)
    companies.wait_ready()
    parties = new_key(companies)
    name, route = room(parties[0], 2), "POST /ed25519/reshare/existing-party"
    for answer in parallel_map(parties, lambda party: party.user.call(route, reshare_body(party, parties, 2, name))):
        assert "parameters differ: VERTEX_VOTE_BY" in answer.body["err_msg"]

    companies.upgrade("b")
    reshared(parties, 2)
    query = "SELECT vote_by / 86400 FROM reshare_reshare WHERE rid IS NOT NULL ORDER BY created_at"
    assert (column(a, query), column(b, query)) == ([14, 7], [14, 14])


def test_upgraded_vertex_signs_a_head_of_its_log_by_itself(companies):
    until(lambda: column(companies.vertex("a"), "SELECT count(*) > 0 FROM audit_audithead"), [True])
