"""Tests of the counts that several processes share."""

import secrets

import pytest
import redis
from prometheus_client import CollectorRegistry, Counter, Histogram

from server import counts
from server.counts import Counts
from vertex import liveness


class Process:
    """The metrics of one process. Its next call to Redis fails before or after Redis has run it, if `fails` says so."""

    def __init__(self, prefix):
        registry = CollectorRegistry()
        self.calls = Counter("calls", "Calls", ["outcome"], registry=registry)
        self.seconds = Histogram("seconds", "Time", buckets=(0.5, 2, 10), registry=registry)
        self.counts, self.fails = Counts(registry, lambda: self, lambda: prefix), ""

    def __getattr__(self, name):
        return getattr(liveness.connection(), name)

    def eval(self, *arguments):
        fails, self.fails = self.fails, ""
        answer = None if fails == "before" else liveness.connection().eval(*arguments)
        if fails:
            raise redis.ConnectionError
        return answer

    def totals(self):
        families = self.counts.totals()
        return {(each.name, *each.labels.values()): each.value for family in families for each in family.samples}


@pytest.fixture
def prefix():
    return f"test-{secrets.token_hex(4)}"


def test_each_process_reports_the_totals_of_all(prefix):
    one, other = Process(prefix), Process(prefix)
    one.calls.labels("done").inc(2)
    other.calls.labels("done").inc()
    other.calls.labels('a "b"\n').inc()
    for _ in range(2):
        other.counts.share()
    assert one.totals() == other.totals() == Process(prefix).totals()
    assert (one.totals()["calls_total", "done"], one.totals()["calls_total", 'a "b"\n']) == (3, 1)


@pytest.mark.parametrize("fails", ["before", "after"])
def test_increase_is_added_once_if_a_call_to_redis_fails(prefix, fails):
    process = Process(prefix)
    process.calls.labels("done").inc()
    process.fails = fails
    with pytest.raises(redis.ConnectionError):
        process.counts.share()
    process.calls.labels("done").inc()
    assert process.totals()["calls_total", "done"] == 2


def test_histogram_is_whole_and_in_order_after_redis_lost_the_totals(prefix):
    process = Process(prefix)
    process.seconds.observe(0.1)
    process.counts.share()
    liveness.connection().delete(f"{prefix}:counts:totals")
    process.seconds.observe(3)
    process.counts.share()
    assert list(Process(prefix).totals().items()) == [
        (("seconds_bucket", "0.5"), 0),
        (("seconds_bucket", "2.0"), 0),
        (("seconds_bucket", "10.0"), 1),
        (("seconds_bucket", "+Inf"), 1),
        (("seconds_count",), 1),
        (("seconds_sum",), 3),
    ]


def test_totals_begin_at_zero_if_redis_returns_with_older_data(prefix):
    process, server = Process(prefix), liveness.connection()
    process.calls.labels("failed").inc(499)
    process.counts.share()
    snapshot = {key: server.dump(key) for key in server.keys(f"{prefix}:*")}
    process.calls.labels("failed").inc()
    assert process.totals()["calls_total", "failed"] == 500
    for key, value in snapshot.items():
        server.restore(key, 0, value, replace=True)
    process.calls.labels("failed").inc(2)
    assert process.totals()["calls_total", "failed"] == 2


def test_totals_begin_again_only_once_for_each_loss(prefix):
    processes, server = [Process(prefix), Process(prefix)], liveness.connection()
    for _ in range(3):
        for process in processes:
            process.calls.labels("done").inc()
            process.counts.share()
        assert processes[0].totals()["calls_total", "done"] == 2
        server.delete(*server.keys(f"{prefix}:*"))


def test_process_counts_as_running_until_it_stops_sharing(prefix, monkeypatch):
    monkeypatch.setattr(counts.threading.Thread, "start", lambda thread: None)
    web, first, second, command = (Process(prefix).counts for _ in range(4))
    for process, name in ((web, "web"), (first, "worker"), (second, "worker")):
        process.start(name)
        process.share()
    command.share()
    assert sorted(web.running()) == ["web", "worker", "worker"]
    monkeypatch.setattr(counts, "RUNNING_FOR", -1)
    second.share()
    command.share()
    assert sorted(web.running()) == ["web", "worker"]
