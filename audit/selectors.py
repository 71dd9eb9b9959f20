"""Queries of the event log, its signed heads and the deletion table."""

from collections.abc import Callable, Collection

from django.db.models import Q, QuerySet

from audit import chain, queries
from audit.models import AuditHead, Deletion, Event, Segment
from audit.searching import bytes_of, cleaned, spellings

AttemptSearch = Callable[[bytes], list[int]]
_ATTEMPT_SEARCH: list[AttemptSearch] = []  # the one that `register_attempt_search` has got


def chain_head() -> tuple[int, bytes]:
    """Return the last event's number and hash (32 bytes). For an empty log these are 0 and `chain.EMPTY`."""
    return queries.last_event() or queries.last_sealed_event() or (0, chain.EMPTY)


def last_segment() -> Segment | None:
    """Return the newest sealed segment. The database has all events after it."""
    return Segment.objects.order_by("-last").first()


def log_contains(seq: int, digest: bytes) -> bool:
    """Return whether the log contains event `seq` with this hash (32 bytes).

    Old events were moved to files (segments). Of these, only the hash of each segment's last event can be compared.
    """
    if queries.has_event(seq, digest):
        return True
    segment = Segment.objects.filter(last__gte=seq).order_by("last").first()
    if segment is None or (segment.last == seq and bytes(segment.hash) != digest):
        return False
    # Somebody could have changed the rows of segments, because the hash chain doesn't cover them. So check that the
    # first event after the newest segment contains the hash in that segment's row.
    newest = Segment.objects.latest("last")
    return Event.objects.filter(seq=newest.last + 1, previous=newest.hash).exists()


def last_head() -> AuditHead | None:
    """Return the newest signed head."""
    return AuditHead.objects.order_by("-pk").first()


def current_head() -> AuditHead | None:
    """Return the newest signed head if it covers the last event. Return None if a new head must be signed."""
    head = last_head()
    return head if head is not None and (head.seq, bytes(head.hash)) == chain_head() else None


def register_attempt_search(search: AttemptSearch) -> None:
    """Set the function that returns the numbers of a reshare attempt's events. `node.apps` calls this."""
    _ATTEMPT_SEARCH[:] = [search]


def of_attempt(text: str) -> Q:
    """Return the condition for the events of the reshare attempt whose id (`rid`) is `text`. Other text finds none."""
    rid = bytes_of(text)
    return Q(seq__in=_ATTEMPT_SEARCH[0](rid) if rid is not None and len(rid) == 32 else [])


def events(*, after: int = 0, limit: int = 100, action: str = "", subject: str = "", rid: str = "") -> list[Event]:
    """Return at most `limit` events whose `seq` is above `after`, in order.

    `action` and `subject` may be spelled as people paste them. Each spelling has its own query, which can use an index.
    A `subject` that is a `rid` finds all events of that attempt.
    """
    found = Event.objects.filter(seq__gt=after).order_by("seq")
    if action:
        found = found.filter(action=cleaned(action).lower())
    if rid:
        found = found.filter(of_attempt(rid))
    conditions = [*(Q(subject=spelling) for spelling in spellings(subject)), of_attempt(subject)] if subject else [Q()]
    by_number = {event.seq: event for condition in conditions for event in found.filter(condition)[:limit]}
    return [by_number[seq] for seq in sorted(by_number)[:limit]]


def last_events(*, subjects: Collection[str], limit: int) -> list[Event]:
    """Return at most `limit` events about these subjects, the newest first."""
    return queries.last_events(list(subjects), limit)


def deletions(*, attempt: str) -> QuerySet[Deletion]:
    """Return the deletions of old shares in a reshare attempt (`attempt`: its id in hex), that of this vertex first."""
    return Deletion.objects.filter(attempt=attempt).order_by("-own", "keygen_id")
