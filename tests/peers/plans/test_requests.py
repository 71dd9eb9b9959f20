"""Tests of the calls that ask for a new key, a move or a refresh through this vertex."""

from typing import Any
from uuid import uuid4

import pytest
from django.utils import timezone

from audit.models import Decision, Event
from keys.models import KeyShare, Operation, ProtocolSession
from keys.safeguards import stopping
from peers.models import Peer, Plan
from peers.plans import content, facts, progress, requests
from reshare.models import Move
from tests.api import Api, error_of
from tests.peers.plans.scene import Scene

pytestmark = pytest.mark.long

BAD, QUORUM, CONFLICT = "bad_request_params", "bad_n_and_t_params", "reshare_conflict"
KEYGEN, RESHARE, REFRESH, MOVES = "POST /ecdsa/keygen", "POST /ecdsa/reshare", "POST /ecdsa/refresh", "POST /moves"
# For each route: the fields that differ from a good body, the error's type, and a part of its message. A key is named
# as in the fixture `keys`. The peer e is suspended.
REFUSED: dict[str, dict[str, tuple[dict[str, Any], str, str]]] = {
    KEYGEN: {
        "unknown peer": ({"parties": ["a", "x"]}, BAD, 'no peer "x". This vertex is a, and its peers are: b, c'),
        "suspended peer": ({"parties": ["a", "e"]}, BAD, "the peer e is suspended"),
        "peer twice": ({"parties": ["a", "b", "B"]}, BAD, "b is listed twice"),
        "this vertex left out": ({"parties": ["b", "c"]}, BAD, "include this vertex (a)"),
        "one party": ({"parties": ["a"]}, QUORUM, "parties: list between 2"),
        "no party": ({"parties": []}, QUORUM, "parties: list between 2"),
        "parties as text": ({"parties": "a,b"}, BAD, "parties"),
        "threshold 1": ({"threshold": 1}, QUORUM, "threshold"),
        "threshold above the parties": ({"threshold": 4}, QUORUM, "threshold: with 3 holders, use 2 to 3"),
        "number of parties that is not true": ({"num_parties": 5}, BAD, "num_parties"),
        "policy": ({"policy_id": str(uuid4())}, BAD, "policy_id"),
        "private key": ({"private_key": "11" * 32}, BAD, "private_key"),
        "name with a line break": ({"name": "a\nb"}, BAD, "name"),
    },
    RESHARE: {
        "unknown key": ({"key_id": str(uuid4())}, "key_id_not_exists", "key"),
        "key of another user": ({"key_id": "bob's"}, "key_id_not_exists", "key"),
        "other public key": ({"expected_pubkey": "02" + "11" * 32}, BAD, "expected_pubkey"),
        "other old threshold": ({"old_threshold": 3}, QUORUM, "threshold"),
        "unknown peer": ({"parties": ["a", "x"]}, BAD, 'no peer "x"'),
        "suspended joiner": ({"parties": ["a", "e"]}, BAD, "the peer e is suspended"),
        "threshold above the parties": ({"new_threshold": 4}, QUORUM, "new_threshold: with 3 holders"),
        "suspended leaver": ({"key_id": "abe"}, BAD, "the peer e is suspended. List it as `absent`"),
        "party of no peer": ({"key_id": "ab?"}, BAD, "no peer. Accept the card"),
        "absent vertex that stays": ({"absent": ["b"]}, BAD, "absent: b is in"),
        "absent vertex without a share": ({"absent": ["e"]}, BAD, "e holds no share"),
        "this vertex absent": ({"parties": ["b", "d"], "absent": ["a"]}, BAD, "a is this vertex"),
        "too many absent": ({"parties": ["a", "d"], "absent": ["b", "c"]}, QUORUM, "1 would. Restore a"),
        "absent vertex of 3 of 3": ({"key_id": "3 of 3", "absent": ["c"]}, QUORUM, "3 of this key's 3 holders"),
        "misspelt absent": ({"absnet": ["c"]}, BAD, "`absent`"),
        "share in a reshare": ({"key_id": "retiring"}, CONFLICT, "a reshare of this"),
        "suspended share": ({"key_id": "suspended"}, CONFLICT, "suspended"),
        "open move": ({"key_id": "moving"}, CONFLICT, "already in progress"),
        "room": ({"room_uuid": str(uuid4())}, BAD, "takes vertex names"),
        "number of deletions": ({"deletions_required": 3}, BAD, "deletions_required"),
    },
    REFRESH: {
        "key of another user": ({"key_id": "bob's"}, "key_id_not_exists", "key"),
        "other threshold": ({"threshold": 3}, BAD, "threshold"),
        "suspended peer": ({"key_id": "abe"}, BAD, "e is suspended. Two operators"),
        "party of no peer": ({"key_id": "ab?"}, BAD, "belongs to no peer"),
        "share in a reshare": ({"key_id": "retiring"}, CONFLICT, "a reshare of this"),
        "open move": ({"key_id": "moving"}, CONFLICT, "already in progress"),
        "other parties": ({"parties": ["a", "b", "d"]}, BAD, "parties"),
    },
    MOVES: {
        "unknown leaver": ({"from": "x"}, BAD, 'from: there is no peer "x"'),
        "suspended joiner": ({"to": "e"}, BAD, "to: the peer e is suspended"),
        "leaver without a share of the key": ({"from": "d"}, BAD, "from: d holds no share"),
        "joiner with a share": ({"to": "b"}, BAD, "to: b already holds"),
        "party of no peer": ({"from": "b", "key_ids": ["ab?"]}, BAD, "belongs to no peer"),
        "key of another user": ({"key_ids": ["abc", "bob's"]}, "key_id_not_exists", "key_ids"),
        "key twice": ({"key_ids": ["abc", "abc"]}, "key_id_not_exists", "listed twice"),
        "one named key that can't move": ({"key_ids": ["abc", "moving"]}, CONFLICT, "moving: quorum change"),
        "no key, which must not mean all": ({"key_ids": []}, BAD, "key_ids"),
        "null for the keys": ({"key_ids": None}, BAD, "key_ids"),
        "threshold": ({"new_threshold": 3}, BAD, "threshold unchanged"),
        "number of deletions": ({"deletions_required": 3}, BAD, "deletions_required"),
    },
}
GOOD: dict[str, dict[str, Any]] = {
    KEYGEN: {"parties": ["a", "b", "c"], "threshold": 2},
    RESHARE: {"key_id": "abc", "parties": ["a", "b", "d"], "new_threshold": 2},
    REFRESH: {"key_id": "abc"},
    MOVES: {"from": "c", "to": "d", "key_ids": ["abc"]},
}
Keys = dict[str, str]


