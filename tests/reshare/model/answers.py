"""The answers to its challenges that a party of the model may hold, without storing them in the state.

An answer is true when it is given, may never arrive, and may be used at any later time. A share that is gone never
returns, so the answers that a party may hold follow from the present state: any old holder may have answered, and any
new holder that has signed STORED. The guards only count answers, and a further answer never forbids a move. So it is
enough to offer each party the largest set of answers of each kind:

* **Unexcused answers** are those of all holders, except the ones below. They include answers that the commit rule has
  outdated itself, because the holder has since accepted a ballot or discarded its share. The rule must survive these
  races. A holder that lost its share before it was asked appears once as lost, and once as silent.
* **Outdated answers** are those of holders that lost or deleted their share after answering. So is the answer of an old
  holder that then accepted a ballot, once every accepted attempt has lost its new quorum. Waiving a silent holder whose
  share is lost has the same effect as an outdated answer.

A move is *excused* only if it is impossible without an outdated answer or an override. The excuse covers that one move.
The search goes on after it, and judges all later moves as usual.

A hello in which a party offers to deal is an answer too. A party's own read-back is always current, because a loss just
after it leads to the same state as a loss just after the step. A dishonest party is assumed to have its share.
"""

from collections.abc import Iterable, Iterator
from typing import NamedTuple

from reshare.rule.types import Attempt, Holder, HolderStatus, Kind, Receipt

ME = b"me"
# Not receipts, but marks among a party's sent receipts: it has lost a new share, has lost its old share, its user has
# deleted that share, or it has accepted an attempt. No View includes them.
LOST, LOST_OLD, USER_DELETED, ACCEPTED = MARKS = ("LOST", "LOST_OLD", "USER_DELETED", "ACCEPTED")
# The label of a move ends with its excuse.
UNEXCUSED, OUTDATED, OVERRIDDEN = EXCUSES = ("", " (outdated)", " (overridden)")
# How a new holder without a share may appear. Operators waive a lost one, so that it doesn't hold the vote.
_LOST, _SILENT = Holder(HolderStatus.LOST, is_waived=True), Holder(HolderStatus.SILENT)

Receipts = frozenset[Receipt]


class Shares(NamedTuple):
    """What has happened to the shares. It decides which answers can exist, but no party sees it."""

    stored: tuple[bytes, ...] = ()  # the attempt of each STORED
    lost: tuple[bytes, ...] = ()  # the attempt of each new share that its holder has lost
    ruined: frozenset[bytes] = frozenset()  # the attempts that these losses have left with fewer than t' shares
    lost_old: int = 0  # the number of old shares that their holders have lost
    outdated_old: int = 0  # the number of old holders whose answers are outdated
    accepted_in_vain: bool = False  # whether attempts were accepted, and all of them are ruined


class Answers(NamedTuple):
    """The answers that one party holds."""

    proved_old: frozenset[bytes]
    holders: dict[bytes, list[Holder]]
    has_dealers: bool  # whether enough old parties have offered to deal


def is_excused(label: str) -> bool:
    return label.endswith((OUTDATED, OVERRIDDEN))


def shares_after(attempts: Iterable[Attempt], sent: tuple[Receipts, ...]) -> Shares:
    """Return what has happened to the shares, given each party's receipts and marks."""
    stored, lost, lost_old = (
        tuple(sorted(r.rid for own in sent for r in own if r.kind == kind)) for kind in (Kind.STORED, LOST, LOST_OLD)
    )
    ruined = frozenset(a.rid for a in attempts if len(a.new) - lost.count(a.rid) < a.new_t)
    accepted = {r.rid for own in sent for r in own if r.kind == ACCEPTED}
    in_vain = bool(accepted) and accepted <= ruined
    outdated = [own for own in sent if _is_outdated(own, accepted_in_vain=in_vain)]
    return Shares(stored, lost, ruined, len(lost_old), len(outdated), in_vain)


def _is_outdated(own: Receipts, *, accepted_in_vain: bool) -> bool:
    return any(r.kind in (LOST_OLD, USER_DELETED) or (r.kind == ACCEPTED and accepted_in_vain) for r in own)


def unexcused_answers(
    attempts: tuple[Attempt, ...], shares: Shares, own: Receipts, *, holds_old_share: bool
) -> Iterator[Answers]:
    """Yield the largest sets of answers that no loss has outdated, for the party with the receipts and marks `own`."""
    first = attempts[0]
    others = [party for party in first.old if party != ME]
    is_outdated = _is_outdated(own, accepted_in_vain=shares.accepted_in_vain)
    outdated_others = shares.outdated_old - 1 if is_outdated else shares.outdated_old
    proved_old = frozenset(others[outdated_others:] + ([ME] if holds_old_share else []))
    for absent in (_LOST, _SILENT) if shares.lost else (_LOST,):
        holders = {
            a.rid: _new_holders(a, shares.stored.count(a.rid) - shares.lost.count(a.rid), absent) for a in attempts
        }
        yield Answers(proved_old, holders, has_dealers=len(proved_old) >= first.p)


def outdated_answers(attempts: tuple[Attempt, ...], shares: Shares, *, holds_old_share: bool) -> Iterator[Answers]:
    """Yield every answer that can ever have been given, if a loss has outdated any."""
    if shares.lost or shares.outdated_old:
        proved_old = frozenset(party for party in attempts[0].old if party != ME or holds_old_share)
        holders = {attempt.rid: _new_holders(attempt, shares.stored.count(attempt.rid), _LOST) for attempt in attempts}
        yield Answers(proved_old, holders, has_dealers=True)


def _new_holders(attempt: Attempt, proved: int, absent: Holder) -> list[Holder]:
    return [Holder(HolderStatus.PROVED)] * proved + [absent] * (len(attempt.new) - proved)
