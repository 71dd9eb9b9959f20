"""Tests of the progress of a move that was split into several plans."""

from datetime import UTC, datetime, timedelta
from unittest.mock import Mock

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from console.pages.plans import progress_url
from peers.models import Plan
from peers.plans import move_progress, queries, requests
from peers.plans.move_progress import Timing, estimate, parts_of
from peers.plans.orders import plan_cancel
from reshare.models import Reshare
from tests.console.at_a import filled, operator
from tests.console.pages import visible

__all__ = ["operator"]
START = datetime(2027, 1, 1, tzinfo=UTC)


def at(seconds):
    return START + timedelta(seconds=seconds)


def batches(start, number, size=10, seconds=5):
    """Return the timings of consecutive batches, by default two keys a second."""
    return [Timing(at(start + n * seconds), at(start + (n + 1) * seconds)) for n in range(number)] * size


# The timings, the present time, and the estimate for 1,000 keys.
ESTIMATES = {
    "no data": ([], 0, None),
    "too little data": (batches(0, 1), 5, None),
    "steady": (batches(0, 10), 50, 500),
    "one large batch": (batches(0, 1, size=50), 5, 100),
    "overlapping keys": ([Timing(at(n / 2), at(n / 2 + 5)) for n in range(500)], 255, 509),
    "slow vertices": (batches(0, 5, seconds=100), 590, 9200),
    "a day's wait for an approval": (batches(0, 5) + batches(86_400, 5), 86_425, 500),
    "a short restart": (batches(0, 2) + batches(10, 1, seconds=25) + batches(35, 2), 45, 500),
    "downtime during the first batch": (batches(0, 1, seconds=3600) + batches(3600, 1), 3605, 500),
    "stalled": (batches(0, 10), 100, None),
}


@pytest.mark.parametrize(("timings", "now", "expected"), ESTIMATES.values(), ids=ESTIMATES)
def test_estimate_counts_only_working_time(timings, now, expected):
    assert estimate(timings, 1000, at(now)) == expected


@pytest.fixture
def plans(scene, alice, monkeypatch):
    """The three plans of a request for seven keys, one of which can't move. The first two keys have moved."""
    monkeypatch.setattr(requests, "most_keys", lambda vertices: 2)
    monkeypatch.setattr(move_progress, "MIN_SAMPLE", 2)
    for quorum in ["abc"] * 6 + ["acd"]:
        scene.key(quorum, user=alice.user)
    alice.call("POST /moves", {"from": "c", "to": "d"})
    made = [scene.checked(plan) for plan in Plan.objects.order_by("created_at")]
    now = timezone.now()
    for key in made[0].keys.all():
        about = {"user": alice.user, "identity": key.share.identity, "old_share": key.share, "new_threshold": 2}
        Reshare.objects.create(**about, moved=key.moved, completed_at=now)
    Reshare.objects.update(created_at=now - timedelta(seconds=40))
    made[0].keys.update(done=True, tried_at=now)
    Plan.objects.filter(id=made[0].id).update(ended_at=now)
    return made


def approve_everywhere(scene, plan):
    scene.approve(plan)
    scene.report(plan, "bcd", "ready")


def test_operation_counts_the_keys_of_all_plans_and_estimates_only_after_all_approvals(scene, alice, plans):
    def shown():
        found = alice.call(f"GET /operations/{plans[0].operation_id}").json()["progress"]
        numbers = [found[name] for name in ("total", "moved", "failed", "remaining", "seconds_left")]
        return numbers, [part["state"] for part in found["parts"]]

    approve_everywhere(scene, plans[1])
    assert shown() == ([7, 2, 1, 4, None], ["ended", "running", "waiting"])
    plan_cancel(plan_id=plans[2].id, actor="admin")
    scene.step(plans[2])
    assert shown() == ([7, 2, 3, 2, 40], ["ended", "running", "ended"])
    scene.report(plans[1], "b", "paused")
    assert shown() == ([7, 2, 3, 2, None], ["ended", "waiting", "ended"])


@pytest.mark.long
def test_pages_show_the_whole_request_and_polling_loads_no_keys(scene, alice, operator, plans, monkeypatch):
    for plan in plans[1:]:
        approve_everywhere(scene, plan)
    page = visible(operator.get(progress_url(plans[1])))
    assert "Keys reshared 2 of 7 Failed or left out 1 Remaining 4 Time left about 1 min" in page
    assert "applies to part 2" in page
    monkeypatch.setattr(queries, "keys_with_attempts", Mock(side_effect=AssertionError))
    with CaptureQueriesContext(connection) as captured:
        assert alice.call(f"GET /operations/{plans[0].operation_id}").json()["progress"]["seconds_left"] == 80
    assert not any('"peers_plan"."text"' in query["sql"] for query in captured)
    overview = visible(operator.get("/console/"))
    assert overview.count("7 keys, in 3 parts. 2 reshared, 1 failed, 4 remaining. Time left: about 1 min.") == 1


@pytest.mark.long
def test_replacing_a_peer_in_the_console_leads_to_the_progress_of_all_parts(scene, operator, monkeypatch):
    monkeypatch.setattr(requests, "most_keys", lambda vertices: 1)
    for _ in range(5):
        scene.key()
    url = f"/console/peers/peer/{scene.others['c'].peer.pk}/replace/"
    page = visible(operator.post(url, filled(operator.get(url)) | {"joining": ["d"]}, follow=True))
    assert "asked for 5 moves" in page
    for text in (page, visible(operator.get(progress_url(Plan.objects.first())))):
        assert "Keys reshared 0 of 5 Failed or left out 0 Remaining 5 Time left unknown" in text


def test_peer_groups_the_plans_of_one_request(scene):
    deadline, ids = scene.content("key", "", "ab").not_after, []
    for sender, request_id, earlier in [("b", "r", 0), ("b", "r", 0), ("b", "s", 0), ("b", "r", 9), ("c", "r", 0)]:
        content = scene.content("move", "abc", "abd", by=sender, not_after=deadline - earlier)
        scene.deliver(sender, scene.question(content, sender, request_id=request_id))
        ids.append(content.id)
    assert [parts_of(Plan.objects.get(id=plan_id)).count() for plan_id in ids] == [2, 2, 1, 1, 1]


def test_polling_loads_no_keys_before_the_peers_have_answered(scene, alice, monkeypatch):
    scene.key(user=alice.user)
    call = alice.call("POST /moves", {"from": "c", "to": "d"}).json()
    scene.step(Plan.objects.get())
    monkeypatch.setattr(queries, "keys_with_attempts", Mock(side_effect=AssertionError))
    assert alice.call(f"GET /operations/{call['operation_id']}").json()["progress"]["remaining"] == 1
