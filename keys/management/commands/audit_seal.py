"""``vertex audit_seal DIRECTORY`` moves old events of the audit log into a file.

Run it with the database user who owns the tables, because no other user can delete events.
"""

import re
from argparse import ArgumentParser, ArgumentTypeError
from datetime import timedelta
from pathlib import Path
from typing import Any

from django.core.management.base import BaseCommand, CommandError
from django.utils import timezone
from vertex_input.values import unquoted

from audit import chain
from audit.exported import UnreadableInput
from audit.heads import PublicKey
from audit.models import AuditHead, Event
from audit.queries import may_delete_events
from audit.services import NotSent, seal
from keys import vertex_identity

MAX_DAYS = 36_500


def _days(text: str) -> int:
    found = re.fullmatch(r"([0-9]{1,5}) *(d|days?)?", unquoted(text).lower())
    if not found or int(found[1]) > MAX_DAYS:
        raise ArgumentTypeError(f"must be a whole number of days from 0 to {MAX_DAYS:,}")
    return int(found[1])


class Command(BaseCommand):
    help = "Move old audit log events into a sealed segment file. Keep these files, because audit_verify needs them."

    def add_arguments(self, parser: ArgumentParser) -> None:
        parser.add_argument("directory", type=Path, help="existing directory for the segment, outside the database")
        parser.add_argument("--keep-days", type=_days, default=90, help="days of events to keep (default: 90)")

    def handle(self, *args: Any, directory: Path, keep_days: int, **options: Any) -> None:
        if not directory.is_dir():
            cause = f"{directory} is not a directory"
            raise CommandError(f"nothing was deleted, because the segment can't be written: {cause}")
        if not may_delete_events():
            raise CommandError("only the owner of the tables can seal events: use the database URL of `migrate`")
        pem = vertex_identity.public_pem()
        if pem is None:
            raise CommandError(
                "no worker has created this vertex's key yet, so there is no signed head: start a worker"
            )
        before = timezone.now() - timedelta(days=keep_days)
        try:
            segment = seal(
                directory=directory,
                before=before,
                key=PublicKey.from_pem(pem.encode()),
                # Keep the newest of these events, because `host_changes.check_settings` reads it from the database.
                still_read=["settings.changed"],
            )
        except chain.Broken as error:
            raise CommandError(f"nothing was deleted, because the audit log failed verification: {error}") from error
        except NotSent as error:
            remedy = "fix the SIEM problem reported by `vertex doctor`, or increase --keep-days"
            raise CommandError(f"nothing was deleted, because {error}: {remedy}") from error
        except UnreadableInput as error:
            raise CommandError(f"nothing was deleted: {error}") from error
        except OSError as error:
            raise CommandError(f"nothing was deleted, because the segment can't be written: {error}") from error
        if segment is None:
            if Event.objects.filter(time__lt=before).exists() and not AuditHead.objects.exists():
                remedy = "start a worker and `listen`, which sign one within a minute, and try again"
                raise CommandError(f"nothing was deleted, because the log has no signed head yet: {remedy}")
            self.stdout.write(f"nothing to seal: no signed head covers an event before {before:%Y-%m-%d %H:%M} UTC")
            return
        self.stdout.write(f"{segment.file}: events {segment.first} to {segment.last}, sha256 {segment.sha256.hex()}")
