"""The theorems I1, I2, I3 and I5 of docs/internals/lifecycle.md, and the inductive invariants that imply them.

All assume at most f liars, by the smallest `d` of all attempts. Further assumptions are part of each formula. I4 is
about progress, and is only searched (tests/reshare/model).
"""

from z3 import And, Implies, Not, Or

from tests.reshare.induction import spec
from tests.reshare.induction.logic import exists, forall
from tests.reshare.induction.spec import below, liar, misled, old, overridden, own, rid


def no_liars():
    return forall(lambda m: Not(liar(m)))


def i1_applies(s):
    """Nobody overrides a guard, proofs are valid, and each loss is one that `spec._loss` covers.

    I1 also counts a liar's share as long as the liar hasn't erased, lost or deleted it by an action.
    """
    return And(Not(overridden()), Not(misled()), Not(s.excused()))


def destroyed(s, m, a):
    return And(s.stored(m, a), Not(s.new_key(m, a)), Not(s.lost_new(m, a)))


def theorems(s):
    old_shares_exist = exists(lambda q: And(spec.signs_old(q), spec.each(q, s.old_key)))
    # A liar may have kept a copy.
    old_quorum_is_gone = forall(lambda q: Implies(spec.signs_old(q), spec.some_honest(q, lambda m: Not(s.old_key(m)))))

    def has_no_rival(a):
        no_other_is_active = forall(lambda m, a2: Implies(s.active(m, a2), a2 == a))
        return And(no_other_is_active, forall(lambda b: Implies(spec.complete(s, b), rid(b) == a)))

    def is_erased(m):
        return And(old(m), Not(s.old_key(m)), Not(s.lost_old(m)), Not(s.user_deleted(m)))

    return {
        "I1": Implies(i1_applies(s), Or(old_shares_exist, spec.has_new_quorum(s))),
        "I2": forall(lambda m, a: Implies(s.active(m, a), And(old_quorum_is_gone, has_no_rival(a)))),
        "I3": Implies(
            Or(no_liars(), Not(overridden())), forall(lambda m1, m2, a: Not(And(s.active(m1, a), destroyed(s, m2, a))))
        ),
        "I5": And(
            forall(lambda m: Implies(is_erased(m), s.has_accepted(m))),
            forall(lambda m, b: Implies(s.accepted(m, b), spec.committed(s, rid(b)))),
            Implies(no_liars(), forall(lambda a: Not(And(spec.committed(s, a), spec.aborted(s, a))))),
        ),
    }


def covered_losses(s):
    """The two kinds of loss that lifecycle.md names for I1. Neither ends `i1_applies`."""

    def is_intact(state, m):
        return Not(Or(state.lost_old(m), state.user_deleted(m)))

    def new_share(p, a):
        after = s.changed(spec.lose_new(s, None, p, a).changes)
        return Implies(And(Not(s.begun(a)), forall(lambda m: is_intact(s, m))), i1_applies(after))

    def old_share(p):
        after = s.changed(spec.lose_old(s, None, p).changes)
        voters_are_intact = forall(lambda m, a: Implies(Or(liar(m), s.rejected(m, a)), is_intact(after, m)))
        return Implies(And(spec.has_new_quorum(s), voters_are_intact), i1_applies(after))

    return {
        "new shares, before the first accept": Implies(i1_applies(s), forall(new_share)),
        "old shares, before a vote to abort": Implies(i1_applies(s), forall(old_share)),
    }


