"""Tests that rows in written SQL equal those of Django's queries."""

from contextlib import suppress
from typing import Any

import pytest
from django.apps import apps
from django.db import IntegrityError, transaction
from django.db.models import Model
from django.utils import timezone

from keys.models import Operation, ProtocolSession
from vertex.postgres.rows import insert, insert_if_new, new, select


def operation(**fields: Any) -> Operation:
    return Operation(caller="admin", action="test", deadline=timezone.now(), **fields)


def values(row: Model) -> dict[str, Any]:
    return {field.attname: getattr(row, field.attname) for field in row._meta.concrete_fields}


def test_every_column_has_the_name_of_its_attribute() -> None:
    fields = [field for model in apps.get_models() for field in model._meta.concrete_fields]
    assert [field for field in fields if field.column != field.attname] == []


@pytest.mark.parametrize("model", [Operation, ProtocolSession])
def test_new_row_has_the_defaults_of_its_model(model: Any) -> None:
    first, second = new(model, state="done"), new(model)
    assert values(first) == values(model(id=first.id, state="done"))
    assert first._state.adding
    assert first.id != second.id
    changeable = [name for name, value in values(first).items() if isinstance(value, dict | list)]
    assert [name for name in changeable if getattr(first, name) is getattr(second, name)] == []


def test_row_is_written_and_read_as_django_does_it(db: None) -> None:
    row = operation(arguments={"wei": 2**256 + 1, "text": 'ü"', "none": None}, request_digest=b"\0\xff")
    insert(row)
    [whole], [partial] = select(Operation, "true", []), select(Operation, "true", [], without="arguments")
    assert partial.get_deferred_fields() == {"arguments"}
    row.created_at = whole.created_at  # the database's clock has set it
    assert values(row) == values(Operation.objects.get()) == values(whole) == values(partial)


def test_roll_back_to_a_savepoint_drops_only_the_later_insertions(db: None) -> None:
    insert(kept := operation())
    with suppress(LookupError), transaction.atomic():
        insert(operation(id=kept.id))
        raise LookupError
    assert list(Operation.objects.all()) == [kept]


def test_duplicate_raises_djangos_error_and_nothing_is_committed(transactional_db: None) -> None:
    committed = []
    assert [insert_if_new(operation(idempotency_key="k")) for _ in range(2)] == [True, False]

    @transaction.atomic
    def insert_duplicate() -> None:
        insert(operation())
        insert(operation(idempotency_key="k"))
        transaction.on_commit(lambda: committed.append(True))

    with pytest.raises(IntegrityError):
        insert_duplicate()
    assert (Operation.objects.count(), committed) == (1, [])