@pytest.fixture
def keys(scene: Scene, alice: Api, bob: Api) -> Keys:
    """The ids of alice's keys and one of bob's, by name."""
    usual = {name: {"quorum": name} for name in ("abc", "abe", "ab?")}
    odd: dict[str, dict[str, Any]] = {"3 of 3": {"threshold": 3}, "retiring": {"state": "retiring"}, "moving": {}}
    odd |= {"suspended": {"suspended": "a test"}, "bob's": {"user": bob.user}}
    made = {name: scene.key(name=name, **{"user": alice.user} | fields) for name, fields in (usual | odd).items()}
    scene.approve(scene.asked(scene.content("move", "abc", "abd", [made["moving"]])))
    Peer.objects.filter(name="e").update(suspended_at=timezone.now())
    return {name: str(key.share.id) for name, key in made.items() if key.share is not None}


def call(api: Api, route: str, keys: Keys, body: dict[str, Any], prefer: str = "respond-async") -> Any:
    ids: dict[str, Any] = {"key_id": keys.get(body["key_id"], body["key_id"])} if "key_id" in body else {}
    if body.get("key_ids"):
        ids["key_ids"] = [keys[each] for each in body["key_ids"]]
    return api.call(route, body | ids, prefer=prefer)


def stored() -> list[int]:
    return [model.objects.count() for model in (Plan, Move, Decision, Operation, KeyShare, ProtocolSession)]


def asked(answer: Any) -> list[Plan]:
    assert answer.status_code == 202, answer.json()
    return list(Plan.objects.filter(operation=answer.json()["operation_id"]).order_by("created_at"))


@pytest.mark.parametrize("route", REFUSED)
def test_request_that_cannot_work_is_refused_at_once_and_leaves_nothing(
    alice: Api, keys: Keys, subtests: pytest.Subtests, route: str
) -> None:
    for case, (changes, err_type, text) in REFUSED[route].items():
        with subtests.test(case):
            before, answer = stored(), call(alice, route, keys, GOOD[route] | changes)
            assert (answer.json().get("err_type"), stored()) == (err_type, before), answer.json()
            assert text in answer.json()["err_msg"]
    assert asked(call(alice, route, keys, GOOD[route]))


@pytest.mark.parametrize("parties", [["a", "x"], ["a", "e"], ["a", "b", "B"], ["b", "c"]], ids=" ".join)
def test_refusal_of_a_vertex_has_a_code(alice: Api, keys: Keys, parties: list[str]) -> None:
    assert call(alice, KEYGEN, keys, GOOD[KEYGEN] | {"parties": parties}).json()["err_code"] == "invalid_vertex"


