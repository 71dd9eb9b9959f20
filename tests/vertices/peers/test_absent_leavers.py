"""Tests of a reshare in a room that most old holders don't attend, on five vertices that are peers."""

from contextlib import closing

import pytest

from cluster.cluster import Cluster
from cluster.embedded import open_servers
from cluster.peers import introduce
from tests.servers import without_embedded_servers
from tests.vertices.outside import keygen, new_party, reshare_of, reshared, sign, until

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def five_peers(tmp_path_factory):
    with closing(open_servers(without_embedded_servers(), tmpfs=True)) as servers:
        run_dir = tmp_path_factory.mktemp("absent")
        with Cluster(5, run_dir, servers=servers, operators=False, say=print) as started:
            introduce(started)
            yield started


def states(party):
    return [reshare["state"] for reshare in party.user.ok("GET /reshares")["results"]]


def confirm(party):
    party.admin.ok(f"POST /reshares/{reshare_of(party)['rid']}/confirm-deletion", {})


def test_two_holders_of_five_reshare_and_it_ends_clean_without_a_file(five_peers):
    a, b, c, d, _ = old = [new_party(vertex.url, vertex.admin_token) for vertex in five_peers.vertices]
    public_key = keygen(old, 2)
    new = reshared([a, b], 2)
    until(lambda: list(map(states, old)), [["voting"]] * 5)
    until(lambda: [reshare_of(a)["situation"][field] for field in ("untold", "carry_file_to")], [[], []])

    for party in (a, b, c):
        confirm(party)
    until(lambda: [reshare_of(party)["confirmations_needed"] for party in old], [1] * 5)
    assert [party.key["state"] for party in old] == ["retiring"] * 5
    sign([a, c])

    confirm(d)  # the fifth holder's operators do nothing
    until(lambda: list(map(states, old)), [["clean"]] * 5)
    assert [party.key["state"] for party in old] == ["erased"] * 5
    for party in old:
        until(lambda party=party: holdings(party), [])
    assert {party.key["public_key"] for party in new} == {public_key}
    sign(new)


def holdings(party):
    generations = party.user.ok(f"GET /keys/{party.key_id}/ledger")["generations"]
    return [holding for generation in generations for holding in generation["holdings"]]
