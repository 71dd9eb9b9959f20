"""The steps of `migrate` around the migrations: it refuses a downgrade, and updates the groups."""

from collections.abc import Sequence
from typing import Any

from django.apps import apps as installed
from django.contrib.auth.management import create_permissions
from django.core.management.base import CommandError
from django.db import connection
from django.db.migrations import Migration
from django.db.migrations.executor import MigrationExecutor
from django.db.migrations.loader import MigrationLoader

from keys.accounts.operators import groups_ensure


def refuse_downgrade(*, plan: Sequence[tuple[Migration, bool]], **_: Any) -> None:
    """Raise CommandError if migrations would be reversed, or if a later release has migrated the database.

    Reversing drops data and protections, such as an emergency stop, and this code would ignore those that a later
    release has stored. Django calls this before the first migration, so a refusal changes nothing.
    """
    if any(backwards for _, backwards in plan):
        raise CommandError(
            "nothing was changed, because reversing migrations would lose data, and Vertex can't be downgraded. "
            "To start a development cluster again, run `make dev ARGS=--reset`"
        )
    loader = MigrationLoader(connection)
    unknown = loader.applied_migrations.keys() - loader.disk_migrations.keys()
    if later := sorted(f"{app}.{name}" for app, name in unknown if app in loader.migrated_apps):
        raise CommandError(
            f"nothing was changed, because a later release has migrated this database ({later[-1]}), and Vertex can't "
            "be downgraded: install that release again"
        )


def update_groups(**_: Any) -> None:
    """Give the operators' groups their permissions. Do nothing unless all migrations are applied."""
    executor = MigrationExecutor(connection)
    if executor.migration_plan(executor.loader.graph.leaf_nodes()):
        return
    for app in installed.get_app_configs():  # Django creates the permissions of later apps only after this call
        create_permissions(app, verbosity=0)
    groups_ensure()
