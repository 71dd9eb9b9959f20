"""The search for receipts that lack the signature of their party's vertex, although that vertex makes one.

A vertex is known to make it if it has signed its party's STORED for the old generation. Otherwise, the party's first
receipt about the attempt decides. Both precede all its other receipts, so an upgrade raises no alarm.

Such a receipt may come from the reader of a backup. It still counts for the commit rule, because if a vertex could veto
it, peers would count different receipts and might disagree about the outcome. But a step that depends on it waits until
operators agree. That only delays a step which the rule permits, so the rule's invariants still hold.
"""

from collections import defaultdict
from collections.abc import Collection, Container, Mapping
from dataclasses import replace
from datetime import datetime
from functools import lru_cache
from operator import attrgetter
from typing import NamedTuple
from uuid import UUID

from audit import peer_names
from keys import vertex_identity
from keys.cards.signed import digits_of
from keys.receipts import receipts
from keys.receipts.signed import Receipt, parse_unverified
from keys.receipts.signers import first_signers, signer_of
from keys.receipts.storage_proofs import is_keygen_receipt
from mpc.identity import encode_keygen_id
from reshare.engine import queries
from reshare.engine.snapshot import Snapshot, take_snapshots
from reshare.evidence.counting import converted
from reshare.evidence.queries import attempts_that_made
from reshare.models import Reshare
from reshare.orders import sharing_orders
from reshare.rule import facts
from reshare.rule.table import EnabledTransition, enabled

UNKNOWN = "unknown"  # the expected signer of a party whose earlier one can't be trusted. No digits equal this
# The transitions that only protect the old share, or keep the deletion table, and so may rest on any receipt.
_CAUTIOUS = frozenset({"retire", "book"})


def unsigned_parties(row: Reshare, snapshot: Snapshot, expected: Mapping[bytes, str]) -> list[str]:
    """Return the keygen ids of the parties with such receipts, except those about which operators have decided."""
    return sorted({encode_keygen_id(receipt.party) for receipt in _doubted(row, snapshot, expected)})


def _doubted(row: Reshare, snapshot: Snapshot, expected: Mapping[bytes, str]) -> list[Receipt]:
    """Return such receipts about an attempt, or about one without a row, unless operators have accepted them."""
    of_reshares = (receipt for receipt in snapshot.signed if not is_keygen_receipt(receipt))
    about = [receipt for receipt in of_reshares if receipt.subject == row.rid or receipt.subject not in snapshot.rows]
    strange = unsigned_among(about, expected)
    agreed = sharing_orders.agreed_unsigned(row) if strange else set()
    return [receipt for receipt in strange if encode_keygen_id(receipt.party) not in agreed]


def vouched_move(move: EnabledTransition, snapshot: Snapshot) -> EnabledTransition | None:
    """Return a permitted move, or None if it must wait because its guard fails without the doubted receipts."""
    if move.transition.name in _CAUTIOUS:
        return move
    doubted = [each for row in snapshot.rows.values() for each in _doubted(row, snapshot, expected_in(row, snapshot))]
    if not doubted:
        return move
    left = snapshot.view.receipts & {converted(receipt) for receipt in snapshot.signed if receipt not in doubted}
    view = replace(snapshot.view, receipts=left, facts=facts.read(snapshot.view.attempts, left))
    if not move.transition.when(view, move.attempt, move.ballot):
        return None
    if move.transition.name == "adopt":  # a forged DELETED in the journal would make this party erase its share
        return move._replace(steps=move.transition.steps(view, move.attempt, move.ballot))
    return move


def awaits_agreement(snapshot: Snapshot) -> bool:
    """Return whether a step waits only because it rests on such receipts."""
    return any(vouched_move(move, snapshot) is None for move in enabled(snapshot.view))


def unsigned_among(signed: Collection[Receipt], expected: Mapping[bytes, str]) -> list[Receipt]:
    """Return the receipts that neither their `expected_signers` nor their parties' present vertices have signed."""
    signers = {(receipt.party, signer_of(receipt)) for receipt in signed if receipt.party in expected}
    strange = {each for each in signers if each[1] != expected[each[0]] and not _has_moved_to(*each, expected)}
    return [receipt for receipt in signed if (receipt.party, signer_of(receipt)) in strange] if strange else []


def impostors_among(row: Reshare, promises: Collection[Receipt]) -> list[bytes]:
    """Return the remaining parties of a replaced card whose present vertex has not signed one of these promises.

    Whoever has copied such a party's keystore can prove its old share, so that proof is no reason to deal to it.
    """
    if row.began_at is None or not (replaced := _replaced_cards(row.id, row.began_at)):
        return []
    vouched = {promise.party for promise in promises if holds_now(promise.party, signer_of(promise))}
    remaining = set(map(bytes.fromhex, {*row.old_parties} & {*row.new_parties}))
    holders = peer_names.last_holders(remaining - vouched)
    [snapshot] = take_snapshots([(bytes(row.identity.public), bytes(row.gid or b""))])
    expected, names = expected_in(row, snapshot), {card.name for card in replaced.values()}
    return sorted(
        party for party in remaining - vouched if expected.get(party) == UNKNOWN or holders.get(party) in names
    )


