"""Tests of the routes for cards and peers at running vertices."""

from uuid import uuid4

from cluster.cluster import Cluster
from keys.party_lists import digits_of
from tests.peers.made import new_keys
from tests.vertices.outside import Caller


def test_card_has_the_digits_of_the_identity_key(cluster: Cluster) -> None:
    admin = Caller(cluster.vertices[0].url, cluster.vertices[0].admin_token)
    user = Caller(admin.url, admin.ok("GET /admin/create-user")["api_key"])
    card = user.ok("GET /card")
    assert card["digits"] == digits_of(user.ok("GET /identity-pubkey"))
    assert admin.refused("POST /peers", {"name": "myself", "card": card["card"]}) == "bad_request_params"


def test_peer_is_accepted_suspended_resumed_and_removed(cluster: Cluster) -> None:
    admin, name = Caller(cluster.vertices[0].url, cluster.vertices[0].admin_token), f"peer-{uuid4()}"
    user = Caller(admin.url, admin.ok("GET /admin/create-user")["api_key"])
    body = {"name": name, "card": new_keys().card("Beta Ltd")}
    assert user.refused("POST /peers", body) == "you_have_to_be_admin"
    peer = admin.ok("POST /peers", body)
    assert (peer["vertex_name"], peer["state"]) == ("Beta Ltd", "active")
    assert peer in user.ok("GET /peers")["results"]

    assert admin.ok(f"POST /peers/{name}/suspend", {})["state"] == "suspended"
    assert admin.ok(f"POST /peers/{name}/resume", {}) == peer
    shown = user.ok(f"GET /peers/{name}")
    assert (shown.pop("remaining")["is_final"], shown) == (False, peer)
    assert admin.ok(f"DELETE /peers/{name}") == {}
    assert user.call(f"GET /peers/{name}").error == (404, "not_found")
