"""Copies of the test database's rows, with which a test restores a backup or promotes a replica."""

from django.apps import apps
from django.db import connection, transaction

from tests.conftest import WRITTEN_BY_MIGRATE, empty_tables


def copy_rows() -> dict[str, list[str]]:
    """Return all rows as text, by table."""
    tables = {model._meta.db_table for model in apps.get_models(include_auto_created=True)}
    with connection.cursor() as cursor:
        each = "SELECT '{0}', array_agg(copied::text) FROM {0} AS copied"
        cursor.execute(" UNION ALL ".join(map(each.format, tables.difference(WRITTEN_BY_MIGRATE))))
        return {table: rows for table, rows in cursor.fetchall() if rows}


def load_rows(copy: dict[str, list[str]]) -> None:
    """Replace all rows by those of a copy."""
    empty_tables()
    with transaction.atomic(), connection.cursor() as cursor:
        for table, rows in copy.items():
            cursor.execute(f"INSERT INTO {table} SELECT * FROM unnest(%s::text[]::{table}[])", [rows])
