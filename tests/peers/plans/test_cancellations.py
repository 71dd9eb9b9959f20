"""Tests of what a vertex says about a cancelled move."""

import pytest

from peers.letters.plan_kinds import Ask, End
from peers.models import Plan
from peers.plans import progress


def test_cancellation_withdraws_the_moves_confirmations(scene, alice, monkeypatch):
    plan, cancelled = scene.waiting("move", "initiator", user=alice.user), []
    monkeypatch.setattr("peers.plans.orders.cancel_move", lambda move_id, actor: cancelled.append(move_id))
    alice.call(f"POST /operations/{plan.operation_id}/cancel", {})
    assert cancelled == [plan.move.id]


def test_error_names_the_user_who_has_cancelled(scene, alice):
    plan = scene.waiting("move", "initiator", user=alice.user)
    alice.call(f"POST /operations/{plan.operation_id}/cancel", {})
    scene.step(plan)
    error = alice.call(f"GET /operations/{plan.operation_id}").json()["error"]
    assert error["err_msg"].endswith(f"cancelled by the API user {alice.user.name}")


# The new quorum, the turn in which b cancels, and whether the leaver a must doubt the outcome.
CASES = {
    "b stays": ("bce", 0, False),
    "b has continued, perhaps without a": ("bce", 1, True),
    "b is not needed either": ("cde", 0, True),
}


@pytest.mark.parametrize("letter", [End, Ask])
@pytest.mark.parametrize(("new", "turn", "is_uncertain"), CASES.values(), ids=CASES)
def test_leaver_doubts_a_cancellation_only_if_others_can_have_continued(scene, letter, new, turn, is_uncertain):
    plan, cause = scene.asked(scene.content("move", "abcd", new)), scene.cause("b", "cancelled")
    scene.deliver("b", End(plan.id, turn, cause) if letter is End else Ask(plan.id, turn, left_out={0: cause}))
    state = scene.state(plan)
    assert (progress.phase_of(state), progress.is_uncertain(state)) == ("failed", is_uncertain)


def test_leaving_driver_knows_that_a_joiners_cancellation_is_final(scene, alice):
    scene.key(user=alice.user)
    alice.call("POST /moves", {"from": "a", "to": "d"})
    plan = scene.checked(Plan.objects.get())
    scene.report(plan, "d", "refused", cause=scene.cause("d", "cancelled"))
    state = scene.state(plan)
    assert (progress.phase_of(state), progress.is_uncertain(state)) == ("failed", False)
