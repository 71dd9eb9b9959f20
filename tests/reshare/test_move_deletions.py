"""Tests of the deletions of old shares that an approved move confirms without further decisions."""

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import timedelta

import pytest
from django.conf import settings as configured
from django.db import OperationalError, connection, connections, transaction
from django.utils import timezone

from audit.models import Deletion, Event
from keys.models import ShareExport
from reshare.models import Move, Reshare
from reshare.orders import moves, queries
from reshare.services.move_keys import move_detail
from tests.decided import abort, confirm
from tests.life import Party, Vertex
from tests.reshare.moves import approve, ask, stages, wanted
from tests.reshare.requests import existing_request, new_parties, new_quorum, refresh, request_fields, reshare
from tests.reshare.test_policies import bind
from vertex.errors import ApiError
from vertex.postgres.rows import execute

pytestmark = pytest.mark.long


def test_approved_key_moves_without_further_decisions(vertex: Vertex) -> None:
    old = vertex.keygen("abc", 2)
    new = [*old[:2], vertex.party("d")]
    asked = [ask(party, wanted(party, old, new)) for party in (*new, old[2])]
    assert [stages(move) for move in asked] == [["waiting"]] * 4
    for move in asked:
        assert approve(move).state == "approved"
    rows = reshare(vertex, new[:2], new[2:], 2)
    made = new_parties(new, rows)
    assert [party.state for party in made] == ["active"] * 3
    assert [party.state for party in old] == ["erased", "erased", "active"], "C took no part"
    assert {row.state for row in rows} == {"complete"}
    assert stages(asked[0]) == stages(asked[2]) == ["moved"]
    [key] = move_detail(asked[0])["keys"]
    assert key["waits_for"] == [f"{configured.VERTEX_NAME} (another user)"], "the share of C still exists"
    confirmed = Event.objects.filter(action="deletion.confirmed").order_by("seq")
    assert [event.data["reason"] for event in confirmed] == [f"move {move.id}" for move in asked[:2]]


def test_decision_covers_only_the_quorum_that_operators_saw(vertex: Vertex) -> None:
    old = vertex.keygen("abc", 2)
    d, e = vertex.party("d"), vertex.party("e")
    for party in old[:2]:
        approve(ask(party, wanted(party, old, [*old[:2], d])))
    rows = reshare(vertex, old[:2], [e], 2)
    assert {row.state for row in rows} == {"voting"}
    assert not Deletion.objects.exclude(state="pending").exists()


def test_approval_deals_only_its_generation_to_its_quorum_and_threshold(vertex: Vertex) -> None:
    old = vertex.keygen("ab", 2, "ed25519")
    new, stranger = [*old, vertex.party("d", "ed25519")], vertex.party("e", "ed25519")
    approve(ask(old[0], wanted(old[0], old, new)))
    assert moves.approved_key(old[0].share, [party.identity.hex() for party in new], 2) is not None

    def assert_needs_operators(party: Party, quorum: list[Party], threshold: int) -> None:
        with pytest.raises(ApiError, match="must first approve the new quorum"):
            existing_request(**request_fields(vertex, party), **new_quorum(quorum, threshold), approved=False)

    for quorum, threshold in (([*old, stranger], 2), ([*new, stranger], 2), (new, 3)):
        assert_needs_operators(old[0], quorum, threshold)
    assert_needs_operators(new_parties(old, refresh(vertex, old))[0], new, 2)


def test_share_exported_after_the_decision_waits_for_an_operator(vertex: Vertex) -> None:
    old = vertex.keygen("abc", 2)
    for party in old[:2]:
        approve(ask(party, wanted(party, old, old)))
    ShareExport.objects.create(share=old[0].share, caller="x", kind="backup")
    with pytest.raises(ApiError, match="changed since"):
        existing_request(**request_fields(vertex, old[0]), **new_quorum(old))
    reshare(vertex, old, [], 2)  # a refresh stays possible outside the move
    states = dict(Deletion.objects.filter(own=True).values_list("key_id", "state"))
    assert [states[party.key_id] for party in old] == ["pending", "confirmed", "pending"]