def test_stopped_vertex_and_user_with_too_many_open_requests_are_refused(
    scene: Scene, alice: Api, bob: Api, keys: Keys, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(requests, "MAX_OPEN", 1)
    [first], before = asked(call(alice, KEYGEN, keys, GOOD[KEYGEN])), stored()
    assert {error_of(call(alice, route, keys, body))[1] for route, body in GOOD.items()} == {"too_many_requests"}
    assert stored() == before
    assert asked(call(bob, KEYGEN, keys, GOOD[KEYGEN]))
    alice.call(f"POST /operations/{first.operation_id}/cancel", {})
    scene.step(first)
    assert asked(call(alice, KEYGEN, keys, GOOD[KEYGEN])), "an ended request no longer counts"
    stopping.stop(actor="admin", reason="a test")
    assert {error_of(call(alice, route, keys, body))[1] for route, body in GOOD.items()} == {"vertex_stopped"}


def test_move_of_all_keys_has_a_plan_for_each_quorum_and_skips_what_cannot_move(
    scene: Scene, alice: Api, keys: Keys, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(content, "MAX_KEYS", 2)
    for name in ("second", "third"):
        scene.key(name=name, user=alice.user)
    answer = call(alice, MOVES, keys, {"from": "C", "to": "d"})
    plans = asked(answer)
    assert answer.json()["move_ids"] == [str(plan.id) for plan in plans]
    names = [[key.name for key in scene.state(plan).content.keys] for plan in plans]
    assert names == [["abc", "second"], ["third"], ["3 of 3"]]
    left_out = Operation.objects.get(id=plans[0].operation_id).arguments["left_out"]
    skipped = KeyShare.objects.filter(public_key__in=map(bytes.fromhex, left_out))
    assert {share.name for share in skipped} == {"retiring", "moving", "suspended", "ab?"}


def test_suspended_leaver_and_party_of_no_peer_can_be_absent(scene: Scene, alice: Api, keys: Keys) -> None:
    error = call(alice, RESHARE, keys, GOOD[RESHARE] | {"key_id": "ab?"}).json()["err_msg"]
    [stranger] = [word for word in error.split() if word.startswith("vtx1")]
    for key, absent, shown in (("abe", "e", "e"), ("ab?", stranger, "a vertex that is no peer")):
        [plan] = asked(call(alice, RESHARE, keys, GOOD[RESHARE] | {"key_id": key, "absent": [absent]}))
        scene.sent.clear()
        assert facts.quorums_of(scene.state(scene.checked(plan)))["absent"] == [shown]
        assert {name for name, _ in scene.sent} == {"b", "d"}
        assert scene.decision(plan).statement["plan"]["leaving"] == [shown]


def test_users_new_key_needs_no_decision_here_and_shows_who_is_missing(scene: Scene, alice: Api) -> None:
    [plan] = asked(call(alice, KEYGEN, {}, {"parties": ["A", "b", "c"], "threshold": 2, "name": "hot"}))
    scene.step(plan)
    scene.report(plan, "b", "approval", decision=(theirs := uuid4()))
    assert alice.call(f"GET /operations/{plan.operation_id}").json()["peers"] == [
        {"name": "b", "outcome": "approval", "decision_id": str(theirs)},
        {"name": "c", "outcome": "silent"},
    ]
    missing = "the operators of b have not decided yet; no response from c through relay http://127.0.0.1:8900"
    assert progress.missing_of(scene.state(plan)) == missing
    assert [(share.user, share.name) for share in KeyShare.objects.all()] == [(alice.user, "hot")]
    scene.report(plan, "c", "rejected", cause=scene.cause("c", "rejected"))
    error = alice.call(f"GET /operations/{plan.operation_id}").json()["error"]
    assert all(part in error["err_msg"] for part in ("not created", "c rejected"))
    assert (KeyShare.objects.get().state, Decision.objects.count()) == ("discarded", 0)


def test_peers_waiting_move_blocks_a_refresh_but_not_the_peers_removal(scene: Scene, alice: Api) -> None:
    key = scene.key(user=alice.user)
    scene.asked(scene.content("move", "abc", "abd", [key]))
    assert error_of(call(alice, REFRESH, {}, {"key_id": key.stated.public_key}))[1] == CONFLICT
    assert asked(call(alice, MOVES, {}, {"from": "b", "to": "d"}))
    assert error_of(call(alice, MOVES, {}, {"from": "b", "to": "e"}))[1] == CONFLICT, "its own waiting move does"


def test_move_takes_public_keys_unless_they_are_ambiguous(scene: Scene, alice: Api) -> None:
    one, twice = (scene.key(user=alice.user).stated.public_key for _ in range(2))
    scene.key(user=alice.user, public_key=bytes.fromhex(twice))
    assert error_of(alice.call(MOVES, {"from": "c", "to": "d", "key_ids": [twice]}))[1] == BAD
    [plan] = asked(alice.call(MOVES, {"from": "c", "to": "d", "key_ids": [one]}))
    assert [key.public_key for key in scene.state(plan).content.keys] == [one]


def test_repeated_call_asks_once(scene: Scene, alice: Api, keys: Keys) -> None:
    body = GOOD[RESHARE] | {"key_id": keys["abc"]}
    first, second = (alice.call(RESHARE, body, idempotency_key="same").json() for _ in range(2))
    assert first == second
    assert Event.objects.filter(action="plan.asked", actor__startswith="user:").count() == 1
