"""Tests of the queue of a driver's plans, of the pace of their checks, and of a joiner's parties."""

from contextlib import closing
from datetime import timedelta
from typing import Any
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.db import connection
from django.utils import timezone

from keys.models import KeyShare
from peers.letters.plan_kinds import Ask, AttemptRoom, Start
from peers.models import Activity, Plan
from peers.plans import orders, pacing, queries, requests, state, waking
from tests.peers.plans.scene import Scene
from vertex.locks import try_database_lock

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def clock(settings: Any, monkeypatch: pytest.MonkeyPatch) -> Mock:
    """The plans' clock, which is `ahead` by some seconds. There are slots for one batch of two keys."""
    settings.VERTEX_MOVE_CONCURRENCY, settings.VERTEX_STORE_BY = 2, 120
    settings.VERTEX_SWEEP = settings.VERTEX_PEER_TIMEOUT = 2.0
    monkeypatch.setattr(pacing, "BATCH", 2)
    clock = Mock(ahead=0, now=lambda: timezone.now() + timedelta(seconds=clock.ahead))
    monkeypatch.setattr(state, "clock", clock)
    return clock


def approved(scene: Scene, keys: int = 2) -> Plan:
    scene.approve(plan := scene.waiting("move", "initiator", keys=keys))
    scene.report(plan, "bcd", "ready")
    return plan


def running(scene: Scene, *plans: Plan) -> list[int]:
    return [len(scene.step(plan).in_stage("starting")) for plan in plans]


def finish_batch(plan: Plan) -> None:
    plan.keys.exclude(room="").update(done=True)


def woken() -> set[str]:
    """Return the plans that were woken since the last call."""
    enqueue: Any = waking.enqueue_on_commit
    ids = {call.args[1] for call in enqueue.call_args_list}
    enqueue.reset_mock()
    return ids


@pytest.mark.parametrize(("limit", "expected"), [(1, [1, 0, 0]), (2, [2, 0, 0]), (5, [2, 2, 0]), (6, [2, 2, 2])])
def test_setting_limits_the_running_keys_of_all_plans(scene, settings, limit, expected):
    settings.VERTEX_MOVE_CONCURRENCY = limit
    assert running(scene, *(approved(scene, 3) for _ in range(3))) == expected


BATCH_SIZES = {
    # The seconds that each batch takes, of the 120 that it may take, and the sizes of all batches.
    "fast": ((5, 44), [8, 8, 8]),
    "slow, but in time": ((59,), [8, 6]),
    "slower and slower": ((89, 89, 89, 89), [8, 4, 2, 1, 1]),
    "keys without an attempt get the size that has worked": ((179, 40, 40), [8, 2, 2, 2]),
    "recovery": ((600, 1, 1, 1, 1), [8, 1, 2, 4, 8, 8]),
}


@pytest.mark.parametrize(("durations", "expected"), BATCH_SIZES.values(), ids=BATCH_SIZES)
def test_size_of_a_batch_follows_the_duration_of_the_last(scene, settings, monkeypatch, clock, durations, expected):
    settings.VERTEX_MOVE_CONCURRENCY = 8
    monkeypatch.setattr(pacing, "BATCH", 8)
    began = timezone.now()
    clock.now = lambda: began + timedelta(seconds=clock.ahead)
    sizes = running(scene, plan := approved(scene, sum(expected) + 1))
    for seconds in durations:
        clock.ahead += seconds
        Activity.objects.update(last_contact=clock.now())
        finish_batch(plan)
        sizes += running(scene, plan)
    assert sizes == expected


@pytest.mark.parametrize(
    ("keys", "seconds", "error", "expected"),
    [(4, 5, "", 8), (4, 5, "timed out", 2), (1, 20, "", 2)],
    ids=["success", "early failure", "fewer keys than the limit"],
)
def test_limit_after_a_batch_of_at_most_four_keys(scene, settings, monkeypatch, clock, keys, seconds, error, expected):
    settings.VERTEX_MOVE_CONCURRENCY = 8
    monkeypatch.setattr(pacing, "BATCH", 8)
    began = timezone.now()
    clock.now = lambda: began + timedelta(seconds=clock.ahead)
    plan = approved(scene, keys)
    Plan.objects.update(batch_limit=4)
    plan.keys.update(done=not error, error=error)
    monkeypatch.setattr(queries.Seen, "never_met", False)
    clock.ahead = seconds
    assert scene.step(plan).plan.batch_limit == expected


def test_reduced_batch_takes_the_slots_of_a_full_one(scene):
    plans = [scene.waiting("move", "initiator", keys=2) for _ in range(2)]
    Plan.objects.update(batch_limit=1)
    for plan in plans:
        scene.approve(plan)
        scene.report(plan, "bcd", "ready")
    assert running(scene, *plans) == [1, 0]