def _has_moved_to(party: bytes, signer: str | None, expected: Mapping[bytes, str]) -> bool:
    """Return whether another than the expected vertex now holds a party.

    A peer can claim an unnamed party with the identity key from its backup. So that counts only once operators have
    replaced or removed the expected vertex's card, and never for the vertex of another holder.
    """
    if not holds_now(party, signer):
        return False
    peers = peer_names.peers_by_digits()
    ended = {UNKNOWN, *(card.digits for card in peer_names.former_cards())}.difference(peers)
    return signer not in peers or (expected[party] in ended and signer not in expected.values())


def expected_in(row: Reshare, snapshot: Snapshot) -> dict[bytes, str]:
    """Return the `expected_signers` of an attempt in which this vertex takes part."""
    share_id = snapshot.old_share.id if snapshot.old_share is not None else None
    return expected_signers(row, snapshot.signed, rids=snapshot.rows, old_share_id=share_id)


def expected_signers(
    row: Reshare,
    signed: Collection[Receipt],
    *,
    rids: Container[bytes],
    old_share_id: UUID | None,
    making: Collection[Receipt] | None = None,
) -> dict[bytes, str]:
    """Return the digits of the vertex that must sign each party's receipts about an attempt, where that is known.

    `signed` are the receipts about the old generation, and `rids` all attempts to replace it. To save a query, pass
    the STORED receipts of the reshare that made this generation as `making`. A card that was replaced before the
    attempt began is `UNKNOWN`, because it may have been stolen.
    """
    known = first_signers(receipt for receipt in signed if receipt.subject == row.rid and _opens_attempt(receipt))
    known |= first_signers(receipt for receipt in signed if is_keygen_receipt(receipt) and receipt.subject not in rids)
    if making is not None:
        known |= _holders_signers(making)
    elif old_share_id is not None:
        known |= _holders_signers(_stored_receipts_of(old_share_id))
    elif any(receipt.kind == receipts.DELETED for receipt in signed):
        # A vertex that has left and joined again has no old share, but may have seen an absent party store its own.
        for rid in attempts_that_made(bytes(row.gid or b""))[:1]:
            earlier = receipts.find(rid)
            known |= _holders_signers([receipt for _, receipt in earlier if receipt.kind == receipts.STORED])
    replaced = _replaced_cards(row.id, row.began_at) if known and row.began_at is not None else {}
    # A new card may hold both an old party and the one that replaces it, and must not look like another holder's.
    renewed = {replaced[signer].next_digits for signer in known.values() if signer in replaced}
    others = {
        party: signer for party, signer in known.items() if signer not in renewed or party.hex() in row.old_parties
    }
    return {party: UNKNOWN if signer in replaced else signer for party, signer in others.items()}


class _Replacement(NamedTuple):
    """The name of a vertex whose card was replaced, and the digits of its newest card."""

    name: str
    next_digits: str


@lru_cache(maxsize=4096)
def _replaced_cards(attempt: UUID, began_at: datetime) -> dict[str, _Replacement]:
    """Return the cards that were replaced before an attempt began, by digits. Cached, because that can't change."""
    cards = sorted((card for card in peer_names.former_cards() if card.ended_at < began_at), key=attrgetter("ended_at"))
    newest = {card.name: card.replaced_by for card in cards if card.replaced_by}
    return {card.digits: _Replacement(card.name, newest[card.name]) for card in cards if card.replaced_by}


def new_holders_vertices(snapshot: Snapshot) -> dict[bytes, str]:
    """Return the digits of the vertex that has stored each new share. Both it and the party sign that receipt.

    Leave out moves and refreshes, whose holders have their names already, and attempts whose vote is over.
    """
    rows = [(rid, row) for rid, row in snapshot.rows.items() if row.committed_at is None]
    new = {rid: row.new_parties for rid, row in rows if row.moved_id is None and row.new_parties != row.old_parties}
    stored = (receipt for receipt in snapshot.signed if receipt.kind == receipts.STORED)
    return first_signers(receipt for receipt in stored if receipt.party.hex() in new.get(receipt.subject, ()))


def _opens_attempt(receipt: Receipt) -> bool:
    return receipt.kind == receipts.STORED or (receipt.kind, receipt.body.get("mode")) == (receipts.PROMISED, "dealing")


@lru_cache(maxsize=1024)
def _stored_receipts_of(share_id: UUID) -> list[Receipt]:
    """Cached, because these receipts have arrived before the share became active."""
    return list(map(parse_unverified, queries.stored_receipts_of(share_id)))


def _holders_signers(stored: Collection[Receipt]) -> dict[bytes, str]:
    """Return the vertex that has signed each party's STORED. Of several, a forged one may be the first."""
    signers = defaultdict[bytes, set[str]](set)
    for receipt in stored:
        if (signer := signer_of(receipt)) is not None:
            signers[receipt.party].add(signer)
    others = {party: set[str]().union(*(signers[each] for each in signers if each != party)) for party in signers}
    for party in (party for party in signers if len(signers[party]) > 1):
        signers[party] = {signer for signer in signers[party] - others[party] if holds_now(party, signer)}
    return {party: found.pop() if len(found) == 1 else UNKNOWN for party, found in signers.items()}


def holds_now(party: bytes, signer: str | None) -> bool:
    """Return whether `signer` is the party's vertex by its present card. A restored party has a new vertex."""
    holders = peer_names.holders_of([party.hex()]) if signer is not None else {}
    if party.hex() not in holders:
        return False
    if (peer := holders[party.hex()]) is None:
        return signer == digits_of(vertex_identity.public_pem() or "")
    return peer_names.peers_by_digits().get(signer or "") == peer
