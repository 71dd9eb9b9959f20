"""Guards: the conditions under which each transition may happen (docs/internals/lifecycle.md, steps 1 to 8).

Guards that protect the key rely on the journal, the keystore and receipts. They don't rely on states in the database,
which a restore may have set back.
"""

from mpc.wire import MAX_K
from reshare.rule import view as v
from reshare.rule.types import Attempt, Ballot, Deadline, DeletionState, Kind, New, Old, OrderKind, Run
from reshare.rule.view import View

_WAITING = frozenset({New.QUARANTINED, New.PARKED})


# Guards for dealing, and for storing new shares (lifecycle.md, steps 1 and 2)


def may_deal(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    """Return whether this party may deal its old share in the attempt."""
    return (
        view.runs.get(attempt.rid) == Run.HELLO
        and view.me in attempt.old
        and v.holds_old_share(view)
        and v.promised_nothing_higher(view, ballot)
        and view.acceptor.vote(attempt.rid) is None
        and not view.acceptor.has_issued(Kind.PROMISED, attempt.rid)
        and not v.completed(view)
        and not v.on_hold(view)
    )


def deal(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    return may_deal(view, attempt, ballot) and not v.unfinished(view) - {attempt.rid}


def store(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    run = view.runs.get(attempt.rid)
    return (
        view.me in attempt.new
        and attempt.digest is not None
        and (run == Run.THROUGH or (attempt.rid in view.new_keys and run != Run.FAILED))
        and view.new.get(attempt.rid) != New.DISCARDED
        and not view.acceptor.has_issued(Kind.STORED, attempt.rid)
        and not view.acceptor.has_issued(Kind.FAILED, attempt.rid)
    )


def fail(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    return (
        view.me in attempt.new
        and view.runs.get(attempt.rid) == Run.FAILED
        and not view.acceptor.has_issued(Kind.STORED, attempt.rid)
        and not view.acceptor.has_issued(Kind.FAILED, attempt.rid)
    )


# Guards for votes (lifecycle.md, step 3)


def may_vote(view: View, attempt: Attempt) -> bool:
    return view.me in attempt.old and view.acceptor.vote(attempt.rid) is None


def may_confirm(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    return (
        may_vote(view, attempt)
        and attempt.digest is not None
        and attempt.rid in view.facts.stored
        and (attempt.rid not in view.suspended or v.committed(view, attempt.rid))
        and v.promised_nothing_higher(view, ballot)
    )


def confirm(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    return may_confirm(view, attempt, ballot) and v.permits_vote(view.holders.get(attempt.rid, ()), attempt)


def confirm_gone(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    return may_confirm(view, attempt, ballot) and v.given_up(view) and not view.old_key and not v.on_hold(view)


def vouches_for_old_share(view: View) -> bool:
    return view.old_reads_back and not v.given_up(view)


def is_overridden(view: View, attempt: Attempt) -> bool:
    """Return whether operators have accepted that giving up the attempt's new shares may lose the key."""
    return view.ordered(OrderKind.OVERRIDE, attempt.rid)


def old_shares_suffice(view: View, attempt: Attempt) -> bool:
    """Return whether enough old holders have just proved their shares to sign without the attempt's new ones."""
    return len(view.proved_old.get(attempt.rid, frozenset()).intersection(attempt.old)) >= attempt.t


def cannot_commit(view: View, attempt: Attempt) -> bool:
    """Return whether no vote can make the attempt's new shares active any more.

    Nobody can finish the protocol without each of its dealers. A restored journal may lack this party's promise, so it
    is no evidence that the party has not dealt.
    """
    may_have_dealt = view.acceptor.has_issued(Kind.PROMISED, attempt.rid) or view.acceptor.restored
    is_undealt = attempt.rid in view.named_dealer and view.runs.get(attempt.rid) == Run.FAILED and not may_have_dealt
    return is_undealt or attempt.rid in view.facts.aborted or attempt.rid in view.facts.doomed


def may_abort(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    """Return whether this party may vote to abort.

    The vote is final and may strand the new shares, so it needs the old quorum while the attempt can still commit.
    """
    accepted = view.acceptor.accepted
    keeps_key = vouches_for_old_share(view) and (old_shares_suffice(view, attempt) or cannot_commit(view, attempt))
    return (
        may_vote(view, attempt)
        and (accepted is None or accepted.rid != attempt.rid)
        and (keeps_key or is_overridden(view, attempt))
    )


def abort_following(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    """Return whether to join an abort, so that its new shares can be destroyed without an operator."""
    return attempt.rid in view.facts.aborted and may_abort(view, attempt, ballot) and not v.restored(view)


def abort_failed(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    failed = view.runs.get(attempt.rid) == Run.FAILED or attempt.rid in view.facts.failed
    return failed and may_abort(view, attempt, ballot) and not v.restored(view)


def abort_late(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    unstored = (Deadline.STORE_BY, attempt.rid) in view.overdue and attempt.rid not in view.facts.stored
    late = unstored or (Deadline.VOTE_BY, attempt.rid) in view.overdue
    return late and may_abort(view, attempt, ballot) and not v.restored(view)


# Guards for accepting a ballot and erasing the old share (lifecycle.md, step 5)


def new_shares_suffice(view: View, attempt: Attempt) -> bool:
    return v.survives(view.holders.get(attempt.rid, ()), attempt)


def may_accept(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    """Return whether this party may accept the ballot, after which it must erase its old share.

    Another party's DELETED is no evidence that the new shares exist. It may come from a party that relied on a waiver,
    or whose share was already gone.
    """
    accepted = view.acceptor.accepted
    return (
        view.me in attempt.old
        and attempt.digest is not None
        and v.acceptable(view, ballot)
        and v.promised_nothing_higher(view, ballot)
        and (accepted is None or accepted < ballot)
        and new_shares_suffice(view, attempt)
    )


def accept_confirmed(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    vote = view.acceptor.vote(attempt.rid)
    confirmed = vote is not None and vote.kind == Kind.CONFIRMED
    return confirmed and may_accept(view, attempt, ballot) and not v.on_hold(view)


def accept_following(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    return attempt.rid in view.facts.deleting and may_accept(view, attempt, ballot) and not v.on_hold(view)


def accept_gone(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    return v.given_up(view) and may_accept(view, attempt, ballot) and not v.on_hold(view)


def accept_completed(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    """Return whether this party must accept a ballot because receipts prove that its attempt is complete.

    A promise of a higher ballot does not prevent that, because following a completed attempt is always safe.
    """
    return (
        view.me in attempt.old
        and attempt.digest is not None
        and ballot in view.facts.complete
        and (view.acceptor.accepted is None or view.acceptor.accepted < ballot)
        and not v.on_hold(view)
    )


def erase(view: View, attempt: Attempt | None, ballot: Ballot | None) -> bool:
    """Return whether the old share must be erased. Only the journal decides that, never a missing data key."""
    if view.old is None or v.restored(view):
        return False
    return v.given_up(view) and (view.old_key or view.old != Old.ERASED)


def attest(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    return (
        view.acceptor.accepted == ballot
        and view.old == Old.ERASED
        and not view.old_key
        and not view.session_keys_left
        and v.deletion_receipt(view, attempt, ballot) not in view.receipts
    )


# Guards for activating or destroying the new share, or setting it aside after an abort (lifecycle.md, steps 4 and 6)


def waiting(view: View, attempt: Attempt) -> bool:
    """Return whether the new share awaits its outcome. A missing one does too, because it may be found again."""
    return view.new.get(attempt.rid) in _WAITING


def activate(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    return waiting(view, attempt) and attempt.rid in view.facts.completed and not v.on_hold(view)


def announce(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    said = any(r.kind == Kind.COMPLETED and r.party == view.me and r.rid == attempt.rid for r in view.receipts)
    return view.me in attempt.new and attempt.rid in view.facts.completed and not said


def park(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    return (
        view.new.get(attempt.rid) == New.QUARANTINED
        and attempt.rid in view.facts.aborted
        and attempt.rid not in view.facts.completed
    )


def discard_superseded(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    """Return whether the new share is useless, because another attempt to replace the same shares is complete."""
    complete = view.facts.completed
    return waiting(view, attempt) and bool(complete) and attempt.rid not in complete and not v.on_hold(view)


def may_discard(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    """Return whether this party may destroy its parked share, because the key survives without it.

    The votes show that the share can never become active. Only fresh proofs show that the old shares still exist.
    """
    keeps_key = attempt.rid in view.facts.kept and old_shares_suffice(view, attempt)
    return (
        view.new.get(attempt.rid) == New.PARKED
        and attempt.rid in view.facts.aborted
        and attempt.rid not in view.facts.completed
        and (keeps_key or is_overridden(view, attempt))
    )


def discard_unanimous(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    """Return whether to destroy the new share of an aborted attempt, because all old parties have voted to abort."""
    return attempt.rid in view.facts.unanimous and may_discard(view, attempt, ballot) and not v.on_hold(view)


def discard_failed(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    """Return whether to destroy what is left of a new share, because this party has signed FAILED.

    A journal that has adopted the receipts of another copy of this party can have STORED too. That share stays.
    """
    left = attempt.rid in view.new_keys or view.new.get(attempt.rid) not in (None, New.DISCARDED)
    has_failed = view.acceptor.has_issued(Kind.FAILED, attempt.rid)
    return left and has_failed and not view.acceptor.has_issued(Kind.STORED, attempt.rid)


# Guards for the recovery of an attempt that hangs: a party proposes it again (lifecycle.md, step 7)


def propose(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    """Return whether to propose a committed attempt again, under a higher ballot.

    If this party's last promise was for this attempt, another proposal is needed only in two cases:

    * The party has learned of a ballot that is higher than the promised one.
    * The promise reports another attempt as accepted, but the party has accepted this attempt since.
    """
    record = view.acceptor
    last = [r for r in record.issued if r.mode == "carrying" and r.ballot == record.promised and r.rid == attempt.rid]
    outbid = record.promised is not None and v.highest_ballot(view) > record.promised
    accepted = record.accepted is not None and record.accepted.rid == attempt.rid
    misleading = accepted and any(r.reported is not None and r.reported.rid != attempt.rid for r in last)
    return (
        view.me in attempt.old
        and (record.promised is None or record.promised.k < MAX_K)
        and v.committed(view, attempt.rid)
        and not v.completed(view)
        and (not last or outbid or misleading)
    )


def answer(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    """Return whether to answer another party's proposal with a PROMISED receipt.

    A party that has a completion certificate does not answer. It sends that certificate instead.
    """
    promised = view.acceptor.promised
    return (
        view.me in attempt.old
        and ballot in view.facts.proposed
        and v.committed(view, attempt.rid)
        and (promised is None or promised < ballot)
        and v.is_plausible(view, ballot)
        and not v.completed(view)
        and not v.restored(view)
    )


# Guards for the old share while attempts are open, and for repairs after a restore of the database or the journal


def retire(view: View, attempt: Attempt | None, ballot: Ballot | None) -> bool:
    return view.old == Old.ACTIVE and not v.given_up(view) and bool(v.unfinished(view) or v.completed(view))


def resume(view: View, attempt: Attempt | None, ballot: Ballot | None) -> bool:
    """Return whether the old share becomes active again, because every known attempt is aborted."""
    return view.old == Old.RETIRING and not v.given_up(view) and not v.unfinished(view) and not v.completed(view)


def give_up(view: View, attempt: Attempt | None, ballot: Ballot | None) -> bool:
    """Return whether the user may delete the old share. It must be active, and no attempt may be open."""
    return view.old == Old.ACTIVE and not v.given_up(view) and not v.unfinished(view) and not v.completed(view)


def book(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    row = view.deletions.get(attempt.rid)
    if view.me not in attempt.old or row == DeletionState.ERASED:
        return False
    return row != v.deletion_due(view, attempt)


def remake_row(view: View, attempt: Attempt, ballot: Ballot) -> bool:
    """Return whether a restored database lacks the row of a new share that is in the keystore."""
    stored = view.acceptor.has_issued(Kind.STORED, attempt.rid) and attempt.rid in view.new_keys
    return stored and view.new.get(attempt.rid) in (None, New.CREATED)


def reissue(view: View, attempt: Attempt | None, ballot: Ballot | None) -> bool:
    return bool(v.receipts_to_reissue(view))


def adopt(view: View, attempt: Attempt | None, ballot: Ballot | None) -> bool:
    return bool(v.receipts_unknown_to_journal(view))
