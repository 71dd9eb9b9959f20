"""Whether operators have approved the configured backup key and directory, and what keeps workers from using them."""

from datetime import datetime
from typing import NamedTuple

import structlog
from django.conf import settings
from django.db.models.functions import Coalesce, Now

from keys.models import BackupApproval
from reshare.ledger import queries

log = structlog.get_logger()
UNAPPROVED = "operators have not approved this VERTEX_BACKUP_PUBLIC_KEY and VERTEX_BACKUP_DIRECTORY"


class BackupFault(NamedTuple):
    """The reason why this vertex's automatic backups are not kept up to date. `since` is None if that is unknown."""

    text: str
    since: datetime | None


def is_configured() -> bool:
    """Return whether this process's settings ask for automatic backups."""
    is_encrypted = settings.VERTEX_BACKUP == "encrypted" and settings.VERTEX_BACKUP_PUBLIC_KEY
    return bool(is_encrypted and settings.VERTEX_BACKUP_DIRECTORY)


def valid_approval() -> BackupApproval | None:
    """Return the approval if it is about this process's settings."""
    if not is_configured():
        return None
    return queries.backup_approval(settings.VERTEX_BACKUP_PUBLIC_KEY, settings.VERTEX_BACKUP_DIRECTORY)


def backup_fault() -> BackupFault | None:
    """Return what is wrong with automatic backups, or None if they work or are off."""
    if not is_configured():
        return None
    if (approval := valid_approval()) is None:
        return BackupFault(UNAPPROVED, None)
    return BackupFault(approval.fault, approval.fault_since) if approval.fault else None


def record_fault(text: str) -> None:
    """Raise the alarm about automatic backups."""
    if BackupApproval.objects.exclude(fault=text).update(fault=text, fault_since=Coalesce("fault_since", Now())):
        log.error("automatic_backups_failed", error=text)


def clear_fault() -> None:
    """End the alarm about automatic backups."""
    BackupApproval.objects.update(fault="", fault_since=None)
