"""Tests of the record of what each process reaches, and of the processes that yield to their replicas."""

import time
from queue import Queue
from threading import Event
from unittest.mock import Mock
from uuid import uuid4

import psycopg
import pytest
import redis

from keys.sessions import signature_queue
from node import doctor, health, listen
from tests.contacts import RELAY, reporter
from vertex import contacts, list_reader, liveness, redis_commands
from vertex.contacts import DATABASE, KEYSTORE

SECOND = contacts.relay_part("second.test")
LOST, DOUBTFUL, NEVER = 60, 8, None  # seconds since a part was reached


@pytest.fixture(autouse=True)
def own_record(settings, monkeypatch):
    settings.VERTEX_NAME = uuid4().hex
    monkeypatch.setattr(contacts, "YIELD_AFTER", 0)
    monkeypatch.setattr(contacts, "REPORT_LIFE", 600)


def worker(ages):
    return reporter(dict.fromkeys((DATABASE, KEYSTORE, RELAY, SECOND), 0) | ages)


CASES = {
    "all is well": ({}, {}, False),
    "cut off from all relays": ({RELAY: LOST, SECOND: LOST}, {}, True),
    "cut off from one relay": ({RELAY: LOST}, {}, True),
    "cut off from the keystore": ({KEYSTORE: LOST}, {}, True),
    "cut off from the database": ({DATABASE: LOST}, {}, True),
    "one check has failed": ({RELAY: DOUBTFUL}, {}, False),
    "the relay is down for both": ({RELAY: LOST}, {RELAY: LOST}, False),
    "the replica has lost it a moment later": ({RELAY: LOST}, {RELAY: DOUBTFUL}, False),
    "the replica has only just started": ({RELAY: LOST}, {RELAY: NEVER}, False),
    "each reaches another relay": ({RELAY: LOST}, {SECOND: LOST}, False),
    "the keystore counts before a relay": ({KEYSTORE: LOST}, {RELAY: LOST}, True),
    "each lacks an essential part": ({KEYSTORE: LOST}, {DATABASE: LOST}, False),
}


@pytest.mark.parametrize(("own", "replica", "yields"), CASES.values(), ids=CASES)
def test_process_yields_only_to_a_replica_that_reaches_more(own, replica, yields):
    first, second = worker(own), worker(replica)
    for process in (first, second, first):
        process.report("worker", ["sign"])
    assert (bool(first.yielded), bool(second.yielded)) == (yields, False)


def test_worker_keeps_the_queues_that_no_replica_serves():
    worker({}).report("worker", ["sign", "webhooks"])
    (own := worker({KEYSTORE: LOST})).report("worker", ["sign", "life"])
    assert own.yielded == {"sign"}


def test_process_does_not_yield_to_a_replica_that_has_only_just_recovered(monkeypatch):
    monkeypatch.setattr(contacts, "YIELD_AFTER", 600)
    worker({}).report("worker", ["sign"])
    (own := worker({RELAY: LOST})).report("worker", ["sign"])
    assert not own.yielded


@pytest.mark.parametrize("change", ["part returns", "replica ends", "Redis fails"])
def test_process_resumes(monkeypatch, change):
    worker({}).report("worker", ["sign"])
    (own := worker({RELAY: LOST})).report("worker", ["sign"])
    assert own.yielded
    if change == "part returns":
        own.contacts = worker({}).contacts
    elif change == "replica ends":
        monkeypatch.setattr(contacts, "REPORT_LIFE", 0)
    else:
        monkeypatch.setattr(redis_commands, "send", Mock(side_effect=redis.TimeoutError))
    own.report("worker", ["sign"])
    assert not own.yielded


@pytest.mark.parametrize(
    ("processes", "since"),
    [
        ([], None),
        ([("listen", LOST, 0)], None),
        ([("listen", 90, LOST), ("worker", 0, 0)], LOST),
        ([("listen", LOST, LOST), ("listen", 0, LOST)], None),
        ([("listen", 0, 0), ("worker", 90, 90), ("worker", LOST, 90)], LOST),
        ([("web", LOST, LOST), ("listen", 0, 0)], None),
    ],
)
def test_vertex_is_cut_off_if_all_replicas_of_a_process_reach_no_relay(monkeypatch, processes, since):
    begun = time.time()
    for process, first, second in processes:
        reporter({RELAY: first, SECOND: second}).report(process, [])
    if since is None:
        assert contacts.cut_off_since() is None
    else:
        assert begun - 1 < contacts.cut_off_since().timestamp() + since < time.time() + 1
    monkeypatch.setattr("node.relay_check.check_any_works", lambda: None)
    monkeypatch.setattr(health, "CHECKS", {"relay": health.CHECKS["relay"]})
    assert health.Readiness().failing() == (["relay"] if since else [])


def test_doctor_names_a_process_that_is_cut_off_although_its_replica_works():
    for ages in ({}, {RELAY: LOST}):
        worker(ages).report("worker", ["sign"])
    [fault] = [fault.what for fault in doctor.CHECKS["processes"]() if "has not reached" in fault.what]
    assert fault.startswith("the worker process on ")
    assert f"the {RELAY} for 6" in fault


