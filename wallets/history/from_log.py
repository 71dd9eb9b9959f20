"""The catch-up job that lists the payments which have events, but no notes.

Every signature now gets a note, so the job is finished when it first reaches the end of the event log.
"""

from collections.abc import Iterator, Sequence
from datetime import datetime, timedelta

from django.conf import settings

from audit.models import Event
from audit.names import uuids_in
from audit.selectors import chain_head
from keys import catch_up, clock
from keys.catch_up import Job
from keys.chains.table import family_of
from keys.effects import effects_in
from keys.models import KeyShare
from wallets.history.merging import BATCH, locked, merge, merge_notes, records_with
from wallets.history.notes import Note, is_payment, new_note, version_note
from wallets.models import Payment, PaymentCursor

_WINDOW = 20_000  # events that one step searches
_NEAR = 5_000  # events before and after a release among which its request and its end are searched
_ENDS_WITHIN = timedelta(minutes=1)


def is_behind() -> bool:
    """Return whether much of the event log is still to be read."""
    if catch_up.is_finished(Job.PAYMENTS):
        return False
    return chain_head()[0] - (PaymentCursor.objects.values_list("seq", flat=True).first() or 0) > 2 * _WINDOW


def read_log() -> bool:
    """List the payments of the next events that no row has. Return whether more events are left."""
    if catch_up.is_finished(Job.PAYMENTS):
        return False
    head, _ = chain_head()
    if merge_notes():  # the notes of all events up to `head` must come first, because they have more facts
        return True
    with locked() as cursor:
        unread = Event.objects.filter(seq__gt=cursor.seq, seq__lte=head).order_by("seq")
        if (first := unread.values_list("seq", flat=True).first()) is None:
            catch_up.record_finished(Job.PAYMENTS)
            return False
        last = min(head, first + _WINDOW)
        events = list(unread.filter(seq__lte=last, action="sign.released", data__has_key="effects")[:BATCH])
        cursor.seq = events[-1].seq if len(events) == BATCH else last
        has_more = cursor.seq < head
        if notes := _unlisted(events):
            _add_callers_and_ends(notes)
            recently = clock.now() - _ENDS_WITHIN
            if running := [event.seq for event, note in notes if note.outcome != "signed" and event.time > recently]:
                cursor.seq, has_more = running[0] - 1, False
            merge(list(_with_versions(notes, until=cursor.seq)))
        cursor.save()
        if cursor.seq == head:
            catch_up.record_finished(Job.PAYMENTS)
    return has_more


def _unlisted(events: Sequence[Event]) -> list[tuple[Event, Note]]:
    shares = KeyShare.objects.filter(id__in=uuids_in({event.subject for event in events})).only("user", "identity")
    keys = {str(share.id): share for share in shares}
    notes = [
        (event, new_note(key, event.data, "may_be_signed", caller="", sender=event.data.get("sender", "")))
        for event in events
        if (key := keys.get(event.subject)) and is_payment(effects_in(event.data))
    ]
    known = records_with(note.message for _, note in notes)
    signed = {
        mark for mark, rows in known.items() if any(row.is_released and row.outcome != "may_be_signed" for row in rows)
    }
    return [(event, note) for event, note in notes if note.message not in signed]


def _add_callers_and_ends(notes: Sequence[tuple[Event, Note]]) -> None:
    near = Event.objects.filter(
        seq__range=(notes[0][0].seq - _NEAR, notes[-1][0].seq + _NEAR),
        action__in=("sign.requested", "sign.done"),
        data__session__in={event.data["session"] for event, _ in notes},
    )
    found = {(event.action, event.data["session"], event.data.get("digest")): event for event in near}
    for event, note in notes:
        if note.origin and (asked := found.get(("sign.requested", event.data["session"], note.digest))):
            note.origin.caller = asked.actor
            note.signers = [settings.VERTEX_NAME, *asked.data["peers"]] if "peers" in asked.data else []
        if ("sign.done", event.data["session"], note.digest) in found:
            note.outcome = "signed"
            note.transaction_hash = note.digest if family_of(effects_in(event.data)[-1].chain).logs_hash else ""


def _with_versions(notes: Sequence[tuple[Event, Note]], *, until: int) -> Iterator[tuple[datetime, Note]]:
    """Yield the notes up to an event, each with the note about its wallet's payment if that is still stored."""
    start, end, hour = notes[0][0].time, notes[-1][0].time, timedelta(hours=1)
    stored = Payment.objects.filter(
        created_at__lte=end + hour, sender__in={event.data.get("sender") for event, _ in notes}
    )
    stored = stored.exclude(began_at__lt=start - hour)
    versions = {note.message: note for note in map(version_note, stored.iterator()) if note}
    for event, note in notes:
        if event.seq <= until:
            version = versions.get(note.message)
            note.slots = version.slots if version else []
            yield from ((event.time, found_note) for found_note in (note, version) if found_note)
