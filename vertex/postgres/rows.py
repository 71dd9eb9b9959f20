"""Queries and changes of rows in plain SQL, for the steps of every signature and reshare.

Django builds the SQL of each query anew, which takes several times as long as the query itself. All names and
expressions in the SQL come from this project's code.
"""

import json
import re
from collections.abc import Callable, Sequence
from datetime import datetime
from functools import cache, lru_cache
from typing import Any, TypeVar

import psycopg
from django.db import DEFAULT_DB_ALIAS, connections
from django.db.models import JSONField, Model
from django.db.models.base import ModelState
from django.utils import timezone

M = TypeVar("M", bound=Model)


class Sql(str):
    """An expression that the database computes, as the new value of a field."""

    __slots__ = ()


def now_plus(seconds: float = 0) -> Sql:
    """Return the database's time plus `seconds`, as the new value of a field."""
    return Sql(f"statement_timestamp() + {float(seconds)!r} * interval '1 second'")


def database_time() -> datetime:
    """Return the database's current time, with its time zone. It advances within a transaction too."""
    moment: datetime
    [(moment,)] = fetch("SELECT clock_timestamp()")
    return moment


def execute(sql: str, parameters: Sequence[Any] = ()) -> int:
    """Run a statement. Return the number of rows that it found or changed."""
    return _run(sql, parameters)[0]


def execute_later(sql: str, parameters: Sequence[Any] = (), *, if_no_row: Exception | None = None) -> None:
    """Run a statement together with the transaction's next statement or its commit, which also raises its error.

    This saves a round trip. Outside a transaction, run the statement now.

    `if_no_row` is the statement's error if it finds or changes no row. Another statement must then follow before the
    commit. That one runs in any case, so the error must end the transaction.
    """
    _run(sql, parameters, "run_later", if_no_row=if_no_row)


def _run(sql: str, parameters: Sequence[Any], method: str = "run", **options: Any) -> Any:
    """Run a statement with this method of `prepared.Connection`. Raise Django's errors."""
    database: Any = connections[DEFAULT_DB_ALIAS]
    database.ensure_connection()
    try:
        return getattr(database.connection, method)(sql, parameters, **options)
    except psycopg.Error:
        with database.wrap_database_errors:
            raise


def fetch(sql: str, parameters: Sequence[Any] = (), **models: type[Model]) -> list[tuple[Any, ...]]:
    """Run a query and return its rows.

    ``{name}`` in the query stands for all columns of a table or alias. ``name=Model`` says which model they become. A
    row has these models first, and then the query's other columns. Models of an outer join can be None.
    ``{name:-a-b}`` leaves out the columns `a` and `b`, as Django's `defer` does.
    """
    if not models:
        return _run(sql, parameters)[1]
    query, convert = _reader(sql, *models.items())
    return list(map(convert, _run(query, parameters)[1]))


def fetch_each(sql: str, parameters: Sequence[Sequence[Any]], **models: type[Model]) -> list[list[tuple[Any, ...]]]:
    """Return the result of `fetch` for each list of parameters. All queries take one round trip together."""
    if not models:
        return _run(sql, parameters, "run_each")
    query, convert = _reader(sql, *models.items())
    return [list(map(convert, rows)) for rows in _run(query, parameters, "run_each")]


def select(model: type[M], condition: str, parameters: Sequence[Any], *, without: str = "") -> list[M]:
    """Return the rows that meet a condition in SQL, which may end with `ORDER BY` or `FOR UPDATE`.

    ``without`` names a long column that is read only when it is used.
    """
    query = f'SELECT {{found:-{without}}} FROM "{_table(model).name}" AS found WHERE {condition}'  # noqa: S608
    return [row for (row,) in fetch(query, parameters, found=model)]


def new(model: type[M], **fields: Any) -> M:
    """Return a row that is not stored yet, like ``model(**fields)``, but without Django's checks and signals.

    Name a foreign key by its column, such as `share_id`.
    """
    table, row = _table(model), object.__new__(model)
    made = {name: make() for name, make in table.default_makers.items()}
    row.__dict__ = {"_state": ModelState(), **table.defaults, **made, **fields}
    return row


def attach(row: Model, **related: Model | None) -> None:
    """Give a row the rows to which its foreign keys point, without the checks of an assignment."""
    row._state.fields_cache.update(related)


def insert(row: Model, **computed: Sql) -> None:
    """Insert a new row as `execute_later` does. Django's signals are not sent.

    The database computes the fields in ``computed``. The model gets no value for them. The database's
    clock also sets the time of creation, for which the model gets the host's time.
    """
    execute_later(*_insertion(row, computed))
    row._state.adding, row._state.db = False, DEFAULT_DB_ALIAS


