"""Tests of how the `listen` process ends its work."""

import signal
from threading import Event
from unittest.mock import Mock

import psycopg
import pytest
from django.core.management import call_command

from node import listen
from vertex import liveness


@pytest.mark.parametrize("interrupted", ["stand_by", "run_jobs"])
def test_sigterm_ends_the_process_even_if_the_database_fails_at_the_same_moment(monkeypatch, settings, interrupted):
    settings.VERTEX_SWEEP = 0
    for name in ("ProcessLock", "Thread", "connections", "metrics", "probe"):
        monkeypatch.setattr(listen, name, Mock())
    monkeypatch.setattr(listen.contacts, "start", Mock())
    for name in ("record_interruption", "separate_inboxes", "set_reconciled", "start_heartbeat"):
        monkeypatch.setattr(listen, name, Mock())
    monkeypatch.setattr("node.safely.record_if_outage", Mock())
    monkeypatch.setattr(listen, "relay_urls", list)
    monkeypatch.setattr(listen, "_terminated", Event())
    handlers = {}
    monkeypatch.setattr("node.startup.mark_when_started", Mock())
    monkeypatch.setattr(signal, "signal", handlers.__setitem__)

    def query(*_):
        monkeypatch.setattr(listen, interrupted, lambda *_: pytest.fail("it is still running"))
        try:
            handlers[signal.SIGTERM](signal.SIGTERM, None)
        except SystemExit:
            raise psycopg.OperationalError from None

    monkeypatch.setattr(listen, interrupted, query)
    call_command("listen")


def test_heartbeats_end_when_the_process_gives_up_its_lock(monkeypatch):
    for name in ("ProcessLock", "metrics", "record_interruption", "separate_inboxes", "set_reconciled", "stand_by"):
        monkeypatch.setattr(listen, name, Mock())
    monkeypatch.setattr(listen.contacts, "start", Mock())
    monkeypatch.setattr(listen, "relay_urls", list)
    monkeypatch.setattr(listen, "_terminated", Event())
    beaten, threads = Event(), []
    monkeypatch.setattr(liveness, "probe", Mock())
    monkeypatch.setattr(liveness, "send_heartbeat", lambda *_: beaten.set())
    monkeypatch.setattr(listen, "start_heartbeat", lambda *a, **k: threads.append(liveness.start_heartbeat(*a, **k)))

    def work(*_):
        assert beaten.wait(10)
        listen._terminated.set()

    monkeypatch.setattr(listen, "listen", work)
    listen.run()
    threads[0].join(5)
    assert not threads[0].is_alive()
