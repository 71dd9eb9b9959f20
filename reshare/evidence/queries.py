"""The SQL that reads the signed descriptions of attempts (preimages)."""

from collections.abc import Iterable

from keys.models import Statement
from vertex.postgres.rows import fetch, select


def statements_with_digest(digest: bytes) -> list[Statement]:
    """Return the stored descriptions that have this digest."""
    return select(Statement, "digest = %s", [digest])


def preimages_accepted_or_first(rids: Iterable[bytes]) -> dict[bytes, bytes]:
    """Return, by `rid`, the description whose digest is in the attempt's row, else the first that was stored."""
    query = """
        SELECT DISTINCT ON (subject) subject, preimage FROM keys_statement AS known WHERE subject = ANY(%s::bytea[])
         ORDER BY subject, EXISTS (SELECT FROM reshare_reshare WHERE rid = subject AND digest = known.digest) DESC, id
    """
    return dict(fetch(query, [list(rids)]))