@pytest.mark.parametrize(("batch_limit", "asks_after_10_s"), [(None, True), (1, False)], ids=["fast", "slow"])
def test_driver_asks_slow_vertices_less_often(scene, settings, monkeypatch, clock, batch_limit, asks_after_10_s):
    settings.VERTEX_MOVE_CONCURRENCY = 10
    monkeypatch.setattr(pacing, "BATCH", 10)
    plan = approved(scene, 1)
    Plan.objects.update(batch_limit=batch_limit)
    for clock.ahead, expected in (10, asks_after_10_s), (40, True):
        scene.sent.clear()
        scene.step(plan)
        assert {type(letter) for _, letter in scene.sent} == ({Ask, Start} if expected else set())


@pytest.mark.parametrize(
    ("slots", "batch_limit", "is_woken"), [(0, 1, False), (1, None, False), (1, 1, True), (2, None, True)]
)
def test_end_of_a_batch_wakes_a_driver_that_polls_rarely(scene, slots, batch_limit, is_woken):
    plan = approved(scene)
    Plan.objects.update(slots=slots, batch_limit=batch_limit)
    woken()
    waking.on_batch_finished(move_id=plan.id)
    assert bool(woken()) is is_woken


def test_no_slot_is_taken_while_another_worker_counts_them(scene):
    with closing(connection.copy()) as other, try_database_lock(queries._SLOTS_LOCK, other):
        plan = approved(scene)
        assert running(scene, plan) == [0]
    assert plan.due_at < timezone.now() + timedelta(seconds=3)
    assert running(scene, plan) == [2]


def test_plan_with_the_fewest_keys_left_goes_next(scene):
    first, second, urgent = approved(scene, 4), approved(scene, 4), approved(scene, 1)
    finish_batch(first)
    woken()
    assert (running(scene, first, second), woken()) == ([0, 0], {str(urgent.id)})
    assert running(scene, urgent) == [1]
    finish_batch(urgent)
    assert running(scene, urgent, second, first) == [0, 0, 2]


def test_cancelled_plan_passes_its_turn_on_even_if_the_task_is_lost(scene):
    _, second, third = (approved(scene) for _ in range(3))
    orders.plan_cancel(plan_id=second.id, actor="admin")
    scene.step(second)
    assert scene.state(third).plan.due_at <= timezone.now()


def test_stalled_plan_loses_its_slots_and_its_rank(scene, clock):
    stalled, large = approved(scene, 3), approved(scene, 6)
    clock.ahead = 61
    Activity.objects.update(last_contact=clock.now())
    assert running(scene, large) == [2]
    finish_batch(stalled)
    finish_batch(large)
    assert running(scene, stalled, large) == [0, 2]


@pytest.mark.parametrize(("minutes_ago", "order"), [((1, 20), [2, 1, 0]), ((15, 20), [0, 1, 2])])
def test_stalled_plans_regain_their_rank_only_when_none_has_stalled_recently(minutes_ago, order):
    now = timezone.now()
    stalls = [*(now - timedelta(minutes=minutes) for minutes in minutes_ago), None]
    plans = [Plan(id=uuid4(), slots_until=at, queued_at=now, queued_keys=keys) for keys, at in enumerate(stalls)]
    assert [plans.index(plan) for plan in pacing._queue(Mock(now=now), plans)] == order


def test_plan_with_a_silent_vertex_leaves_the_queue_until_that_answers(scene, clock):
    first, silent, healthy = (approved(scene) for _ in range(3))
    clock.ahead = 40
    scene.report(silent, "bc", "ready")
    scene.report(healthy, "bcd", "ready")
    finish_batch(first)
    assert running(scene, first, silent, healthy) == [0, 0, 2]
    finish_batch(healthy)
    scene.report(silent, "d", "ready")
    assert running(scene, healthy, silent) == [0, 2]


def test_queued_plan_that_takes_no_steps_is_overtaken_and_can_start_hours_later(scene, clock):
    first, second, third = (approved(scene) for _ in range(3))
    clock.ahead = 36_000
    Activity.objects.update(last_contact=clock.now())
    finish_batch(first)
    assert running(scene, first, third) == [0, 2]
    finish_batch(third)
    assert running(scene, third, second) == [0, 2]


def test_queued_plan_rests_for_minutes_at_the_driver(scene, clock):
    *_, last = (approved(scene) for _ in range(3))
    assert [letter.queued for _, letter in scene.sent[-3:]] == [True] * 3
    scene.sent.clear()
    clock.ahead = 50
    assert scene.step(last).plan.due_at > clock.now() + timedelta(minutes=4)
    assert scene.sent == []


