"""Sealed segments: files with the oldest events of the log, which are then deleted from the database.

Events are archived because a full disk stops signing, and simply deleting them would hide history.
"""

import os
from collections.abc import Collection
from datetime import datetime, timedelta
from hashlib import file_digest
from pathlib import Path

from django.conf import settings
from django.db import transaction

from audit import chain, log, selectors, siem
from audit.exported import BEGINNING, Checks, Report, verify_files
from audit.files import SEGMENT_HEADER, heads_in, open_parts
from audit.heads import PublicKey
from audit.models import AuditHead, Event, Segment
from audit.services.events import record
from vertex.locks import database_lock

_NEAR = timedelta(days=1)


class NotSent(Exception):
    """The error raised if a segment would contain events that the SIEM has not accepted."""


def seal(*, directory: Path, before: datetime, key: PublicKey, still_read: Collection[str] = ()) -> Segment | None:
    """Move the oldest events into a file: those before the time `before` that a signed head covers.

    Return None if there are none. The events are deleted only after the file was read back and verified. If a
    call was interrupted, repeat it with the same directory.

    `key` verifies the signed heads. `still_read` names actions whose newest event the vertex still reads. If such an
    event is moved, it is recorded again.

    The process must use the database role that owns the tables, because no other role may delete events. Raise Broken
    if the log or a file is damaged, OSError if the file can't be written, and UnreadableInput if it can't be read.
    Raise NotSent if the SIEM lacks one of the events.
    """
    with database_lock(siem.SEAL_LOCK):
        last = selectors.last_segment()
        after = chain.Claim(last.last, bytes(last.hash), last.file) if last is not None else BEGINNING
        name = f"audit-{after.seq + 1:012}"
        found = next(directory.glob(f"{name}-*.jsonl"), None)  # left by a run that ended before it deleted the events
        if found is None:
            if (end := _end_of_segment(after.seq, before)) is None:
                return None
            _check_sent(end)
            found = directory / f"{name}.part"
            _write(found, end)
        # Don't check the passkeys' signatures here, because a forged decision must not prevent the sealing.
        report = verify_files([found], Checks(after=after, passkeys=False))
        changes = log.key_changes()
        Checks(key=key).check_signatures(heads_in(open_parts([found])), changes)
        if not selectors.log_contains(report.seq, report.hash):
            text = f"is in {found}, but not in the database, which was restored. Keep this file in another directory"
            raise chain.Broken(report.seq, text)
        if report.signed != report.seq or changes:
            last_change = changes[-1].seq if changes else 0
            log.verify_next_head(chain.Claim(report.seq, report.hash, str(found)), key, covering=last_change)
        _check_sent(report.seq)
        path = found.replace(directory / f"{name}-{report.seq:012}.jsonl")
        _sync(directory)
        return _delete(path, report, still_read)


def _end_of_segment(after: int, before: datetime) -> int | None:
    """Return the number of the last event to archive, or None.

    A segment that ends at a signed head can be verified alone, so a few old events may stay for that. But part of
    a stored log may have heads that were signed only on request, so there may be none nearby.
    """
    heads = AuditHead.objects.filter(seq__gt=after).order_by("-seq").values_list("seq", flat=True)
    old = Event.objects.filter(seq__lte=heads.first() or 0, time__lt=before).order_by("-seq").values_list("seq", "time")
    if (newest := old.first()) is None:
        return None
    last, time = newest
    signed = heads.filter(seq__lte=last).first()
    is_near = signed is not None and Event.objects.filter(seq=signed + 1, time__gt=time - _NEAR).exists()
    return signed if is_near else last


def _check_sent(last: int) -> None:
    if (sent := siem.sent_until()) is not None and sent < last:
        raise NotSent(f"the segment would end with event {last}, but the SIEM has accepted none after {sent}")


@transaction.atomic
def _delete(path: Path, report: Report, still_read: Collection[str]) -> Segment:
    """Delete the events of a verified file from the database, and record the file's name and hash."""
    newest = [Event.objects.filter(action=action).order_by("-seq").first() for action in still_read]
    with path.open("rb") as file:
        digest = file_digest(file, "sha256").digest()
    first = report.checks.after.seq + 1
    segment = Segment.objects.create(last=report.seq, first=first, hash=report.hash, file=path.name, sha256=digest)
    Event.objects.filter(seq__lte=report.seq).delete()
    AuditHead.objects.filter(seq__lt=report.seq).delete()
    # Record events last, because this locks the log until the commit.
    for event in newest:
        if event is not None and event.seq <= report.seq:
            record(action=event.action, actor=event.actor, subject=event.subject, data=event.data)
    data = {"first": first, "last": report.seq, "hash": report.hash.hex(), "file": path.name, "sha256": digest.hex()}
    record(action="audit.sealed", actor="system", subject=settings.VERTEX_NAME, data=data)
    return segment


def _write(path: Path, last: int) -> None:
    with path.open("w", encoding="ascii") as file:
        file.write(f"{SEGMENT_HEADER}\n")
        file.writelines(f"{line}\n" for line in log.export_until(last))
        file.flush()
        os.fsync(file.fileno())


def _sync(directory: Path) -> None:
    """Make a renamed file's name durable."""
    opened = os.open(directory, os.O_RDONLY)
    try:
        os.fsync(opened)
    finally:
        os.close(opened)
