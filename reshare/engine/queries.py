"""The SQL of snapshots, of the commit rule's steps, and of the deletion table."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import Model

from audit.models import Deletion
from keys.models import ApiUser, KeyShare, PartyIdentity, ShareExport
from reshare.models import Reshare
from reshare.orders.queries import BRAKE, EXPORT_STANDS
from reshare.proofs.outcomes import DecisionRecord
from vertex.postgres.rows import (
    attach,
    execute_later,
    fetch,
    fetch_each,
    select,
    update,
    update_later,
)


class FoundAttempt(NamedTuple):
    """An attempt's row with its identity and shares, and the facts that were read together with it."""

    rid: bytes
    row: Reshare
    deletion_state: str | None  # state of this party's row in the deletion table, if it has one
    now: datetime  # time of the database server
    has_orders: bool  # whether this party has a `SharingOrder` about the attempt's generation
    has_losses: bool  # whether operators have written off a holding of its old or new generation
    held: str | None  # `Deletion.held` of this party's row
    has_proofs: bool  # whether it has a challenge, or a report about a new share
    has_old_proofs: bool  # whether the old holders are being challenged, or one has reported that its share is gone
    is_waiting: bool | None  # `Deletion.is_waiting` of this party's row
    brake: str | None  # what suspends this party's confirmation
    has_holdings: bool  # whether the ledger lists a share or a copy of its new generation


def attempts_of_each(shares: Sequence[tuple[bytes, bytes]]) -> list[list[FoundAttempt]]:
    """Return the attempts that have begun, for each party and generation (`gid`). This takes one statement."""
    query = f"""
        SELECT {{attempt:-hellos}}, {{identity}}, {{old}}, {{new}}, deletion.state, clock_timestamp(),
               EXISTS (SELECT FROM reshare_sharingorder AS given
                        WHERE given.identity_id = identity.id AND given.gid = attempt.gid),
               EXISTS (SELECT FROM audit_holding AS held WHERE origin IN (attempt.gid, attempt.new_gid)
                          AND coalesce(held.lost_at, held.stolen_at, held.refused_at) IS NOT NULL
                          AND held.ended_at IS NULL),
               deletion.held,
               EXISTS (SELECT FROM reshare_proofchallenge WHERE subject = attempt.digest AND identity_id = identity.id)
               OR EXISTS (SELECT FROM reshare_sharereport AS report WHERE report.gid = attempt.new_gid),
               EXISTS (SELECT FROM reshare_sharereport AS report
                        WHERE report.gid = attempt.gid AND (missing_at IS NOT NULL OR report.state = 'erased'))
               OR EXISTS (SELECT FROM reshare_proofchallenge WHERE subject = attempt.gid AND identity_id = identity.id
                             AND (message IS NOT NULL OR is_queued)),
               deletion.is_waiting, {BRAKE},
               EXISTS (SELECT FROM audit_holding AS held WHERE held.key_id = identity.id
                          AND held.gid IN (attempt.new_gid, attempt.rid) AND held.ended_at IS NULL)
          FROM reshare_reshare AS attempt
          JOIN keys_partyidentity AS identity ON identity.id = attempt.identity_id
          LEFT JOIN keys_keyshare AS old ON old.id = old_share_id
          LEFT JOIN keys_keyshare AS new ON new.id = new_share_id
          LEFT JOIN audit_deletion AS deletion ON deletion.attempt = encode(rid, 'hex') AND party = public
         WHERE public = ANY(%s::bytea[]) AND attempt.gid = ANY(%s::bytea[]) AND rid IS NOT NULL
    """  # noqa: S608 - all parts are constants
    models: dict[str, type[Model]] = {"identity": PartyIdentity, "old": KeyShare, "new": KeyShare}
    found = defaultdict[tuple[bytes, bytes], list[FoundAttempt]](list)
    given = [[party for party, _ in shares], [gid for _, gid in shares]]
    for row in fetch(query, given, attempt=Reshare, **models) if shares else ():
        attempt = _found_attempt(*row)
        found[bytes(attempt.row.identity.public), bytes(attempt.row.gid or b"")].append(attempt)
    return [found[share] for share in shares]


def _found_attempt(
    row: Reshare, party: PartyIdentity, old: KeyShare | None, new: KeyShare | None, *facts: Any
) -> FoundAttempt:
    attach(row, identity=party, old_share=old, new_share=new)
    for share in (old, new):
        if share is not None:
            attach(share, identity=party)
    return FoundAttempt(bytes(row.rid or b""), row, *facts)


def update_attempt_later(row: Reshare, fields: dict[str, Any]) -> None:
    """Set fields of an attempt in the database, with the transaction's next statement. `row` is not changed."""
    update_later(row, fields)


def share_of(identity: bytes, gid: bytes, states: list[str]) -> KeyShare | None:
    """Return the party's share of this generation with its identity, or None if it has none in these states."""
    query = """
        SELECT {share}, {identity} FROM keys_keyshare AS share
          JOIN keys_partyidentity AS identity ON identity.id = identity_id
         WHERE public = %s AND gid = %s AND state = ANY(%s) ORDER BY share.id LIMIT 1
    """
    models: dict[str, type[Model]] = {"share": KeyShare, "identity": PartyIdentity}
    for share, party in fetch(query, [identity, gid, states], **models):
        share.identity = party
        return share
    return None


