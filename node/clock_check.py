"""The comparison of the clocks of this process, the database, Redis and the relays, for `doctor`."""

import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial

import httpx2

from keys import clock
from keys.sessions import relays
from vertex import liveness
from vertex.outages import is_backend_down
from vertex.outbound import relay_trust

TOLERANCE = 10  # seconds by which two clocks may differ


def _redis_time() -> float:
    seconds, microseconds = liveness.connection().time()
    return float(seconds + microseconds / 1e6)


def _relay_time(url: str) -> float | None:
    address = f"{url}/health/live"
    with suppress(httpx2.HTTPError), httpx2.stream("GET", address, verify=relay_trust(url), timeout=5) as answer:
        return clock.date_of(answer)
    return None


def _clocks() -> dict[str, Callable[[], float | None]]:
    urls = relays.urls()
    names = [f"the relay {relays.name_of(url)}" for url in urls] if len(urls) > 1 else ["the relay"]
    of_relays = {name: partial(_relay_time, url) for name, url in zip(names, urls, strict=True)}
    return {"the database": lambda: clock.now().timestamp(), "Redis": _redis_time, **of_relays}


def read_offsets() -> dict[str, float]:
    """Return the seconds by which each clock is ahead of this process's. Leave out servers that don't answer."""
    offsets = {"this process": 0.0}
    for name, read in _clocks().items():
        try:
            if (moment := read()) is not None:
                offsets[name] = moment - time.time()
        except Exception as error:
            if not is_backend_down(error):
                raise
    return offsets


def has_unread_clocks() -> bool:
    """Return whether `read_offsets` leaves out a server."""
    return not _clocks().keys() <= read_offsets().keys()


def wrong_clocks(offsets: Mapping[str, float]) -> dict[str, str]:
    """Return the clocks that differ from the majority, each with a sentence that states the difference."""
    groups = [[name for name in offsets if abs(offsets[name] - offset) <= TOLERANCE] for offset in offsets.values()]
    agreeing = max(groups, key=len)
    wrong = {}
    for name in offsets:
        if name not in agreeing:
            ahead = offsets[name] - offsets[agreeing[0]]
            direction = "ahead of" if ahead > 0 else "behind"
            wrong[name] = f"the clock of {name} is {abs(ahead):.0f} seconds {direction} that of {', '.join(agreeing)}"
    return wrong
