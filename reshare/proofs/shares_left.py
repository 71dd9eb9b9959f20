"""The shares that an attempt leaves, according to its receipts. The ledger and the verifier both use this."""

from collections.abc import Collection, Iterable
from datetime import UTC, datetime

from keys.receipts.signed import DELETED, FAILED, STORED, Receipt


def deletions_of(gid: bytes, parties: Collection[bytes], signed: Iterable[Receipt]) -> list[Receipt]:
    """Return the DELETED receipts of a generation's parties. One for any attempt counts, as all replace one share."""
    return [receipt for receipt in signed if (receipt.kind, receipt.gid) == (DELETED, gid) and receipt.party in parties]


def parties_with_new_shares(rid: bytes, parties: Iterable[bytes], signed: Iterable[Receipt]) -> set[bytes]:
    """Return the new parties that may have stored a share in an attempt. A missing STORED may only be withheld."""
    kinds = {(receipt.party, receipt.kind) for receipt in signed if receipt.subject == rid}
    return {party for party in parties if (party, STORED) in kinds or (party, FAILED) not in kinds}


def erased_at(receipt: Receipt) -> datetime | None:
    """Return the time in a DELETED receipt, or None if it has no valid one."""
    try:
        time = datetime.fromisoformat(receipt.body["time"])
        return time.astimezone(UTC) if time.tzinfo and time.timestamp() > 0 else None
    except (KeyError, TypeError, ValueError, OverflowError):
        return None
