"""Reshares whose deletions are confirmed late, across upgrades from releases with and without fresh proofs."""

import psycopg
import pytest

from cluster import peers
from cluster.vertex import PROCESSES
from tests.browser.test_votes import replace_c_by_d, reshare_at
from tests.upgrade.checkout import export, resolve
from tests.upgrade.installation import FourCompanies
from tests.upgrade.releases import release_of
from tests.vertices.outside import keygen, new_party, sign, until

pytestmark = pytest.mark.long
COMMIT, WITH_PROOFS = "2caa21e6", "6f49ea23"


def begin(vertices):
    """Begin a reshare from the first three vertices to the first two and the last. Return the parties."""
    parties = [new_party(vertex.url, vertex.admin_token) for vertex in vertices]
    keygen(parties[:3], 2)
    return parties, replace_c_by_d(*parties)


def age(vertices):
    for vertex in vertices:
        with psycopg.connect(vertex.database_url) as database:
            database.execute("UPDATE reshare_reshare SET hello_at = hello_at - interval '1 hour'")


def vote(vertex, party, route):
    peers.call(vertex, f"POST /reshares/{reshare_at(party)['reshare_id']}/{route}", {})


def confirm_late(vertices, parties, signers, voters):
    """Age the evidence, confirm at two old holders, and sign. Return the statuses that each vote recorded."""
    age(vertex for vertex in vertices if vertex.upgraded)
    rid = reshare_at(parties[0])["rid"]
    for index in voters:
        vote(vertices[index], parties[index], "confirm-deletion")
    until(lambda: {reshare_at(party)["state"] for party in parties}, {"clean"})
    sign(signers)
    return [statuses_at_vote(vertices[index], rid) for index in voters if vertices[index].upgraded]


def statuses_at_vote(vertex, rid):
    events = (event for event in peers.listed(vertex, "/audit/events") if event["action"] == "reshare.confirmed")
    [holders] = [event["data"]["new_holders"] for event in events if event["data"]["rid"] == rid]
    return sorted(holder["status"] for holder in holders)


def test_pending_and_mixed_reshares_complete(tmp_path):
    old = export(resolve(COMMIT), tmp_path / "source")
    with FourCompanies(release_of(COMMIT), old, tmp_path / "cluster") as companies:
        a, b, c, d = companies.vertices
        pending = begin([a, b, c, d])
        companies.upgrade_relay()
        for name in "abc":
            companies.upgrade(name)
        # The shares were stored before the upgrade, so only a's own one is checked.
        assert confirm_late([a, b, c, d], *pending, voters=(0, 2)) == [
            ["not_checked", "not_checked", "proved"],
            ["not_checked"] * 3,
        ]

        one_unchecked = ["not_checked", "proved", "proved"]
        for role, vertices, expected in (
            ("joins", [a, b, c, d], [one_unchecked] * 2),
            ("leaves", [a, b, d, c], [["proved"] * 3]),
            ("stays", [d, a, b, c], [one_unchecked]),
        ):
            assert confirm_late(vertices, *begin(vertices), voters=(0, 2)) == expected, f"the older vertex {role}"


def test_held_reshares_survive_the_upgrade_and_mixed_ones_complete_or_abort(tmp_path):
    old = export(resolve(WITH_PROOFS), tmp_path / "source")
    with FourCompanies(release_of(WITH_PROOFS), old, tmp_path / "cluster") as companies:
        a, b, c, d = everybody = companies.vertices
        pending, held, withdrawn = (begin(everybody) for _ in range(3))
        age(everybody)
        d.stop()
        for parties, _ in (held, withdrawn):
            vote(a, parties[0], "confirm-deletion")
            until(lambda parties=parties: reshare_at(parties[0])["held"], "confirmation")
        companies.upgrade_relay()
        for vertex in (a, b, c):  # `upgrade` would wait for d too
            companies.migrate(vertex.name)
            for process in PROCESSES:
                vertex.restart(process)
            until(lambda vertex=vertex: vertex.ready, True)
        vote(a, withdrawn[0][0], "abort")
        for process in PROCESSES:
            d.restart(process)
        companies.wait_ready()
        assert confirm_late(everybody, *pending, voters=(0, 2)) == [["proved"] * 3] * 2
        assert confirm_late(everybody, *held, voters=(2,)) == [["proved"] * 3]
        reject(everybody, withdrawn[0], voters=(1,))

        for vertices in ([a, b, c, d], [a, b, d, c], [d, a, b, c]):  # the older vertex joins, leaves and stays
            assert all(each == ["proved"] * 3 for each in confirm_late(vertices, *begin(vertices), voters=(0, 2)))
            reject(vertices, begin(vertices)[0], voters=(0, 2))


def reject(vertices, parties, voters):
    """Let the last old holders reject a reshare, and the joiner destroy its new share. Sign with the old ones."""
    for index in voters:
        vote(vertices[index], parties[index], "abort")
    until(lambda: {reshare_at(party)["state"] for party in parties}, {"aborted"})
    vote(vertices[3], parties[3], "discard")
    until(lambda: parties[3].user.ok(f"GET /keys/{parties[3].key_id}")["state"], "discarded")
    sign(parties[:2])
