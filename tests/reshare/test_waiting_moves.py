"""Tests that no share of a key is dealt while a move of the key waits for its operators."""

from datetime import timedelta

import pytest
from django.db.models import F

from audit.models import Decision
from keys.models import KeyShare
from reshare.models import Move, Reshare
from tests.life import Vertex
from tests.reshare.moves import approve, ask, reject, wanted
from tests.reshare.requests import (
    departing_request,
    existing_request,
    joining_request,
    new_parties,
    new_quorum,
    refresh,
    request_fields,
    run_all,
)
from vertex.errors import ApiError

pytestmark = pytest.mark.check

SCHEME = "ed25519"


def test_every_role_is_refused_until_the_move_is_approved(vertex: Vertex) -> None:
    a, _, c = old = vertex.keygen("abc", 2, SCHEME)
    d = vertex.party("d", SCHEME)
    new = [*old[:2], d]
    for party, request in ((a, existing_request), (c, departing_request), (d, joining_request)):
        move = ask(party, wanted(party, old, new))
        for threshold in (2, 3):
            with pytest.raises(ApiError, match=str(move.id)) as refused:
                request(**request_fields(vertex, party), **new_quorum(new, threshold))
            decision = Decision.objects.get(subject=str(move.id))
            assert (refused.value.err_type, refused.value.decision_id) == ("reshare_conflict", decision.id)
        assert not Reshare.objects.filter(user=party.user).exists()
        approve(move)
        assert request(**request_fields(vertex, party), **new_quorum(new)).moved == move.keys.get()


def test_rejected_or_expired_move_blocks_no_other_reshare(vertex: Vertex) -> None:
    a, b, c = old = vertex.keygen("abc", 2, SCHEME)
    reject(ask(a, wanted(a, old, [a, b])))
    expired = ask(b, wanted(b, old, [a, b]))
    Move.objects.filter(id=expired.id).update(created_at=F("created_at") - timedelta(days=7))
    ask(c, wanted(c, old, [a, b])).keys.update(refused="left out")
    for party in old:
        assert existing_request(**request_fields(vertex, party), **new_quorum(old, 3)).moved is None


def test_new_request_after_a_rejection_is_named_in_the_refusal(vertex: Vertex) -> None:
    a, b, _ = old = vertex.keygen("abc", 2, SCHEME)
    reject(ask(a, wanted(a, old, [a, b])))
    again = ask(a, wanted(a, old, [a, b]))
    with pytest.raises(ApiError, match=str(again.id)):
        existing_request(**request_fields(vertex, a), **new_quorum([a, b]))


def test_refresh_is_possible_but_does_not_free_the_key(vertex: Vertex) -> None:
    old = vertex.keygen("abc", 2, SCHEME)
    move = ask(old[0], wanted(old[0], old, old[:2]))
    fresh = new_parties(old, refresh(vertex, old))
    assert [party.state for party in fresh] == ["active"] * 3
    with pytest.raises(ApiError, match=str(move.id)):
        existing_request(**request_fields(vertex, fresh[0]), **new_quorum(fresh[:2]))


def test_move_stops_a_reshare_that_waits_for_its_parties(vertex: Vertex) -> None:
    a, b = old = vertex.keygen("ab", 2, SCHEME)
    d, room = vertex.party("d", SCHEME), vertex.room(3)
    quorum = new_quorum([a, b, d])
    rows = [existing_request(**request_fields(vertex, party, room), **quorum) for party in old]
    move = ask(a, wanted(a, old, [a, b, d]))
    rows.append(joining_request(**request_fields(vertex, d, room), **quorum))
    first, *_ = run_all(vertex, rows)
    assert [row.state for row in rows] == ["aborted"] * 3
    assert str(move.id) in first.session.error["err_msg"]
    assert [party.state for party in old] == ["active", "active"]
    assert not KeyShare.objects.filter(state="quarantined").exists()


def test_move_does_not_block_the_repair_of_a_reshare_that_hangs(
    vertex: Vertex, monkeypatch: pytest.MonkeyPatch
) -> None:
    a, b, _ = old = vertex.keygen("abc", 2, SCHEME)
    ask(a, wanted(a, old, [a, b]))
    KeyShare.objects.filter(id=a.key_id).update(state="retiring")
    monkeypatch.setattr("reshare.services.start_reshare.may_supersede", lambda key: True)
    assert existing_request(**request_fields(vertex, a), **new_quorum([a, b])).moved is None
