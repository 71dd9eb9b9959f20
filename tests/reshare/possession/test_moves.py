"""A move paces its challenges, needs one waiver for all its keys, and keeps backups while a holder is in doubt."""

from datetime import timedelta

import pytest
from django.db import transaction

from audit.models import Decision, Deletion
from keys import clock
from keys.models import ApiUser, KeyShare, Operator
from mpc.identity import encode_keygen_id
from reshare.models import Move, ProofChallenge, Reshare
from reshare.orders import kept_backups, moves
from reshare.orders.decisions import Waive
from reshare.orders.waivers import request_proofs, store_waivers
from reshare.possession import messages
from tests.decided import decide
from tests.reshare.possession.moves import approve_move, confirm_moves, deal_move, generate_keys, hold_move, places
from tests.reshare.possession.scene import age, lose_new_share, old_states, row_at

pytestmark = pytest.mark.check


def states_at_a(sites, dealt):
    return [state for rows in dealt for state in old_states(sites, rows, "a")]


def test_prompt_move_sends_no_challenge(sites):
    dealt = deal_move(sites, generate_keys(sites, "ab", 2))
    assert states_at_a(sites, dealt) == ["erased"] * 2
    bodies = [body for room in sites.vertex.relay.rooms.values() for body in room.slots.values()]
    assert not any(map(messages.parse, bodies))


def test_one_waiver_covers_all_keys_of_a_move(sites):
    with places(2):
        dealt = hold_move(sites, 3)
        assert states_at_a(sites, dealt) == ["retiring"] * 3
        held = Reshare.objects.filter(orders__has_key="confirm").first()
        assert decide("waive", held.id, "admin", acknowledged=True)
        sites.run(3)
        assert sorted(states_at_a(sites, dealt)) == ["erased", "erased", "retiring"], "the last key is challenged first"
        age(sites, timedelta(seconds=20))
        sites.run(3)
    assert states_at_a(sites, dealt) == ["erased"] * 3


def test_owner_of_any_key_of_a_move_cannot_approve_its_waiver(sites):
    first, second = hold_move(sites, 2)
    sites.console("a")
    owner = Operator.objects.get()
    KeyShare.objects.filter(id=row_at(sites, second, "a").old_share_id).update(
        user=ApiUser.objects.create(name="other", owner=owner)
    )
    with transaction.atomic():
        assert f"operator:{owner.username}" in Waive().question(str(first["a"]), {}).involved


def test_pausing_a_move_stops_its_held_confirmations(sites):
    dealt = hold_move(sites, 2)
    sites.become("a")
    moves.pause(Move.objects.get(), actor="admin")
    sites.down.clear()
    sites.run(2)
    assert states_at_a(sites, dealt) == ["retiring"] * 2
    assert Deletion.objects.filter(held="confirmation").count() == 2
    assert decide("move", Move.objects.get().id, "admin", acknowledged=True)
    sites.run(2)
    assert states_at_a(sites, dealt) == ["erased"] * 2


def test_waived_loss_raises_an_alarm_if_too_few_shares_are_left(sites):
    [rows] = hold_move(sites, 1)
    sites.down.clear()
    lose_new_share(sites, rows, "b")
    party = row_at(sites, rows, "b").identity.public
    sites.become("a")
    with transaction.atomic():  # as a waiver for another key of the move does
        store_waivers(Reshare.objects.get(), [{"keygen_id": encode_keygen_id(party), "status": "lost"}], clock.now())
    sites.run()
    assert (row_at(sites, rows, "a").alarms, old_states(sites, rows, "a")) == (["share_missing"], ["retiring"])


def test_held_move_challenges_few_keys_and_blocks_no_other_move(sites):
    with places(2):
        dealt = hold_move(sites, 3)
        sites.become("a")
        for row in Reshare.objects.filter(orders__has_key="confirm"):  # so old that only the hold takes the place
            row.orders["confirm"]["at"] = (row.created_at - timedelta(days=1)).isoformat()
            row.save(update_fields=["orders"])
        confirm_moves(sites, "a")
        sites.run(3)
        sites.become("a")
        assert ProofChallenge.objects.count() == Deletion.objects.filter(held="confirmation").count() == 2
        assert states_at_a(sites, deal_move(sites, generate_keys(sites, "ac", 1))) == ["erased"]
        assert states_at_a(sites, dealt) == ["retiring"] * 3
        sites.down.clear()
        sites.run(5)
    assert states_at_a(sites, dealt) == ["erased"] * 3


def is_asked_to_destroy_backups(sites):
    sites.become("a")
    is_open = Decision.objects.filter(kind=kept_backups.KIND, state="proposed").exists()
    assert is_open == (kept_backups.waiting_decision(Move.objects.get().id) is not None)
    return is_open


@pytest.fixture
def backed_up(sites):
    """The rows of a moved key whose new shares are stored, and whose old share at a has a backup."""
    keys = generate_keys(sites, "ab", 1)
    sites.back_up("a")
    [rows] = deal_move(sites, keys)
    assert is_asked_to_destroy_backups(sites)
    return rows


def test_operators_are_not_asked_to_destroy_backups_while_a_holder_has_lost_its_share(sites, backed_up):
    lose_new_share(sites, backed_up, "b")
    sites.run()
    assert row_at(sites, backed_up, "a").alarms == ["share_missing"]
    assert not is_asked_to_destroy_backups(sites)


def test_operators_are_not_asked_to_destroy_backups_while_an_erasure_is_held(sites, monkeypatch):
    keys = generate_keys(sites, "abc", 1)
    sites.back_up("a")
    approve_move(sites, "a", keys, "abc", "abc", threshold=3)
    rows = sites.deal("abc", 3)
    sites.vote(rows, "b")
    lose_new_share(sites, rows, "b")
    sites.run()
    with monkeypatch.context() as careless_holder:
        careless_holder.setattr("reshare.rule.view.survives", lambda holders, attempt: True)
        careless_holder.setattr("reshare.rule.view.permits_vote", lambda holders, attempt: True)
        sites.down = set("abd")
        sites.vote(rows, "c")
    sites.down.clear()
    sites.run()
    assert row_at(sites, rows, "a").state == "committed"
    confirm_moves(sites, "a")
    assert not is_asked_to_destroy_backups(sites)


def test_operators_are_not_asked_to_destroy_backups_until_a_silent_holder_returns(sites, backed_up):
    age(sites)
    sites.down.add("b")
    sites.become("a")
    request_proofs(Reshare.objects.all())
    sites.run()
    age(sites, timedelta(seconds=20))
    sites.run()
    assert row_at(sites, backed_up, "a").alarms == ["holder_silent"]
    assert not is_asked_to_destroy_backups(sites)
    sites.down.clear()
    sites.run()
    assert is_asked_to_destroy_backups(sites)
