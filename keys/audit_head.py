"""The call that returns the signed head (last event) of the audit log.

A worker signs the head, because only workers have the signing key.
"""

from typing import Any
from uuid import UUID

from celery import shared_task
from django.db import transaction

from audit.models import AuditHead
from keys import vertex_identity
from keys.calls import operations


@shared_task(name="keys.audit_head")
def head_task(operation_id: str) -> None:
    """Answer a call with the signed head of the audit log. Sign the log's last event if it isn't signed yet."""
    head = vertex_identity.sign_audit_head()
    with transaction.atomic():
        operations.finish(operation_id=UUID(operation_id), result=head_data(head))


def head_data(head: AuditHead) -> dict[str, Any]:
    """Return a signed head as JSON. `signature` covers the bytes of `statement`."""
    return {
        "seq": head.seq,
        "hash": bytes(head.hash).hex(),
        "time": head.time.isoformat(),
        "statement": head.statement,
        "signature": bytes(head.signature).hex(),
    }
