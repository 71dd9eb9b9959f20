"""Visits: the HTTP requests that ask for payments, and the proof that their clients still wait.

An equal request is a second payment only if the first one's client still waits. That client may be connected to another
process, which may be dead. So each process beats: it checks its visits' connections, and then stores the number of that
beat for each open one in Redis. A visit without a number is gone. If Redis loses a number, two payments may be taken
for one. The caller that has lost its payment gets an error, unless its answer was ready. One is never taken for two.
"""

import threading
import time
from collections.abc import Collection
from typing import Literal
from uuid import UUID, uuid4

import redis
import structlog
from django.conf import settings

from vertex import redis_commands
from vertex.link import Link, LinkState

log = structlog.get_logger(__name__)
BEAT = 0.1  # seconds between two beats
LIFE_MS = 3_000  # the time after its last beat for which a visit is not yet gone
Presence = Literal["gone", "waiting", "unknown"]


def _name(visit_id: UUID) -> str:
    return f"{settings.VERTEX_NAME}:visit:{visit_id}"


class _Beats:
    """The visits of this process, and the thread that beats while there are any."""

    def __init__(self) -> None:
        self._links: dict[UUID, Link] = {}
        self._number = 0
        self._lock = threading.Lock()
        self._is_running = False

    def add(self, visit_id: UUID, link: Link) -> None:
        redis_commands.send(("SET", _name(visit_id), self._number, "PX", LIFE_MS))
        with self._lock:
            self._links[visit_id] = link
            if not self._is_running:
                threading.Thread(target=self._run, name="beats", daemon=True).start()
                self._is_running = True

    def remove(self, visit_id: UUID) -> None:
        with self._lock:
            self._links.pop(visit_id, None)

    def _run(self) -> None:
        while True:
            time.sleep(BEAT)
            with self._lock:
                if not (links := dict(self._links)):
                    self._is_running = False
                    return
            try:
                self._beat(links)
            except Exception as error:
                log.warning("beat_failed", error=type(error).__name__)

    def _beat(self, links: dict[UUID, Link]) -> None:
        self._number += 1
        next(iter(links.values())).catch_up()  # all links of a process have the same event loop
        commands = {
            LinkState.OPEN: ("SET", self._number, "PX", LIFE_MS),
            LinkState.GONE: ("DEL",),
            LinkState.ANSWERED: ("PEXPIRE", LIFE_MS),  # others must wait until its payments are closed
        }
        chosen = ((commands[link.state], _name(visit_id)) for visit_id, link in links.items())
        redis_commands.send(*((verb, name, *rest) for (verb, *rest), name in chosen))


_beats = _Beats()


class Visit:
    """One HTTP request. Other requests can see it from `begin` until `end`."""

    def __init__(self, link: Link) -> None:
        self.id, self.link, self.has_begun = uuid4(), link, False
        self._first_seen: dict[UUID, int] = {}

    def begin(self) -> None:
        """Begin to beat, unless that has happened. Call this before a row names this visit."""
        if not self.has_begun:
            self.link.catch_up()  # from now on the connection is watched
            _beats.add(self.id, self.link)
            self.has_begun = True

    def end(self) -> None:
        """Stop beating."""
        _beats.remove(self.id)
        try:
            redis_commands.send(("DEL", _name(self.id)))
        except redis.RedisError:
            log.warning("visit_not_ended")  # its number expires

    def forget_proofs(self) -> None:
        """Let `presence_of` accept only proofs that a client was waiting after this call."""
        self._first_seen.clear()

    def presence_of(self, others: Collection[UUID]) -> dict[UUID, Presence]:
        """Return for each visit whether its client has gone, or was still waiting after this visit had begun."""
        numbers = redis_commands.send(("MGET", *map(_name, others)))[0] if others else []
        return {other: self._presence(other, number) for other, number in zip(others, numbers, strict=True)}

    def _presence(self, other: UUID, number: bytes | None) -> Presence:
        if number is None:
            return "gone"
        # The next beat may have checked the connection already, so only the one after it proves anything.
        return "waiting" if int(number) >= self._first_seen.setdefault(other, int(number)) + 2 else "unknown"
