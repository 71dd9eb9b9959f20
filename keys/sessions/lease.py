"""Leases, which ensure that only one worker at a time works on a session.

Each new lease of a session has a higher number (`fence`). A worker with an older lease can't update the session any
more.

Sessions are claimed in the order in which the relay filled their rooms. If each vertex chose its own order, two could
wait for each other until both timed out. A signature's claim isn't flushed to disk: after a crash two workers may hold
it, but only one can record a `sid`.
"""

import time
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.conf import settings

from keys.models import ProtocolSession
from keys.sessions import queries
from keys.sessions.move_batches import execute_all, together
from vertex.postgres.rows import now_plus


class LeaseLost(Exception):
    """The error for a worker that no longer has the lease of its session. The worker must stop and change nothing."""


@dataclass
class Lease:
    """A worker's exclusive right to work on one session. It expires if the worker doesn't renew it in time."""

    session_id: UUID
    fence: int
    renewed: float = field(default_factory=lambda: time.monotonic())  # noqa: PLW0108 - tests replace the clock

    def update(self, *, later: bool = False, **fields: Any) -> None:
        """Update the session's row.

        Raises LeaseLost if the session has ended or another worker has claimed it. With ``later``, the update is sent
        with the transaction's next statement, which then raises the error.
        """
        self._store(queries.SessionUpdate(self.session_id, self.fence, fields), later=later)

    def store_sid(self, sid: bytes, **fields: Any) -> None:
        """Store the session's sid and these fields. Raises LeaseLost as `update` does, or if it has a sid already."""
        self._store(
            queries.SessionUpdate(self.session_id, self.fence, fields | {"sid": sid}, without_sid=True), later=False
        )

    def enter_round_later(self, round: int) -> None:
        """Store the session's round, as `update` does with ``later``. It also fails if that round is stored already."""
        self._store(
            queries.SessionUpdate(self.session_id, self.fence, {"round": round}, not_in_round=round), later=True
        )

    def _store(self, change: queries.SessionUpdate, *, later: bool) -> None:
        if later:
            queries.change_later(change, if_refused=LeaseLost(self.session_id))
        elif not together(execute_all, change):
            raise LeaseLost(str(self.session_id))

    def extend(self, **fields: Any) -> None:
        """Let the lease last for another `VERTEX_LEASE` seconds from now, and update these fields of the session.

        Raises LeaseLost if the session has ended or another worker has claimed it.
        """
        begun = time.monotonic()
        self.update(**fields, lease_until=now_plus(settings.VERTEX_LEASE))
        self.renewed = begun

    def renew(self) -> None:
        """Extend the lease if a third of its time has passed."""
        if time.monotonic() - self.renewed > settings.VERTEX_LEASE / 3:
            self.extend()

    def park(self, *, poll_in: timedelta) -> bool:
        """Release the session until new messages arrive or ``poll_in`` has passed. Return True.

        If new messages have arrived already, keep the lease and return False.
        """
        if queries.release_unless_woken(self.session_id, self.fence, poll_in=poll_in):
            return True
        self.update(woken=False)
        return False

    def wait_for_room(self, *, size: int | None) -> bool:
        """Release the session until its room is full. Return True.

        If the room is full already, keep the lease and return False.
        """
        return queries.release_to_wait(self.session_id, self.fence, room_size=size)

    def give_back(self, *, poll_in: timedelta) -> None:
        """Release the session after an error. A worker retries the session after ``poll_in``."""
        self.update(lease_until=None, woken=False, poll_at=now_plus(poll_in.total_seconds()))


def claim(
    kinds: list[str], session_id: UUID | None = None, *, limit: int | None = None
) -> tuple[ProtocolSession, Lease] | None:
    """Claim the next session of these kinds that has work, or the one with this id. Return it and its lease.

    Return None if there is no such session.

    Sessions are claimed in the order in which their rooms were filled. A user who has ``limit`` claimed sessions must
    wait. Otherwise a user whose counterparties stay silent could keep all threads waiting.
    """
    session = queries.claim(kinds, session_id, seconds=settings.VERTEX_LEASE, limit=limit)
    return (session, Lease(session.id, session.fence)) if session else None


def load_session(session_id: UUID) -> ProtocolSession:
    """Return a session with its share, the share's identity and the call."""
    session = queries.load(session_id)
    if session is None:
        raise LeaseLost(str(session_id))
    return session
