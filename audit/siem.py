"""The events that the SIEM has not accepted yet. `node.siem` sends them.

One number describes all that was sent, because events become visible in the order of their numbers: a transaction holds
the log's lock until it has committed. The cursor is in the log's database, so a restore takes both back together.

Processes without the SIEM's settings go by the cursor alone. So only `listen` needs the secrets.
"""

import hashlib
import re
from dataclasses import dataclass

from django.conf import settings

from audit import chain, queries, selectors
from audit.models import Event, SiemCursor

SEAL_LOCK = 0x7365616C  # number of the advisory lock that a process holds while it seals: "seal" in ASCII


@dataclass(frozen=True, slots=True)
class Backlog:
    """The number of unsent events, the age of the oldest one, and the reason why the last post failed, or ""."""

    events: int
    seconds: float
    error: str


def destination() -> str:
    """Return a hash of the SIEM's URL, or "" if there is none. Another user or password leads to the same SIEM."""
    url = re.sub(r"^(\w+://)[^/?]*@", r"\1", settings.VERTEX_SIEM_URL)
    return hashlib.sha256(url.encode()).hexdigest() if url else ""


def unsent(cursor: SiemCursor, *, limit: int) -> list[chain.Entry]:
    """Return the oldest events that the SIEM has not accepted, in order."""
    return [event.entry for event in selectors.events(after=_position(cursor), limit=limit)]


def record_accepted(cursor: SiemCursor, last: chain.Entry) -> None:
    """Advance the cursor to the last event of a batch that the SIEM has accepted."""
    _update(cursor, seq=last.seq, hash=last.hash, error="")


def record_failure(cursor: SiemCursor, error: str) -> None:
    """Store the reason why a post failed, for `doctor`. It must contain no secret."""
    if error != cursor.error:
        _update(cursor, error=error)


def sent_until() -> int | None:
    """Return the number of the last event that the SIEM has accepted, or 0. Return None if there is no SIEM."""
    cursor = _cursor()
    return None if cursor is None else _position(cursor)


def backlog() -> Backlog | None:
    """Return what the SIEM still lacks, or None if there is no SIEM."""
    if (cursor := _cursor()) is None:
        return None
    oldest = Event.objects.filter(seq__gt=_position(cursor)).order_by("seq").values_list("seq", "time").first()
    if oldest is None:
        return Backlog(0, 0.0, cursor.error)
    seq, time = oldest
    return Backlog(selectors.chain_head()[0] - seq + 1, max(0.0, (queries.now() - time).total_seconds()), cursor.error)


def _cursor() -> SiemCursor | None:
    """Return the stored cursor. If this process has a URL that `listen` has not adopted, return one before event 1."""
    cursor, configured = SiemCursor.objects.first(), destination()
    if configured and (cursor is None or cursor.destination != configured):
        return SiemCursor(destination=configured)
    return cursor


def _position(cursor: SiemCursor) -> int:
    """Return the cursor's number. Return 0 if the log was cut or rewritten, because any event may then be new."""
    return cursor.seq if cursor.seq and selectors.log_contains(cursor.seq, bytes(cursor.hash)) else 0


def _update(cursor: SiemCursor, **fields: object) -> None:
    """Change the cursor, unless another `listen` has taken over and changed it since it was read."""
    SiemCursor.objects.filter(destination=cursor.destination, hash=cursor.hash).update(**fields)
