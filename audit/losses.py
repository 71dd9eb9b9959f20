"""The parties that operators have recorded as lost with their vertices, or whose shares they have written off.

The record is `lost_at` of the party's holding. A present share has a holding only while it is recorded as lost.
"""

from collections.abc import Collection

from audit.models import Holding

SHARES = (Holding.Kind.SHARE, Holding.Kind.PARKED, Holding.Kind.RESTORED)  # the kinds that are in a vertex's keystore


def lost_among(rows: Collection[Holding]) -> set[bytes]:
    """Return the parties without a share, given the holdings of one generation that still count.

    A party is back once a vertex declares that it has restored the share, until operators record that one as lost too.
    """
    lost = {bytes(row.party) for row in rows if row.kind in SHARES and row.lost_at is not None}
    return lost - {bytes(row.party) for row in rows if row.kind == Holding.Kind.RESTORED and row.lost_at is None}


def written_off_among(rows: Collection[Holding]) -> set[bytes]:
    """Return the parties whose erasure is no longer awaited, given the holdings of one generation that still count.

    Only `lost_among` tells who is without a share: a party that was robbed or refuses to erase may still have it.
    """
    written_off = {bytes(row.party) for row in rows if row.kind in SHARES and row.is_written_off}
    restored = (row for row in rows if row.kind == Holding.Kind.RESTORED)
    return written_off - {bytes(row.party) for row in restored if not row.is_written_off}
