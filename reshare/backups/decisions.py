"""The decisions of operators about automatic backups: to begin them, and to delete files that the vertex keeps."""

from collections.abc import Mapping
from functools import partial
from typing import Any

from django.conf import settings
from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet

from audit.models import Decision, Holding
from audit.services import DecisionKind, Question
from keys import clock
from keys.models import BackupApproval, KeyShare
from keys.shares.backup_requests import queue_keys
from reshare.backups.approval import is_configured, valid_approval
from reshare.backups.passes import APPROVAL, SUBJECT, sweep_task
from reshare.backups.selectors import own_files
from reshare.ledger.decisions import HoldingDecision
from reshare.orders.destruction import state_destroyed
from vertex.celery import enqueue_on_commit
from vertex.errors import ApiError


class ApproveBackups(DecisionKind):
    """The decision about the configured backup key and directory. It lasts until one of them changes."""

    name = APPROVAL
    title = "Approve automatic backups"
    meaning = (
        "This vertex will write an encrypted backup of every active share, whatever its policies say, and delete the "
        "old file once the new shares have enough backups. Only the backup key can decrypt the files, so check that "
        "key against your records. Backups from a threshold of holders add up to the whole private key."
    )
    done = "Approved. The backups are being written."

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        if subject != SUBJECT or not is_configured():
            text = (
                "automatic backups need VERTEX_BACKUP=encrypted, VERTEX_BACKUP_PUBLIC_KEY and VERTEX_BACKUP_DIRECTORY"
            )
            raise ApiError("server_share_backup_setting_disabled", text)
        earlier = BackupApproval.objects.select_for_update().first()
        statement: dict[str, Any] = {
            "backup_key": settings.VERTEX_BACKUP_PUBLIC_KEY,
            "directory": settings.VERTEX_BACKUP_DIRECTORY,
        }
        if earlier is not None:
            if not earlier.fault and valid_approval() is not None:
                raise ApiError("already_voted", "this backup key and directory are already approved")
            statement["replaces"] = {"backup_key": earlier.backup_key, "directory": earlier.directory}
        return Question(statement)

    def carry_out(self, decision: Decision) -> None:
        approved = {name: decision.statement[name] for name in ("backup_key", "directory")}
        unused = {"directory_id": "", "fault": "", "fault_since": None}
        BackupApproval.objects.update_or_create(id=1, defaults={"approved_at": clock.now(), **approved, **unused})
        enqueue_on_commit(sweep_task)

    def event_data(self, decision: Decision) -> dict[str, Any]:
        return {name: decision.statement[name] for name in ("backup_key", "directory")}


class DeleteFiles(HoldingDecision):
    """The order to delete files that the vertex would keep, and the statement about those that it can't reach."""

    name = "delete_backup_files"
    title = "Delete the backup"
    meaning = (
        "This vertex keeps an old automatic backup until the new shares have enough backups. With this order it "
        "deletes the files now, and signs that they no longer exist. It can't delete a file that was moved, or that "
        "is in a directory which it no longer uses, so destroy those yourself first."
    )
    done = "Ordered. This vertex will delete the files, and tell its peers."
    condition = (
        "confirm that these files may be deleted, and that no copy of them exists: neither outside the current backup "
        "directory, nor in it from an earlier installation"
    )
    refusal = "this is not an automatic backup of a former share of this vertex, or its deletion is already ordered"

    def candidates(self) -> QuerySet[Holding]:
        files = own_files().filter(stated_at=None)
        if not is_configured():
            return files
        # The vertex would write the file of a current share again, and that of a missing one may be its last copy.
        current = KeyShare.objects.filter(state__in=KeyShare.LIVING, exported_at=None)
        return files.exclude(Exists(current.filter(identity=OuterRef("key_id"), gid=OuterRef("gid"))))

    def condition_for(self, rows: list[Holding]) -> str:
        if settings.VERTEX_BACKUP_DIRECTORY:
            return self.condition
        return (
            "confirm that every one of these files is destroyed, because this vertex no longer has a backup directory"
        )

    def apply(self, rows: list[Holding], decision: Decision) -> None:
        state_destroyed(rows)
        transaction.on_commit(partial(queue_keys, {row.key_id for row in rows}), robust=True)


APPROVE_BACKUPS, DELETE_FILES = ApproveBackups(), DeleteFiles()
