"""A database with many keys, signatures and events, for the benchmarks and tests of growth.

It is filled with copies of the rows that a real key and its last signature have left. Copies differ from the original
in their ids and times. They belong to many keys and two users.
"""

from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import psycopg
from psycopg import sql
from psycopg.types.json import Jsonb

from tests.tools.bench.queries import Connection

# The ages of the oldest copies. Signatures must be younger than VERTEX_OPERATION_LIFE, or the vertex deletes them.
_KEYS, _SIGNATURES = "300 days", "28 days"
_OTHER_USER = "md5('other user')::uuid"
_PUBLIC_KEY = "0279be667ef9dcbbac55a06295ce870b07029bfcdb2dce28d959f2815b16f81798"  # only one copy has it
_QUORUM = {"threshold": 2, "parties": [], "generation": 1, "key_id": ""}
_DELETION = {  # the statement of a deletion
    "key": {"key_id": "", "scheme": "ecdsa", "public_key": _PUBLIC_KEY, "generation": 1, "gid": "00" * 32},
    "old": _QUORUM,
    "new": _QUORUM,
    "rid": "00" * 32,
    "digest": "00" * 32,
    "deletions_required": 2,
    "stored": [],
    "exports": [],
}


@dataclass(frozen=True)
class Size:
    """The number of keys, finished signatures and audit events in a database."""

    keys: int
    signatures: int
    events: int


def journal_names(connection: Connection) -> list[str]:
    """Return the name of each share in the keystore's journal, without the kind of the record."""
    rows = connection.execute(
        """SELECT encode(public, 'hex') || '.' || encode(gid, 'hex')
             FROM keys_keyshare JOIN keys_partyidentity AS party ON party.id = identity_id"""
    )
    return [name for (name,) in rows]


def fill(url: str, key_id: str, size: Size) -> None:
    """Copy the rows of a key and of its last signature `size` times, as `multiply` does, in a database of any size."""
    with psycopg.connect(url) as connection, _without_indexes(connection):
        multiply(connection, key_id, size)
    with psycopg.connect(url, autocommit=True) as connection:
        connection.execute("VACUUM (ANALYZE)")
        connection.execute("CHECKPOINT")


def multiply(connection: Connection, key_id: str, size: Size) -> None:
    """Copy the rows of a key and of its last signature `size` times, in the caller's transaction.

    Half of the new keys belong to the key's user. A tenth of the new signatures belong to the key itself.
    """
    copier = _Copier(connection, key_id, size)
    copier.copy_key()
    copier.copy_signature()
    copier.copy_events()
    copier.add_searched_rows()
    copier.add_payments()


def add_reasons(url: str, events: int) -> None:
    """Append events with random hashes. Every tenth has a reason with a ticket number, a decision and an old share."""
    with psycopg.connect(url, autocommit=True) as connection:
        for query in (
            """CREATE TEMPORARY TABLE copy AS
               SELECT i, mod(i, 10) = 0 AS decided, md5('deletion' || i)::uuid AS id, sha256(('' || i)::bytea) AS hash,
                      'Approved in board minute ' || mod(i, 50) || ', ticket CHG-' || i / 10 AS reason,
                      now() - (%(events)s - i) * interval '1 second' AS at
                 FROM generate_series(1, %(events)s::int) AS i""",
            """INSERT INTO audit_event (seq, time, action, actor, subject, data, previous, hash)
               SELECT (SELECT max(seq) FROM audit_event) + i, at,
                      CASE WHEN decided THEN 'deletion.confirmed' ELSE 'reshare.book' END,
                      CASE WHEN decided THEN 'operator:ann' ELSE 'system' END, id,
                      CASE WHEN decided THEN jsonb_build_object('reason', reason) ELSE '{}' END, hash, hash
                 FROM copy""",
            """INSERT INTO audit_deletion (id, attempt, party, keygen_id, own, gid, key_id, state, statement, reason,
                                           requested_by, exports_destroyed, created_at, erased_at,
                                           decided_by, decided_at)
               SELECT id, encode(hash, 'hex'), hash, '', true, hash, id, 'erased',
                      '{"key": {"public_key": "02", "generation": 1}}', 'ok', 'admin', false, at, at, 'operator:bob', at
                 FROM copy WHERE decided""",
            """INSERT INTO audit_decision (id, kind, subject, arguments, state, statement, statement_hash, asked_by,
                                           proposed_by, proposed_reason, decided_by, reason, created_at, decided_at)
               SELECT gen_random_uuid(), 'deletion', id, '{}', 'taken', %(statement)s, hash, 'admin',
                      'operator:ann', reason, 'operator:bob', 'ok', at, at FROM copy WHERE decided""",
        ):
            connection.execute(query, {"events": events, "statement": Jsonb(_DELETION)})
        connection.execute("VACUUM (ANALYZE)")


