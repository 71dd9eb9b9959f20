"""The SQL of webhooks."""

from datetime import datetime

from vertex.postgres.rows import execute


def has_due_delivery(now: datetime) -> bool:
    """Return whether the time for the next attempt of a pending message has come."""
    return bool(execute("SELECT FROM keys_webhookdelivery WHERE state = 'pending' AND next_at <= %s LIMIT 1", [now]))
