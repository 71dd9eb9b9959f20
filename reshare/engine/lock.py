"""A lock, so that only one worker of this vertex at a time handles a party's share of one generation."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from threading import Lock

from django.db import connection

from mpc.hashing import TH
from vertex.locks import database_lock
from vertex.postgres.rows import fetch_each

# Threads of one process wait for each other here, so that they hold no database connection while they wait.
_WAITING = tuple(Lock() for _ in range(64))


@contextmanager
def exclusively(identity: bytes, gid: bytes) -> Iterator[None]:
    """Hold the lock for one party and one generation of shares (`gid`).

    The lock is lost if the database connection breaks. So check the connection with a query before you replace the
    acceptor record.
    """
    number = _number(identity, gid)
    mine = _WAITING[number % len(_WAITING)]
    if not mine.acquire(blocking=False):
        connection.close()
        mine.acquire()
    try:
        with database_lock(number):
            yield
    finally:
        mine.release()


@contextmanager
def those_free(shares: Sequence[tuple[bytes, bytes]]) -> Iterator[list[tuple[bytes, bytes]]]:
    """Hold the locks of `exclusively` that are free now. Yield their parties and generations."""
    answers = fetch_each("SELECT pg_try_advisory_lock(%s)", [[_number(*share)] for share in shares])
    held = [share for share, [(is_free,)] in zip(shares, answers, strict=True) if is_free]
    try:
        yield held
    finally:
        fetch_each("SELECT pg_advisory_unlock(%s)", [[_number(*share)] for share in held])


def _number(identity: bytes, gid: bytes) -> int:
    return int.from_bytes(TH("advance", identity, gid)[:8], "big", signed=True)