def test_reader_leaves_entries_to_a_replica_until_it_resumes(monkeypatch):
    answers, asked, ran = Queue(), Queue(), Queue()
    monkeypatch.setattr(list_reader, "WAIT", 0.01)
    monkeypatch.setattr(contacts, "yields", lambda queue: (asked.put(queue), answers.get(timeout=60))[1])
    signature_queue.push(session := uuid4())
    reader = signature_queue.SignatureReader(lambda *entry: ran.put(entry[0]), threads=1)
    answers.put(True)
    assert [asked.get(timeout=10), asked.get(timeout=10), signature_queue.length()] == ["sign", "sign", 1]
    answers.put(False)
    assert ran.get(timeout=10) == session
    reader.end()
    answers.put(True)


def test_listen_gives_up_its_lock_and_takes_it_again_only_when_it_resumes(monkeypatch, settings):
    settings.VERTEX_SWEEP = 0
    for name in ("Thread", "run_jobs", "probe"):
        monkeypatch.setattr(listen, name, Mock())
    monkeypatch.setattr("node.safely.connections", Mock())
    monkeypatch.setattr(listen, "RETRY_IN", 0)
    monkeypatch.setattr(listen, "_terminated", Event())
    monkeypatch.setattr(contacts, "yields", yields := Mock(side_effect=[False, True, True, True, False]))
    lock = Mock(check_held=Mock(side_effect=[None, psycopg.OperationalError]))
    listen.listen({}, lock)
    assert listen.run_jobs.call_count == 1
    listen.stand_by(lock)
    assert (yields.call_count, lock.try_take.call_count) == (5, 1)


def test_listen_that_is_cut_off_does_not_blame_silent_peers(monkeypatch, settings, heartbeats):
    settings.VERTEX_SWEEP = 0
    for name in ("Thread", "run_jobs"):
        monkeypatch.setattr(listen, name, Mock())
    monkeypatch.setattr("node.safely.connections", Mock())
    monkeypatch.setattr(liveness, "_is_late", lambda left: False)
    monkeypatch.setattr(listen, "_terminated", Event())
    for age, is_interrupted in ((0, False), (LOST, True)):
        settings.VERTEX_NAME = uuid4().hex
        reporter({RELAY: age}).report("listen", ["listen"])
        listen.listen({}, Mock(check_held=Mock(side_effect=psycopg.OperationalError)))
        assert liveness.was_interrupted() == is_interrupted


def seconds_until_it_yields(own, ages, clock):
    """Let a healthy process lose these parts, while its replica keeps them."""
    own.contacts = worker({}).contacts
    own.report("listen", ["listen"])
    for seconds in range(0, 100, 5):
        own.contacts = worker(ages).contacts
        own.report("listen", ["listen"])
        if own.yielded:
            own.report("listen", ["listen"])
            assert own.yielded, "a longer delay applies only to the next time"
            return seconds
        clock.now += 5
    return None


@pytest.fixture
def clock(monkeypatch):
    """The monotonic time of the processes, one of which is a healthy `listen`."""
    worker({}).report("listen", ["listen"])
    # Whole seconds add up exactly, so a delay ends at the step that the tests expect.
    clock = Mock(now=round(time.monotonic()), monotonic=lambda: clock.now)
    monkeypatch.setattr(contacts, "time", clock)
    monkeypatch.setattr("tests.contacts.time", clock)
    monkeypatch.setattr(contacts, "YIELD_AFTER", 5)
    return clock


def test_each_yield_for_one_of_two_relays_doubles_the_delay_of_the_next(monkeypatch, clock):
    monkeypatch.setattr(contacts, "LONGEST_DELAY", 30)
    own = worker({})
    assert [seconds_until_it_yields(own, {SECOND: LOST}, clock) for _ in range(5)] == [5, 10, 20, 30, 30]
    for ages in ({RELAY: LOST, SECOND: LOST}, {DATABASE: LOST}):
        assert seconds_until_it_yields(own, ages, clock) == 5
    clock.now += contacts.FORGET_YIELDS_AFTER
    assert seconds_until_it_yields(own, {SECOND: LOST}, clock) == 5


def test_listen_takes_back_a_lock_that_its_replica_leaves_free(monkeypatch, clock):
    monkeypatch.setattr(contacts, "_own", own := worker({}))
    assert seconds_until_it_yields(own, {SECOND: LOST}, clock) == 5
    begun = clock.now

    def sleep(seconds):
        clock.now += seconds
        assert clock.now < begun + 60, "nobody listens"

    clock.sleep = sleep
    monkeypatch.setattr(listen, "time", clock)
    monkeypatch.setattr(listen, "probe", Mock())
    listen.stand_by(Mock(try_take=lambda: True))
    assert clock.now - begun == pytest.approx(listen.LEAVE_FOR, abs=listen.RETRY_IN)
    own.contacts = worker({SECOND: LOST}).contacts
    own.report("listen", ["listen"])
    assert not contacts.yields("listen"), "it keeps the lock for the next delay"
