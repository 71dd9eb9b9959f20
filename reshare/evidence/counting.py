"""The conversion of attempts' rows and signed receipts to the commit rule's types. It decides which receipts count."""

from collections.abc import Iterable

from keys.receipts import receipts
from keys.receipts.storage_proofs import verify_possession
from mpc.reshare import ReshareStatement
from reshare.evidence import preimages
from reshare.models import Reshare
from reshare.rule.facts import SIGNED_BY_NEW, counts_for
from reshare.rule.types import Attempt, Ballot, Kind, Mode, Receipt


def attempt_of(row: Reshare) -> Attempt:
    """Return an attempt's database row as the commit rule's Attempt."""
    return Attempt(
        rid=bytes(row.rid or b""),
        k=row.k or 0,
        gid=bytes(row.gid or b""),
        digest=bytes(row.digest) if row.digest is not None else None,
        old=tuple(bytes.fromhex(party) for party in row.old_parties),
        t=row.old_threshold or 0,
        new=tuple(bytes.fromhex(party) for party in row.new_parties),
        new_t=row.new_threshold,
        d=row.deletions_required or 0,
    )


def held_rule_receipts(rid: bytes, row: Reshare) -> Iterable[Receipt]:
    """Return the stored receipts that count for an attempt, converted to the commit rule's type."""
    return rule_receipts(row, [receipt for _, receipt in receipts.find(rid)])


def rule_receipts(row: Reshare, signed: Iterable[receipts.Receipt]) -> Iterable[Receipt]:
    """Yield the signed receipts that count for an attempt, converted to the commit rule's type.

    Their `gid`, signer and ballot must fit the attempt. A STORED receipt must also prove that its signer has the new
    share.
    """
    statement = preimages.statement_of(row)
    for receipt in signed:
        if receipt.gid == bytes(row.gid or b"") and (found := rule_receipt(receipt, row, statement)) is not None:
            yield found


def counted_receipts(row: Reshare, signed: Iterable[receipts.Receipt]) -> list[receipts.Receipt]:
    """Return the receipts that the commit rule counts for an attempt, with their bodies."""
    about = [receipt for receipt in signed if (receipt.subject, receipt.gid) == (row.rid, row.gid)]
    has_stored = any(receipt.kind == receipts.STORED for receipt in about)
    attempt, statement = attempt_of(row), preimages.statement_of(row) if has_stored else None
    facts = ((receipt, rule_receipt(receipt, row, statement)) for receipt in about)
    return [receipt for receipt, fact in facts if fact is not None and counts_for(fact, attempt)]


def converted(receipt: receipts.Receipt) -> Receipt:
    """Convert a signed receipt to the commit rule's type."""
    mode, reported = _promise(receipt.body) if receipt.kind == receipts.PROMISED else (None, None)
    kind, digest = Kind(receipt.kind), receipt.digest or None
    return Receipt(kind, receipt.party, receipt.subject, receipt.k, digest, mode, reported)


def rule_receipt(receipt: receipts.Receipt, row: Reshare, statement: ReshareStatement | None) -> Receipt | None:
    """Convert a signed receipt to the commit rule's type. Return None if it can't count for this attempt."""
    fact = converted(receipt)
    if receipt.party.hex() not in (row.new_parties if fact.kind in SIGNED_BY_NEW else row.old_parties):
        return None
    if fact.kind == Kind.PROMISED:
        # A promise to deal has the attempt's own `k`. Only a promise to continue the attempt may have a higher one.
        if fact.mode is None or (fact.mode == Mode.DEALING and receipt.k != row.k):
            return None
    elif fact.kind != Kind.DELETED and receipt.k != row.k:
        return None
    if fact.kind == Kind.STORED:
        share = preimages.public_share(statement, receipt.party) if statement is not None else None
        if share is None or not verify_possession(receipt, scheme=row.scheme, public_share=share):
            return None
    return fact


def _promise(body: dict[str, object]) -> tuple[Mode | None, Ballot | None]:
    try:
        mode = Mode(str(body.get("mode")))
    except ValueError:
        return None, None
    match body.get("accepted"):
        case None:
            return mode, None
        case [int(k), bytes(rid)] if len(rid) == 32:
            return mode, Ballot(k, rid)
    return None, None