def test_rule_added_after_the_reshare_keeps_the_old_share(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(moves, "AT_ONCE", 0)
    old = vertex.keygen("ab", 2)
    move = approve(ask(old[0], wanted(old[0], old, old)))
    reshare(vertex, old, [], 2)
    bind(old[0], "message_prefix", prefixes=["00"])
    monkeypatch.undo()
    moves.confirm_deletions(move.keys.get().id)
    assert Deletion.objects.get(own=True, key_id=old[0].key_id).state == "pending"
    reason = move_detail(move)["keys"][0]["reason"]
    assert [part in reason for part in ("changed since", "still in progress", "ask again")] == [True, True, False]


def test_approval_for_a_joining_key_does_not_cover_its_later_share(vertex: Vertex) -> None:
    old, joining = vertex.keygen("ab", 2), vertex.party("d")
    new = [*old, joining]
    for party in new:
        approve(ask(party, wanted(party, old, new)))
    joined = new_parties(new, reshare(vertex, old, [joining], 2))
    assert moves.approved_key(joined[2].share, joined[2].share.parties, 2) is None


def test_key_whose_deletion_an_operator_has_rejected_is_left_out(
    vertex: Vertex, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(moves, "AT_ONCE", 0)
    old = vertex.keygen("ab", 2)
    move = approve(ask(old[0], wanted(old[0], old, old)))
    abort(reshare(vertex, old, [], 2)[0])
    assert "rejected" in move_detail(move)["keys"][0]["reason"]
    assert moves.approved_key(old[0].share, old[0].share.parties, 2) is None


def test_few_keys_at_once_are_between_vote_and_completion(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(moves, "AT_ONCE", 1)
    keys = [vertex.keygen("abc", 2) for _ in range(3)]
    approve(ask(keys[0][0], *(wanted(key[0], key, key) for key in keys)))
    rows = [reshare(vertex, key, [], 2) for key in keys]
    own = Deletion.objects.filter(own=True, key_id__in=[key[0].key_id for key in keys])
    assert sorted(own.values_list("state", flat=True)) == ["confirmed", "pending", "pending"]
    for row in (row for key in rows for row in key[1:]):
        confirm(row)
    vertex.run()
    assert set(own.values_list("state", flat=True)) == {"erased"}, "the end of one reshare allows the next deletion"


def moves_of_one_key_each(vertex: Vertex, vertices: list[dict[str, str]]) -> tuple[list[Move], list[list[Reshare]]]:
    """Approve a move with each of these `vertices` at one holder, and run their protocols."""
    keys = [vertex.keygen("abc", 2) for _ in vertices]
    asked = [approve(ask(key[0], wanted(key[0], key, key))) for key in keys]
    for move, named in zip(asked, vertices, strict=True):
        Move.objects.filter(id=move.id).update(vertices=named)
    return asked, [reshare(vertex, key, [], 2) for key in keys]


def deletion_states(asked: list[Move]) -> list[str]:
    return [Deletion.objects.get(own=True, key_id=move.keys.get().share_id).state for move in asked]


def test_moves_of_the_same_vertices_share_their_places(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(moves, "AT_ONCE", 1)
    asked, rows = moves_of_one_key_each(vertex, [{"b": "1"}, {"b": "1"}, {"c": "2"}])
    assert deletion_states(asked) == ["confirmed", "pending", "confirmed"]
    for row in rows[0][1:]:
        confirm(row)
    vertex.run()
    assert deletion_states(asked)[:2] == ["erased", "confirmed"], "the free place goes to the other move"
    assert Deletion.objects.get(own=True, key_id=asked[1].keys.get().share_id).reason == f"move {asked[1].id}"


def test_pausing_a_stuck_move_frees_its_places(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(moves, "AT_ONCE", 1)
    (stuck, other), _ = moves_of_one_key_each(vertex, [{"b": "1"}] * 2)
    assert moves.confirm_deletions(other.keys.get().id) == set()
    moves.pause(stuck, actor="operator:x")
    assert moves.confirm_deletions(other.keys.get().id) == {other.keys.get().id}


def test_workers_of_two_moves_wait_for_each_other_only_if_they_share_places(transactional_db: None) -> None:
    def lock(move: Move) -> None:
        with closing(connection), transaction.atomic():
            execute("SET LOCAL lock_timeout = '100ms'")
            queries.lock_places_later(move.id)

    held, sibling, other = (Move.objects.create(vertices={name: "1"}) for name in "bbc")
    with ThreadPoolExecutor(1) as pool, transaction.atomic():
        queries.lock_places_later(held.id)
        execute("SELECT")
        pool.submit(lock, other).result()
        with pytest.raises(OperationalError, match="lock timeout"):
            pool.submit(lock, sibling).result()


def test_limit_holds_if_another_worker_has_just_taken_the_last_place(
    vertex: Vertex, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(moves, "AT_ONCE", 1)
    monkeypatch.setattr(queries, "_READY", queries._READY.replace("LIMIT (", "LIMIT 1 + ("))  # an outdated count
    keys = [vertex.keygen("abc", 2), vertex.keygen("abc", 2)]
    approve(ask(keys[0][0], *(wanted(key[0], key, key) for key in keys)))
    for key in keys:
        reshare(vertex, key, [], 2)
    assert Deletion.objects.filter(own=True, state="confirmed").count() == 1


def test_paused_move_confirms_no_deletion_until_it_is_approved_again(vertex: Vertex) -> None:
    old = vertex.keygen("ab", 2)
    asked = [approve(ask(party, wanted(party, old, old))) for party in old]
    moves.pause(asked[0], actor="operator:x")
    with pytest.raises(ApiError, match="paused"):
        existing_request(**request_fields(vertex, old[0]), **new_quorum(old))
    with pytest.raises(ApiError, match="only an approved"):
        moves.pause(asked[0], actor="operator:x")
    approve(asked[0])
    rows = reshare(vertex, old, [], 2)
    assert {row.state for row in rows} == {"clean"}


def test_approval_expires(vertex: Vertex) -> None:
    old = vertex.keygen("ab", 2)
    move = approve(ask(old[0], wanted(old[0], old, old)))
    Move.objects.filter(id=move.id).update(approved_at=timezone.now() - moves.LIFE - timedelta(seconds=1))
    assert moves.approved_key(old[0].share, old[0].share.parties, 2) is None
    move.refresh_from_db()
    assert "older than 30 days" in move_detail(move)["keys"][0]["reason"]


def test_locked_deletion_does_not_hold_up_the_others(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    keys = [vertex.keygen("ab", 2) for _ in range(2)]
    move = approve(ask(keys[0][0], *(wanted(key[0], key, key) for key in keys)))
    with monkeypatch.context() as patch:
        patch.setattr(moves, "AT_ONCE", 0)
        for key in keys:
            reshare(vertex, key, [], 2)
    locked, free = move.keys.all()
    with ThreadPoolExecutor(1) as pool, transaction.atomic():
        Deletion.objects.select_for_update().get(key_id=locked.share_id)
        confirming = pool.submit(moves.confirm_deletions, free.id)
        pool.submit(connections.close_all)
        assert confirming.result(timeout=60) == {free.id}
    assert moves.confirm_deletions(locked.id) == {locked.id}
