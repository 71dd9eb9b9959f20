"""The export of a single share as a backup.

A backup contains everything that another vertex needs to use the share, except the state for oblivious transfers. With
this state, a restored backup would let a banned party continue its attack (cryptography.md, section 9).
"""

from uuid import UUID

from celery import shared_task
from django.conf import settings
from django.db import transaction
from django.utils import timezone

from audit import services as audit
from keys.calls import answers, operations, worker_calls
from keys.calls.caller import check_caller
from keys.exports.backup_decision import ShareBackup, check_download, may_download
from keys.models import ApiUser, KeyShare, Operation, ShareExport
from keys.policies.check import Permit, ask_rule_servers, denials_recorded, policy_check, use_permits
from keys.safeguards.stopping import check_running
from keys.selectors import share_of_user
from keys.sessions.worker import EXPECTED, api_error
from keys.shares import bans
from keys.shares.copies import declare_copy
from keys.shares.identities import identity_open
from keys.shares.permissions import require
from keys.shares.storage import share_open
from mpc.sealing import SealError, seal
from mpc.shares import UncheckedShare
from mpc.wire import decode, encode
from vertex.errors import ApiError
from vertex.kits.backup_container import BACKUP, FORMAT, Container, Content
from vertex.kits.backup_container import parse_content as parse_content

DOWNLOAD = "share.backup"  # the action of the operation in which an operator gets a backup


def backup_mode() -> str:
    """Return how this vertex makes backups, `encrypted` or `plaintext`.

    Raise ApiError `server_share_backup_setting_disabled` if backups are off.
    """
    if settings.VERTEX_BACKUP not in ("encrypted", "plaintext"):  # any other value turns backups off
        raise ApiError(
            "server_share_backup_setting_disabled",
            "backups are disabled; an operator can enable them with VERTEX_BACKUP",
        )
    return str(settings.VERTEX_BACKUP)


def backup_request(*, user: ApiUser, operation: Operation, key_id: UUID, scheme: str, answer_to: bytes) -> None:
    """Check that a share may be backed up, then have a worker make the backup.

    Raise ApiError if the share may not be backed up. Don't call this in a transaction, because it waits for rule
    servers.
    """
    share = share_of_user(user=user, key_id=key_id, scheme=scheme)
    require(share, "backup")
    backup_mode()
    _start(operation, share, answer_to, api_key=operation.token)


def propose_backup(*, share: KeyShare, answer: audit.OperatorAnswer) -> None:
    """Propose a backup, unless this operator has an approval. Raise ApiError if another operator must approve it."""
    if may_download(share, answer.actor):
        return
    decision = audit.decide(kind=ShareBackup.name, subject=str(share.id), answer=answer)
    if decision.decided_by is None:
        text = f"another operator must approve decision {decision.id} in the console: retry this request afterwards"
        raise ApiError("policy_validation_failed", text, decision_id=decision.id)


def download_request(*, operation: Operation, share: KeyShare, answer_to: bytes) -> None:
    """Do what `backup_request` does, for an operator who has agreed to the decision `ShareBackup`."""
    if not may_download(share, operation.caller):
        text = (
            "your approval is missing, already used or expired, or the details have changed: propose the backup again"
        )
        raise ApiError("policy_validation_failed", text)
    _start(operation, share, answer_to, asker=operation.caller)


def _start(operation: Operation, share: KeyShare, answer_to: bytes, *, api_key: str = "", asker: str = "") -> None:
    permit = ask_rule_servers(
        policy_check(
            share=share, action="backup", fields={"key_id": share.id}, operators=True, api_key=api_key, asker=asker
        )
    )
    arguments = {"key_id": str(share.id), "answer_to": answer_to.hex(), "permit": permit.to_data()}
    worker_calls.send_to_worker(operation, task=backup_export, arguments=arguments)


@shared_task(name="keys.backup_export")
def backup_export(operation_id: str) -> None:
    """Make the backup of a share in a worker, and store it as the call's answer.

    Only the view that waits for the answer can decrypt it. The export is recorded in the transaction that stores the
    answer.
    """
    operation = worker_calls.find_pending(operation_id)
    if operation is None:
        return
    try:
        with denials_recorded(), transaction.atomic():
            if not worker_calls.lock_pending(operation.id):
                return
            shares = KeyShare.objects.select_for_update(of=("self",), no_key=True).select_related("identity")
            share = shares.get(id=UUID(operation.arguments["key_id"]))
            require(share, "backup")
            mode = backup_mode()
            check_caller(operation)
            with audit.recorded_last():
                for call, decision in use_permits([Permit.from_data(share, operation.arguments["permit"])]):
                    if call.is_operators_backup:
                        check_download(decision, share, operation.caller)
                secret = {"key_share": backup_of(share, mode).text()}
                check_running()  # the journal would keep the declaration of a backup that is refused below
                declare_copy(share, "backup")
            ShareExport.objects.create(share=share, caller=operation.caller, kind=f"backup, {mode}")
            public = bytes.fromhex(operation.arguments["answer_to"])
            result = answers.seal_answer(operation.id, secret, public=public)
            operations.finish(operation_id=operation.id, result={**result, "export_type": mode})
            data = {"export_type": mode}
            audit.record(action="share.exported", actor=operation.caller, subject=str(share.id), data=data)
            check_running()
    except EXPECTED as error:
        with transaction.atomic():
            operations.finish(operation_id=operation.id, error=api_error(error))


def backup_of(share: KeyShare, mode: str) -> Container:
    """Return a share's backup. The caller must declare it before it leaves this process."""
    content = encode(
        Content(
            identity=identity_open(share.identity).reveal(),
            generation=share.generation,
            made_at=int(timezone.now().timestamp()),
            banned=bans.banned_parties(share),
            share=decode(UncheckedShare, share_open(share).encode()),
        )
    )
    if mode == "plaintext":
        return Container(format=FORMAT, kind="plaintext", body=content)
    return Container(format=FORMAT, kind="encrypted", body=seal_to_backup_key(content, BACKUP))


def seal_to_backup_key(content: bytes, purpose: str) -> bytes:
    """Encrypt to `VERTEX_BACKUP_PUBLIC_KEY`. Raise ApiError if that is not a valid key."""
    try:
        return seal(bytes.fromhex(settings.VERTEX_BACKUP_PUBLIC_KEY), content, purpose)
    except (ValueError, SealError) as error:
        text = "VERTEX_BACKUP_PUBLIC_KEY is not a valid key, so this vertex can't create backups"
        raise ApiError("server_share_backup_setting_disabled", text) from error
