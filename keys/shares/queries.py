"""The SQL for key shares, their states for oblivious transfers (`PairState`), and their holdings in the ledger."""

from collections.abc import Collection, Mapping, Sequence
from datetime import datetime, timedelta
from functools import partial
from typing import Any
from uuid import UUID

from django.db.models import Model

from audit.models import Holding
from keys.models import ApiUser, KeyShare, PairState, PartyIdentity
from keys.queries import NOT_GONE, OR_LAST_GONE
from vertex.postgres.rows import attach, execute, execute_later, fetch, insert, select, update


def share_state(key_id: UUID) -> str | None:
    """Return a share's state, or None if there is no such share."""
    found = fetch("SELECT state FROM keys_keyshare WHERE id = %s", [key_id])
    return found[0][0] if found else None


def share_exists(key_id: UUID) -> bool:
    """Return whether the share has a row, in any state."""
    return bool(select(KeyShare, "id = %s", [key_id]))


def share_with_identity(key_id: UUID) -> KeyShare:
    """Return a share's row with the party's identity. The row must exist."""
    query = """
        SELECT {share}, {identity} FROM keys_keyshare AS share JOIN keys_partyidentity AS identity
            ON identity.id = identity_id WHERE share.id = %s
    """
    models: dict[str, type[Model]] = {"share": KeyShare, "identity": PartyIdentity}
    share: KeyShare
    [(share, identity)] = fetch(query, [key_id], **models)
    share.identity = identity
    return share


def last_shares(key_id: UUID) -> list[KeyShare]:
    """Return the shares of a `Key` that are neither erased nor discarded, with their identity and their user.

    If there are none, return the newest erased share, or else the newest discarded one.
    """
    query = """
        SELECT {share:-sealed_share}, {identity}, {owner} FROM keys_keyshare AS share
          JOIN keys_partyidentity AS identity ON identity.id = share.identity_id
          JOIN keys_apiuser AS owner ON owner.id = share.user_id WHERE share.identity_id = %s
    """
    read = partial(fetch, parameters=[key_id], share=KeyShare, identity=PartyIdentity, owner=ApiUser)
    rows = read(query + NOT_GONE) or read(query + OR_LAST_GONE)
    for share, identity, user in rows:
        attach(share, identity=identity, user=user)
    return [share for share, _, _ in rows]


def lock_predecessor(key_id: str | None) -> KeyShare | None:
    """Return the share with this id, or None. Take the weakest lock, which `SELECT FOR UPDATE` waits for."""
    return next(iter(select(KeyShare, "id = %s FOR KEY SHARE", [key_id])), None)


def find_identity(public: bytes) -> PartyIdentity | None:
    """Return the identity with this public half, or None."""
    return next(iter(select(PartyIdentity, "public = %s", [public])), None)


def insert_share_later(share: KeyShare) -> None:
    """Insert a share together with the transaction's next statement, which also raises this one's error."""
    insert(share)


def complete_created_share(key_id: UUID, fields: dict[str, Any]) -> bool:
    """Set fields of a share if it is in the state `created`. Return whether it was."""
    return bool(update(KeyShare, "id = %s AND state = 'created'", [key_id], fields))


def clear_superseded_share(key_id: UUID) -> None:
    """Delete a share's ciphertext and the reference of its data key, if the share is superseded."""
    update(KeyShare, "id = %s AND state = 'superseded'", [key_id], {"sealed_share": None, "data_key": None})


def pairs_of(key_id: UUID) -> list[PairState]:
    """Return the rows of all counterparties of a share."""
    return select(PairState, "share_id = %s", [key_id])


def unlifted_pairs(key_id: UUID) -> list[PairState]:
    """Return the rows of a share's counterparties, except those whose bans were lifted. `sealed` is read on use."""
    return select(PairState, "share_id = %s AND lifted_at IS NULL ORDER BY peer", [key_id], without="sealed")


def data_keys_of_pairs(key_id: UUID) -> list[str | None]:
    """Return the reference of the data key in each row of a share's counterparties."""
    return [ref for (ref,) in fetch("SELECT data_key FROM keys_pairstate WHERE share_id = %s", [key_id])]


