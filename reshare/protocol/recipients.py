"""Checks of who receives the new shares. They precede the dealing, because nothing takes a dealt share back.

The operators' approval of the new quorum is checked with the key's policies (`keys.policies.check`).
"""

from collections.abc import Collection, Sequence

from django.conf import settings

from audit import peer_names
from keys.receipts.signed import Receipt
from keys.sessions.faults import SIGNS_ALONE, UNPROVED_SHARE, CallMismatch, ExplainedRefusal
from mpc.attempt import HelloComplete
from mpc.identity import encode_keygen_id
from reshare.engine.unsigned_receipts import impostors_among
from reshare.models import Reshare
from reshare.quorum_risks import Holder, Quorum, newly_signing_alone


class UnprovedShares(ExplainedRefusal):
    """The error for a reshare in which these parties (32 bytes each) have not proved their old shares."""

    cause = UNPROVED_SHARE

    def __init__(self, parties: Collection[bytes]) -> None:
        names = ", ".join(sorted(map(encode_keygen_id, parties)))
        text = (
            f"no share was dealt, because {names} did not prove its old share. Someone may be using an old "
            "backup of that party, so ask its operators. A holder that has lost its share must call create, and join "
            "as a new party"
        )
        super().__init__("reshare_conflict", text)


class ReplacedCards(ExplainedRefusal):
    """The error for a reshare in which these parties (32 bytes each) take part without their vertex's present card."""

    cause = UNPROVED_SHARE

    def __init__(self, parties: Collection[bytes]) -> None:
        names = ", ".join(map(encode_keygen_id, parties))
        text = (
            f"no share was dealt, because the vertex of {names} has a new card, which has not vouched for this party. "
            "Someone may be using a copy of that vertex, so ask its operators. If you have only just accepted the "
            "card, retry in a minute"
        )
        super().__init__("reshare_conflict", text)


def check_promises(row: Reshare, promises: Collection[Receipt]) -> None:
    """Raise ApiError if this party must not deal to the parties that have signed these promises."""
    if row.old_share_id is not None and row.run != Reshare.Run.THROUGH and (parties := impostors_among(row, promises)):
        raise ReplacedCards(parties)


def refuse_lone_signer(old: Sequence[str], old_threshold: int, new: Sequence[str], new_threshold: int) -> None:
    """Raise ApiError if one vertex would newly hold enough shares to sign. Parties are identities (hex).

    This knows only this vertex's parties, and those that its peers have proved. Nobody can waive it.
    """
    if set(new) <= set(old) and new_threshold >= old_threshold:
        return
    known = {party: peer or settings.VERTEX_NAME for party, peer in peer_names.holders_of({*old, *new}).items()}

    def quorum(parties: Sequence[str], threshold: int) -> Quorum:
        return Quorum([Holder(party, known.get(party, party)) for party in parties], threshold)

    for risk in newly_signing_alone(quorum(old, old_threshold), quorum(new, new_threshold)):
        text = f"the vertex {known[risk.holders[0]]} would get {risk.number} shares, and could then sign alone"
        raise CallMismatch("bad_request_params", f"{text}: give it fewer shares, or raise the threshold", SIGNS_ALONE)


def check_recipients(hello: HelloComplete) -> None:
    """Raise ApiError if this party must not take part with the parties whose hellos it has received."""
    if hello.unproved:
        raise UnprovedShares(hello.unproved)
    old, new = ([party.hex() for party in parties] for parties in (hello.old_identities, hello.new_identities))
    refuse_lone_signer(old, hello.old_t, new, hello.new_t)
