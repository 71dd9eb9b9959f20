"""The notifications that `listen` receives from the relays. They wake sessions, or bring peers' letters."""

import time
from collections.abc import Sequence
from functools import partial
from threading import Event

import structlog
from django.conf import settings

from keys.models import ProtocolSession
from keys.sessions import services as sessions
from keys.sessions.relays import relay, urls
from node.safely import call_safely
from peers.letters.arrivals import Arrivals
from peers.letters.letterboxes import open_letterboxes, register
from relay.client import News, RelayRefused, RelayUnavailable

log = structlog.get_logger()
INBOX_WAIT = 10_000  # milliseconds that the relay may wait for news before it answers
RETRY_IN = 1.0  # seconds until the next call to a relay that did not answer
# Seconds to wait after an answer, so that the next one has all news of that time. The second is for many busy rooms.
PAUSE, BUSY_PAUSE = 0.05, 0.25


def relay_urls() -> list[str]:
    """Return the URLs of all relays that this vertex may use, or that open sessions use."""
    used = ProtocolSession.objects.filter(finished_at=None).values_list("relay", flat=True).distinct()
    return sorted({*urls(), *used})


def keep_letterboxes(url: str, stop: Event) -> None:
    """Register this vertex's letterboxes at a relay until `stop` is set, because the relay may lose them."""
    registered, logged = True, ""
    while not stop.is_set():
        letterboxes = call_safely(partial(open_letterboxes, url))
        if letterboxes or (registered and letterboxes is not None):
            error = call_safely(partial(register, url, letterboxes))
            registered = bool(letterboxes)
            if letterboxes and isinstance(error, RelayRefused) and str(error) != logged:
                logged = str(error)
                log.warning("letterboxes_refused", relay=url, error=logged)
        stop.wait(settings.VERTEX_SWEEP)


def follow_relay(url: str, address: str, stop: Event) -> None:
    """Poll an inbox of this vertex at one relay until `stop` is set.

    A lost notification does no harm, because a periodic job finds the same work later.
    """
    client, cursor, refused = relay(url), "", ""
    arrivals = Arrivals(url)
    while not stop.is_set():
        try:
            answer = client.inbox(address, after=cursor, wait=INBOX_WAIT)
        except RelayUnavailable:  # the relay client logs this error itself
            time.sleep(RETRY_IN)
            continue
        except RelayRefused as refusal:
            if str(refusal) != refused:  # log a refusal once, not at each retry
                refused = str(refusal)
                log.warning("relay_refused", relay=url, error=refused)
            time.sleep(RETRY_IN)
            continue
        except Exception:
            log.exception("relay_not_heard", relay=url)
            time.sleep(RETRY_IN)
            continue
        if letters := [(item.letterbox, item.letter) for item in answer.news if item.event == "letter"]:
            call_safely(partial(arrivals.pass_on, letters))
        handle_news(url, answer.news)
        cursor = answer.cursor
        time.sleep(_pause(answer.news, expects_letters=arrivals.is_active))


def _pause(news: Sequence[News], *, expects_letters: bool) -> float:
    """Return the seconds to wait after an answer. While letters come, a signature would wait for each pause."""
    busy_rooms = len({item.room for item in news if item.event == "message"})
    if expects_letters:
        return PAUSE if busy_rooms > 1 else 0.0
    return BUSY_PAUSE if busy_rooms > 1 else PAUSE


def handle_news(url: str, news: Sequence[News]) -> None:
    """Handle notifications from a relay: a room is full, was refused, or has new messages."""
    for item in news:
        if item.event == "full":
            call_safely(partial(sessions.room_full, url=url, room=item.room, filled=item.filled, size=item.room_size))
        elif item.event == "refused":
            err_type = item.err_type or "unknown"
            call_safely(
                partial(sessions.room_refused, url=url, room=item.room, err_type=err_type, party=item.refused_by)
            )
    if rooms := {item.room for item in news if item.event == "message"}:
        call_safely(partial(sessions.room_messages, rooms=rooms))
