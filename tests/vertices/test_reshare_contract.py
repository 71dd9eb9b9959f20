"""Tests of calls that a running vertex must refuse during a reshare. The reshare must still complete afterwards."""

from collections.abc import Callable
from typing import Any

import psycopg
import pytest

from cluster.cluster import Cluster
from tests.vertices.operators import approval_at
from tests.vertices.outside import (
    Party,
    approve_reshare,
    in_parallel,
    keygen,
    new_party,
    new_user,
    reshare_body,
    reshare_of,
    reshared,
    room,
    sign,
    sign_body,
    until,
)

REFUSED = (400, "bad_request_params")


@pytest.fixture(scope="module")
def owners(new_parties: Callable[..., list[Party]]) -> list[Party]:
    """The parties of a 2-of-3 key that the tests of this module reshare."""
    made = new_parties(3)
    keygen(made, 2)
    return made


def test_reshare_fails_without_a_party_and_the_share_stays_active(owners: list[Party]) -> None:
    """Start a reshare that the other parties never join. Operators can't vote on it, because its protocol has not
    run.
    """
    first = owners[0]
    approve_reshare([first], owners, 3)
    body = reshare_body(first, owners, 3, room(first, 3))
    begun = first.user.call("POST /ecdsa/reshare/existing-party", body, prefer="respond-async, wait=3")
    assert begun.status == 202
    path = f"/reshares/{reshare_of(first)['reshare_id']}"
    assert first.admin.call(f"POST {path}/confirm-deletion", {}).error == (400, "deletion_not_ready")
    again = reshare_body(first, owners, 3, room(first, 3))
    assert first.user.call("POST /ecdsa/reshare/existing-party", again).error == (400, "reshare_conflict")
    operation = f"GET {begun.headers['Location']}"
    until(lambda: first.user.ok(operation)["state"], "failed")
    assert first.user.ok(operation)["error"]["err_type"] == "executor_result"
    assert first.key["state"] == "active"
    assert first.admin.call(f"POST {path}/confirm-deletion", {}).status == 400
    sign(owners[:2])


def test_operators_approve_and_pause_a_move(new_parties: Callable[..., list[Party]]) -> None:
    key = new_parties(3, "ed25519")
    keygen(key, 2)
    first, *others = key
    lists = [party.user.ok("POST /party-list", {"key_ids": [party.key_id]})["party_list"] for party in others]
    wanted = {"key_id": first.key_id, "keygen_ids": [party.keygen_id for party in key], "new_threshold": 2}
    move = first.user.ok("POST /moves", {"keys": [wanted], "party_lists": lists})
    assert (move["state"], move["stages"], len(move["vertices"])) == ("waiting", {"waiting": 1}, 3)
    path = f"/moves/{move['move_id']}"
    assert others[0].user.call(f"GET {path}").error == (404, "not_found")
    assert first.user.call(f"POST {path}/approve", {}).error == (400, "you_have_to_be_admin")
    assert first.admin.ok(f"POST {path}/approve", {})["state"] == "approved"
    assert first.admin.call(f"POST {path}/approve", {}).error == (400, "already_voted")
    assert first.admin.ok(f"POST {path}/pause", {})["state"] == "paused"
    assert first.user.ok(f"GET {path}")["state"] == "paused"
    assert [each["move_id"] for each in first.user.ok("GET /moves")["results"]] == [move["move_id"]]
    assert "[it is paused]" in first.user.ok("GET /report")["text"]


@pytest.mark.parametrize(
    ("changed", "error"),
    [
        ({"new_threshold": 4}, "bad_n_and_t_params"),
        ({"new_threshold": 1}, "bad_n_and_t_params"),
        ({"new_threshold": "2"}, "bad_request_params"),
        ({"keygen_ids": []}, "bad_request_params"),
        ({"keygen_ids": ["x"]}, "bad_request_params"),
        ({"deletions_required": 1}, "bad_n_and_t_params"),
        ({"deletions_required": 4}, "bad_n_and_t_params"),
        ({"room_uuid": None}, "bad_request_params"),
    ],
)
def test_invalid_reshares_are_refused(key: list[Party], changed: dict[str, Any], error: str) -> None:
    first = key[0]
    body = reshare_body(first, key, 2, room(first, 3)) | changed
    before = first.user.ok("GET /keys")
    assert first.user.call("POST /ecdsa/reshare/existing-party", body).error == (400, error)
    assert first.user.ok("GET /keys") == before
    assert first.user.ok("GET /reshares")["results"] == []


