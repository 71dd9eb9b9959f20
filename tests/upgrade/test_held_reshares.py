"""Reshares whose deletions are confirmed late, across the upgrade from the last commit without fresh proofs."""

import psycopg
import pytest

from cluster import peers
from tests.browser.test_votes import replace_c_by_d, reshare_at
from tests.upgrade.checkout import export, resolve
from tests.upgrade.installation import FourCompanies
from tests.upgrade.releases import release_of
from tests.vertices.outside import keygen, new_party, sign, until

pytestmark = pytest.mark.long
COMMIT = "2caa21e6"


def begin(vertices):
    """Begin a reshare from the first three vertices to the first two and the last. Return the parties."""
    parties = [new_party(vertex.url, vertex.admin_token) for vertex in vertices]
    keygen(parties[:3], 2)
    return parties, replace_c_by_d(*parties)


def confirm_late(vertices, parties, signers, voters):
    """Age the evidence, confirm at two old holders, and sign. Return the statuses that each vote recorded."""
    for vertex in vertices:
        if vertex.upgraded:
            with psycopg.connect(vertex.database_url) as database:
                database.execute("UPDATE reshare_reshare SET hello_at = hello_at - interval '1 hour'")
    rid = reshare_at(parties[0])["rid"]
    for index in voters:
        peers.call(vertices[index], f"POST /reshares/{reshare_at(parties[index])['reshare_id']}/confirm-deletion", {})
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
