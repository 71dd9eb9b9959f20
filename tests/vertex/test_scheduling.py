"""Tests of the backoff formulas."""

from datetime import timedelta

import pytest

from vertex.scheduling import age_backoff, exponential_backoff

HOUR = timedelta(hours=1)


@pytest.mark.parametrize(("retries", "pause"), [(0, 5), (1, 20), (2, 80), (3, 100), (10_000, 100)])
def test_exponential_backoff_grows_to_its_limit(retries, pause):
    assert exponential_backoff(retries, 5 * HOUR, 100 * HOUR, factor=4) == pause * HOUR


@pytest.mark.parametrize(("age", "pause"), [(1, 2), (3, 3), (9, 4)])
def test_age_backoff_stays_within_its_limits(age, pause):
    assert age_backoff(age, 2, 4) == pause
