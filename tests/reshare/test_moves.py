"""Tests of moves: many keys that go to other vertices after one decision at each vertex."""

import os
from datetime import timedelta
from typing import Any

import pytest
from django.db import transaction
from django.utils import timezone

from audit import services as audit
from keys.models import KeyShare, PartyIdentity, Policy, ShareExport
from keys.policies.content import policies_with_rules
from mpc.identity import encode_keygen_id
from reshare.models import Move
from reshare.orders import moves
from reshare.orders.move_decision import statement_of
from reshare.services import move_keys
from reshare.services.move_keys import move_detail
from tests.decided import decide
from tests.life import Vertex, start_blocked
from tests.reshare.moves import approve, ask, bind_all, reject, stages, wanted
from tests.reshare.requests import (
    existing_request,
    joining_request,
    new_parties,
    new_quorum,
    refresh,
    request_fields,
    reshare,
)
from tests.reshare.test_policies import bind
from vertex.errors import ApiError
from vertex.postgres.rows import execute

pytestmark = pytest.mark.long


def test_key_that_has_changed_before_the_approval_is_left_out(vertex: Vertex) -> None:
    first, second = vertex.keygen("ab", 2), vertex.keygen("ab", 2)
    move = ask(first[0], *(wanted(key[0], key, key) for key in (first, second)))
    bind(first[0], "message_prefix", prefixes=["00"])
    approve(move)
    assert stages(move) == ["refused", "waiting"]
    assert "changed since" in move_detail(move)["keys"][0]["reason"]


def test_operators_see_that_a_key_would_go_to_another_user(vertex: Vertex) -> None:
    old, thief = vertex.keygen("ab", 2), vertex.party("eve")
    move = ask(old[0], wanted(old[0], old, [old[0], thief]))
    [quorums] = statement_of(move, list(move.keys.all()))["quorums"]
    assert quorums.endswith("(another user)")


def test_move_of_keys_that_are_all_refused_is_rejected_at_once(vertex: Vertex) -> None:
    old = vertex.keygen("ab", 2)
    foreign = wanted(old[0], old, old) | {"keygen_ids": [old[0].keygen_id, encode_keygen_id(bytes(31) + b"\7")]}
    move = ask(old[0], foreign)  # type: ignore[arg-type]
    assert (move.state, stages(move), move_detail(move)["decision_id"]) == ("rejected", ["refused"], None)