def make_auditors(connection: Connection) -> None:
    """Let all operators export the event log."""
    connection.execute(
        """INSERT INTO keys_operator_groups (operator_id, group_id)
           SELECT person.id, role.id FROM keys_operator AS person, auth_group AS role WHERE role.name = 'auditor'"""
    )


def examples(connection: Connection, key_id: str) -> dict[str, Any]:
    """Return ids of rows that `multiply` has made, for requests that name one."""
    row = connection.execute(
        """SELECT user_id AS user, md5('session5')::uuid AS session, md5('room5')::uuid AS room,
                   (SELECT max(seq) / 2 FROM audit_event) AS event, current_date - 150 AS day,
                   '0x' || left(encode(sha256('address5'), 'hex'), 40) AS address,
                   encode(sha256('txid5'), 'hex') AS txid, left(id::text, 10) || '...' || right(id::text, 6) AS short,
                   (SELECT id FROM keys_operation AS mine WHERE mine.user_id = share.user_id ORDER BY created_at
                    OFFSET (SELECT count(*) / 2 FROM keys_operation) LIMIT 1) AS operation,
                   (SELECT id FROM keys_keyshare AS other WHERE other.user_id = share.user_id ORDER BY created_at
                    OFFSET (SELECT count(*) / 4 FROM keys_keyshare) LIMIT 1) AS other_key
              FROM keys_keyshare AS share WHERE id = %s""",
        [key_id],
    )
    names = [column.name for column in row.description or ()]
    return {"key": key_id, "public_key": _PUBLIC_KEY, **dict(zip(names, row.fetchone() or (), strict=True))}


@contextmanager
def _without_indexes(connection: Connection) -> Iterator[None]:
    """Drop all indexes, except those of primary keys, and make them again after the block. That is ten times faster."""
    constraints = connection.execute(
        """SELECT conrelid::regclass::text, quote_ident(conname), pg_get_constraintdef(oid) FROM pg_constraint
            WHERE contype IN ('u', 'f') AND connamespace = 'public'::regnamespace ORDER BY contype DESC"""
    ).fetchall()
    for table, name, _ in reversed(constraints):
        connection.execute(f"ALTER TABLE {table} DROP CONSTRAINT {name}")
    indexes = connection.execute(
        """SELECT quote_ident(indexname), indexdef FROM pg_indexes
            WHERE schemaname = 'public' AND indexname NOT IN (SELECT conname FROM pg_constraint WHERE contype = 'p')"""
    ).fetchall()
    for name, _ in indexes:
        connection.execute(f"DROP INDEX {name}")
    yield
    connection.execute("SET maintenance_work_mem = '1GB'")
    for _, definition in indexes:
        connection.execute(definition)
    for table, name, definition in constraints:
        connection.execute(f"ALTER TABLE {table} ADD CONSTRAINT {name} {definition}")


def _uuid(kind: str, number: str = "i") -> str:
    return f"md5('{kind}' || {number})::uuid"


def _hash(kind: str) -> str:
    return f"sha256(('{kind}' || i)::bytea)"


def _aged(days: str, times: int, *columns: str) -> dict[str, str]:
    """Return SQL that spreads the copies' times evenly over the last `days`."""
    return {name: f"old.{name} - i * interval '{days}' / {times}" for name in columns}


