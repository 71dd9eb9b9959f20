"""Tests that an overloaded worker keeps its leases and doesn't replay its sessions, and that a dead one is replaced."""

from contextlib import ExitStack, closing
from datetime import timedelta
from types import SimpleNamespace
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.db import OperationalError, connection
from django.db.models import F

from keys.keygen.handler import KeygenHandler
from keys.models import ProtocolSession
from keys.sessions import lease as leases
from keys.sessions import replay, runner, worker, workload
from keys.sessions.lease import Lease, claim
from keys.sessions.sweep import sweep
from tests.life import in_parallel
from vertex import shutdown
from vertex.postgres.pool import Busy, Pool
from vertex.postgres.rows import fetch

LEASE = 15


class Clock:
    """The time of a worker and of the leases in its database."""

    def __init__(self):
        self.now = 0.0

    def monotonic(self):
        return self.now

    def advance(self, seconds):
        self.now += seconds
        ProtocolSession.objects.update(lease_until=F("lease_until") - timedelta(seconds=seconds))


@pytest.fixture
def clock(settings, monkeypatch):
    settings.VERTEX_LEASE, clock = LEASE, Clock()
    for module in (leases, workload, runner):
        monkeypatch.setattr(module, "time", clock)
    return clock


@pytest.fixture
def sessions(vertex, clock):
    """The sessions of both parties of a key generation, whose room is full."""
    parties, room = [vertex.party(name, "ed25519") for name in "ab"], vertex.room(2)
    for party in parties:
        vertex.ask_keygen(party, parties, 2, room)
    ProtocolSession.objects.update(state="ready", woken=True, room_size=2, filled=1)
    return list(ProtocolSession.objects.order_by("created_at"))


def lease_of(session):
    return claim(["keygen"], session.id)[1]


def is_taken_over(session):
    sweep()
    return claim([session.kind], session.id) is not None


def beat_for(clock, seconds):
    for _ in range(seconds * workload.BEATS // LEASE):
        clock.advance(LEASE / workload.BEATS)
        workload.renew_leases()


@pytest.mark.parametrize(
    ("kind", "alive", "dead", "taken_over"),
    [
        pytest.param("keygen", 45, 0, False, id="slow"),
        pytest.param("keygen", 30, LEASE, True, id="slow, then dead"),
        pytest.param("keygen", 60, 0, True, id="stuck"),
        pytest.param("sign", 18, 0, True, id="signature"),
    ],
)
def test_session_without_progress_is_taken_over_only_from_a_dead_or_stuck_worker(
    sessions, clock, monkeypatch, kind, alive, dead, taken_over
):
    session, outcomes = sessions[0], []
    session.kind = kind
    session.save(update_fields=["kind"])

    def make_no_progress(*_):
        beat_for(clock, alive)
        clock.advance(dead)
        outcomes.append(is_taken_over(session))

    monkeypatch.setattr(worker, "_run_claimed", make_no_progress)
    worker.run_next_session("sign" if kind == "sign" else "protocol", session.id)
    assert outcomes == [taken_over]


def test_lease_expires_after_its_thread_has_crashed(sessions, clock, monkeypatch):
    monkeypatch.setattr(worker, "_run_claimed", Mock(side_effect=OperationalError))
    with pytest.raises(OperationalError):
        worker.run_next_session("protocol", sessions[0].id)
    beat_for(clock, 18)
    assert is_taken_over(sessions[0])


@pytest.mark.parametrize("change", [{"lease_until": None}, {"fence": F("fence") + 1}], ids=["released", "taken over"])
def test_heartbeat_changes_no_session_whose_lease_is_gone(sessions, clock, change):
    rows = ProtocolSession.objects.filter(id=sessions[0].id)
    with workload.running(lease_of(sessions[0])):
        clock.advance(10)
        rows.update(**change)
        before = rows.values().get()
        workload.renew_leases()
    assert rows.values().get() == before


def test_locked_session_does_not_hold_up_the_other_leases(sessions, clock):
    locked, other = sessions
    with workload.running(lease_of(locked)), workload.running(lease_of(other)):
        clock.advance(LEASE)
        with closing(connection.copy()) as rival, rival.cursor() as cursor:
            cursor.execute("BEGIN")
            cursor.execute("SELECT FROM keys_protocolsession WHERE id = %s FOR UPDATE", [locked.id])
            in_parallel([workload.renew_leases])
            cursor.execute("ROLLBACK")
    assert [is_taken_over(session) for session in sessions] == [True, False]


def test_punctual_session_costs_no_statement(clock, monkeypatch):
    monkeypatch.setattr(workload.queries, "renew_leases", renew := Mock())
    with workload.running(Lease(uuid4(), 1)):
        for clock.now in (4, 6):
            workload.renew_leases()
    assert renew.call_count == 1


def test_heartbeat_needs_no_pooled_connection_and_survives_an_outage(vertex, monkeypatch):
    answers = Mock(side_effect=[OperationalError, "SELECT 1"])
    renewals = []

    def beat_twice():
        with pytest.raises(SystemExit):
            workload._beat()

    monkeypatch.setattr(workload, "time", SimpleNamespace(sleep=Mock(side_effect=[None, None, SystemExit])))
    monkeypatch.setattr(workload, "renew_leases", lambda: renewals.append(fetch(answers())))
    with monkeypatch.context() as patch:
        patch.setitem(connection.settings_dict["OPTIONS"], "pool", 1)
        patch.setattr(Pool, "take", Mock(side_effect=Busy))
        in_parallel([beat_twice])
    assert renewals == [[(1,)]]


@pytest.mark.parametrize(
    ("running", "threads", "time_limit", "stopping", "waits"),
    [
        pytest.param(1, 64, 120, False, 6, id="alone"),
        pytest.param(4, 64, 120, False, 12, id="a few sessions"),
        pytest.param(10, 64, 120, False, 30, id="a batch"),
        pytest.param(31, 64, 3600, False, 30, id="many sessions"),
        pytest.param(10, 64, 48, False, 12, id="short time limit"),
        pytest.param(10, 20, 120, False, 6, id="scarce threads"),
        pytest.param(10, 64, 120, True, 6, id="shutdown"),
    ],
)
def test_busy_worker_waits_longer_before_it_parks_a_session(
    vertex, sessions, clock, monkeypatch, running, threads, time_limit, stopping, waits
):
    exchange = vertex.relay.exchange

    def wait_in_vain(room, **options):
        clock.now += (options.pop("wait", 0) + 1) / 1000
        return exchange(room, **options, wait=0)

    monkeypatch.setattr(vertex.relay, "exchange", wait_in_vain)
    monkeypatch.setattr(replay, "PARK_AFTER", 6.0)
    monkeypatch.setattr(workload, "_threads", threads)
    monkeypatch.setattr(KeygenHandler, "time_limit", timedelta(seconds=time_limit))
    monkeypatch.setattr(shutdown, "has_begun", lambda: stopping)
    with ExitStack() as others:
        for _ in range(running - 1):
            others.enter_context(workload.running(Lease(uuid4(), 1)))
        worker.run_next_session("protocol", sessions[0].id)
    sessions[0].refresh_from_db()
    assert (sessions[0].state, sessions[0].lease_until, clock.now) == ("running", None, pytest.approx(waits, abs=0.1))
