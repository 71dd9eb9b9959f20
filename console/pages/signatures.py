"""The last signing calls on a key's page: its payments, its unsigned calls, and its other signatures."""

from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from audit.models import Event
from audit.names import uuids_in
from console.pages.payment_list import PaymentLine, lines_of
from keys.effects import effects_in
from keys.models import KeyShare, ProtocolSession
from keys.sessions.signing_requests import items_of
from wallets.history.notes import is_payment
from wallets.history.selectors import latest_of
from wallets.models import PaymentRecord

_SHOWN = 8


def last_calls(share: KeyShare, events: Sequence[Event]) -> list[PaymentLine]:
    """Return the newest lines of a key. `events` are its latest ones, the newest first."""
    done = [event for event in events if event.action == "sign.done"]
    digests = {event.data.get("digest") for event in done}
    listed = [record for record in latest_of(share, _SHOWN) if record.is_payment or record.digest not in digests]
    rows = [*listed, *_other_signatures(share, done[:_SHOWN], events)]
    return lines_of(sorted(rows, key=lambda row: row.time, reverse=True)[:_SHOWN])


def _other_signatures(share: KeyShare, done: Sequence[Event], events: Sequence[Event]) -> Iterator[PaymentRecord]:
    """Yield a row that is not stored for each signature that is no payment."""
    ids = uuids_in([event.data.get("session", "") for event in done])
    sessions = ProtocolSession.objects.filter(pk__in=ids).only("params", "peer")
    callers = {
        str(signing.pk): f"peer:{signing.peer}" if signing.peer else f"user:{share.user_id}" for signing in sessions
    }
    requests: dict[tuple[str, str | None], Mapping[str, Any]]
    requests = {(str(signing.pk), item.get("digest")): item for signing in sessions for item in items_of(signing)}
    requests |= {
        (event.data.get("session", ""), event.data.get("digest")): event.data
        for event in events
        if "effects" in event.data
    }
    for event in done:
        session, digest = event.data.get("session", ""), event.data.get("digest", "")
        request = requests.get((session, digest), {})
        if not is_payment(effects := effects_in(request)):
            yield PaymentRecord(
                time=event.time,
                user_id=share.user_id,
                key_id=share.identity_id,
                share_id=share.id,
                caller=callers.get(session, ""),
                sender=request.get("sender", ""),
                digest=digest,
                effects=[effect.to_json() for effect in effects],
                outcome="signed",
            )
