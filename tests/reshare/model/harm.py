"""Checks of the invariants I1 and I6, which are about a single step.

* I1: no step destroys the last quorum.
* I6: no party votes to abort an attempt that can still commit, unless the key survives without that attempt.

A loss can end any key, so no such invariant holds for states. Instead, each step that the commit rule takes without an
excuse (`answers.py`) is judged by what it does to the real shares. The checks use neither the step's name nor any code
of the rule. An old share counts until its holder accepts a ballot, because the erasure then follows unconditionally.
"""

from collections import Counter
from collections.abc import Sequence
from typing import NamedTuple

from reshare.rule.types import Ballot, Kind, Mode
from tests.reshare.model.answers import ACCEPTED, LOST, LOST_OLD, USER_DELETED
from tests.reshare.model.world import Local, Size


class Stake(NamedTuple):
    """What these checks read of one party. Sets contain `rid`s unless their type says otherwise."""

    holds_old_share: bool
    new_shares: frozenset[bytes]  # intact, and with STORED
    accepted: Ballot | None
    begun: frozenset[bytes]  # the attempt of that ballot, and in sizes with losses also those that it accepted earlier
    dealt: frozenset[bytes]
    stored: frozenset[bytes]
    failed: frozenset[bytes]
    aborted: frozenset[bytes]
    deleted: frozenset[Ballot]
    losses: int  # shares that it has lost, or that its user has deleted


def stake_of(local: Local) -> Stake:
    record = local.acceptor
    signed = local.sent | record.issued
    stored, failed, aborted = (
        frozenset(r.rid for r in signed if r.kind == kind) for kind in (Kind.STORED, Kind.FAILED, Kind.ABORTED)
    )
    begun = {r.rid for r in signed if r.kind == ACCEPTED} | ({record.accepted.rid} if record.accepted else set())
    return Stake(
        holds_old_share=local.old_key and record.accepted is None and not record.deleted,
        new_shares=stored & local.new_keys,
        accepted=record.accepted,
        begun=frozenset(begun),
        dealt=frozenset(r.rid for r in signed if r.mode == Mode.DEALING),
        stored=stored,
        failed=failed,
        aborted=aborted,
        deleted=frozenset(r.ballot for r in signed if r.kind == Kind.DELETED),
        losses=len([r for r in signed if r.kind in (LOST, LOST_OLD, USER_DELETED)]),
    )


def gives_up_anything(before: Stake, after: Stake) -> bool:
    """Return whether this move is a step of the rule that destroys a share, accepts a ballot or votes to abort."""
    destroys = before.holds_old_share > after.holds_old_share or bool(before.new_shares - after.new_shares)
    decides = before.accepted != after.accepted or before.aborted != after.aborted
    return before.losses == after.losses and (destroys or decides)


def harm(size: Size, others: Sequence[Stake], before: Stake, after: Stake) -> str | None:
    """Return the invariant that one party's step breaks, or None."""
    earlier, later = [*others, before], [*others, after]
    if not gives_up_anything(before, after) or _has_old_quorum(size, later):
        return None
    # Once an attempt is complete, the shares of all others must go. An accept must be backed by its own attempt.
    complete = _complete(size, earlier)
    accepted = {after.accepted.rid} if after.accepted not in (None, before.accepted) else set()
    had, has = _new_quorums(size, earlier), _new_quorums(size, later)
    if complete:
        had, has = had & complete, has & complete
    elif accepted:
        has &= accepted
    if (_has_old_quorum(size, earlier) or had) and not has:
        return "I1"
    # A holder may answer and then accept. The key has then passed to the accepted attempt, so the vote isn't to blame.
    is_under_way = complete or any(stake.begun & has for stake in later)
    if not is_under_way and any(_can_commit(size, earlier, before, rid) for rid in after.aborted - before.aborted):
        return "I6"
    return None


def _has_old_quorum(size: Size, stakes: Sequence[Stake]) -> bool:
    return len([stake for stake in stakes if stake.holds_old_share]) + size.liar >= size.t


def _new_quorums(size: Size, stakes: Sequence[Stake]) -> set[bytes]:
    shares = Counter(rid for stake in stakes for rid in stake.new_shares)
    return {rid for rid, count in shares.items() if count >= size.new_t}


def _complete(size: Size, stakes: Sequence[Stake]) -> set[bytes]:
    deletions = Counter(ballot for stake in stakes for ballot in stake.deleted)
    return {ballot.rid for ballot, count in deletions.items() if count + size.liar >= size.d}


def _can_commit(size: Size, stakes: Sequence[Stake], voter: Stake, rid: bytes) -> bool:
    """Return whether the attempt could have committed without this vote, and without the help of a dishonest party.

    The protocol needs each dealer that the hellos name. Until a share is stored, the voter may be one of them.
    """
    willing = size.n - size.liar - len([stake for stake in stakes if rid in stake.aborted])
    has_failed = any(rid in stake.failed for stake in stakes)
    lacks_dealer = rid not in voter.dealt and not any(rid in stake.stored for stake in stakes)
    return willing >= size.d and not has_failed and not lacks_dealer
