"""Export and check of the event log in the database. `audit.exported` checks an exported file in the same way."""

from collections.abc import Iterator, Sequence
from itertools import chain as joined
from pathlib import Path

from django.db import DataError

from audit import chain, selectors
from audit.exported import Checks, Report
from audit.files import heads_in, open_parts
from audit.findings import Findings
from audit.heads import RENEWED, Head, KeyChange, PublicKey
from audit.models import AuditHead, Event

_CHUNK = 1000


def export() -> Iterator[str]:
    """Yield the lines of the exported log, without newlines: the events in order, then the newest signed head."""
    head = selectors.last_head()
    for event in Event.objects.order_by("seq").iterator(chunk_size=_CHUNK):
        yield event.entry.to_line()
    if head is not None:
        yield _head(head).to_line()


def export_until(last: int) -> Iterator[str]:
    """Yield the events up to number `last`, then all signed heads that name one of them, as lines without newlines."""
    for event in Event.objects.filter(seq__lte=last).order_by("seq").iterator(chunk_size=_CHUNK):
        yield event.entry.to_line()
    for head in AuditHead.objects.filter(seq__lte=last).order_by("pk"):
        yield _head(head).to_line()


def verify_table(checks: Checks, segments: Sequence[Path] = ()) -> Report:
    """Check all events and signed heads: first those in `segments`, the files of sealed segments, then the database.

    Raise Broken for the first bad event, or UnreadableInput if a file can't be read.
    """
    parts = open_parts(segments)
    # Read the signed heads before the events. Otherwise a head signed meanwhile could name an event that was not read.
    rows = list(AuditHead.objects.order_by("pk"))
    heads, bad = list(heads_in(parts)), None
    for row in rows:
        try:
            heads.append(_head(row))
        except chain.Broken as broken:
            bad = bad or broken
    with Findings() as findings, checks.reading(parts, heads) as sealed:
        report = checks.verify(joined(sealed, _entries()), heads, findings)
        if bad is not None:
            raise bad
        checks.check_signatures(heads, checks.covered_changes(heads, findings.key_changes))
    return report


def key_changes() -> list[KeyChange]:
    """Return the renewals of the vertex's key that are not archived, in order."""
    return [KeyChange.stated_in(event.entry) for event in Event.objects.filter(action=RENEWED).order_by("seq")]


def verify_next_head(after: chain.Claim, key: PublicKey, *, covering: int = 0) -> None:
    """Raise Broken unless the events in the database lead from `after` to a head that `key` has signed.

    That head also covers the event with the number `covering`.
    """
    row = AuditHead.objects.filter(seq__gte=max(after.seq, covering)).order_by("seq").first()
    if row is None:
        raise chain.Broken(after.seq, "no signed head covers it")
    head = _head(row)
    head.check([key])
    between = Event.objects.filter(seq__gt=after.seq, seq__lte=head.seq).order_by("seq").iterator(chunk_size=_CHUNK)
    chain.verify((event.entry for event in between), [head.claim], after=(after.seq, after.hash))


def _entries() -> Iterator[chain.Entry]:
    """Yield all events in order. Raise Broken for a row that can't be read.

    The table's owner could drop the primary key and insert a second row with the same `seq`. To find such a row,
    each query starts again at the last `seq` of the query before.
    """
    rows = Event.objects.order_by("seq")
    last: int | None = None
    while True:
        found = rows if last is None else rows.filter(seq__gte=last)
        try:
            chunk = list(found[:_CHUNK])
        except (DataError, ValueError, RecursionError):
            seqs = list(found.values_list("seq", flat=True)[:_CHUNK])
            yield from _one_by_one(seqs[1:] if seqs[0] == last else seqs)
            return
        yield from (event.entry for event in (chunk[1:] if chunk and chunk[0].seq == last else chunk))
        if len(chunk) < _CHUNK:
            return
        last = chunk[-1].seq


def _one_by_one(seqs: list[int]) -> Iterator[chain.Entry]:
    for seq in seqs:
        try:
            found = list(Event.objects.filter(seq=seq))
        except (DataError, ValueError, RecursionError) as error:
            raise chain.Broken(seq, "was changed: its row can't be read") from error
        yield from (event.entry for event in found)


def _head(row: AuditHead) -> Head:
    try:
        head = Head.parse(row.statement, bytes(row.signature))
    except ValueError as error:
        raise chain.Broken(row.seq, f"its signed head was changed: {error}") from error
    if (row.seq, bytes(row.hash)) != (head.seq, head.hash):
        raise chain.Broken(row.seq, "its signed head was changed: seq or hash is wrong")
    return head