def _records(s):
    """How each party's receipts and shares follow from its acceptor record."""
    return {
        "one vote": forall(lambda m, a: Not(And(s.confirmed(m, a), s.rejected(m, a)))),
        "only old holders have old shares": forall(lambda m: Implies(s.old_key(m), old(m))),
        "only old holders vouch": forall(lambda m, a: Implies(s.rejected(m, a), Or(old(m), overridden()))),
        "an old share goes for a reason": forall(
            lambda m: Implies(old(m), Or(s.old_key(m), s.lost_old(m), spec.given_up(s, m)))
        ),
        "DELETED follows the erasure": forall(lambda m, b: Implies(s.deleted(m, b), Not(s.old_key(m)))),
        "an accept is bound or follows a completion": forall(
            lambda m, b: Implies(Or(s.accepted(m, b), s.deleted(m, b)), Or(s.bound(m, b), s.certified(b)))
        ),
        "an accept is recorded": forall(lambda m, b: Implies(s.bound(m, b), And(s.has_accepted(m), s.begun(rid(b))))),
        "an accept begins an attempt": Implies(exists(lambda m: s.has_accepted(m)), exists(lambda a: s.begun(a))),
    }


def _votes(s):
    """What must have happened before an attempt is accepted."""
    return {
        "begun means committed": forall(lambda a: Implies(s.begun(a), spec.committed(s, a))),
        "confirmed means stored": forall(lambda m, a: Implies(s.confirmed(m, a), spec.all_stored(s, a))),
        "stored means dealt": forall(lambda m, a: Implies(Or(s.new_key(m, a), s.stored(m, a)), spec.through(s, a))),
    }


def _paxos(s):
    """Why at most one attempt completes: once a ballot is overtaken, d parties can no longer be bound to it."""

    def refuses(m, c):
        return And(s.passed(m, c), Not(s.bound(m, c)))

    def overtakes(b):
        return forall(lambda c: Implies(And(below(c, b), rid(c) != rid(b)), s.overtaken(c)))

    def is_chosen(b):
        return exists(lambda q: And(spec.completes(q, rid(b)), spec.signed(q, s.bound, b)))

    return {
        "a dealer refuses lower ballots": forall(
            lambda m, b, c: Implies(And(s.dealt(m, rid(b)), own(b), below(c, b)), refuses(m, c))
        ),
        "a promise refuses or reports lower ballots": forall(
            lambda m, b, c: Implies(
                And(s.promised(m, b), below(c, b)), Or(refuses(m, c), s.reported(m, b, c), s.overtaken(c))
            )
        ),
        "the record forgets only overtaken ballots": forall(
            lambda m, b: Implies(s.bound(m, b), Or(s.covers(m, b), s.overtaken(b)))
        ),
        "an accepted ballot overtakes": forall(lambda m, b: Implies(Or(s.bound(m, b), s.covers(m, b)), overtakes(b))),
        "a reported ballot overtakes": forall(lambda m, b, c: Implies(s.reported(m, b, c), overtakes(c))),
        "an overtaken ballot is blocked": forall(
            lambda c, q: Implies(
                And(s.overtaken(c), spec.completes(q, rid(c))), spec.some_honest(q, lambda m: refuses(m, c))
            )
        ),
        "certified means complete": forall(lambda b: Implies(s.certified(b), And(spec.complete(s, b), is_chosen(b)))),
    }


def _outcomes(s):
    """Why new shares are activated or destroyed, and why enough shares are left."""
    is_decided = exists(lambda b: s.certified(b))

    def has_won(a):
        return And(is_decided, forall(lambda b: Implies(s.certified(b), rid(b) == a)))

    def is_beaten(a):
        return And(is_decided, forall(lambda b: Implies(s.certified(b), rid(b) != a)))

    def is_refused(a):
        return Or(spec.kept(s, a), And(overridden(), spec.aborted(s, a)))

    return {
        "active means won": forall(lambda m, a: Implies(s.active(m, a), has_won(a))),
        "destroyed means refused or beaten": forall(
            lambda m, a: Implies(destroyed(s, m, a), Or(is_refused(a), is_beaten(a)))
        ),
        "an accepted attempt survives": Implies(
            i1_applies(s), forall(lambda a: Implies(s.begun(a), spec.proved(s, a)))
        ),
        "the key is protected": Implies(i1_applies(s), spec.is_protected(s)),
    }


def invariants(s):
    return _records(s) | _votes(s) | _paxos(s) | _outcomes(s)
