"""A lock, so that only one worker of this vertex at a time handles a party's share of one generation."""

from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager
from itertools import compress

from mpc.hashing import TH
from vertex.locks import database_lock, free_database_locks


def exclusively(identity: bytes, gid: bytes) -> AbstractContextManager[None]:
    """Hold the lock for one party and one generation of shares (`gid`).

    The lock is lost if the database connection breaks. So call `check_locks_held` before you replace the acceptor
    record.
    """
    return database_lock(_number(identity, gid))


@contextmanager
def those_free(shares: Sequence[tuple[bytes, bytes]]) -> Iterator[list[tuple[bytes, bytes]]]:
    """Hold the locks of `exclusively` that are free now. Yield their parties and generations."""
    with free_database_locks([_number(*share) for share in shares]) as held:
        yield list(compress(shares, held))


def _number(identity: bytes, gid: bytes) -> int:
    return int.from_bytes(TH("advance", identity, gid)[:8], "big", signed=True)