class _Copier:
    """`copy` in SQL expressions: `old` is the copied row, and `i` the number of the copy, from 1."""

    def __init__(self, connection: Connection, key_id: str, size: Size) -> None:
        self._connection, self._key_id, self._size = connection, key_id, size
        self._any_share = f"CASE WHEN i % 10 = 0 THEN '{key_id}' ELSE {_uuid('share', f'(1 + i % {size.keys})')} END"

    def copy_key(self) -> None:
        """Copy the key with its identity, its secrets for the other parties, and the receipts of all parties."""
        times = self._size.keys
        [user, identity, gid, party, sid] = self._row(
            """SELECT user_id, identity_id, share.gid, public, subject
                 FROM keys_keyshare AS share JOIN keys_partyidentity AS party ON party.id = identity_id
                 JOIN keys_receipt AS receipt ON receipt.gid = share.gid WHERE share.id = %s LIMIT 1""",
            self._key_id,
        )
        age = _aged(_KEYS, times, "created_at")
        owner = f"CASE WHEN i % 2 = 0 THEN {_OTHER_USER} ELSE old.user_id END"
        self._copy("keys_apiuser", 1, {"id": user}, id=_OTHER_USER, name="'other user'")
        self._copy("keys_partyidentity", times, {"id": identity}, id=_uuid("identity"), public=_hash("party"), **age)
        share = {"id": _uuid("share"), "identity_id": _uuid("identity"), "gid": _hash("gid"), "user_id": owner}
        self._copy("keys_keyshare", times, {"id": self._key_id}, name="'Wallet ' || i || 'x'", **share, **age)
        self._copy("keys_pairstate", times, {"share_id": self._key_id}, share_id=_uuid("share"))
        own = f"old.party = '\\x{party.hex()}'"
        signer = f"CASE WHEN {own} THEN {_hash('party')} ELSE {_hash('peer')} END"
        receipt = f"CASE WHEN {own} THEN {_hash('own receipt')} ELSE {_hash('receipt')} END"
        about = {"subject": _hash("sid"), "gid": _hash("gid")}
        self._copy("keys_receipt", times, {"gid": gid}, fingerprint=receipt, party=signer, **about)
        self._copy("keys_peerhead", times, {}, receipt=receipt, party=signer, compared="true")
        self._copy("keys_statement", times, {"subject": sid}, subject=_hash("sid"), digest=_hash("digest"))

    def copy_signature(self) -> None:
        """Copy the operation and the session of the key's last signature."""
        times = self._size.signatures
        [session, operation] = self._row(
            """SELECT id, operation_id FROM keys_protocolsession WHERE share_id = %s AND kind = 'sign'
                ORDER BY created_at DESC LIMIT 1""",
            self._key_id,
        )
        ages = _aged(_SIGNATURES, times, "created_at", "finished_at", "deadline")
        self._copy("keys_operation", times, {"id": operation}, id=_uuid("operation"), **ages)
        ids = {"id": _uuid("session"), "operation_id": _uuid("operation"), "share_id": f"({self._any_share})::uuid"}
        room = {"room": _uuid("room"), "filled": "old.filled - i", "sid": _hash("sid")}
        self._copy("keys_protocolsession", times, {"id": session}, **ids, **room, **ages)

    def copy_events(self) -> None:
        """Append copies of the last signature's events. Their hashes are random, so the log can't be verified."""
        [last] = self._row("SELECT max(seq) FROM audit_event")
        for number, action in enumerate(("sign.requested", "sign.released", "sign.done"), 1):
            [copied] = self._row("SELECT max(seq) FROM audit_event WHERE action = %s", action)
            seq = f"{last + number} + 3 * (i - 1)"
            chain = {
                "seq": seq,
                "hash": f"sha256(({seq})::text::bytea)",
                "previous": f"sha256(({seq} - 1)::text::bytea)",
            }
            chain["time"] = f"old.time - ({self._size.events // 3} - i) * interval '{_KEYS}' / {self._size.events // 3}"
            self._copy("audit_event", self._size.events // 3, {"seq": copied}, subject=self._any_share, **chain)

    def add_searched_rows(self) -> None:
        """Add an address, an old share and a decision for each key. 100 of the last two belong to "Treasury".

        So a search or filter finds as many rows in each database.
        """
        values = {"key": self._key_id, "keys": self._size.keys, "public": bytes.fromhex(_PUBLIC_KEY)}
        for query in (
            "UPDATE keys_keyshare SET name = 'Treasury' WHERE id = %(key)s",
            "UPDATE keys_keyshare SET name = 'Trésor', public_key = %(public)s WHERE id = md5('share10')::uuid",
            """CREATE TEMPORARY TABLE copy AS
               SELECT i, rare, now() - i * interval '28 days' / %(keys)s AS at, sha256(('old' || i)::bytea) AS hash,
                      CASE WHEN rare THEN %(key)s::uuid ELSE md5('share' || i)::uuid END AS share
                 FROM generate_series(1, %(keys)s::int) AS i,
                      LATERAL (SELECT mod(i, greatest(%(keys)s / 100, 2)) = 1 AS rare) AS _""",
            """INSERT INTO keys_keyaddress (address, network, public_key, share_id, changed_at)
               SELECT '0x' || left(encode(sha256(('address' || i)::bytea), 'hex'), 40), 'main',
                      %(public)s, share, now()
                 FROM copy""",
            """INSERT INTO audit_deletion (id, attempt, party, keygen_id, own, gid, key_id, state, statement,
                                           requested_by, reason, exports_destroyed, created_at, erased_at)
               SELECT gen_random_uuid(), encode(hash, 'hex'), hash, encode(hash, 'hex'), NOT rare, hash, share,
                      CASE WHEN rare THEN 'pending' ELSE 'erased' END, '{"key": {"public_key": "02", "generation": 1}}',
                      'admin', '', false, at, CASE WHEN NOT rare THEN at END FROM copy""",
            """INSERT INTO audit_decision (id, kind, subject, arguments, state, statement, statement_hash, reason,
                                           asked_by, created_at)
               SELECT gen_random_uuid(), 'api_key', encode(hash, 'hex'), '{}',
                      CASE WHEN rare THEN 'void' ELSE 'expired' END,
                      jsonb_build_object('user', 'other user', 'keys', 1, 'key_id', share,
                                         'txid', encode(sha256(('txid' || i)::bytea), 'hex')),
                      hash, '', 'admin', at FROM copy""",
            "DROP TABLE copy",
        ):
            self._connection.execute(query, values)

    def add_payments(self) -> None:
        """List a payment for each signature. Each filter of the benchmark fills a page from 1,000 payments on."""
        times, to = self._size.signatures, "lpad((i % 7)::text, 40, '0')"
        chain = "CASE WHEN i % 11 = 0 THEN '10' ELSE '1' END"
        self._connection.execute(
            f"""INSERT INTO wallets_paymentrecord (id, time, is_payment, user_id, key_id, share_id, caller, chain,
                    sender, digest, effects, signers, approvers, outcome, reason, transaction_hash, is_final, slots,
                    terms)
                SELECT {_uuid("payment")}, now() - i * interval '20 days' / {times}, true, user_id, identity_id, id,
                    CASE WHEN i % 13 = 0 THEN 'peer:bank' ELSE 'user:' || user_id END, {chain}, '', '',
                    jsonb_build_array(
                        jsonb_build_object('kind', 'transfer', 'chain', {chain}, 'amount', '1', 'to', '0x' || {to})),
                    '["a", "b"]', '[]', CASE WHEN i % 17 = 0 THEN 'refused' ELSE 'signed' END, '',
                    '0x' || lpad(i::text, 64, '0'), false, '[]',
                    jsonb_build_array({to}, lpad(i::text, 64, '0'), {_uuid("payment")})
                FROM generate_series(1, {times}) AS i JOIN keys_keyshare ON id = ({self._any_share})::uuid"""
        )
        self._connection.execute(
            """INSERT INTO wallets_paymentterm (record_id, text, time)
                SELECT id, jsonb_array_elements_text(terms), time FROM wallets_paymentrecord"""
        )
        self._connection.execute("DELETE FROM wallets_paymentcursor")
        self._connection.execute(
            "INSERT INTO wallets_paymentcursor (id, seq, joined_until) SELECT 1, max(seq), now() FROM audit_event"
        )

    def _row(self, query: str, *parameters: str) -> tuple[Any, ...]:
        row = self._connection.execute(query, parameters).fetchone()
        if row is None:
            raise RuntimeError("the key has not signed yet")
        return row

    def _copy(self, table: str, times: int, which: dict[str, Any], **changed: str) -> None:
        """Copy the rows with the values `which`. `changed` has SQL for the columns in which copies differ."""
        columns = self._connection.execute(
            "SELECT column_name FROM information_schema.columns WHERE table_name = %s AND is_identity = 'NO'", [table]
        )
        names = [name for (name,) in columns]
        values = [sql.SQL(changed[name]) if name in changed else sql.Identifier("old", name) for name in names]
        same: list[sql.Composable] = [
            sql.SQL("{} = {}").format(sql.Identifier("old", name), value) for name, value in which.items()
        ]
        query = "INSERT INTO {} ({}) SELECT {} FROM {} AS old, generate_series(1, {}) AS i WHERE {}"
        self._connection.execute(
            sql.SQL(query).format(
                sql.Identifier(table),
                sql.SQL(", ").join(map(sql.Identifier, names)),
                sql.SQL(", ").join(values),
                sql.Identifier(table),
                times,
                sql.SQL(" AND ").join(same or [sql.SQL("true")]),
            )
        )
