"""The work of a move of many keys, and the scheduling of many plans."""

import time

import pytest

from peers.plans import attempts
from tests.outside_calls.calls import wait_until
from tests.outside_calls.large_moves import LargeMoves
from tests.outside_calls.test_work import work_of

pytestmark = [pytest.mark.long, pytest.mark.django_db, pytest.mark.usefixtures("heartbeats"), pytest.mark.timeout(900)]

# For each key, in all processes of the four vertices.
CEILINGS = {"plan steps": 6, "round trips": 985, "tasks": 12.5, "runs": 4}


@pytest.fixture
def moves(installed, monkeypatch):
    return LargeMoves(installed, monkeypatch)


def test_move_of_twenty_keys_stays_below_its_ceilings(moves):
    with moves.running(keys=20) as keys:
        plans = moves.request("a", keys)
        for name in "abcd":
            moves.approve(name, plans)
        wait_until(moves.is_settled)
        time.sleep(3)
        assert moves.moved() == set(keys)
        calls = moves.world.seams.calls
    tasks = [call for call in calls if call.text.startswith("task")]
    counts = {**moves.counts, "round trips": work_of(calls).round_trips, "tasks": len(tasks)}
    per_key = {name: counts[name] / len(keys) for name in CEILINGS}
    assert all(per_key[name] <= ceiling for name, ceiling in CEILINGS.items()), per_key


def test_forty_plans_of_two_initiators_pass_a_stuck_plan_and_survive_a_restart(moves, monkeypatch):
    with moves.running(keys=40) as keys:
        monkeypatch.setattr("peers.plans.content.MAX_KEYS", 1)
        monkeypatch.setattr("django.conf.settings.VERTEX_MOVE_CONCURRENCY", 1, raising=False)
        monkeypatch.setattr("django.conf.settings.VERTEX_MAX_UNUSED_KEYS", 2)
        stuck, unapproved, *others = moves.request("a", keys[:20]) + moves.request("b", keys[20:])
        assert len(others) == 38
        join, broken = attempts._join, {("d", stuck)}

        def join_unless_broken(state, *args):
            if (state.members.name(state.own), str(state.plan.id)) not in broken:
                join(state, *args)

        monkeypatch.setattr(attempts, "_join", join_unless_broken)
        moves.approve("a", [stuck, unapproved, *others])
        moves.approve("b", [stuck, unapproved, *reversed(others)])
        moves.approve("c", [stuck, *others])
        moves.approve("d", [stuck, unapproved, *sorted(others)])

        wait_until(lambda: len(moves.moved()) >= 10)
        assert len(moves.moved()) < 20
        moves.restart()
        wait_until(lambda: moves.moved() == set(keys[2:]), lambda: len(moves.moved()))
        assert (moves.peaks["a"], moves.peaks["b"]) == (2, 1), "only the stalled key may exceed the limit"

        broken.clear()
        moves.approve("c", [unapproved])
        wait_until(moves.is_settled)
        assert moves.moved() == set(keys)
        for name in "ab":
            [result] = moves.vertices[name].values("SELECT result FROM keys_operation WHERE action = 'move'")
            assert (len(result["moved"]), result["failed"]) == (20, {})
