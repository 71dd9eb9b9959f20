"""The signed head (last event) of the audit log, as the API returns it."""

from typing import Any

from audit.models import AuditHead


def head_data(head: AuditHead) -> dict[str, Any]:
    """Return a signed head as JSON. `signature` covers the bytes of `statement`."""
    return {
        "seq": head.seq,
        "hash": bytes(head.hash).hex(),
        "time": head.time.isoformat(),
        "statement": head.statement,
        "signature": bytes(head.signature).hex(),
    }
