"""The shares that an attempt leaves, according to its receipts. The ledger and the verifier both use this."""

from collections.abc import Collection, Iterable
from datetime import UTC, datetime

from audit.declarations import KEY_FOUND
from keys.receipts.signed import DELETED, FAILED, STORED, Receipt


def deletions_of(gid: bytes, parties: Collection[bytes], signed: Iterable[Receipt]) -> list[Receipt]:
    """Return the DELETED receipts of a generation's parties. One for any attempt counts, as all replace one share."""
    return [receipt for receipt in signed if (receipt.kind, receipt.gid) == (DELETED, gid) and receipt.party in parties]


def reports_absence(receipt: Receipt) -> bool:
    """Return whether a DELETED or FAILED receipt says that the share's data key was missing, and so not destroyed."""
    checks = receipt.body.get("checks")
    return isinstance(checks, dict) and checks.get(KEY_FOUND) is False


def parties_that_stored(rid: bytes, signed: Iterable[Receipt]) -> set[bytes]:
    """Return the parties that have a new share of an attempt by their own receipts, unless they declare otherwise."""
    about = (receipt for receipt in signed if receipt.subject == rid)
    return {each.party for each in about if each.kind == STORED or (each.kind == FAILED and reports_absence(each))}


def parties_with_new_shares(rid: bytes, parties: Iterable[bytes], signed: Collection[Receipt]) -> set[bytes]:
    """Return the new parties that may have stored a share in an attempt. A missing STORED may only be withheld."""
    failed = {receipt.party for receipt in signed if (receipt.kind, receipt.subject) == (FAILED, rid)}
    return set(parties) - (failed - parties_that_stored(rid, signed))


def erased_at(receipt: Receipt) -> datetime | None:
    """Return the time in a DELETED receipt, or None if it has no valid one."""
    try:
        time = datetime.fromisoformat(receipt.body["time"])
        return time.astimezone(UTC) if time.tzinfo and time.timestamp() > 0 else None
    except (KeyError, TypeError, ValueError, OverflowError):
        return None
