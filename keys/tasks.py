"""Celery tasks. Each may run twice.

A task that a lower layer enqueues directly is defined beside that code, because the layer can't import this module.
Importing it here registers it with the worker.
"""

from uuid import UUID

from celery import shared_task
from django.db import transaction

from keys import vertex_identity
from keys.audit_head import head_data
from keys.calls import operations
from keys.calls.sealed_secrets import box_renew
from keys.exports.backup import backup_export
from keys.keygen.create import key_create
from keys.keygen.receipts import keygen_advance_task
from keys.notifications.messages.sending import send_messages_task
from keys.notifications.webhooks.sending import send_until_done
from keys.party_lists import answer_with_list
from keys.policies.external import question_task
from keys.safeguards.keystore_watch import watch_keystore  # starts with the worker
from keys.sessions.turns import run_protocol


@shared_task(name="protocol.keygen")
def keygen_task(session_id: str) -> None:
    """Run a key generation until it ends or has to wait."""
    run_protocol("keygen", session_id)


@shared_task(name="protocol.import")
def import_task(session_id: str) -> None:
    """Run the import of a key until it ends or has to wait."""
    run_protocol("import", session_id)


@shared_task(name="protocol.export")
def export_task(session_id: str) -> None:
    """Run the export of a key until it ends or has to wait for its room."""
    run_protocol("export", session_id)


@shared_task(name="keys.key_create")
def key_create_task(operation_id: str) -> None:
    """Create the key for a pending call, in a worker."""
    key_create(operation_id=UUID(operation_id))


@shared_task(name="keys.audit_head")
def head_task(operation_id: str) -> None:
    """Answer a call with the signed head of the audit log. Only workers have the key that signs it."""
    head = vertex_identity.sign_audit_head()
    with transaction.atomic():
        operations.finish(operation_id=UUID(operation_id), result=head_data(head))


@shared_task(name="keys.party_list")
def party_list_task(operation_id: str) -> None:
    answer_with_list(UUID(operation_id))


@shared_task(name="keys.webhooks_send")
def send_task() -> None:
    send_until_done()
