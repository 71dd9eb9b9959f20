"""The SQL of a reshare's session and of its hello message."""

from collections.abc import Iterable
from typing import Any
from uuid import UUID

from django.db import IntegrityError
from django.db.models import Model

from keys.models import ApiUser, KeyShare, PartyIdentity
from mpc.errors import Abort
from reshare.models import Reshare
from vertex.postgres.rows import attach, fetch, fetch_each, now_plus, select, update


def attempt_of_session(session_id: UUID) -> tuple[Reshare, ApiUser]:
    """Return a session's attempt with its identity and shares, and the attempt's user."""
    query = """
        SELECT {attempt:-hellos}, {identity}, {old}, {new}, {owner} FROM reshare_reshare AS attempt
          JOIN keys_apiuser AS owner ON owner.id = attempt.user_id
          JOIN keys_partyidentity AS identity ON identity.id = identity_id
          LEFT JOIN keys_keyshare AS old ON old.id = old_share_id
          LEFT JOIN keys_keyshare AS new ON new.id = new_share_id
         WHERE session_id = %s
    """
    models: dict[str, type[Model]] = {"identity": PartyIdentity, "old": KeyShare, "new": KeyShare}
    [(row, identity, old, new, user)] = fetch(query, [session_id], attempt=Reshare, **models, owner=ApiUser)
    attach(row, identity=identity, old_share=old, new_share=new)
    return row, user


def begin_attempt(row_id: UUID, fields: dict[str, Any]) -> bool:
    """Set the fields of an attempt that begins. Return False, and set nothing, if the attempt has a `rid` already.

    Raise Abort if the party has another row of it, which another party's ABORTED has created.
    """
    times = {"began_at": now_plus(), "ended_at": None, "poll_at": None}  # the row may have failed in the first round
    try:
        return bool(update(Reshare, "id = %s AND rid IS NULL", [row_id], fields | times))
    except IntegrityError as error:
        raise Abort("another party has already aborted this attempt") from error


def store_digest(row_id: UUID, digest: bytes, *, new_gid: bytes, run: Reshare.Run) -> bool:
    """Store the result of an attempt's protocol. Return False, and store nothing, if the attempt has another digest."""
    fields = {"digest": digest, "new_gid": new_gid, "run": run}
    return bool(update(Reshare, "id = %s AND (digest IS NULL OR digest = %s)", [row_id, digest], fields))


def begun_attempts(identity_id: UUID, gid: bytes) -> list[Reshare]:
    """Return a party's attempts to replace the shares of one generation, if they have a `rid`."""
    return select(Reshare, "gid = %s AND identity_id = %s AND rid IS NOT NULL", [gid, identity_id])


def other_attempts_of(row: Reshare) -> list[Reshare]:
    """Return the party's other attempts that have a `rid` and replace the same shares."""
    same_shares = "identity_id = %s AND gid = %s AND rid IS NOT NULL AND id <> %s"
    return select(Reshare, same_shares, [row.identity_id, row.gid, row.id])


def each_takes_part(pairs: Iterable[tuple[bytes, bytes]]) -> list[bool]:
    """Return for each `rid` and party whether the attempt is known here and has the party in a quorum."""
    query = "SELECT FROM reshare_reshare WHERE rid = %s AND old_parties || new_parties ? %s LIMIT 1"
    return [bool(rows) for rows in fetch_each(query, [[rid, party.hex()] for rid, party in pairs])]
