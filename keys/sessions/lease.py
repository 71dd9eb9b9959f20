"""Leases, which ensure that only one worker at a time works on a session.

Each new lease of a session has a higher number (`fence`). A worker with an older lease can't update the session any
more.
"""

import time
from dataclasses import dataclass, field
from datetime import timedelta
from typing import Any
from uuid import UUID

from django.conf import settings
from django.db.models import Model
from django.db.models.functions import Now

from keys.models import KeyShare, Operation, PartyIdentity, ProtocolSession
from keys.sessions.batches import execute_all, together
from vertex.postgres.rows import (
    attach,
    execute_later,
    fetch,
    now_plus,
    update,
    update_statement,
)

# Without `IS TRUE`, PostgreSQL would look for one session among all unfinished ones, and not by its id.
_UNFINISHED = "(finished_at IS NULL) IS TRUE"
HELD = f"id = %s AND fence = %s AND {_UNFINISHED}"  # a session, if no later lease was given


class LeaseLost(Exception):
    """The error for a worker that no longer has the lease of its session. The worker must stop and change nothing."""


@dataclass
class Lease:
    """A worker's exclusive right to work on one session. It expires if the worker doesn't renew it in time."""

    session_id: UUID
    fence: int
    renewed: float = field(default_factory=time.monotonic)

    def update(self, condition: str = "TRUE", *, later: bool = False, **fields: Any) -> None:
        """Update the session's row.

        Raises LeaseLost if the session has ended, another worker has claimed it, or ``condition`` (SQL) is false.
        With ``later``, the transaction's next statement raises it (`execute_later`).
        """
        own = f"{HELD} AND {condition}"
        sql, values = update_statement(ProtocolSession, own, [self.session_id, self.fence], fields)
        if later:
            execute_later(sql, values, if_no_row=LeaseLost(self.session_id))
        elif not together(execute_all, (f"{sql} RETURNING fence", values)):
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
        rows = ProtocolSession.objects.filter(
            id=self.session_id, fence=self.fence, finished_at=None, woken=False
        ).update(lease_until=None, poll_at=Now() + poll_in)
        if rows:
            return True
        self.update(woken=False)
        return False

    def wait_for_room(self, *, size: int | None) -> bool:
        """Release the session until its room is full. Return True.

        If the room is full already, keep the lease and return False.
        """
        joining, waiting = [self.session_id, self.fence], {"state": "waiting", "room_size": size, "lease_until": None}
        return bool(update(ProtocolSession, "id = %s AND fence = %s AND state = 'joining'", joining, waiting))

    def give_back(self, *, poll_in: timedelta) -> None:
        """Release the session after an error. A worker retries the session after ``poll_in``."""
        self.update(lease_until=None, woken=False, poll_at=now_plus(poll_in.total_seconds()))


_LOADED = """
    SELECT {session}, {share}, {identity}, {operation} FROM claimed AS session
      JOIN keys_keyshare AS share ON share.id = session.share_id
      JOIN keys_partyidentity AS identity ON identity.id = share.identity_id
      LEFT JOIN keys_operation AS operation ON operation.id = session.operation_id
"""
_CLAIMABLE = """
    kind = ANY(%s) AND woken AND (lease_until IS NULL OR lease_until < now())
    AND (state IN ('ready', 'running', 'settling') OR state = 'joining' AND deadline > now())
"""
_WITHIN_LIMIT = """
    AND %s > (SELECT count(*) FROM keys_protocolsession AS other
               WHERE kind = ANY(%s) AND finished_at IS NULL AND lease_until > now()
                 AND (other.share_id = session.share_id
                      OR (SELECT user_id FROM keys_keyshare WHERE id = other.share_id)
                       = (SELECT user_id FROM keys_keyshare WHERE id = session.share_id)))
"""
# The claim of a signature doesn't wait for the disk. If the database crashes, two workers may thus get the same fence.
# Only one of them can store a sid (`sign_handler.begin`), and that commit also makes the claim durable.
_CLAIM = """
    WITH claimed AS (
        UPDATE keys_protocolsession AS session
           SET fence = fence + 1, woken = false, lease_until = now() + %s * interval '1 second' WHERE {}
        RETURNING *, CASE kind WHEN 'sign' THEN set_config('synchronous_commit', 'off', true) END)
"""
_THIS = f"{{}} AND {_UNFINISHED} AND id = %s"
_NEXT = """
    id = (SELECT id FROM keys_protocolsession AS session WHERE {} AND finished_at IS NULL
           ORDER BY filled NULLS LAST, created_at LIMIT 1 FOR UPDATE SKIP LOCKED)
"""


def claim(
    kinds: list[str], session_id: UUID | None = None, *, limit: int | None = None
) -> tuple[ProtocolSession, Lease] | None:
    """Claim the next session of these kinds that has work, or the one with this id. Return it and its lease.

    Return None if there is no such session.

    Sessions are claimed in the order in which their rooms were filled. A user who has ``limit`` claimed sessions must
    wait. Otherwise a user whose counterparties stay silent could keep all threads waiting.
    """
    condition, given = _CLAIMABLE, [settings.VERTEX_LEASE, kinds]
    if limit is not None:
        condition, given = condition + _WITHIN_LIMIT, [*given, limit, kinds]
    which, named = (_NEXT, []) if session_id is None else (_THIS, [session_id])
    session = _load(_CLAIM.format(which.format(condition)), [*given, *named])
    return (session, Lease(session.id, session.fence)) if session else None


def load_session(session_id: UUID) -> ProtocolSession:
    """Return a session with its share, the share's identity and the call."""
    session = _load("WITH claimed AS (SELECT * FROM keys_protocolsession WHERE id = %s)", [session_id])
    if session is None:
        raise LeaseLost(str(session_id))
    return session


def _load(claimed: str, parameters: list[Any]) -> ProtocolSession | None:
    """Return the session that the SQL clause `WITH claimed AS (...)` finds, or None."""
    models: dict[str, type[Model]] = {"session": ProtocolSession, "share": KeyShare, "identity": PartyIdentity}
    session: ProtocolSession
    for session, share, identity, operation in fetch(claimed + _LOADED, parameters, **models, operation=Operation):
        attach(session, share=share, operation=operation)
        attach(share, identity=identity)
        return session
    return None
