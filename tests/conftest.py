"""Hooks for all tests. PostgreSQL and Redis are started by the plugin `tests.servers`, which pyproject.toml loads."""

import pytest
from django.apps import apps
from django.db import connection, transaction
from django.test import TransactionTestCase

from tests.skips import (  # noqa: F401
    pytest_collectreport,
    pytest_runtest_logreport,
    pytest_sessionfinish,
    pytest_unconfigure,
)

APPEND_ONLY = ("audit_event", "audit_audithead")  # these tables refuse DELETE
WRITTEN_BY_MIGRATE = ("django_content_type", "auth_permission")


def empty_tables(case: TransactionTestCase) -> None:
    """Delete all rows that a test has committed. This is faster than Django's method, which truncates all tables."""
    tables = {model._meta.db_table for model in apps.get_models(include_auto_created=True)}
    deleted = (f'DELETE FROM "{table}"' for table in tables.difference(APPEND_ONLY, WRITTEN_BY_MIGRATE))
    with transaction.atomic(), connection.cursor() as cursor:
        cursor.execute("; ".join([f"TRUNCATE {', '.join(APPEND_ONLY)}", *deleted]))


TransactionTestCase._fixture_teardown = empty_tables


@pytest.fixture(scope="session")
def django_db_modify_db_settings(django_db_modify_db_settings: None) -> None:
    """Empty the pool before the test database is made. Its connections lead to the database of the settings."""
    connection.close()
    connection.close_pool()
