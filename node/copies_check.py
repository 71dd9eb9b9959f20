"""The check of the database's daily copies. It reads the report that deploy/backup.sh stores in the database."""

import re
from collections.abc import Iterator
from datetime import datetime, timedelta

OVERDUE = timedelta(days=2)  # as in `backup.sh check`
REPORT = re.compile(r"copy=(?P<copy>\d{8}T\d{6}Z)? attempt=(?P<attempt>ok|failed)")
READ_LOG = "read `docker compose logs backup`"


def newest_copy(report: str) -> datetime | None:
    """Return the time of the newest complete copy, or None if the report names none."""
    found = REPORT.search(report)
    return datetime.fromisoformat(found["copy"]) if found and found["copy"] else None


def is_on_this_host(report: str | None) -> bool:
    """Return whether the copies go to the default volume. Any other place is the operators' own choice."""
    return report is not None and " place=volume" in report


def wrong_copies(report: str | None, now: datetime) -> Iterator[tuple[str, str]]:
    """Yield what is wrong with the copies, and its remedy. `report` is None if other means back up the database."""
    if report is None:
        return
    found = REPORT.search(report)
    if found is None:
        yield (
            "the `backup` service is not reporting its status",
            "run this release's backup.sh: `vertex init update`, then `docker compose up -d --force-recreate backup`",
        )
        return
    copied = newest_copy(report)
    newest = f"the latest backup is from {copied:%Y-%m-%d %H:%M} UTC" if copied else "no backup has completed"
    if found["attempt"] == "failed":
        yield (
            f"the last database backup failed, and {newest}",
            f"{READ_LOG}; a backup needs free space, two of max_wal_senders and one of max_replication_slots",
        )
    elif copied is None:
        yield f"{newest} yet, so a disk failure would lose the database", f"wait for the first backup, or {READ_LOG}"
    elif now - copied > OVERDUE:
        yield f"the daily database backup is overdue: {newest}", f"start the `backup` service, or {READ_LOG}"
