"""Hooks and fixtures for all tests. The plugin `tests.servers` starts PostgreSQL and Redis."""

import os
from collections.abc import Iterator
from functools import cache
from types import SimpleNamespace
from uuid import uuid4

import pytest
from django.apps import apps
from django.conf import settings
from django.contrib.admin import autodiscover
from django.db import connection, transaction
from django.test import TransactionTestCase

from cluster.queries import end_connections
from keys.sessions import relay_health
from server.tuning import collect_rarely, keep_loaded_objects
from tests.api import admin, alice, anonymous, bob, new_operator, new_user  # noqa: F401
from tests.audit.console import operators  # noqa: F401
from tests.contacts import cut_off  # noqa: F401
from tests.life import vertex  # noqa: F401
from tests.locks.fixtures import lock_faults, locks_are_in_order  # noqa: F401
from tests.migrated import share_migrations_of_test_database, shared_migrations  # noqa: F401
from tests.shortcuts import shortcuts  # noqa: F401
from tests.skips import (  # noqa: F401
    pytest_collectreport,
    pytest_runtest_logreport,
    pytest_sessionfinish,
    pytest_unconfigure,
)
from vertex.postgres import migration_guard, rows

DATABASE = pytest.StashKey[str]()  # the name of the test database
APPEND_ONLY = ("audit_event", "audit_audithead")  # these tables refuse DELETE
WRITTEN_BY_MIGRATE = ("django_content_type", "auth_permission", "auth_group", "auth_group_permissions")


@cache
def _delete_all_rows() -> str:
    """Return one statement that empties the tables. As a prepared statement, it is planned once for each connection."""
    tables = {model._meta.db_table for model in apps.get_models(include_auto_created=True)}
    deleted = sorted(tables.difference(APPEND_ONLY, WRITTEN_BY_MIGRATE))
    return "WITH " + ", ".join(f'"from_{table}" AS (DELETE FROM "{table}")' for table in deleted) + " SELECT"


def empty_tables(case: TransactionTestCase | None = None) -> None:
    """Delete all rows that a test has committed. This is faster than Django's method, which truncates all tables."""
    with transaction.atomic():
        rows.execute(f"TRUNCATE {', '.join(APPEND_ONLY)}")
        rows.execute(_delete_all_rows())


TransactionTestCase._fixture_teardown = empty_tables


@pytest.fixture(scope="session")
def django_db_modify_db_settings(django_db_modify_db_settings: None) -> None:
    """Empty the pool before the test database is made. Its connections lead to the database of the settings."""
    connection.close()
    connection.close_pool()
    share_migrations_of_test_database()


@pytest.fixture(scope="session")
def django_db_setup(django_db_setup: None, django_db_blocker, pytestconfig) -> Iterator[None]:
    """Give the first test the same empty tables as all later ones. In the end, let no thread keep the database."""
    name = pytestconfig.stash[DATABASE] = connection.settings_dict["NAME"]
    assert name.startswith("test_"), "no test database was made: give the test the mark django_db"
    with django_db_blocker.unblock():
        empty_tables()
    yield
    connection.close()
    end_connections(os.environ["DATABASE_URL"], name)


@pytest.fixture(autouse=True)
def rows_need_a_database_fixture(request: pytest.FixtureRequest) -> Iterator[None]:
    """Fail a test whose rows nothing would delete. Our database backend bypasses pytest-django's own guard."""
    if request.node.get_closest_marker("django_db") or "django_db_setup" in request.fixturenames:
        yield
        return

    def reject_inserts(execute, sql, *arguments):
        if str(sql).startswith("INSERT") and connection.settings_dict["NAME"] == request.config.stash.get(DATABASE, ""):
            pytest.fail("this test writes to the database: give it the `db` fixture")
        return execute(sql, *arguments)

    with connection.execute_wrapper(reject_inserts):
        yield


@pytest.fixture(autouse=True)
def no_repeats_to_the_relay(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let calls to the default relay, which doesn't run, fail without waiting for its restart or marking it later."""
    monkeypatch.setattr(relay_health, "_store", relay_health._Store())
    monkeypatch.setattr(relay_health, "_NAMESPACE", uuid4().hex)
    monkeypatch.setattr("relay.transport.REPEAT_FOR", 0.0)


@pytest.fixture(autouse=True)
def no_rest_after_slow_exchanges(monkeypatch: pytest.MonkeyPatch) -> None:
    """Keep the speed of the machine from deciding whether a letter is dropped."""
    monkeypatch.setattr("peers.routine.time", SimpleNamespace(monotonic=float))


@pytest.fixture
def heartbeats() -> None:
    """Let the test send the heartbeats of workers and `listen` itself, or leave them out."""


@pytest.fixture(autouse=True)
def processes_seem_alive(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> None:
    """Let calls begin, blame peers and end as if a worker and `listen` ran, unless the test uses `heartbeats`."""
    if "heartbeats" not in request.fixturenames:
        monkeypatch.setattr("vertex.liveness.require_worker", lambda: None)
        monkeypatch.setattr("vertex.liveness.was_interrupted", lambda: False)
        monkeypatch.setattr("keys.safeguards.revocations.wait_for_mark", lambda *event: True)


def pytest_configure() -> None:
    collect_rarely()
    settings.WHITENOISE_AUTOREFRESH = True  # otherwise each test client would first list all static files
    autodiscover()  # the URLs would do this only at the first request, but some tests list the pages before it


def pytest_collection_finish() -> None:
    keep_loaded_objects()


@pytest.fixture(autouse=True)
def _forget_required_migrations() -> Iterator[None]:
    """Undo what a test has required by starting a worker or `listen` in this process."""
    yield
    migration_guard._is_due.clear()
