"""The signed head (last event) of the audit log: its periodic signing, and its form in the API."""

from datetime import timedelta
from typing import Any

from celery import shared_task
from django.utils import timezone

from audit import selectors
from audit.models import AuditHead
from keys import vertex_identity
from vertex.celery import enqueue

SIGN_EVERY = timedelta(hours=1)


def request_head() -> None:
    """Ask a worker to sign a head if one is due. Only events that a signed head covers can be archived."""
    if _is_due():
        enqueue(sign_head_task, expires=60)  # a sweep asks again


@shared_task(name="keys.sign_audit_head")
def sign_head_task() -> None:
    """Sign the newest event's number and hash, unless another task has just done so."""
    if _is_due():
        vertex_identity.sign_audit_head()


def _is_due() -> bool:
    last = selectors.last_head()
    if last is not None and abs(timezone.now() - last.time) < SIGN_EVERY:
        return False
    return selectors.chain_head()[0] > (last.seq if last is not None else 0)


def head_data(head: AuditHead) -> dict[str, Any]:
    """Return a signed head as JSON. `signature` covers the bytes of `statement`."""
    return {
        "seq": head.seq,
        "hash": bytes(head.hash).hex(),
        "time": head.time.isoformat(),
        "statement": head.statement,
        "signature": bytes(head.signature).hex(),
    }
