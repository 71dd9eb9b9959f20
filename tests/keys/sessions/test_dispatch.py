"""Tests of the way of a session to a worker's thread."""

from functools import partial
from uuid import uuid4

import pytest
from django.db.models.functions import Now

from keys.models import ProtocolSession
from keys.sessions import dispatch, poll_pacing, sweep, turns
from keys.sessions.turns import Turns
from keys.tasks import keygen_task
from vertex import liveness
from vertex.celery import app

SEND_TASK = app.send_task


@pytest.fixture
def reconciled():
    liveness.set_reconciled(True)
    yield
    liveness.set_reconciled(False)


@pytest.fixture
def keygens(vertex):
    """The two sessions of a key generation whose room is full."""
    parties, room = [vertex.party(name, "ed25519") for name in "ab"], vertex.room(2)
    for party in parties:
        vertex.ask_keygen(party, parties, 2, room)
    return ProtocolSession.objects.order_by("created_at")


@pytest.mark.parametrize("kind", ["keygen", "import", "export", "reshare", "kit"])
def test_protocol_is_a_registered_task_on_the_queue_protocol(kind, monkeypatch):
    sent, session = [], uuid4()
    monkeypatch.setattr(app, "send_task", lambda name, **options: sent.append((name, options)))
    dispatch.dispatch(kind, session)
    assert sent == [(f"protocol.{kind}", {"args": [str(session)], "queue": "protocol"})]
    app.loader.import_default_modules()
    assert f"protocol.{kind}" in app.tasks


def test_signature_is_no_task(vertex):
    session = uuid4()
    dispatch.dispatch("sign", session)
    assert vertex.tasks == [("signature", [str(session)])]


def test_task_runs_a_session_only_after_reconciliation(keygens, reconciled):
    liveness.set_reconciled(False)
    keygen_task(str(keygens[0].id))
    assert [each.state for each in keygens.all()] == ["ready", "ready"]
    liveness.set_reconciled(True)
    keygen_task(str(keygens[0].id))
    assert sorted(each.state for each in keygens.all()) == ["ready", "running"]


def test_sweep_adds_no_tasks_to_a_queue_that_no_worker_takes(keygens, monkeypatch):
    monkeypatch.setattr(app, "send_task", SEND_TASK)
    monkeypatch.setattr(sweep, "AT_ONCE", dispatch.backlog() + 4)
    for _ in range(5):
        sweep.sweep()
    assert dispatch.backlog() == sweep.AT_ONCE


def test_sweep_polls_only_as_many_settling_sessions_as_workers_have_time_for(keygens, monkeypatch):
    monkeypatch.setattr(poll_pacing, "FEWEST", 1)
    monkeypatch.setattr(sweep, "_pacing", poll_pacing.PollPacing())

    def woken_by_sweep(*, has_caught_up):
        if has_caught_up:
            keygens.update(state="settling", woken=False, poll_at=Now())
        sweep.sweep()
        return keygens.filter(woken=True).count()

    assert [woken_by_sweep(has_caught_up=each) for each in (True, False, True, True)] == [1, 1, 1, 2]


def test_reserved_threads_run_no_session_and_waiting_sessions_are_queued_again(vertex, monkeypatch):
    shared, sessions, running = Turns("protocol", threads=4, reserved=1), [uuid4() for _ in range(5)], []
    arrivals = iter([partial(shared.run, "reshare", session, True) for session in sessions])

    def run_while_the_others_arrive(queue, session_id, *, threads):
        running.append(session_id)
        for arrive in arrivals:
            arrive()
        return True

    monkeypatch.setattr(turns, "run_next_session", run_while_the_others_arrive)
    next(arrivals)()
    assert running == sessions[:3]
    assert vertex.tasks == [("protocol.reshare", [str(session)]) for session in sessions[3:]]
