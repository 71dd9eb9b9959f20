"""Tests of how the `listen` process ends."""

import signal
from threading import Event
from unittest.mock import Mock

import psycopg
import pytest
from django.core.management import call_command

from node import listen


@pytest.mark.parametrize("interrupted", ["stand_by", "run_jobs"])
def test_sigterm_ends_the_process_even_if_the_database_fails_at_the_same_moment(monkeypatch, settings, interrupted):
    settings.VERTEX_SWEEP = 0
    for name in ("ProcessLock", "Thread", "check_letterboxes", "connections", "metrics", "probe"):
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
