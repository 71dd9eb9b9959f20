"""Tests of the times that end a period."""

from datetime import UTC, datetime, timedelta

import pytest

from audit.spans import span_of

START = datetime(2026, 12, 3, tzinfo=UTC)
# Each text, the microseconds by which it begins after START, and its length in seconds.
PRINTED = {
    "2026-12-03": (0, 86_400),
    "2026-12-03-00:00": (0, 86_400),
    "2026-12-03  0:00 utc": (0, 60),
    "2026-12-03, 00:00 UTC": (0, 60),
    "2026-12-03T00:00:00.123456789Z": (123_456, 1e-6),
    "2026-12-03T01:00:00,999999999+01:00": (999_999, 1e-6),
    "2026-12-03 00:00:00+00": (0, 1),
    "2026-12-02 19:00:00.5-05": (500_000, 1e-6),
    "2026-12-03 05:30:00 +0530 IST": (0, 1),
    "2026-12-03 04:00:00 +0400 +04": (0, 1),
    "2026-12-03T01:00+01:00[Europe/Berlin]": (0, 60),
    "20261203T000000Z": (0, 1),
    "Thu 2026-12-03 00:00:00 UTC": (0, 1),
    "Thu, 03 Dec 2026 00:00:00 GMT": (0, 1),
    "Thu Dec  3 00:00:00 UTC 2026": (0, 1),
    "Thu Dec  3 12:00:00 AM UTC 2026": (0, 1),
    "Wed 02 Dec 2026 07:00:00 PM -05": (0, 1),
    "Thu Dec 03 2026 01:00:00 GMT+0100 (Central European Standard Time)": (0, 1),
    "Thu Dec 3 01:00:00 2026 +0100": (0, 1),
}


@pytest.mark.parametrize("text", PRINTED)
def test_time_is_read_as_programs_print_it(text):
    start = START + timedelta(microseconds=PRINTED[text][0])
    assert span_of(text) == (start, start + timedelta(seconds=PRINTED[text][1]))


@pytest.mark.parametrize("rest", ["-14", " 00:00 IST", " 00:00 01:00", " 00:00+01:99", " 00:00 GMT+1", " 13:00 PM"])
def test_ambiguous_time_is_refused(rest):
    with pytest.raises(ValueError, match="not a time"):
        span_of(f"2026-12-03{rest}")
