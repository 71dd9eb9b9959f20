"""The thread of `listen` that posts the event log to a SIEM: in order, as lines of JSON, and each event at least once.

It polls the log, so that transactions which record events do nothing for the SIEM, and never wait for it.
"""

import asyncio
from collections.abc import Iterable
from threading import Event

import httpx2
import structlog
from django.conf import settings
from django.db import connection

from audit import chain, siem
from audit.services import adopt_siem
from node.safely import call_safely
from vertex import certificate_faults, outbound
from vertex.scheduling import exponential_backoff

log = structlog.get_logger()
BATCH_EVENTS = 500
BATCH_BYTES = 500_000  # half of what nginx accepts by default
TIMEOUT = 20.0  # seconds for one post
POLL = 0.5  # seconds between two looks for new events
CATCH_UP = 0.05  # seconds between the batches of a backlog, in which the threads that wake sessions run alone
LONGEST_PAUSE = 30.0  # seconds; the pause doubles with each failure


class NotAccepted(Exception):
    """A post that the SIEM has not accepted. The message has no part of the URL, the headers or the answer's body."""

    def __init__(self, reason: str, status: int | None = None) -> None:
        super().__init__(reason)
        self.status = status


def feed_siem(stop: Event) -> None:
    """Send events until `stop` is set. Without a SIEM, delete the cursor of an earlier one and return."""
    sender = Sender()
    while not stop.is_set():
        pause = sender.step()
        if not settings.VERTEX_SIEM_URL and not sender.failures:
            return
        stop.wait(pause)


class Sender:
    """The sender of batches. It stores its position in the database, and keeps only its pace in memory."""

    def __init__(self) -> None:
        self.failures = 0  # in a row
        self._most_bytes = BATCH_BYTES

    def step(self) -> float:
        """Send the next batch if there is one. Return the seconds until the next step. Errors are only logged."""
        pause = call_safely(self._send_batch)
        if isinstance(pause, float):
            self.failures = 0
            return pause
        self.failures += 1
        return exponential_backoff(self.failures, POLL, LONGEST_PAUSE)

    def _send_batch(self) -> float | None:
        """Return the seconds until the next batch, or None if the SIEM has not accepted this one."""
        cursor = adopt_siem()
        if cursor is None or not (entries := siem.unsent(cursor, limit=BATCH_EVENTS)):
            return POLL
        connection.close()  # hold no database connection while waiting for the SIEM
        lines = _lines(entries, self._most_bytes)
        body = b"".join(lines)
        try:
            outbound.run(_post(body))
        except NotAccepted as error:
            if error.status == httpx2.codes.CONTENT_TOO_LARGE and len(lines) > 1:
                self._most_bytes = len(body) // 2
                return CATCH_UP
            log.warning("siem_failed", error=str(error), seq=entries[0].seq, failures=self.failures + 1)
            siem.record_failure(cursor, str(error))
            return None
        siem.record_accepted(cursor, entries[len(lines) - 1])
        if cursor.error:
            log.info("siem_recovered", seq=entries[0].seq)
        return CATCH_UP if len(lines) < len(entries) or len(entries) == BATCH_EVENTS else POLL


def _lines(entries: Iterable[chain.Entry], most_bytes: int) -> list[bytes]:
    """Return the lines of the first events that fit into `most_bytes`, but at least one.

    A line is that of an export, with the vertex's name as its last field.
    """
    ending = f',"vertex":{chain.canonical(settings.VERTEX_NAME)}}}\n'
    lines: list[bytes] = []
    for entry in entries:
        line = (entry.to_line().removesuffix("}") + ending).encode()
        most_bytes -= len(line)
        if lines and most_bytes < 0:
            break
        lines.append(line)
    return lines


async def _post(body: bytes) -> None:
    """Post a batch. Raise NotAccepted unless the answer's status is 2xx."""
    headers = {"content-type": "application/x-ndjson", "user-agent": "vertex-siem", **settings.VERTEX_SIEM_HEADER}
    try:
        async with (
            asyncio.timeout(TIMEOUT),
            outbound.client(timeout=None) as client,
            client.stream("POST", settings.VERTEX_SIEM_URL, content=body, headers=headers) as response,
        ):
            status = response.status_code  # don't read the body, which may be endless
    except TimeoutError:
        raise NotAccepted(f"it did not respond within {TIMEOUT:.0f} s") from None
    except (httpx2.HTTPError, OSError, ValueError) as error:
        problem = certificate_faults.problem_in(error)
        raise NotAccepted(f"its {problem}" if problem else f"the connection failed ({type(error).__name__})") from None
    if not httpx2.codes.is_success(status):
        raise NotAccepted(f"it responded with status {status}", status)