def insert_if_new(row: Model) -> bool:
    """Insert a row unless that violates a unique constraint. Return whether it was inserted.

    If another transaction is inserting such a row, wait until that transaction has ended.
    """
    statement, values = _insertion(row, {})
    inserted = fetch(f'{statement} ON CONFLICT DO NOTHING RETURNING "{row._meta.pk.attname}"', values)
    if inserted:
        [(row.pk,)] = inserted
    row._state.adding, row._state.db = not inserted, DEFAULT_DB_ALIAS
    return bool(inserted)


def update(model: type[Model], condition: str, parameters: Sequence[Any], fields: dict[str, Any]) -> int:
    """Set fields of all rows that meet a condition in SQL. Return the number of these rows.

    Name a foreign key by its column, such as `share_id`.
    """
    return execute(*update_statement(model, condition, parameters, fields))


def update_later(row: Model, fields: dict[str, Any]) -> None:
    """Set fields of one row in the database, as `execute_later` does."""
    execute_later(*update_statement(type(row), "id = %s", [row.pk], fields))


def update_statement(
    model: type[Model], condition: str, parameters: Sequence[Any], fields: dict[str, Any]
) -> tuple[str, list[Any]]:
    """Return the SQL and the parameters for `update`."""
    table = _table(model)
    places, values = table.encode(fields)
    changes = ", ".join(map('"{}" = {}'.format, fields, places))
    return f'UPDATE "{table.name}" SET {changes} WHERE {condition}', [*values, *parameters]  # noqa: S608


class _Table:
    """The columns of a model. Each must have the name of its attribute, and a type that psycopg converts."""

    def __init__(self, model: type[Model]) -> None:
        fields = model._meta.concrete_fields
        self._model, self.name = model, model._meta.db_table
        self.columns = [field.attname for field in fields]
        self.creation_times = [field.attname for field in fields if getattr(field, "auto_now_add", False)]
        self.defaults = {field.attname: field.get_default() for field in fields}
        self.default_makers = {
            field.attname: field.default for field in fields if field.has_default() and callable(field.default)
        }
        self._primary_key = model._meta.pk.attname
        self._json = {field.attname for field in fields if isinstance(field, JSONField)}

    def encode(self, fields: dict[str, Any]) -> tuple[list[str], list[Any]]:
        """Return the SQL for the value of each field, and the parameters of this SQL."""
        places, values = list[str](), []
        for name, value in fields.items():
            if type(value) is Sql:
                places.append(value)
                continue
            places.append("%s")
            if name in self._json and value is not None:
                values.append(json.dumps(value))
            else:
                values.append(str(value) if isinstance(value, str) else value)  # psycopg would send an enum's name
        return places, values

    def decode(self, columns: list[str], values: tuple[Any, ...]) -> Model | None:
        """Return the model with these values, as unpickling would. `Model.from_db` is much slower."""
        row, state = object.__new__(self._model), ModelState()
        state.adding, state.db = False, DEFAULT_DB_ALIAS
        row.__dict__ = fields = dict(zip(columns, values, strict=True), _state=state)
        return None if fields[self._primary_key] is None else row


_table: Callable[[Any], _Table] = cache(_Table)


def _insertion(row: Model, computed: dict[str, Sql]) -> tuple[str, list[Any]]:
    table, known = _table(type(row)), vars(row)
    for name in table.creation_times:
        known[name] = timezone.now()
    created = dict.fromkeys(table.creation_times, Sql("clock_timestamp()"))
    fields = {name: known[name] for name in table.columns if known[name] is not None} | created | computed
    places, values = table.encode(fields)
    columns = '", "'.join(fields)
    return f'INSERT INTO "{table.name}" ("{columns}") VALUES ({", ".join(places)})', values  # noqa: S608


@lru_cache(maxsize=256)
def _reader(sql: str, *models: tuple[str, type[Model]]) -> tuple[str, Callable[[Any], tuple[Any, ...]]]:
    """Return a query with the columns of its models, and the function that converts one of its rows."""
    parts, end = [], 0
    for name, model in models:
        [(place, left_out)] = re.findall(rf"(\{{{name}(?::(.*?))?\}})", sql)
        table = _table(model)
        columns = [column for column in table.columns if column not in left_out.split("-")]
        sql = sql.replace(place, ", ".join(f'"{name}"."{column}"' for column in columns))
        parts.append((table, columns, slice(end, end := end + len(columns))))
    return sql, lambda row: (*[table.decode(columns, row[part]) for table, columns, part in parts], *row[end:])
