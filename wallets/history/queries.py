"""The SQL of the list of payments that runs in a signature's transaction."""

from typing import Any

from vertex.postgres.rows import insert, new
from wallets.models import PaymentNote


def append_note(data: dict[str, Any]) -> None:
    """Store a note. This locks no other row."""
    insert(new(PaymentNote, data=data))
