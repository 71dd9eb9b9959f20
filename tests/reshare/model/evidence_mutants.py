"""Deliberate mistakes in the guards that ask for proofs of the new or the old shares, and in their exceptions."""

from dataclasses import replace

from reshare.rule import facts, guards, view
from reshare.rule.types import HolderStatus, Kind, Run
from tests.reshare.model import step_checks
from tests.reshare.model.mutants import Mutant, Patch
from tests.reshare.model.sizes import TWO
from tests.reshare.model.world import Size

LOSING_NEW = Size(2, 3, 0, 1, losses=1)
LOSING_OLD = Size(2, 3, 0, 1, old_losses=2)
LOSING_BOTH = Size(2, 3, 0, 1, losses=1, old_losses=2)
TO_3_OF_4 = Size(2, 2, 0, 4, losses=2)
LIAR = Size(2, 2, 0, 1, extra=1, liar=True)
# The mistake of having no proofs at all is also found with each other kind of fault.
OTHER_FAULTS = {
    "2-of-3": LOSING_BOTH,
    "a refresh": Size(2, 0, 2, 0, losses=2, old_losses=1),
    "two attempts": Size(2, 2, 0, 1, TWO, 2, losses=1, old_losses=1),
    "d one higher": LOSING_BOTH._replace(extra=1),
}


def _or_if(function, condition):
    """Return a patch with which a guard also holds under this condition."""
    real = getattr(guards, function)
    return Patch(guards, function, lambda seen, attempt: real(seen, attempt) or condition(seen, attempt))


def _lacking(function, missing):
    """Return a patch with which a guard goes ahead although this many proofs of old shares are missing."""
    real = getattr(guards, function)

    def guard(seen, attempt, ballot):
        proved = seen.proved_old.get(attempt.rid, frozenset())
        invented = [party for party in attempt.old if party not in proved][:missing]
        return real(replace(seen, proved_old={attempt.rid: proved.union(invented)}), attempt, ballot)

    return Patch(guards, function, guard)


def _passing(holders):
    return len([holder for holder in holders if holder.passes])


def _has_failed(seen, attempt):
    return seen.runs.get(attempt.rid) == Run.FAILED


def _has_promised(seen, attempt):
    return seen.acceptor.has_issued(Kind.PROMISED, attempt.rid)


_NEW_SHARES = {
    "accepting on t' - 1 proofs": Patch(view, "survives", lambda holders, a: _passing(holders) >= a.new_t - 1),
    "accepting on t proofs instead of t'": Patch(view, "survives", lambda holders, a: _passing(holders) >= a.t),
    "counting a waived lost holder": Patch(
        view, "survives", lambda holders, a: all(each.passes or each.is_waived for each in holders)
    ),
    "counting a silent holder": Patch(
        view, "survives", lambda holders, a: all(each.status != HolderStatus.LOST for each in holders)
    ),
}

# Each of these lets a party vote to abort without proofs, although the attempt can still commit.
_EXCEPTIONS = {
    "a party that has dealt counts as undealt": (
        LOSING_OLD,
        lambda seen, a: a.rid in seen.named_dealer and _has_failed(seen, a),
    ),
    "a party that is no dealer counts as undealt": (
        LOSING_OLD,
        lambda seen, a: _has_failed(seen, a) and not _has_promised(seen, a),
    ),
    "a restored journal counts as undealt": (
        Size(2, 2, 0, 1, old_losses=1, forgets_dealing=True),
        lambda seen, a: a.rid in seen.named_dealer and _has_failed(seen, a) and not _has_promised(seen, a),
    ),
    "a missing STORED counts as FAILED": (LOSING_OLD, lambda seen, a: a.rid not in seen.facts.stored),
    "another attempt's abort counts": (
        Size(2, 2, 0, 1, TWO, 2, old_losses=1),
        lambda seen, a: bool(seen.facts.aborted),
    ),
    "another attempt's FAILED counts": (
        Size(2, 2, 0, 1, TWO, 2, old_losses=1),
        lambda seen, a: bool(seen.facts.doomed),
    ),
}

_UNPROVED = {
    "accepting": (_or_if("new_shares_suffice", lambda seen, attempt: True), "I1"),
    "aborting": (_lacking("may_abort", 3), "I6"),
    "discarding": (_lacking("may_discard", 3), "I1"),
}

EVIDENCE_MUTANTS = (
    *(
        Mutant(f"{step} without proofs: {name}", size, (patch,), expected)
        for step, (patch, expected) in _UNPROVED.items()
        for name, size in OTHER_FAULTS.items()
    ),
    *(Mutant(name, TO_3_OF_4, (patch,), "I1") for name, patch in _NEW_SHARES.items()),
    Mutant(
        "proofs only for the first accept",
        LOSING_NEW,
        (_or_if("new_shares_suffice", lambda seen, attempt: attempt.rid in seen.facts.deleting),),
        "I1",
    ),
    *(
        Mutant(name, size, (_or_if("cannot_commit", condition),), "I6")
        for name, (size, condition) in _EXCEPTIONS.items()
    ),
    Mutant("n - d votes count as an abort", LOSING_OLD, (Patch(facts, "aborted_needed", lambda a: a.n - a.d),), "I6"),
    Mutant("aborting on t - 1 proofs", LOSING_OLD, (_lacking("may_abort", 1),), "I6"),
    Mutant("aborting at a deadline without proofs", LOSING_OLD, (_lacking("abort_late", 3),), "I6"),
    Mutant("discarding on t - 1 proofs", LOSING_OLD, (_lacking("may_discard", 1),), "I1"),
    Mutant("discarding on all votes, without proofs", LOSING_OLD, (_lacking("discard_unanimous", 3),), "I1"),
    Mutant("discarding without t votes to abort", LIAR, (Patch(facts, "kept_needed", facts.aborted_needed),), "I1"),
    Mutant("an override that nobody gave", LOSING_OLD, (_or_if("is_overridden", lambda seen, a: True),), "I6"),
    # With the checks of I1 and I6 turned off, I4 shows that such a vote really leaves no way to finish.
    Mutant(
        "aborting without proofs strands the key",
        LOSING_OLD,
        (_lacking("may_abort", 3), Patch(step_checks, "harm", lambda *_: None)),
        "I4",
        check_i4=True,
    ),
)

# No invariant depends on these guards, so only tests/reshare/rule/test_evidence.py notices their removal.
REDUNDANT = {
    # Each accept asks for proofs itself. This guard only keeps the vote free for an abort.
    "confirming without proofs": Patch(view, "permits_vote", lambda holders, attempt: True),
    # A vote needs t proofs or an attempt that can't commit, and each discard asks for proofs itself.
    "aborting without a read-back": Patch(guards, "vouches_for_old_share", lambda seen: True),
    # A party that has voted never deals.
    "a dealer that has not failed counts as undealt": _or_if(
        "cannot_commit", lambda seen, a: a.rid in seen.named_dealer and not _has_promised(seen, a)
    ),
}