def test_queued_plan_rests_for_minutes_at_the_other_vertices(scene, clock):
    scene.approve(plan := scene.waiting("move", "staying"))
    scene.deliver("b", Ask(plan.id, 0, queued=True))
    scene.sent.clear()
    clock.ahead = 310
    assert scene.step(plan).plan.due_at > clock.now() + timedelta(minutes=4)
    assert scene.sent == []
    clock.ahead = 620
    scene.step(plan)
    assert [name for name, _ in scene.sent] == ["b"], "the driver's `End` may have been lost"


def test_failed_key_of_a_stopped_plan_causes_no_question(scene, settings, monkeypatch, clock):
    settings.VERTEX_MOVE_CONCURRENCY = 3
    monkeypatch.setattr(pacing, "BATCH", 3)
    plan, read = approved(scene, 3), queries.keys_with_attempts
    reshares = ["aborted", "voting", "voting"]

    def with_reshares(plan_id):
        return [(row, seen._replace(session="settling", reshare=reshares[row.index])) for row, seen in read(plan_id)]

    monkeypatch.setattr(queries, "keys_with_attempts", with_reshares)
    Plan.objects.update(deadline=clock.now())
    assert scene.step(plan).stop.cause.code == "late"
    scene.sent.clear()
    reshares[1], clock.ahead = "aborted", 20
    assert [key.stage for key in scene.step(plan).keys] == ["left_out", "left_out", "stored"]
    assert scene.sent == []


def test_large_plans_are_checked_one_after_another(scene, monkeypatch):
    for name in "content.MAX_KEYS", "pacing.MAX_KEYS", "pacing.CHECKED_TOGETHER":
        monkeypatch.setattr(f"peers.plans.{name}", 1)
    shares = [scene.key().share for _ in range(3)]
    plans, _ = requests.replacement_request(scene.caller(), shares=shares, leaving="c", joining="d", every=False)
    assert [(plan.due_at - plan.changed_at).total_seconds() for plan in plans] == [0, 60, 120]
    for plan in plans:
        assert woken() == {str(plan.id)}
        scene.sent.clear()
        scene.report(scene.checked(plan), "bc", "approval")
        assert woken() == set()
        assert len([letter for name, letter in scene.sent if name == "d" and letter.open]) == 1
        scene.report(plan, "d", "approval")


def test_joiner_makes_parties_one_batch_ahead_whatever_the_limit_on_unused_keys(scene, settings):
    settings.VERTEX_MAX_UNUSED_KEYS = 1
    scene.approve(plan := scene.waiting("move", "joining", keys=5))
    proofs = scene.sent[-1][1].proofs
    assert list(proofs) == [0, 1]
    rooms = [AttemptRoom(index, uuid4(), {scene.ids["a"]: proof}) for index, proof in proofs.items()]
    [(_, position)] = scene.deliver("b", Start(plan.id, 0, rooms))
    assert (list(position.proofs), position.left_out, len(scene.joined)) == ([2, 3], {}, 2)


def test_restored_joiner_catches_up_with_the_driver(scene):
    scene.approve(plan := scene.waiting("move", "joining", keys=7))
    restored = scene.key(id=plan.keys.get(index=2).moved.facts["key_id"]).share
    [(_, position)] = scene.deliver("b", Start(plan.id, 0, [AttemptRoom(3, uuid4(), {})]))
    assert list(position.proofs) == [0, 1, 2, 3, 4, 5]
    assert KeyShare.objects.get(id=restored.id).state == "active"


def test_joiner_takes_its_strongest_lock_on_the_peers_first(scene, monkeypatch):
    scene.approve(plan := scene.waiting("move", "joining", keys=5))
    room = AttemptRoom(0, uuid4(), {scene.ids["a"]: scene.sent[-1][1].proofs[0]})
    locks = Mock()
    monkeypatch.setattr(state, "lock_named", locks.exclusive)
    monkeypatch.setattr("peers.parties.queries.store_party_later", locks.shared)
    scene.deliver("b", Start(plan.id, 0, [room]))
    assert [name for name, *_ in locks.mock_calls[:2]] == ["exclusive", "shared"]


def test_index_outside_the_plan_makes_no_parties(scene):
    scene.approve(plan := scene.waiting("move", "joining", keys=5))
    scene.deliver("b", Start(plan.id, 0, [AttemptRoom(5, uuid4(), {})]))
    assert plan.keys.exclude(share=None).count() == 2


def test_sweep_wakes_a_due_open_plan_and_postpones_it_by_five_sweeps(scene):
    due, ended = approved(scene), approved(scene)
    Plan.objects.filter(id=ended.id).update(ended_at=timezone.now())
    waking.wake_reliably(due.id)
    waking.wake_reliably(ended.id)
    woken()
    waking.sweep()
    due.refresh_from_db()
    assert woken() == {str(due.id)}
    assert (due.due_at - timezone.now()).total_seconds() == pytest.approx(10, abs=3)
