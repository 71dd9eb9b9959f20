"""The failover of a key generation, import or reshare to another relay.

The parties don't agree on a relay, since that would itself need a working one. A party that lacks messages creates its
room at each further relay, as it would after a loss of the room, posts all its messages there, and reads the others'.
It moves to a relay that has new ones.

A party looks there at once after an error, and otherwise after 6 seconds in the protocol or 2 for receipts.

`params["relays"]` lists the relays at which a session has joined its room. A session without it keeps its relay.

A request that names `relay_address` never fails over. The parties need not be peers.
"""

from collections.abc import Iterator, Sequence
from contextlib import suppress

import structlog
from django.db import connection

from keys.models import ProtocolSession
from keys.sessions import relay_health, relays
from keys.sessions.lease import Lease
from keys.sessions.relay_health import Service
from keys.sessions.rooms import restore_room
from relay.client import Exchanged, Message, RelayRefused, RelayUnavailable

log = structlog.get_logger()
State = ProtocolSession.State


def allow(session: ProtocolSession) -> None:
    """Let a session that is not stored yet use all relays of this vertex."""
    session.params["relays"] = [session.relay]


def further_relays(session: ProtocolSession) -> list[str]:
    """Return the other relays that a session may use, except those that have just failed."""
    allowed = relays.urls() if "relays" in session.params else []
    return [url for url in allowed if url != session.relay and not relay_health.is_paused(url, Service.ROOMS)]


def check_relay(session: ProtocolSession) -> None:
    """Raise RelayUnavailable if the session's relay has just failed and another has not. That saves a second wait."""
    if relay_health.is_paused(session.relay, Service.ROOMS) and further_relays(session):
        raise RelayUnavailable(f"no response through relay {session.relay}")


def further_answers(
    session: ProtocolSession, lease: Lease, batches: Sequence[Sequence[Message]]
) -> Iterator[tuple[str, Exchanged]]:
    """Post these messages at each further relay. Yield the URL and the room's messages of each relay that answers."""
    for url in further_relays(session):
        if url not in session.params["relays"]:
            session.params["relays"].append(url)
            lease.update(params=session.params)
        try:
            answer = _post_and_read(session, lease, url, batches)
        except (RelayRefused, RelayUnavailable):
            continue
        yield url, answer


def _post_and_read(session: ProtocolSession, lease: Lease, url: str, batches: Sequence[Sequence[Message]]) -> Exchanged:
    party, cursor, read = bytes(session.share.identity.public).hex(), "", list[Message]()
    lease.renew()
    restore_room(session, url)
    for messages in batches:
        lease.renew()
        connection.close()
        with relay_health.watching(url, Service.ROOMS):
            answer = relays.relay(url).exchange(session.room, party=party, after=cursor, messages=messages)
        read += answer.messages
        cursor = answer.cursor
    return Exchanged(tuple(read), cursor, None)


def move(session: ProtocolSession, lease: Lease, url: str) -> None:
    """Let a session that a worker has begun continue at one of its further relays."""
    lease.update(relay=url, cursor="", posted=[])
    _log_move(session, url)
    session.relay, session.cursor, session.posted = url, "", []


def move_unstarted(session: ProtocolSession, url: str) -> bool:
    """Let a session wait for its room at another relay. Return False if the room has filled meanwhile."""
    params = session.params | {"relays": list(dict.fromkeys([*session.params.get("relays", [session.relay]), url]))}
    waiting = ProtocolSession.objects.filter(id=session.id, state__in=(State.JOINING, State.WAITING), lease_until=None)
    if not waiting.update(relay=url, params=params):
        return False
    _log_move(session, url)
    session.relay, session.params = url, params
    return True


def _log_move(session: ProtocolSession, url: str) -> None:
    log.warning("relay_changed", session=str(session.id), kind=session.kind, left=session.relay, relay=url)


def leave_further_relays(session: ProtocolSession) -> None:
    """Tell the other relays at which this party has joined that it no longer needs the room."""
    for url in further_relays(session):
        if url in session.params["relays"]:
            with suppress(RelayRefused, RelayUnavailable), relay_health.watching(url, Service.ROOMS):
                relays.relay(url).done(session.room, party=bytes(session.share.identity.public).hex())