def old_shares_by_party(row: Reshare, parties: list[bytes]) -> dict[bytes, KeyShare]:
    """Return the shares that these parties have on this vertex, of the generation that an attempt replaces."""
    query = """
        SELECT {share}, public FROM keys_keyshare AS share
          JOIN keys_partyidentity AS identity ON identity.id = identity_id
         WHERE gid = %s AND public = ANY(%s) ORDER BY share.id DESC
    """
    return {bytes(party): share for share, party in fetch(query, [row.gid, parties], share=KeyShare)}


def lock_share_later(share_id: UUID) -> None:
    """Lock a share's row until the transaction ends. The transaction's next statement waits for the lock."""
    execute_later("SELECT FROM keys_keyshare WHERE id = %s FOR UPDATE", [share_id])


def update_share(share_id: UUID, fields: dict[str, Any], *, if_state_in: Iterable[str]) -> bool:
    """Set fields of a share if it is in one of these states. Return whether it was."""
    return bool(update(KeyShare, "id = %s AND state = ANY(%s)", [share_id, list(map(str, if_state_in))], fields))


def exports_of(share_id: UUID) -> list[ShareExport]:
    """Return the exports of a share that are not declared as destroyed, the oldest first."""
    return select(ShareExport, f"share_id = %s AND {EXPORT_STANDS} ORDER BY created_at", [share_id])


def deletions_of(attempt: str) -> list[Deletion]:
    """Return the ledger's rows about an attempt (`rid` in hex). Their statements are read only when they are used."""
    return select(Deletion, "attempt = %s", [attempt], without="statement")


def stored_receipts_of(share_id: UUID) -> list[bytes]:
    """Return the STORED receipts of the reshare that has made a share, the oldest first."""
    query = """
        SELECT encoded FROM keys_receipt AS receipt JOIN reshare_reshare ON subject = rid
         WHERE new_share_id = %s AND kind = 'STORED' ORDER BY receipt.id
    """
    return [encoded for (encoded,) in fetch(query, [share_id])]


def decisions_about_each(attempts: Iterable[UUID]) -> list[list[DecisionRecord]]:
    """Return this vertex's decisions about each attempt, the oldest first, in one round trip.

    An absent leaver's attempt belongs to no move, so its decisions are those about any move of its old share. A
    deletion that a move's approval has confirmed is no decision of its own.
    """
    query = """
        WITH attempt AS (SELECT * FROM reshare_reshare WHERE id = %s),
        moves AS (
            SELECT move_id, 'move' AS about FROM attempt JOIN reshare_movedkey AS moved ON moved.id = moved_id
            UNION ALL
            SELECT move_id, 'request' FROM attempt JOIN reshare_movedkey ON share_id = old_share_id
             WHERE moved_id IS NULL AND role = 'departing' AND run = '' AND facts ->> 'gid' <> '')
        SELECT id::text, about, state = 'taken', proposed_by, decided_by, decided_at, encode(statement_hash, 'hex')
          FROM moves JOIN audit_decision ON kind = 'move' AND subject = move_id::text
         WHERE state IN ('taken', 'rejected')
        UNION ALL
        SELECT deletion.id::text, 'deletion', deletion.aborted_at IS DISTINCT FROM deletion.decided_at,
               proposed_by, deletion.decided_by, deletion.decided_at, encode(statement_hash, 'hex')
          FROM attempt
          JOIN audit_deletion AS deletion ON deletion.attempt = encode(rid, 'hex') AND key_id = old_share_id
          LEFT JOIN reshare_bulkdeletionitem AS item ON item.deletion_id = deletion.id AND item.state = 'confirmed'
          LEFT JOIN audit_decision AS taken
            ON kind = CASE WHEN item.id IS NULL THEN 'deletion' ELSE 'bulk_deletion' END
           AND subject = coalesce(item.bulk_id, deletion.id)::text AND taken.state = 'taken'
           AND deletion.aborted_at IS DISTINCT FROM deletion.decided_at
         WHERE deletion.decided_by IS NOT NULL
           AND (taken.id IS NOT NULL OR deletion.aborted_at = deletion.decided_at
                OR deletion.reason NOT IN (SELECT 'move ' || move_id FROM moves))
         ORDER BY decided_at
    """
    return [[DecisionRecord(*row) for row in rows] for rows in fetch_each(query, [[attempt] for attempt in attempts])]


def party_identity(public: bytes) -> PartyIdentity:
    """Return the identity with this public key, which must be on this vertex."""
    [identity] = select(PartyIdentity, "public = %s", [public])
    return identity


def user_by_id(user_id: UUID) -> ApiUser:
    """Return an API user, which must exist."""
    [user] = select(ApiUser, "id = %s", [user_id])
    return user


def lost_attempts(gid: bytes | None, limit: int) -> list[Reshare]:
    """Return a random sample of the attempts that have ended as lost. A `gid` limits them to one generation."""
    among, parameters = ("state IN ('complete', 'aborted')", []) if gid is None else ("gid = %s", [gid])
    lost = f"{among} AND lost_at IS NOT NULL ORDER BY random() LIMIT %s"
    return select(Reshare, lost, [*parameters, limit], without="hellos")
