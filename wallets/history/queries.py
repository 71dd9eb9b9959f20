"""The SQL of the list of payments that runs for each signature."""

from typing import Any
from uuid import UUID

from vertex.postgres.rows import execute, insert, new
from wallets.models import PaymentNote, PaymentTerm


def append_note(data: dict[str, Any]) -> None:
    """Store a note. This locks no other row."""
    insert(new(PaymentNote, data=data))


def replace_terms(record_ids: list[UUID]) -> None:
    """Give stored rows one `PaymentTerm` for each of their `terms`."""
    PaymentTerm.objects.filter(record__in=record_ids).delete()
    query = """
        INSERT INTO wallets_paymentterm (record_id, text, time)
        SELECT id, jsonb_array_elements_text(terms), time FROM wallets_paymentrecord WHERE id = ANY(%s::uuid[])
    """
    execute(query, [record_ids])
