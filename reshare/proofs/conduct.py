"""An old holder's vote and the state of its share, derived from its receipts.

The offline verifier uses this module too, so it must not import Django.
"""

from collections.abc import Collection, Iterable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from enum import StrEnum

from keys.receipts.signed import ABORTED, AUTOMATIC, CONFIRMED, DELETED, Receipt
from reshare.proofs import outcomes
from reshare.proofs.erasures import is_about_copy
from reshare.proofs.outcomes import DecisionRecord, PublicDecision
from reshare.proofs.shares_left import reports_absence


class Vote(StrEnum):
    """A holder's position on a reshare."""

    NONE = "none"  # no vote has been received
    CONFIRMED = "confirmed"  # by its operators or its policy
    REJECTED = "rejected"  # by an operator
    ABORTED = "aborted"  # without a decision on record, as happens after a timeout or a failure
    FOLLOWED = "followed"  # it gave up its share without confirming
    DISPUTED = "disputed"  # its votes contradict each other, or may be forged


class OldShare(StrEnum):
    """The state of a holder's old share."""

    PENDING = "pending"  # in use until the vote has a result
    DUE = "due"  # enough holders have confirmed, so it must be erased
    ERASED = "erased"
    COPY_ERASED = "copy_erased"  # it was restored from a backup, and the original may still exist
    ABSENT = "absent"  # its data key was missing when it had to be erased, so it may still exist
    KEPT = "kept"  # the reshare was aborted or superseded, and didn't erase it
    LOST = "lost"
    STOLEN = "stolen"
    REFUSED = "refused"  # its holder refuses to erase it
    DISPUTED = "disputed"  # a receipt says that it is erased, but may be forged


class ErasureCause(StrEnum):
    """The reason why a holder erased its share."""

    CONFIRMED = "confirmed"
    OUTVOTED = "outvoted"
    ORDERED = "ordered"  # its operators ordered the erasure after it had voted against
    FOLLOWED = "followed"
    UNKNOWN = "unknown"


AGAINST = (Vote.REJECTED, Vote.ABORTED)
_KINDS = (ABORTED, CONFIRMED, DELETED)  # a vote comes first, because DELETED can carry a later decision


@dataclass(frozen=True)
class Conduct:
    """A holder's vote and decisions. `decisions` are in order of time, with the operators' names if they are known."""

    vote: Vote
    decisions: dict[PublicDecision, DecisionRecord | None]
    erasure: OldShare | None  # what its DELETED receipts show, if there are any

    @property
    def decision(self) -> PublicDecision | None:
        """The decision that led to the vote, if one is known."""
        approved = {Vote.CONFIRMED: True, Vote.REJECTED: False}.get(self.vote)
        return next((each for each in reversed(self.decisions) if each.approved is approved), None)

    @property
    def decided_by(self) -> str | None:
        return self.decision.by if self.decision else None

    @property
    def erasure_cause(self) -> ErasureCause:
        """The reason for the erasure, provided that the share is erased."""
        if self.vote in AGAINST:
            last = next((each for each in reversed(self.decisions) if each.about == "deletion"), None)
            return ErasureCause.ORDERED if last is not None and last.approved else ErasureCause.OUTVOTED
        causes = {Vote.CONFIRMED: ErasureCause.CONFIRMED, Vote.FOLLOWED: ErasureCause.FOLLOWED}
        return causes.get(self.vote, ErasureCause.UNKNOWN)


def conduct_of(
    party: bytes,
    receipts: Iterable[Receipt],
    *,
    records: Iterable[DecisionRecord] = (),
    unsigned: Collection[Receipt] = (),
) -> Conduct:
    """Return what an old holder did, given the verified receipts that count for one attempt.

    `records` are the holder's own decisions, which only its vertex has. `unsigned` are the receipts that may be
    forged, because they lack the signature of its vertex.
    """
    signed = [receipt for receipt in receipts if receipt.party == party and receipt.kind in _KINDS]
    signed.sort(key=lambda receipt: _KINDS.index(receipt.kind))
    suspect = set(map(id, unsigned))  # comparing receipts would be slow, because a party can make their bodies large
    genuine = [receipt for receipt in signed if id(receipt) not in suspect]
    stated: list[outcomes.VertexOutcome] = []
    for receipt in genuine:
        with suppress(outcomes.BadOutcome):  # it proves nothing, and the auditor's report flags it
            stated += filter(None, [outcomes.carried_by(receipt)])
    found: dict[PublicDecision, DecisionRecord | None]
    found = {decision: None for outcome in stated for decision in outcome.decisions}
    # A record can differ from its signed form, because old proposals are deleted. The signed form then counts.
    known = {(decision.about, decision.approved, decision.time) for decision in found}
    for record in records:
        decision = record.public(party)
        if decision in found or (decision.about, decision.approved, decision.time) not in known:
            found[decision] = record
    decisions = dict(sorted(found.items(), key=lambda item: item[0].time))
    vote = _vote(signed, list(decisions))
    votes = [receipt for receipt in signed if receipt.kind != DELETED]
    if votes and suspect.issuperset(map(id, votes)):
        vote = Vote.DISPUTED
    return Conduct(vote, decisions, _erasure(signed, genuine))


def _erasure(signed: Sequence[Receipt], genuine: Sequence[Receipt]) -> OldShare | None:
    if deletions := [receipt for receipt in genuine if receipt.kind == DELETED]:
        if any(map(reports_absence, deletions)):
            return OldShare.ABSENT
        return OldShare.COPY_ERASED if all(map(is_about_copy, deletions)) else OldShare.ERASED
    return OldShare.DISPUTED if any(receipt.kind == DELETED for receipt in signed) else None


def _vote(signed: Sequence[Receipt], decisions: Sequence[PublicDecision]) -> Vote:
    kinds = {receipt.kind for receipt in signed}
    approvals = [decision.approved for decision in decisions if decision.about == "deletion"]
    flags = [receipt.body[AUTOMATIC] for receipt in signed if receipt.kind == CONFIRMED and AUTOMATIC in receipt.body]
    has_confirmed = CONFIRMED in kinds and (any(approvals) or not all(flags))
    has_rejected = not all(approvals)
    if kinds >= {CONFIRMED, ABORTED} or (has_confirmed and has_rejected):
        return Vote.DISPUTED
    if has_rejected:
        return Vote.REJECTED
    if ABORTED in kinds:
        return Vote.REJECTED if decisions and not decisions[-1].approved else Vote.ABORTED
    if CONFIRMED not in kinds:
        # The operators' decision is known here before a worker has signed the vote.
        return Vote.CONFIRMED if approvals and not signed else Vote.NONE
    if not flags:
        lists_no_decisions = all(outcomes.FIELD not in receipt.body for receipt in signed)
        has_confirmed |= decisions[-1].approved if decisions else lists_no_decisions
    return Vote.CONFIRMED if has_confirmed else Vote.FOLLOWED
