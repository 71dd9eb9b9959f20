"""The SQL that reads the signed descriptions of attempts (preimages)."""

from keys.models import Statement
from vertex.postgres.rows import fetch, select


def statements_with_digest(digest: bytes) -> list[Statement]:
    """Return the stored descriptions that have this digest."""
    return select(Statement, "digest = %s", [digest])


def preimage_accepted_or_first(rid: bytes) -> bytes | None:
    """Return the description whose digest is in the attempt's row, else the first that was stored, else None."""
    query = """
        SELECT preimage FROM keys_statement AS known WHERE subject = %s
         ORDER BY EXISTS (SELECT FROM reshare_reshare WHERE rid = subject AND digest = known.digest) DESC, id LIMIT 1
    """
    return next((preimage for (preimage,) in fetch(query, [rid])), None)
