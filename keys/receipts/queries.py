"""The SQL for receipts, the statements that they are about, and the heads of other parties' audit logs."""

from collections import defaultdict
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from keys.models import PeerHead
from vertex.postgres.rows import execute, execute_later, fetch, fetch_each, update

# Store a receipt and the audit-log head in it, unless the receipt's signer has reached the limit.
_STORE = """
    WITH stored AS (
        INSERT INTO keys_receipt (subject, kind, party, fingerprint, gid, encoded, received_at)
        SELECT %s, %s, %s, %s, %s, %s, statement_timestamp()
         WHERE (SELECT count(*) FROM keys_receipt WHERE subject = %s AND kind = %s AND party = %s) < %s
        ON CONFLICT DO NOTHING RETURNING fingerprint, party),
    head AS (
        INSERT INTO keys_peerhead (receipt, party, seq, hash, number, log, compared, conflict, received_at)
        SELECT fingerprint, party, seq, hash, number, log, %s, '', statement_timestamp()
          FROM stored, (SELECT %s::bigint, %s::bytea, %s::bigint, %s::bytea) AS head (seq, hash, number, log)
         WHERE seq IS NOT NULL
        ON CONFLICT DO NOTHING)
    SELECT FROM stored
"""
# Heads that were not compared yet, and the heads of the same party and log with which to compare each. These are one
# with the same `seq` or `number`, and those sent just before and just after it. With others, each later head would
# report the same cut again.
_NEAR_HEADS = """
    SELECT {head}, {near} FROM keys_peerhead AS head LEFT JOIN LATERAL (
        (SELECT * FROM keys_peerhead AS same
          WHERE party = head.party AND log = head.log AND (seq = head.seq OR number = head.number)
            AND (seq, hash) <> (head.seq, head.hash) AND id <> head.id AND rival_id IS DISTINCT FROM head.id
          ORDER BY id LIMIT 1)
        UNION
        (SELECT * FROM keys_peerhead AS before
          WHERE party = head.party AND log = head.log AND number < head.number AND rival_id IS DISTINCT FROM head.id
          ORDER BY number DESC LIMIT 1)
        UNION
        (SELECT * FROM keys_peerhead AS after
          WHERE party = head.party AND log = head.log AND number > head.number AND rival_id IS DISTINCT FROM head.id
          ORDER BY number LIMIT 1)
    ) AS near ON true
     WHERE NOT head.compared AND head.id IN (SELECT id FROM keys_peerhead WHERE NOT compared ORDER BY id LIMIT 500)
     ORDER BY head.id, near.number FOR UPDATE OF head SKIP LOCKED
"""


class NewReceipt(NamedTuple):
    """A verified receipt to store. ``head`` has seq, hash, number and log of the audit-log head in it, if any."""

    subject: bytes
    kind: str
    party: bytes
    fingerprint: bytes
    gid: bytes | None
    encoded: bytes
    head: tuple[int, bytes, int, bytes] | None


def insert_receipts(receipts: Sequence[NewReceipt], *, max_per_signer: int, compared: bool) -> list[bool]:
    """Insert receipts and their heads in this order, in one round trip. Return for each whether it was inserted.

    A receipt is left out if it is stored already, or if `max_per_signer` others have its signer, kind and subject.
    """
    rows = []
    for receipt in receipts:
        signed, head = [receipt.subject, receipt.kind, receipt.party], receipt.head or (None, None, None, None)
        rows.append(
            [*signed, receipt.fingerprint, receipt.gid, receipt.encoded, *signed, max_per_signer, compared, *head]
        )
    return [bool(stored) for stored in fetch_each(_STORE, rows)]


def receipts_about(subject: bytes) -> list[bytes]:
    """Return the encoded receipts about a key generation or a reshare, the oldest first."""
    return [
        encoded for (encoded,) in fetch("SELECT encoded FROM keys_receipt WHERE subject = %s ORDER BY id", [subject])
    ]


def receipts_signed_by(gid: bytes, parties: Iterable[bytes]) -> list[bytes]:
    """Return the encoded receipts that these parties signed about a set of shares, the oldest first."""
    query = "SELECT encoded FROM keys_receipt WHERE gid = %s AND party = ANY(%s) ORDER BY id"
    return [encoded for (encoded,) in fetch(query, [gid, list(parties)])]


def receipts_of_each(gids: Iterable[bytes]) -> list[list[bytes]]:
    """Return the encoded receipts about each set of shares, the oldest first, in one statement."""
    wanted, found = list(gids), defaultdict[bytes, list[bytes]](list)
    # Sorting here keeps PostgreSQL from walking through all receipts in the order of their ids.
    rows = fetch("SELECT id, gid, encoded FROM keys_receipt WHERE gid = ANY(%s::bytea[])", [wanted]) if wanted else []
    for _, gid, encoded in sorted(rows):
        found[gid].append(encoded)
    return [found[gid] for gid in wanted]


def insert_statement_later(*, subject: bytes, digest: bytes, preimage: bytes) -> None:
    """Insert a statement unless it is stored, together with the transaction's next statement or its commit."""
    statement = "INSERT INTO keys_statement (subject, digest, preimage) VALUES (%s, %s, %s) ON CONFLICT DO NOTHING"
    execute_later(statement, [subject, digest, preimage])


def lock_new_heads() -> list[tuple[PeerHead, PeerHead | None]]:
    """Lock up to 500 heads that were not compared yet. Return each once for every head to compare it with.

    A head without any comes with None. Heads that another transaction has locked are left out.
    """
    return fetch(_NEAR_HEADS, head=PeerHead, near=PeerHead)


def mark_heads_compared(ids: Iterable[int]) -> None:
    """Record that these heads were compared with the other heads of their parties."""
    execute("UPDATE keys_peerhead SET compared = true WHERE id = ANY(%s)", [list(ids)])


def mark_head_conflict(head_id: int, *, rival_id: int, conflict: str) -> None:
    """Record that a head contradicts another one, and the kind of the conflict."""
    update(PeerHead, "id = %s", [head_id], {"rival_id": rival_id, "conflict": conflict})
