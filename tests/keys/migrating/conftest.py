"""Databases for the tests of migrations. Each is migrated once, because that takes seconds."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest
from django.core.management import call_command
from django.db import connection

from audit import signals
from tests.keys.migrating.first_release import first_models, install, own_database

_SCHEMA = """
    SELECT concat_ws(' ', table_name, column_name, data_type, character_maximum_length, is_nullable, column_default)
      FROM information_schema.columns WHERE table_schema = 'public'
    UNION SELECT indexdef FROM pg_indexes WHERE schemaname = 'public'
    UNION SELECT concat_ws(' ', conrelid::regclass, pg_get_constraintdef(oid))
      FROM pg_constraint WHERE connamespace = 'public'::regnamespace
    UNION SELECT pg_get_triggerdef(oid) FROM pg_trigger WHERE NOT tgisinternal
    UNION SELECT proname FROM pg_proc WHERE pronamespace = 'public'::regnamespace
"""


@dataclass(frozen=True)
class Upgrade:
    """The name of a database that was upgraded from the first release, and its schema and approvals before that."""

    name: str
    schema: set[str]
    approvals: list[dict[str, Any]]


def schema() -> set[str]:
    with connection.cursor() as cursor:
        cursor.execute(_SCHEMA)
        return {line for (line,) in cursor.fetchall()}


def stored_approvals() -> list[dict[str, Any]]:
    return list(first_models().get_model("keys", "Approval").objects.order_by("created_at").values())


@pytest.fixture(scope="module")
def upgrade(django_db_blocker: Any) -> Iterator[Upgrade]:
    with django_db_blocker.unblock(), own_database() as name:
        install()
        before = Upgrade(name, schema(), stored_approvals())
        call_command("migrate", verbosity=0)
        connection.close()  # a template must have no connections
        yield before


@pytest.fixture(autouse=True)
def upgraded(upgrade: Upgrade, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Give the test its own copy of the upgraded database, whose deletions belong to no reshare."""
    monkeypatch.setattr(signals.deletion_confirmed, "receivers", [])
    with own_database(upgrade.name):
        yield


@pytest.fixture
def app_role(upgraded: None, settings: Any) -> Iterator[None]:
    settings.VERTEX_APP_ROLE = role = f"app_of_{connection.settings_dict['NAME']}"
    with connection.cursor() as cursor:
        cursor.execute(f"CREATE ROLE {role}")
    yield
    with connection.cursor() as cursor:
        cursor.execute(f"DROP OWNED BY {role}; DROP ROLE {role}")
