"""Tests that `web`, workers and `listen` don't use a database until all migrations are applied."""

from threading import Event

import pytest
from django.core.management import call_command
from django.db import OperationalError
from django.db.migrations.recorder import MigrationRecorder

from audit.grants import grant
from node import startup, worker
from tests.api import error_of
from tests.vertex.servers import application_role, using_database
from vertex import asgi, queries
from vertex.outages import cause_of_outage

__all__ = ["application_role"]
pytestmark = pytest.mark.django_db(transaction=True)
STARTS = {"web": asgi.start, "worker": worker._worker_init, "listen": lambda: call_command("listen")}
NOT_STARTED = (
    *("vertex.metrics.counts.start", "vertex.contacts.start", "node.listen.run", "node.startup.mark_when_started"),
    *("node.worker.tune_process", "node.worker.holds_shares", "node.worker.keep_closed", "signal.signal"),
)


@pytest.fixture
def unapplied(application_role):
    """The row of the last migration, which is missing from the database until it is saved."""
    grant(application_role[0])
    rows = MigrationRecorder.Migration.objects.filter(app="keys")
    last = rows.latest("name")
    rows.filter(pk=last.pk).delete()
    yield last
    last.save()


@pytest.mark.parametrize("process", STARTS)
def test_process_waits_for_the_last_migration(process, unapplied, application_role, alice, monkeypatch):
    with monkeypatch.context() as patch:
        for name in NOT_STARTED:
            patch.setattr(name, lambda *_: None)
        STARTS[process]()
    monkeypatch.setattr(startup, "_has_started", Event())
    with using_database(application_role[1]):
        with pytest.raises(OperationalError, match=unapplied.name) as refused:
            queries.ping()
        assert "unapplied migrations" in cause_of_outage(refused.value)
        assert error_of(alice.call("GET /keys")) == error_of(alice.call("GET /health/started")) == (503, "not_ready")
    unapplied.save()
    with using_database(application_role[1]):
        assert alice.call("GET /keys").status_code == 200
