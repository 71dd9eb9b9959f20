"""Tasks of the workers. Every task may run twice."""

from keys.audit_head import head_task
from keys.calls.sealed_secrets import box_renew
from keys.exports.backup import backup_export
from keys.keygen.create import key_create_task
from keys.messages.sending import send_messages_task
from keys.party_lists import party_list_task
from keys.policies.external import question_task
from keys.safeguards.host_changes import check_rules
from keys.safeguards.keystore_watch import watch_keystore
from keys.sessions.tasks import export_task, import_task, keygen_task, next_session_task
from keys.webhooks.sending import send_task

__all__ = [
    "backup_export",
    "box_renew",
    "check_rules",
    "export_task",
    "head_task",
    "import_task",
    "key_create_task",
    "keygen_task",
    "next_session_task",
    "party_list_task",
    "question_task",
    "send_messages_task",
    "send_task",
    "watch_keystore",
]
