"""The search for receipts that lack the signature of their party's vertex, although that vertex makes one.

A vertex is known to make it if it has signed its party's STORED for the old generation. Otherwise, the party's first
receipt about the attempt decides. Both precede all its other receipts, so an upgrade raises no alarm.
"""

from collections.abc import Iterable
from functools import lru_cache
from uuid import UUID

from audit import peer_names
from keys import vertex_identity
from keys.cards.signed import digits_of
from keys.receipts import receipts
from keys.receipts.signed import Receipt, parse_unverified
from keys.receipts.storage_proofs import is_keygen_receipt
from keys.receipts.vertex_signatures import signer_of
from mpc.identity import encode_keygen_id
from reshare.engine import queries
from reshare.engine.snapshot import Snapshot
from reshare.models import Reshare
from reshare.orders import sharing_orders


def unsigned_parties(row: Reshare, snapshot: Snapshot) -> list[str]:
    """Return the keygen ids of the parties with such receipts, except those about which operators have decided."""
    about = [receipt for receipt in snapshot.signed if receipt.subject == row.rid]
    known = _first_signers(filter(_opens_attempt, about))
    known |= _first_signers(
        receipt for receipt in snapshot.signed if is_keygen_receipt(receipt) and receipt.subject not in snapshot.rows
    )
    if snapshot.old_share is not None:
        known |= _signers_of_reshared(snapshot.old_share.id)
    signers = {(receipt.party, signer_of(receipt)) for receipt in about if receipt.party in known}
    strange = {party for party, signer in signers if signer != known[party] and not _holds_now(party, signer)}
    if not strange:
        return []
    return sorted(set(map(encode_keygen_id, strange)) - sharing_orders.agreed_unsigned(row))


def _opens_attempt(receipt: Receipt) -> bool:
    return receipt.kind == receipts.STORED or receipt.body.get("mode") == "dealing"


def _first_signers(signed: Iterable[Receipt]) -> dict[bytes, str]:
    """Return the digits of the vertex that has signed each party's first receipt, if one has."""
    first: dict[bytes, Receipt] = {}
    for receipt in signed:
        first.setdefault(receipt.party, receipt)
    return {party: signer for party, receipt in first.items() if (signer := signer_of(receipt)) is not None}


@lru_cache(maxsize=1024)
def _signers_of_reshared(share_id: UUID) -> dict[bytes, str]:
    """Cached, because these receipts have arrived before the share became active."""
    return _first_signers(map(parse_unverified, queries.stored_receipts_of(share_id)))


def _holds_now(party: bytes, signer: str | None) -> bool:
    """Return whether `signer` is the party's vertex by its present card. A restored party has a new vertex."""
    holders = peer_names.holders_of([party.hex()]) if signer is not None else {}
    if party.hex() not in holders:
        return False
    if (peer := holders[party.hex()]) is None:
        return signer == digits_of(vertex_identity.public_pem() or "")
    return peer_names.peers_by_digits().get(signer or "") == peer
