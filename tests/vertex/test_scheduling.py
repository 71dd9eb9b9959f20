"""Tests of the backoff formulas, of claiming due rows, and of lanes."""

from concurrent.futures import ThreadPoolExecutor
from datetime import timedelta

import pytest
from django.db import connection, transaction
from django.db.models.functions import Now
from django.utils import timezone

from audit.models import Kit
from vertex.scheduling import MAX_WAITING, Lanes, age_backoff, claim_due, exponential_backoff

HOUR = timedelta(hours=1)


@pytest.mark.parametrize(("retries", "pause"), [(0, 5), (1, 20), (2, 80), (3, 100), (10_000, 100)])
def test_exponential_backoff_grows_to_its_limit(retries, pause):
    assert exponential_backoff(retries, 5 * HOUR, 100 * HOUR, factor=4) == pause * HOUR


@pytest.mark.parametrize(("age", "pause"), [(1, 2), (3, 3), (9, 4)])
def test_age_backoff_stays_within_its_limits(age, pause):
    assert age_backoff(age, 2, 4) == pause


def create_kits(**due_in_hours):
    now = timezone.now()
    Kit.objects.bulk_create(Kit(id=name, since=now, due_at=now + hours * HOUR) for name, hours in due_in_hours.items())


def claim(limit):
    return [name for (name,) in claim_due(Kit.objects.all(), "id", limit=limit, due_at=Now() + HOUR)]


@pytest.mark.django_db
def test_due_rows_are_claimed_once_and_the_oldest_first():
    create_kits(a=-1, b=-3, c=-2, later=1)
    assert [claim(2), claim(2), claim(2)] == [["b", "c"], ["a"], []]


@pytest.mark.django_db(transaction=True)
def test_locked_row_is_skipped():
    def claim_on_another_connection():
        try:
            return claim(2)
        finally:
            connection.close()

    create_kits(locked=-2, free=-1)
    with ThreadPoolExecutor(1) as thread, transaction.atomic():
        Kit.objects.select_for_update().get(id="locked")
        assert thread.submit(claim_on_another_connection).result(timeout=20) == ["free"]


@pytest.mark.parametrize(
    ("meanwhile", "later"),
    [([1, 2, 1, 0], [1, 2, 0]), (range(1, MAX_WAITING + 3), range(3, MAX_WAITING + 3))],
    ids=["equal calls wait once", "a full lane drops its oldest calls"],
)
def test_busy_lane_leaves_its_calls_to_the_working_thread(meanwhile, later):
    lanes, done = Lanes(), []

    def first():
        for number in meanwhile:
            lanes.run("lane", done.append, number)
        lanes.run("another lane", done.append, "at once")

    lanes.run("lane", first)
    assert done == ["at once", *later]


def test_lane_is_free_after_an_error():
    lanes, done = Lanes(), []
    with pytest.raises(ValueError, match="invalid literal"):
        lanes.run("lane", int, "text")
    lanes.run("lane", done.append, 1)
    assert done == [1]
