"""Tests of a vertex whose host's clock is five minutes ahead of or behind the database's, and of `doctor`'s check."""

import time
from datetime import timedelta

import pytest
from django.utils import timezone

from keys import clock
from keys.calls import abandoned, operations
from keys.calls.sealed_secrets import ensure_box, renewal_due, seal_to_workers
from keys.models import Operation, WebhookEndpoint
from keys.notifications.webhooks.events import queue_deliveries
from keys.sessions.rooms import AFTER_DEADLINE, Room
from node import clock_check, doctor
from tests.life import keygen_request
from vertex.postgres.rows import insert, new


@pytest.fixture(params=[-300, 300], ids=["slow", "fast"])
def wrong_host(request, monkeypatch):
    now, seconds = timezone.now, time.time
    monkeypatch.setattr(timezone, "now", lambda: now() + timedelta(seconds=request.param))
    monkeypatch.setattr(time, "time", lambda: seconds() + request.param)


def test_times_that_the_database_compares_are_its_own(vertex, wrong_host):
    before = clock.now()
    call = new(Operation, caller="a", action="ecdsa.batch-sign", deadline=before + timedelta(seconds=60))
    insert(call)
    operations.create_parts(call, parts=1)
    endpoint = WebhookEndpoint.objects.create(url="https://hooks.test/")
    [delivery] = queue_deliveries("test", endpoints=[endpoint], data={})
    times = [*Operation.objects.values_list("created_at", flat=True), delivery.next_at]
    assert [before <= each <= clock.now() for each in times] == [True] * 3


def test_new_call_and_its_sealed_secret_are_not_taken_for_old(vertex, wrong_host):
    insert(new(Operation, caller="a", action="ecdsa.keygen", deadline=clock.now()))
    ensure_box()
    seal_to_workers(b"secret", "import")
    assert (abandoned.end_abandoned_calls(), renewal_due()) == (0, False)


def test_room_waits_as_long_as_the_call(vertex, wrong_host):
    a, b = vertex.party("a"), vertex.party("b")
    room, call, before = vertex.room(2), vertex.operation(a), time.time()
    where = Room(room, None, clock.now() + timedelta(seconds=100))
    quorum = {"num_parties": 2, "threshold": 2, "keygen_ids": [b.keygen_id]}
    keygen_request(user=a.user, operation=call, key_id=a.key_id, scheme="ecdsa", room=where, **quorum)
    assert before + 100 <= vertex.relay.rooms[room].until - AFTER_DEADLINE.total_seconds() <= time.time() + 101


@pytest.mark.parametrize(
    ("offsets", "named"),
    [
        ((0, 2, -3), []),
        ((-90, 0, 0), ["the clock of the database is 90 seconds behind that of this process, Redis, the relay"]),
        ((0, 0, 300), ["the clock of the relay is 300 seconds ahead of that of this process, the database, Redis"]),
        ((300, 300, 300), ["the clock of this process is 300 seconds behind that of the database, Redis, the relay"]),
        ((0, 60, None), ["the clock of Redis is 60 seconds ahead of that of this process, the database"]),
    ],
    ids=["all agree", "database", "relay", "host", "Redis, and the relay is down"],
)
def test_doctor_names_the_clock_that_is_off(monkeypatch, offsets, named):
    monkeypatch.setattr(time, "time", lambda: 1e9)
    reads = [lambda offset=offset: None if offset is None else 1e9 + offset for offset in offsets]
    clocks = dict(zip(clock_check._clocks(), reads, strict=True))
    monkeypatch.setattr(clock_check, "_clocks", lambda: clocks)
    faults = list(doctor.CHECKS["clocks"]())
    assert [fault.what for fault in faults] == named
    assert all("NTP" in fault.mend for fault in faults)
