"""The guard that keeps `web`, workers and `listen` from using a database with unapplied migrations.

Not everything that starts them waits for `migrate` to succeed: podman-compose only waits for it to end. So their
connections fail as in an outage, which they already outlast, until one finds the database migrated. The check reads
only the files' names, because importing the migrations would cost each worker time and memory.
"""

from pathlib import Path
from threading import Event
from typing import Any

import psycopg
from django.apps import apps

UNAPPLIED = "this vertex's database has unapplied migrations"
_is_due = Event()


def require() -> None:
    """Make this process's new connections fail until all migrations are applied."""
    _is_due.set()


def check(new: psycopg.Connection[Any]) -> None:
    """Close a new connection and raise psycopg's error, if this process requires migrations that the database lacks."""
    if not _is_due.is_set():
        return
    try:
        applied = set(new.execute("SELECT app, name FROM django_migrations"))
        new.rollback()
        if missing := sorted(_on_disk() - applied):
            raise psycopg.OperationalError(f"{UNAPPLIED}, such as {'.'.join(missing[0])}: run `vertex migrate`")
    except BaseException:
        new.close()
        raise
    _is_due.clear()


def _on_disk() -> set[tuple[str, str]]:
    folders = {app.label: Path(app.path, "migrations") for app in apps.get_app_configs()}
    return {(label, file.stem) for label, folder in folders.items() for file in folder.glob("[0-9]*.py")}
