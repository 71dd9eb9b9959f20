"""The SQL of payments."""

from uuid import UUID
from zlib import crc32

from vertex.postgres.rows import execute, fetch

_ACCOUNT_LOCK, _KEY_LOCK = 0x7061_7973, 0x7061_796B  # the first halves of these locks' numbers
_LOCK = "SELECT pg_advisory_xact_lock(%s::int, %s::int)"


def lock_account(chain: int, sender: str) -> None:
    """Wait until no other transaction changes this account's payments, and keep others out until the commit."""
    execute(_LOCK, [_ACCOUNT_LOCK, crc32(f"{chain} {sender}".encode()) >> 1])


def lock_key(user_id: UUID, key: str) -> None:
    """Keep other transactions from adding payments to this Idempotency-Key until the commit."""
    execute(_LOCK, [_KEY_LOCK, crc32(f"{user_id} {key}".encode()) >> 1])


def watched_from(chain: int, sender: str, lowest: int) -> list[tuple[UUID, int, bytes | None]]:
    """Return id, nonce and message of an account's payments and gaps from this nonce on, in the order they began."""
    query = """
        SELECT id, nonce, message FROM wallets_payment
         WHERE chain = %s AND sender = %s AND nonce >= %s AND due_at IS NOT NULL ORDER BY began_at
    """
    return fetch(query, [chain, sender, lowest])
