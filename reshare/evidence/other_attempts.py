"""Receipts about reshare attempts that have no row on this vertex, because its party takes no part in them.

A party that takes part in another attempt to replace the same shares needs two kinds of these receipts:

* PROMISED receipts show the ballots that its next proposal must exceed.
* DELETED receipts can prove that an attempt is complete, which ends all other attempts.
"""

from collections import Counter
from collections.abc import Collection, Mapping

from keys.models import Statement
from keys.receipts import receipts
from mpc.reshare import ReshareStatement
from reshare.evidence import preimages
from reshare.models import Reshare
from vertex.errors import ApiError


def is_promise_to_sharing(receipt: receipts.Receipt, row: Reshare) -> bool:
    """Return whether this is an old party's PROMISED receipt, for any attempt to replace the same shares as `row`."""
    return (
        receipt.kind == receipts.PROMISED
        and receipt.party.hex() in row.old_parties
        and receipt.gid == bytes(row.gid or b"")
    )


def below_receipt_limit(receipt: receipts.Receipt) -> bool:
    """Return whether fewer than MAX_PER_SIGNER PROMISED receipts of the same signer and `gid` are stored."""
    return len(_promises(receipt.gid, [receipt.party])) < receipts.MAX_PER_SIGNER


def store_promises(row: Reshare, verified: Mapping[bytes, receipts.Receipt]) -> list[bytes]:
    """Store the old parties' promises among these receipts, up to each party's limit. Return the new ones."""
    promises = {encoded: receipt for encoded, receipt in verified.items() if is_promise_to_sharing(receipt, row)}
    known = dict(_promises(bytes(row.gid or b""), [each.party for each in promises.values()])) if promises else {}
    counts, new = Counter(receipt.party for receipt in known.values()), {}
    for encoded, receipt in promises.items():
        if encoded not in known and counts[receipt.party] < receipts.MAX_PER_SIGNER:
            counts[receipt.party] += 1
            new[encoded] = receipt
    return receipts.store_all(new)


def promises_to_others(row: Reshare) -> list[tuple[bytes, receipts.Receipt]]:
    """Return the old parties' PROMISED receipts for other attempts to replace the same shares.

    Each is a pair of the encoded and the decoded receipt.
    """
    parties = [bytes.fromhex(party) for party in row.old_parties]
    return [
        promise for promise in _promises(bytes(row.gid or b""), parties) if promise[1].subject != bytes(row.rid or b"")
    ]


def _promises(gid: bytes, parties: list[bytes]) -> list[tuple[bytes, receipts.Receipt]]:
    return [pair for pair in receipts.find_by_gid(gid, parties) if pair[1].kind == receipts.PROMISED]


def outsider_rows(statement: ReshareStatement) -> list[Reshare]:
    """Return the rows of this vertex's parties that take no part in the attempt that `statement` describes.

    These rows are about other attempts to replace the same shares.
    """
    rows = Reshare.objects.select_related("identity", "session").filter(gid=statement.old.gid)
    return [row for row in rows.exclude(rid=statement.rid) if _is_outsider(row, preimages.unsaved_row(statement))]


def attempts_from_preimages(rows: Collection[Reshare], subjects: Collection[bytes]) -> list[Reshare]:
    """Return unsaved rows for attempts in which this party takes no part, made from their signed descriptions.

    `subjects` has the `rid`s of these attempts. `rows` are this party's own attempts to replace the same shares.
    """
    kept = Statement.objects.filter(subject__in=list(subjects)).values_list("preimage", flat=True)
    found = [attempt_row for preimage in kept if (attempt_row := _row_from_preimage(bytes(preimage))) is not None]
    return [pair for pair in found if any(_is_outsider(row, pair) for row in rows)]


def _row_from_preimage(preimage: bytes) -> Reshare | None:
    """Return an unsaved row for the attempt that `preimage` describes, or None if it describes a key generation.

    It can describe a key generation only if a dishonest party has signed a PROMISED receipt about one.
    """
    try:
        return preimages.unsaved_row(preimages.verified_statement(preimage))
    except ApiError:
        return None


def _is_outsider(row: Reshare, other: Reshare) -> bool:
    """Return whether `other` replaces the same shares as `row`, but without the party of `row`."""
    me = bytes(row.identity.public).hex()
    return (
        bytes(row.gid or b"") == other.gid
        and bytes(row.public_key or b"") == other.public_key
        and (row.old_parties, row.old_threshold) == (other.old_parties, other.old_threshold)
        and me not in other.old_parties
        and me not in other.new_parties
    )