def test_old_quorum_signs_until_the_reshare_completes_and_then_the_new_one(
    cluster: Cluster, parties: list[Party]
) -> None:
    old = parties
    keygen(old, 2)
    new = reshared(old, 3)
    first, second, _ = old
    attempts = [reshare_of(party) for party in old]
    assert len({each["rid"] for each in attempts}) == 1
    paths = [f"/reshares/{each['reshare_id']}" for each in attempts]

    # Only the old quorum can sign now, and no share can be reshared.
    sign(old[:2])
    refused = new[0].user.call("POST /ecdsa/sign", sign_body(new[0], room(first, 3)))
    assert refused.error == (400, "reshare_not_complete")
    for party, error in ((first, "reshare_conflict"), (new[0], "reshare_not_complete")):
        body = reshare_body(party, old, 2, room(first, 3))
        assert first.user.call("POST /ecdsa/reshare/existing-party", body).error == (400, error)

    # Only an admin can vote on the reshare, and users who don't own the key can't see it.
    assert first.user.call(f"POST {paths[0]}/confirm-deletion", {}).error == (400, "you_have_to_be_admin")
    stranger, _ = new_user(cluster.vertices[0].url, cluster.vertices[0].admin_token)
    assert stranger.call(f"GET {paths[0]}").error == (404, "not_found")

    check_receipts(first, paths[0])

    # An operator can't change a vote.
    assert first.admin.call(f"POST {paths[0]}/confirm-deletion", {}).status == 200
    until(lambda: first.user.ok(f"GET {paths[0]}")["confirmed"], 1)
    for vote in ("confirm-deletion", "abort"):
        assert first.admin.call(f"POST {paths[0]}/{vote}", {}).error == (400, "already_voted")
    sign(old[1:])

    # When two of the three parties have confirmed, all three erase their old shares. Then the new quorum signs with the
    # same public key.
    assert second.admin.call(f"POST {paths[1]}/confirm-deletion", {}).status == 200
    for party in new:
        until(lambda party=party: party.key["state"], "active")
    for party in old:
        until(
            lambda party=party: party.user.call("POST /ecdsa/sign", sign_body(party, room(first, 2))).error,
            (400, "share_erased"),
        )
    sign(new)
    assert len({party.key["public_key"] for party in (*old, *new)}) == 1


def check_receipts(party: Party, path: str) -> None:
    """Check that forged and truncated receipts are refused and recorded in the audit log, and that valid receipts may
    be sent twice.
    """
    bundle = party.user.ok(f"GET {path}/receipts")
    assert len(bundle["receipts"]) >= 3
    good = bundle["receipts"][0]
    flipped = f"{good[:-2]}{int(good[-2:], 16) ^ 1:02x}"
    for forged in (flipped, good[:-2], good + "00", "00", ""):
        assert party.user.call(f"POST {path}/receipts", {"receipts": [good, forged]}).error == (400, "bad_receipt")
    recorded = party.admin.ok("GET /audit/events?action=receipts.refused&limit=1000")["results"]
    assert recorded[-1]["data"]["refused"] >= 1, "the event log has at most one event a minute about them"
    for nonsense in ("zz", 7, None, [good], {"receipt": good}):
        assert party.user.call(f"POST {path}/receipts", {"receipts": [nonsense]}).error == REFUSED
    assert party.user.ok(f"POST {path}/receipts", bundle) == {"new": 0}


def test_admin_token_can_not_decide_if_two_people_are_needed(cluster: Cluster) -> None:
    """Vote with the admin token at two vertices. A accepts the vote. F refuses it, because F needs two people for a
    decision.
    """
    vertices = [cluster.vertex(name) for name in "af"]
    old = in_parallel(*(lambda at=at: new_party(at.url, at.admin_token, "ed25519") for at in vertices))
    keygen(old, 2)
    vertices[1].create_operators()
    cluster.wait_ready()
    reshared(old, 2, approve=approval_at(cluster))
    path = f"POST /reshares/{reshare_of(old[0])['rid']}"
    for word in ("confirm-deletion", "supersede"):
        until(lambda word=word: old[1].admin.refused(f"{path}/{word}", {}), "policy_validation_failed")
    assert old[0].admin.call(f"{path}/supersede", {}).status == 200
    assert old[1].admin.call(f"{path}/abort", {}).status == 200, "anybody with a token may reject"


def test_ban_is_lifted_only_by_an_operator_who_confirms_the_statement(cluster: Cluster, owners: list[Party]) -> None:
    first = owners[0]
    lift = f"POST /keys/{first.key_id}/lift-bans"
    assert first.admin.refused(lift, {}) == "bad_request_params"
    # Ban a party directly in the database. A vertex bans only parties that cheat, and all parties here are honest.
    with psycopg.connect(cluster.owner_url("a"), autocommit=True) as database:
        ban = "UPDATE keys_pairstate SET banned_at = now() WHERE share_id = %s AND encode(peer, 'hex') = %s"
        peer = peer_of(owners[1].keygen_id)
        assert database.execute(ban, [first.key_id, peer]).rowcount == 1
    body = reshare_body(first, owners, 2, room(first, 3))
    assert first.user.refused("POST /ecdsa/reshare/existing-party", body) == "reshare_conflict"
    banned = first.key["bans"]
    assert [party["keygen_id"] for party in banned["parties"]] == [owners[1].keygen_id]
    assert first.admin.refused(lift, {"statement_hash": "00" * 32}) == "bad_request_params"
    lifted = first.admin.ok(lift, {"reason": "mended", "statement_hash": banned["statement_hash"]})
    assert [party["lifted_by"] for party in lifted["bans"]["parties"]] == ["admin"]


def peer_of(keygen_id: str) -> str:
    """Return the identity key (hex) that a keygen id contains between its prefix and its checksum."""
    return keygen_id.removeprefix("vtx1")[:64]
