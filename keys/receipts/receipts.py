"""The receipts that this vertex has stored. `keys.receipts.signed` defines their format."""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from typing import Any

from keys.receipts import queries
from keys.receipts.audit_heads import head_in
from keys.receipts.signed import ABORTED as ABORTED
from keys.receipts.signed import COMPLETED as COMPLETED
from keys.receipts.signed import CONFIRMED as CONFIRMED
from keys.receipts.signed import DELETED as DELETED
from keys.receipts.signed import FAILED as FAILED
from keys.receipts.signed import KINDS as KINDS
from keys.receipts.signed import MAX_BYTES as MAX_BYTES
from keys.receipts.signed import PROMISED as PROMISED
from keys.receipts.signed import STORED as STORED
from keys.receipts.signed import TAG as TAG
from keys.receipts.signed import BadReceipt as BadReceipt
from keys.receipts.signed import Receipt as Receipt
from keys.receipts.signed import issue as issue
from keys.receipts.signed import parse as parse
from keys.receipts.signed import parse_unverified
from mpc.hashing import TH

MAX_RECEIPTS = 1_000  # maximum number of receipts in one API call
MAX_PER_SIGNER = 64  # maximum number of stored receipts with the same signer, kind and subject


@dataclass(frozen=True)
class Bundle:
    """The receipts about a key generation or a reshare, as exchanged through the API.

    `preimage` is the description of the key generation or reshare. The receipts contain only its hash.
    """

    receipts: list[bytes]
    preimage: bytes | None

    def to_data(self) -> dict[str, Any]:
        """Return the bundle as JSON data for the API, with all bytes in hex."""
        return {
            "receipts": [receipt.hex() for receipt in self.receipts],
            "preimage": self.preimage.hex() if self.preimage is not None else None,
        }


def fingerprint(encoded: bytes) -> bytes:
    """Return the hash that identifies a receipt (32 bytes)."""
    return TH("receipt-id", encoded)


def store(encoded: bytes, receipt: Receipt, *, own: bool = False) -> bool:
    """Store a verified receipt, in the caller's transaction. Return whether the receipt was stored.

    False means that it was stored before, or that its signer has reached `MAX_PER_SIGNER`. The periodic sweep compares
    the audit-log head in the receipt with the signer's other heads. Set ``own`` if this vertex has just signed the
    receipt, so that this is not necessary.
    """
    return bool(store_all({encoded: receipt}, own=own))


def store_all(verified: Mapping[bytes, Receipt], *, own: bool = False) -> list[bytes]:
    """Do `store` for several receipts, which are given by their encodings. Return those that were stored."""
    rows = [_row(encoded, receipt) for encoded, receipt in in_storing_order(verified.items())]
    inserted = queries.insert_receipts(rows, max_per_signer=MAX_PER_SIGNER, compared=own)
    stored = {row.encoded: new for row, new in zip(rows, inserted, strict=True)}
    return [encoded for encoded in verified if stored[encoded]]


def _row(encoded: bytes, receipt: Receipt) -> queries.NewReceipt:
    head = head_in(receipt.body)
    published = (head.seq, head.hash, head.number, head.log) if head is not None else None
    signed = receipt.subject, receipt.kind, receipt.party
    return queries.NewReceipt(*signed, fingerprint(encoded), receipt.gid, encoded, published)


def in_storing_order(verified: Iterable[tuple[bytes, Receipt]]) -> list[tuple[bytes, Receipt]]:
    """Sort receipts, because two transactions deadlock if they store the same ones in different orders."""
    return sorted(verified, key=lambda pair: (pair[1].subject, pair[1].party, pair[1].kind))


def find(subject: bytes) -> list[tuple[bytes, Receipt]]:
    """Return all stored receipts about a key generation or a reshare as (encoded, receipt), the oldest first.

    ``subject`` is the key generation's sid or the reshare's rid.
    """
    return _decoded(queries.receipts_about(subject))


def find_by_gid(gid: bytes, parties: Iterable[bytes]) -> list[tuple[bytes, Receipt]]:
    """Return all receipts that these parties signed about the set of shares with the id `gid`."""
    return _decoded(queries.receipts_signed_by(gid, parties))


def find_by_gids(gids: Iterable[bytes]) -> list[list[Receipt]]:
    """Return the receipts about each of these sets of shares, the oldest first."""
    return [list(map(parse_unverified, stored)) for stored in queries.receipts_of_each(gids)]


def _decoded(stored: Iterable[bytes]) -> list[tuple[bytes, Receipt]]:
    """Decode stored receipts. Their signatures are not verified again, because only verified receipts are stored."""
    return [(encoded, parse_unverified(encoded)) for encoded in stored]


def store_statement(*, subject: bytes, digest: bytes, preimage: bytes) -> None:
    """Store the verified description (`preimage`) of a key generation or a reshare attempt, under its hash `digest`."""
    queries.insert_statement_later(subject=subject, digest=digest, preimage=preimage)