def store_pairs(key_id: UUID, *, peers: list[bytes], sealed: list[bytes], data_keys: list[str]) -> None:
    """Store a share's encrypted state with each peer. Replace an existing row, and clear its ban."""
    query = """
        INSERT INTO keys_pairstate (share_id, peer, sealed, data_key, lifted_by)
        SELECT %s, peer, sealed, data_key, '' FROM unnest(%s::bytea[], %s::bytea[], %s::text[])
            AS pair (peer, sealed, data_key)
        ON CONFLICT (share_id, peer) DO UPDATE SET sealed = excluded.sealed, data_key = excluded.data_key,
            banned_at = NULL, lifted_by = '', lifted_at = NULL
    """
    execute(query, [key_id, peers, sealed, data_keys])


def clear_pairs(key_id: UUID) -> None:
    """Delete the ciphertexts of a share's states with all peers, and the references of their data keys."""
    update(PairState, "share_id = %s", [key_id], {"sealed": None, "data_key": None})


def sessions_that_carried(key_id: UUID, predecessor_id: UUID | None) -> Sequence[tuple[UUID, str | None]]:
    """Return the id and the data key of each key generation, import and reshare of a share or its predecessor."""
    query = """
        SELECT id, data_key FROM keys_protocolsession
         WHERE share_id IN (%s, %s) AND kind IN ('keygen', 'import', 'reshare')
    """
    return fetch(query, [key_id, predecessor_id])


_HOLDING = "key_id, gid, origin, threshold, is_old, party, kind, since, ended_at, id, changed_at, due_at"


_IS_HERE = """EXISTS (SELECT FROM keys_keyshare AS share JOIN keys_partyidentity AS own ON own.id = identity_id
                       WHERE (own.public, share.gid) = ({}) AND share.erased_at IS NULL)"""


def upsert_held_shares_later(
    generation: Sequence[Any],
    kind: str,
    *,
    replaces: bytes | None,
    since: datetime,
    ends: Mapping[bytes, datetime | None],
    stored: Collection[bytes],
    pause: float,
) -> None:
    """Insert or update a holding for each party of `ends`, with the transaction's next statement.

    `generation` has the first five columns of `_HOLDING`. The rows with the `gid` that it `replaces` are deleted.
    A holding counts again if this vertex has its share, or if a receipt had ended it and its party is in `stored`.
    One that is not old, or ends within `pause` seconds, is never due. Backups of new shares are old when these are,
    and so is a thief's copy of any share.
    """
    query = f"""
        WITH new (key_id, gid, origin, threshold, is_old) AS (
                 VALUES (%s::uuid, %s::bytea, %s::bytea, %s::int, %s::bool)),
             replaced AS (DELETE FROM audit_holding WHERE key_id = (SELECT key_id FROM new) AND gid = %s),
             rescued AS (UPDATE audit_holding AS copy SET is_old = new.is_old FROM new
                          WHERE (copy.key_id, copy.gid) = (new.key_id, new.gid) AND copy.is_old <> new.is_old
                            AND CASE WHEN new.gid <> new.origin THEN copy.kind IN ('backup', 'stolen')
                                     ELSE copy.kind = 'stolen' AND new.is_old END)
        INSERT INTO audit_holding AS known ({_HOLDING})
        SELECT new.*, party, %s, %s, ended_at, gen_random_uuid(), now(),
               CASE WHEN ended_at IS NULL AND is_old THEN now() + %s * interval '1 second' END
          FROM new, unnest(%s::bytea[], %s::text[]) AS given (party, ended), LATERAL (
               SELECT CASE WHEN NOT {_IS_HERE.format("party, new.gid")} THEN nullif(ended, '')::timestamptz END
               ) AS checked (ended_at)
         ORDER BY party
        ON CONFLICT (key_id, gid, party, kind) DO UPDATE
           SET ended_at = excluded.ended_at, is_old = excluded.is_old, changed_at = now(), stated_at = NULL,
               due_at = coalesce(excluded.due_at, CASE WHEN known.compared THEN now() END),
               dispute = CASE WHEN known.ended_at IS NOT NULL AND known.declaration IS NOT NULL THEN 'due'
                              ELSE known.dispute END
         WHERE CASE WHEN known.ended_at IS NULL THEN excluded.ended_at IS NOT NULL OR known.is_old <> excluded.is_old
                    ELSE {_IS_HERE.format("known.party, known.gid")}
                         OR (known.declaration IS NULL AND known.party = ANY(%s::bytea[])) END
    """  # noqa: S608 - all parts are constants
    times = [end.isoformat() if end else "" for end in ends.values()]
    execute_later(query, [*generation, replaces, kind, since, pause, list(ends), times, list(stored)])


