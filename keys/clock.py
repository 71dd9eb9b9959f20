"""The database's clock, which all processes of a vertex share, and the clock of another server.

Don't use the clock of the host for deadlines. If it is wrong, calls end too early or too late.
"""

from datetime import UTC, datetime
from email.utils import parsedate_to_datetime

import httpx2

from keys import queries


def now() -> datetime:
    """Return the database's current time, with its time zone. It advances within a transaction too."""
    return queries.now()


def date_of(answer: httpx2.Response) -> float | None:
    """Return the time (Unix seconds) in an answer's header `Date`, or None if it has no valid one."""
    return http_date(answer.headers.get("date", ""))


def http_date(text: str) -> float | None:
    """Return the time (Unix seconds) that a header's value names, or None if it is no date."""
    try:
        moment = parsedate_to_datetime(text)
    except (ValueError, OverflowError):
        return None
    return moment.replace(tzinfo=moment.tzinfo or UTC).timestamp()