def test_key_that_is_moving_already_stays_in_its_older_move(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(moves, "AT_ONCE", 0)
    old = vertex.keygen("ab", 2)
    older = approve(ask(old[0], wanted(old[0], old, old)))
    newer = ask(old[0], wanted(old[0], old, old))
    reshare(vertex, old, [], 2)
    assert (stages(approve(newer)), stages(older)) == (["refused"], ["stored"])


def test_party_that_no_vertex_has_signed_refuses_only_its_key(vertex: Vertex) -> None:
    first, second = vertex.keygen("ab", 2), vertex.keygen("ab", 2)
    good, foreign = wanted(first[0], first, first), wanted(second[0], second, second)
    foreign["keygen_ids"] = [second[0].keygen_id, "vtx1" + "00" * 36]
    with pytest.raises(ApiError, match="checksum"):
        ask(first[0], good, foreign)
    foreign["keygen_ids"] = [second[0].keygen_id, encode_keygen_id(bytes(31) + b"\7")]
    move = approve(ask(first[0], good, foreign))
    assert stages(move) == ["waiting", "refused"]
    assert "signed party list" in move_detail(move)["keys"][1]["reason"]


def test_joining_share_has_the_approved_policies_and_can_sign_at_once(vertex: Vertex) -> None:
    old = vertex.keygen("abc", 2)
    bind_all(old)
    new = [*old[:2], vertex.party("d")]
    for party in new:
        approve(ask(party, wanted(party, old, new)))
    made = new_parties(new, reshare(vertex, new[:2], new[2:], 2))
    joined = made[2].share
    assert (joined.received_policies, joined.state) == ([], "active")
    assert [each["rules"][0]["kind"] for each in policies_with_rules(joined)] == ["message_prefix"]
    assert Policy.objects.get(id=joined.policy_id).allows == []


def test_joining_key_keeps_its_own_rules(vertex: Vertex) -> None:
    old, joining = vertex.keygen("ab", 2), vertex.party("d")
    bind_all(old)
    bind(joining, "allowed_actions", actions=["sign"])
    move = approve(ask(joining, wanted(joining, old, [*old, joining])))
    kinds = {rule["kind"] for each in policies_with_rules(joining.share) for rule in each["rules"]}
    assert (stages(move), kinds) == (["waiting"], {"allowed_actions", "message_prefix"})


def test_approval_that_attaches_rules_does_not_deadlock_with_a_signature(vertex: Vertex) -> None:
    old, joining = vertex.keygen("ab", 2, "ed25519"), vertex.party("d", "ed25519")
    bind_all(old)
    bind(joining, "rate", calls=1, seconds=1)
    move = ask(joining, wanted(joining, old, [*old, joining]))
    with transaction.atomic():
        execute("SELECT FROM keys_rule FOR KEY SHARE")  # as a signature does that begins a rule's count
        approved = start_blocked(lambda: approve(move))
        audit.record(action="sign.released", actor="system", subject="", data={})
    approved.result()
    assert (move.state, stages(move)) == ("approved", ["waiting"])


def test_received_policy_without_rules_does_not_count(vertex: Vertex) -> None:
    old, joining = vertex.keygen("ab", 2), vertex.party("d")
    key = wanted(joining, old, [*old, joining]) | {"policies": [{"name": "limits", "rules": []}]}
    move = approve(ask(joining, key))  # type: ignore[arg-type]
    assert "keys_without_rules" in statement_of(move, list(move.keys.all()))
    assert joining.share.policy is None


@pytest.mark.parametrize(("other", "is_named"), [("01", True), ("00", False)])
def test_joining_key_whose_merged_rules_allow_nothing_is_named(vertex: Vertex, other: str, is_named: bool) -> None:
    old, joining = vertex.keygen("ab", 2), vertex.party("d")
    rules = [{"name": "own", "kind": "message_prefix", "parameters": {"prefixes": [each]}} for each in ("00", other)]
    policies: Any = {"policies": [{"name": "limits", "rules": [rule]} for rule in rules]}
    move = ask(joining, wanted(joining, old, [*old, joining]) | policies)
    assert ("keys_whose_rules_allow_nothing" in statement_of(move, list(move.keys.all()))) == is_named


def test_unusable_policy_refuses_only_its_key(vertex: Vertex) -> None:
    old, keys = vertex.keygen("ab", 2), []
    joining = [vertex.party("d"), vertex.party("d")]
    for party, kind in zip(joining, ["unknown", "message_prefix"], strict=True):
        rule = {"name": kind, "kind": kind, "parameters": {"prefixes": ["00"]}}
        keys.append(wanted(party, old, [*old, party]) | {"policies": [{"name": kind, "rules": [rule]}]})
    move = approve(ask(joining[0], *keys))  # type: ignore[arg-type]
    assert stages(move) == ["refused", "waiting"]
    assert "no rules of kind unknown" in move_detail(move)["keys"][0]["reason"]


def test_key_with_a_rule_added_after_the_approval_is_left_out(vertex: Vertex) -> None:
    old = vertex.keygen("ab", 2)
    move = approve(ask(old[0], wanted(old[0], old, old)))
    bind(old[0], "message_prefix", prefixes=["00"])
    for reason in ("changed since", "operators must first approve"):
        with pytest.raises(ApiError, match=reason):
            existing_request(**request_fields(vertex, old[0]), **new_quorum(old), approved=False)
    assert move_detail(move)["keys"][0]["reason"] == moves.CHANGED


def test_key_that_has_changed_moves_only_after_another_decision(vertex: Vertex) -> None:
    old = vertex.keygen("abc", 2)
    approve(ask(old[0], wanted(old[0], old, old[:2])))
    ShareExport.objects.create(share=old[0].share, caller="x", kind="backup")
    for _ in range(2):
        with pytest.raises(ApiError, match="changed since"):
            existing_request(**request_fields(vertex, old[0]), **new_quorum(old[:2]))
    again = approve(ask(old[0], wanted(old[0], old, old[:2])))
    assert existing_request(**request_fields(vertex, old[0]), **new_quorum(old[:2])).moved == again.keys.get()


def test_vertex_takes_no_part_in_a_move_that_its_operators_have_rejected(vertex: Vertex) -> None:
    old = vertex.keygen("ab", 2)
    new = [*old, vertex.party("d")]
    for party in (old[0], new[2]):
        reject(ask(party, wanted(party, old, new)))
    for party, request in ((old[0], existing_request), (new[2], joining_request)):
        with pytest.raises(ApiError, match="have rejected"):
            request(**request_fields(vertex, party), **new_quorum(new))


def test_rejection_undoes_no_approval_and_prevents_no_refresh(vertex: Vertex) -> None:
    old = vertex.keygen("abc", 2)
    approved = approve(ask(old[0], wanted(old[0], old, old[:2])))
    for new in (old[:2], old):
        reject(ask(old[0], wanted(old[0], old, new)))
    parties = [bytes(party.share.identity.public).hex() for party in old]
    assert moves.approved_key(old[0].share, parties[:2], 2) == approved.keys.get()
    assert moves.approved_key(old[0].share, parties, 2) is None


def test_operators_see_which_quorums_change_their_size(vertex: Vertex) -> None:
    first, second = vertex.keygen("abc", 2), vertex.keygen("abc", 2)
    move = ask(first[0], wanted(first[0], first, first), wanted(second[0], second, second[:2]))
    shown = statement_of(move, list(move.keys.all()))["keys_whose_quorum_changes_its_size"]
    assert shown == f"1: {second[0].share.title} ({bytes(second[0].share.public_key or b'').hex()[:12]}…)"


@pytest.mark.parametrize(
    ("changed", "reason"),
    [
        ({"new_threshold": 2**70}, "new_threshold is out of range"),
        ({"new_threshold": -1}, "new_threshold is out of range"),
        ({"old_threshold": 30}, "old_threshold is out of range"),
        ({"public_key": b"\0"}, "public_key has the wrong length"),
        ({"keygen_ids": [encode_keygen_id(bytes(32))] * 2}, "listed twice"),
    ],
)
def test_impossible_key_is_refused(vertex: Vertex, changed: Any, reason: str) -> None:
    old, joining = vertex.keygen("ab", 2), vertex.party("d")
    move = ask(joining, wanted(joining, old, [*old, joining]) | changed)
    assert reason in move_detail(move)["keys"][0]["reason"]


def test_policy_that_a_decision_can_not_hold_is_refused(vertex: Vertex) -> None:
    old, joining = vertex.keygen("ab", 2), vertex.party("d")
    rule = {"name": "r", "kind": "rate", "parameters": {"calls": 1.5}}
    policies: Any = {"policies": [{"name": "p", "rules": [rule]}]}
    with pytest.raises(ApiError, match="policies: values of type float"):
        ask(joining, wanted(joining, old, [*old, joining]) | policies)


def test_paused_move_names_the_decision_that_was_taken(vertex: Vertex, settings: Any, operators: Any) -> None:
    old = vertex.keygen("ab", 2)
    move = approve(ask(old[0], wanted(old[0], old, old)))
    taken = move_detail(move)["decision_id"]
    moves.pause(move, actor="operator:x")
    settings.VERTEX_TWO_PERSON = True
    assert not decide("move", move.id, "operator:operator")
    assert move_detail(move)["decision_id"] == taken


def test_pause_stops_a_reshare_that_waits_for_its_room(vertex: Vertex) -> None:
    old = vertex.keygen("ab", 2)
    move = approve(ask(old[0], wanted(old[0], old, old)))
    room = vertex.room(2)
    first = existing_request(**request_fields(vertex, old[0], room), **new_quorum(old))
    moves.pause(move, actor="operator:x")
    existing_request(**request_fields(vertex, old[1], room), **new_quorum(old))
    vertex.run()
    first.refresh_from_db()
    assert first.state == "aborted"
    assert "paused" in first.session.error["err_msg"]  # type: ignore[index, union-attr]


def test_key_that_has_changed_during_a_pause_is_left_out(vertex: Vertex) -> None:
    first, second = vertex.keygen("ab", 2), vertex.keygen("ab", 2)
    move = approve(ask(first[0], *(wanted(key[0], key, key) for key in (first, second))))
    moves.pause(move, actor="operator:x")
    ShareExport.objects.create(share=first[0].share, caller="x", kind="backup")
    assert stages(approve(move)) == ["refused", "waiting"]


def test_newer_move_replaces_the_older_one(vertex: Vertex) -> None:
    old = vertex.keygen("ab", 2)
    older, newer = (approve(ask(old[0], wanted(old[0], old, old))) for _ in range(2))
    assert (stages(older), stages(newer)) == (["refused"], ["waiting"])
    moves.pause(newer, actor="operator:x")
    with pytest.raises(ApiError, match="paused"):
        existing_request(**request_fields(vertex, old[0]), **new_quorum(old))


def test_foreign_party_in_one_of_a_thousand_keys_stops_only_that_key(vertex: Vertex) -> None:
    old, joining = vertex.keygen("ab", 2), vertex.party("d")
    parties = PartyIdentity.objects.bulk_create(PartyIdentity(public=os.urandom(32)) for _ in range(1000))
    shares = KeyShare.objects.bulk_create(
        KeyShare(user=joining.user, identity=each, scheme="ecdsa") for each in parties
    )
    common, staying = wanted(joining, old, old), old[0].keygen_id
    keys = [
        common | {"key_id": each.id, "keygen_ids": [staying, encode_keygen_id(each.identity.public)]} for each in shares
    ]
    keys[617]["keygen_ids"][0] = encode_keygen_id(bytes(31) + b"\7")
    assert stages(approve(ask(joining, *keys))) == ["waiting"] * 617 + ["refused"] + ["waiting"] * 382


def test_request_expires(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(move_keys, "MAX_WAITING", 1)
    old = vertex.keygen("ab", 2)
    move = ask(old[0], wanted(old[0], old, old))
    with pytest.raises(ApiError, match="already wait"):
        ask(old[0], wanted(old[0], old, old))
    Move.objects.filter(id=move.id).update(created_at=timezone.now() - timedelta(days=7, seconds=1))
    move.refresh_from_db()
    assert "within 7 days" in move_detail(move)["keys"][0]["reason"]
    assert stages(ask(old[0], wanted(old[0], old, old))) == ["waiting"]


def test_refresh_of_many_keys_needs_one_decision(vertex: Vertex) -> None:
    old = vertex.keygen("ab", 2)
    bind_all(old, allows=["refresh"])  # with this policy, a refresh needs an operator
    for party in old:
        approve(ask(party, wanted(party, old, old)))
    rows = refresh(vertex, old)
    assert {row.state for row in rows} == {"clean"}


def test_two_operators_see_the_same_facts_and_what_is_unusual(vertex: Vertex, settings: Any, operators: Any) -> None:
    settings.VERTEX_TWO_PERSON = True
    old = vertex.keygen("ab", 2)
    ShareExport.objects.create(share=old[0].share, caller="x", kind="backup")
    move = ask(old[0], wanted(old[0], old, old))
    statement = statement_of(move, list(move.keys.all()))
    assert list(statement)[:2] == ["keys_with_exported_copies", "keys_without_rules"]
    assert statement["vertices"].keys() == {settings.VERTEX_NAME}
    assert not decide("move", move.id, "operator:operator")
    assert decide("move", move.id, "operator:approver")
    move.refresh_from_db()
    assert (move.proposed_by, move.approved_by) == ("operator:operator", "operator:approver")


def test_rejected_move_allows_nothing(vertex: Vertex) -> None:
    old = vertex.keygen("ab", 2)
    move = ask(old[0], wanted(old[0], old, old))
    reject(move)
    move.refresh_from_db()
    assert move.state == "rejected"
    with pytest.raises(ApiError, match="already rejected"):
        approve(move)


def test_key_in_use_by_another_user_is_unknown(vertex: Vertex) -> None:
    old = vertex.keygen("ab", 2)
    with pytest.raises(ApiError, match="does not exist"):
        ask(old[0], wanted(old[1], old, old))
    assert KeyShare.objects.filter(moves__isnull=False).count() == 0


def test_key_that_came_with_a_move_can_move_again(vertex: Vertex) -> None:
    old = vertex.keygen("abc", 2)
    new = [*old[:2], vertex.party("d")]
    first = [approve(ask(party, wanted(party, old, new))) for party in new][-1]
    made = new_parties(new, reshare(vertex, new[:2], new[2:], 2))
    second = approve(ask(made[2], wanted(made[2], made, made)))
    assert (stages(first), stages(second)) == (["moved"], ["waiting"])
