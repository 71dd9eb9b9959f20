"""A share is lost during a reshare. The vertices wait until their operators waive its proof or override the guard."""

import psycopg
import pytest

from tests.vertices.outside import key_state, keygen, reshare_of, reshared, sign, until, vote

pytestmark = pytest.mark.long


def lose_share(vertex, party):
    with psycopg.connect(vertex.database_url) as database:
        [(data_key,)] = database.execute("SELECT data_key FROM keys_keyshare WHERE id = %s", [party.key_id])
    (vertex.keystore / "keys" / data_key).unlink()


def route(party, decision):
    return f"POST /reshares/{reshare_of(party)['reshare_id']}/{decision}"


def share_states(parties):
    return [key_state(party, party.key_id) for party in parties]


def test_waiver_of_a_lost_new_share_lets_the_reshare_complete(cluster, parties):
    a, _, c = parties
    keygen(parties, 2)
    new = reshared(parties, 2)
    until(lambda: [reshare_of(party)["stored"] for party in parties], [3] * 3)
    lose_share(cluster.vertex("c"), new[2])
    vote(c, "confirm-deletion")
    until(lambda: [holder["status"] for holder in reshare_of(a)["new_holders"]].count("lost"), 1)
    vote(a, "confirm-deletion")
    until(lambda: [reshare_of(party)["held"] for party in (a, c)], ["confirmation"] * 2)

    assert a.user.refused(route(a, "waive"), {"checked_with_holders": True}) == "you_have_to_be_admin"
    assert a.admin.refused(route(a, "waive"), {"checked_with_holders": False}) == "bad_request_params"
    assert reshare_of(a)["confirmed"] == 0
    for party in (a, c):
        party.admin.ok(route(party, "waive"), {"checked_with_holders": True})
    until(lambda: share_states(parties), ["erased"] * 3)
    until(lambda: share_states(new[:2]), ["active"] * 2)
    sign(new[:2])


def test_override_lets_a_rejection_continue_despite_a_lost_old_share(cluster, new_parties):
    a, b = old = new_parties(2)
    keygen(old, 2)
    new = reshared(old, 2)
    until(lambda: [reshare_of(party)["stored"] for party in old], [2] * 2)
    lose_share(cluster.vertex("b"), b)
    vote(b, "abort")
    until(lambda: reshare_of(a)["old_quorum_short"], True)
    vote(a, "abort")
    until(lambda: [reshare_of(party)["held"] for party in old], ["rejection"] * 2)

    assert a.user.refused(route(a, "override"), {"accept_key_loss": True}) == "you_have_to_be_admin"
    assert a.admin.refused(route(a, "override"), {"accept_key_loss": False}) == "bad_request_params"
    assert share_states(new) == ["quarantined"] * 2
    for party in old:
        party.admin.ok(route(party, "override"), {"accept_key_loss": True})
    until(lambda: share_states(new), ["discarded"] * 2)
