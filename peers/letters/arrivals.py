"""The way of letters from `listen` to the threads of a worker, through Redis.

Each letterbox has a list of its own, and the threads serve the lists in turns. So a flood delays no other peer.
"""

import math
import time
from collections import Counter
from collections.abc import Callable, Sequence
from contextlib import suppress
from threading import Lock
from typing import Any

import msgspec
import structlog
from django.conf import settings
from django.db import connections

from peers.letters.envelope import MAX_LETTER
from peers.letters.letterboxes import open_letterboxes
from peers.letters.refusals import count_refusal
from vertex import redis_commands
from vertex.list_reader import ListReader
from vertex.liveness import record_if_outage

MAX_WAITING = 100  # letters of one letterbox that wait for a worker
MAX_A_MINUTE = 12_000  # letters of one letterbox; it bounds the ids that Redis must remember
THREADS, THREADS_EACH = 16, 4  # threads of a worker for all letterboxes, and for one
_KEPT = 30  # seconds after which letters that no worker takes are dropped
_MAX_SIGNALS = 16  # of one letterbox. They wake several threads and workers, which then read all its letters
log = structlog.get_logger()


def _signals() -> str:
    return f"{settings.VERTEX_NAME}:letters:arrived"


def _list(letterbox: str) -> str:
    return f"{settings.VERTEX_NAME}:letters:{letterbox}"


class Arrivals:
    """The letters that `listen` receives from one relay."""

    def __init__(self, relay: str) -> None:
        self._relay = relay
        self._minute, self._counts = 0, Counter[str]()
        self._letterboxes: dict[str, str] = {}  # common addresses, by each address at this relay
        self._last = -math.inf

    @property
    def is_active(self) -> bool:
        """True if a peer has written within the last minute."""
        return time.monotonic() - self._last < 60

    def pass_on(self, letters: Sequence[tuple[str, bytes]]) -> None:
        """Queue letters, each with its address, for the workers. Count those that exceed a limit.

        Drop letters for letterboxes that this vertex doesn't have, which only a faulty relay sends.
        """
        if any(address not in self._letterboxes for address, _ in letters):
            self._letterboxes = open_letterboxes(self._relay)
        if (minute := int(time.monotonic() // 60)) != self._minute:
            self._minute, self._counts = minute, Counter()
        refused = Counter[tuple[str, str]]()
        for address, letter in letters:
            if address in self._letterboxes and (reason := self._queue(address, letter)):
                refused[self._letterboxes[address], reason] += 1
        for (letterbox, reason), count in refused.items():
            count_refusal(letterbox, reason, count)

    def _queue(self, address: str, letter: bytes) -> str | None:
        if len(letter) > MAX_LETTER:
            return "too_large"
        self._counts[address] += 1
        if self._counts[address] > MAX_A_MINUTE:
            return "flood"
        # Any relay can fill a letterbox's list. So an address that only this relay knows has a second one.
        letterbox = self._letterboxes[address]
        lists = [letterbox] if address == letterbox else [letterbox, f"{letterbox} {address}"]
        return None if any(self._push(list_name, letter) for list_name in lists) else "flood"

    def _push(self, letterbox: str, letter: bytes) -> bool:
        name, self._last = _list(letterbox), time.monotonic()
        waiting, *_, surplus = redis_commands.send(
            ("RPUSH", name, msgspec.msgpack.encode((self._relay, letter))),
            ("LTRIM", name, 0, MAX_WAITING - 1),
            ("EXPIRE", name, _KEPT),
            ("RPUSH", _signals(), letterbox),
            ("LPOS", _signals(), letterbox, "RANK", _MAX_SIGNALS + 1),
        )
        if surplus is not None:  # all peers share the list of signals, so a flood must not lengthen it
            redis_commands.send(("LREM", _signals(), 1, letterbox))
        return bool(waiting <= MAX_WAITING)


class LetterReader(ListReader):
    """The threads of a worker that read letters. `read` gets a relay's URL, a letterbox and a letter."""

    name, failure = "letters", "letter_queue_failed"

    def __init__(self, read: Callable[[str, str, bytes], None]) -> None:
        self._read, self._lock = read, Lock()
        self._busy = Counter[str]()  # threads, by letterbox
        self._signalled = set[str]()  # letterboxes that got a letter while all their threads were busy
        super().__init__(_signals(), threads=THREADS)

    def receive(self, entry: bytes, answers: list[Any]) -> None:
        self._signal(entry.decode())

    def _signal(self, letterbox: str) -> None:
        with self._lock:
            if self._busy[letterbox] >= THREADS_EACH:
                self._signalled.add(letterbox)
                return
            self._busy[letterbox] += 1
        self._threads.submit(self._turn, letterbox)

    def _turn(self, letterbox: str) -> None:
        """Read one letter. If more are waiting, queue another turn behind those of the other letterboxes."""
        left = 0
        try:
            entry, left = redis_commands.send(("LPOP", _list(letterbox)), ("LLEN", _list(letterbox)))
            if entry is not None:
                relay, letter = msgspec.msgpack.decode(entry)
                self._read(relay, letterbox.partition(" ")[0], letter)
        except Exception as error:
            log.exception("letter_failed")
            record_if_outage(error)
        finally:
            connections.close_all()
        with self._lock:
            self._busy[letterbox] -= 1
            again = left or letterbox in self._signalled
            self._signalled.discard(letterbox)
        if again and not self._ending.is_set():
            with suppress(RuntimeError):  # the pool has just been shut down
                self._signal(letterbox)
                return
        if again:
            self.put_back(letterbox.encode())