def upsert_declared(
    generation: Sequence[Any], row: Holding, *, is_own: bool, pause: timedelta | None = timedelta()
) -> bool:
    """Store what a declaration or receipt states about a holding. Return False if a later statement is stored.

    Of two rows of which one has no declaration, the one that counts more copies holds. A declaration that `is_own`
    also replaces a destruction, and one from the future, because the journal alone knows this vertex's copies.
    The backup of a new share is old if its generation is parked. The holding is due for a comparison after `pause`, or
    never if that is None.
    """
    query = f"""
        INSERT INTO audit_holding AS known
               ({_HOLDING}, count, declaration, serial, holder, dispute, file_state, uncopied)
        VALUES (%s, %s, %s, %s, %s OR (%s = 'backup' AND EXISTS (
                    SELECT FROM audit_holding WHERE (key_id, gid, kind) = (%s, %s, 'parked') AND is_old)),
                %s, %s, %s, %s, gen_random_uuid(), now(), now() + %s::interval, %s, %s, %s, %s, %s, %s, %s)
        ON CONFLICT (key_id, gid, party, kind) DO UPDATE
           SET since = excluded.since, ended_at = excluded.ended_at, count = excluded.count, stated_at = NULL,
               declaration = excluded.declaration, lost_at = NULL, stolen_at = NULL,
               file_state = excluded.file_state, uncopied = excluded.uncopied,
               serial = CASE WHEN excluded.declaration IS NULL THEN known.serial ELSE excluded.serial END,
               is_old = known.is_old OR excluded.is_old, changed_at = now(), due_at = excluded.due_at,
               dispute = CASE WHEN excluded.ended_at IS NULL AND excluded.dispute = '' THEN known.dispute
                              ELSE excluded.dispute END
         WHERE CASE WHEN excluded.declaration IS NULL THEN known.count < excluded.count
                    WHEN %s THEN known.declaration IS DISTINCT FROM excluded.declaration AND (
                         known.serial < excluded.serial OR (known.ended_at IS NOT NULL AND excluded.ended_at IS NULL)
                         OR known.serial > extract(epoch FROM clock_timestamp()) * 1000)
               ELSE known.serial < excluded.serial
                    AND (known.declaration IS NOT NULL OR known.count <= excluded.count) END
    """  # noqa: S608 - all parts are constants
    key_id, gid, *_ = generation
    held = row.party, row.kind, row.since, row.ended_at
    declared = row.count, row.declaration, row.serial, row.holder, row.dispute, row.file_state, row.uncopied
    return bool(execute(query, [*generation, row.kind, key_id, gid, *held, pause, *declared, is_own]))


def lock_holding(key_id: UUID, gid: bytes, party: bytes, kind: str) -> None:
    """Lock a holding until the commit, if it exists."""
    query = "SELECT id FROM audit_holding WHERE (key_id, gid, party, kind) = (%s, %s, %s, %s) FOR UPDATE"
    fetch(query, [key_id, gid, party, kind])


def has_serial(key_id: UUID, gid: bytes, party: bytes, kind: str, serial: int) -> bool:
    """Return whether a holding has the declaration with this serial, or a later one."""
    query = "SELECT FROM audit_holding WHERE (key_id, gid, party, kind) = (%s, %s, %s, %s) AND serial >= %s"
    return bool(execute(query, [key_id, gid, party, kind, serial]))


def has_own_file(key_id: UUID, *, besides: bytes) -> bool:
    """Return whether a party of this vertex has an automatic backup of another generation than `besides`."""
    query = """
        SELECT FROM audit_holding JOIN keys_partyidentity AS own ON (own.id, own.public) = (key_id, party)
         WHERE key_id = %s AND kind = 'automatic' AND ended_at IS NULL AND gid <> %s LIMIT 1
    """
    return bool(fetch(query, [key_id, besides]))


def has_kits(public_keys: list[bytes]) -> bool:
    """Return whether one of these public keys has a recovery kit."""
    return bool(fetch("SELECT FROM audit_kit WHERE public_key = ANY(%s::bytea[]) LIMIT 1", [public_keys]))
