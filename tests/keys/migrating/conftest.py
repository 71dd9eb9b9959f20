"""Databases for the tests of migrations. Each is migrated once, because that takes seconds."""

from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest
from django.core.management import call_command
from django.db import connection

from audit import signals
from tests.keys.migrating.first_release import first_models, install, own_database


@dataclass(frozen=True)
class Upgrade:
    """The name of a database that was upgraded from the first release, and its approvals before that."""

    name: str
    approvals: list[dict[str, Any]]


def stored_approvals() -> list[dict[str, Any]]:
    return list(first_models().get_model("keys", "Approval").objects.order_by("created_at").values())


@pytest.fixture(scope="module")
def upgrade(django_db_blocker: Any) -> Iterator[Upgrade]:
    with django_db_blocker.unblock(), own_database() as name:
        install()
        before = Upgrade(name, stored_approvals())
        call_command("migrate", verbosity=0)
        connection.close()  # a template must have no connections
        yield before


@pytest.fixture(autouse=True)
def upgraded(upgrade: Upgrade, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Give the test its own copy of the upgraded database, whose deletions belong to no reshare."""
    monkeypatch.setattr(signals.deletion_confirmed, "receivers", [])
    with own_database(upgrade.name):
        yield
