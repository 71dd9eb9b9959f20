"""The theorems of docs/internals/lifecycle.md, and the inductive invariants that imply them.

All assume at most f liars, by the smallest `d` of all attempts. Further assumptions are part of each formula. I4 is
about progress, and is only searched (tests/reshare/model).

Losses can end any key, so I1 and I6 are theorems about each step of the rule, in any reachable state. An excuse covers
only the step that needs it.
"""

from z3 import And, Implies, Not, Or

from tests.reshare.induction import spec
from tests.reshare.induction.logic import exists, forall, parameters
from tests.reshare.induction.spec import below, dealer, liar, old, overrides, own, rid, waives


def no_liars():
    return forall(lambda m: Not(liar(m)))


def no_overrides():
    return forall(lambda m, a: Not(overrides(m, a)))


def no_waivers():
    return forall(lambda p, m, a: Not(waives(p, m, a)))


def aborts_are_final():
    """A liar can get an attempt both aborted and committed, and an override then destroys the wrong shares."""
    return Or(no_liars(), no_overrides())


def has_losses(s):
    return Or(exists(lambda m: Or(s.lost_old(m), s.user_deleted(m))), exists(lambda m, a: s.lost_new(m, a)))


def destroyed(s, m, a):
    return And(s.stored(m, a), Not(s.new_key(m, a)), Not(s.lost_new(m, a)))


def has_old_quorum(s):
    """An old share counts until its holder accepts a ballot, because the erasure then follows unconditionally."""
    return exists(lambda q: And(spec.signs_old(q), spec.each(q, lambda m: spec.holds(s, m))))


def has_new_quorum(s, a):
    return exists(lambda q: And(spec.signs_new(q, a), spec.each(q, lambda m: And(s.new_key(m, a), s.stored(m, a)))))


def lacks_dealer(s, a):
    return exists(lambda m: And(dealer(m, a), Not(liar(m)), s.rejected(m, a), Not(s.dealt(m, a))))


def step_theorems(s, name, without=()):
    """Return the theorems about one action of the rule, whose parameters are free. `without` has guards to ignore."""
    p, *rest = parameters(spec.RULE[name])
    action = spec.RULE[name](s, spec.facts(s), p, *rest)
    after = s.changed(action.changes)
    happens = And(*(guard for label, guard in action.guards.items() if (name, label) not in without))
    is_judged = And(happens, Not(action.excused), aborts_are_final())
    is_complete = exists(lambda b: spec.complete(s, b))

    def has_key(shares, accepted=None):
        """Once an attempt is complete, only its shares count. An accept must be backed by its own attempt."""
        of_winner = exists(lambda b: And(spec.complete(s, b), has_new_quorum(shares, rid(b))))
        of_open = exists(lambda a: has_new_quorum(shares, a)) if accepted is None else has_new_quorum(shares, accepted)
        return Or(has_old_quorum(shares), of_winner, And(Not(is_complete), of_open))

    accepted = rid(rest[0]) if "accepted" in action.changes else None
    found = {
        "I1": Implies(And(is_judged, has_key(s)), has_key(after, accepted)),
        "an excuse needs a cause": Implies(action.excused, Or(has_losses(s), Not(no_overrides()))),
        "a missing dealer never deals": Implies(
            happens, forall(lambda a: Implies(lacks_dealer(s, a), lacks_dealer(after, a)))
        ),
    }
    if "rejected" in action.changes:
        [voted_on] = rest
        is_under_way = Or(is_complete, exists(lambda a: And(s.begun(a), has_new_quorum(s, a))))
        cannot_commit = Or(spec.aborted(s, voted_on), spec.doomed(s, voted_on), lacks_dealer(after, voted_on))
        found["I6"] = Implies(And(is_judged, Not(liar(p))), Or(has_old_quorum(s), is_under_way, cannot_commit))
    return found


def theorems(s):
    # A liar may have kept a copy.
    old_quorum_is_gone = forall(lambda q: Implies(spec.signs_old(q), spec.some_honest(q, lambda m: Not(s.old_key(m)))))

    def has_no_rival(a):
        no_other_is_active = forall(lambda m, a2: Implies(s.active(m, a2), a2 == a))
        return And(no_other_is_active, forall(lambda b: Implies(spec.complete(s, b), rid(b) == a)))

    def is_erased(m):
        return And(old(m), Not(s.old_key(m)), Not(s.lost_old(m)), Not(s.user_deleted(m)))

    return {
        "I2": forall(lambda m, a: Implies(s.active(m, a), And(old_quorum_is_gone, has_no_rival(a)))),
        "I3": Implies(aborts_are_final(), forall(lambda m1, m2, a: Not(And(s.active(m1, a), destroyed(s, m2, a))))),
        "I5": And(
            forall(lambda m: Implies(is_erased(m), s.has_accepted(m))),
            forall(lambda m, b: Implies(s.accepted(m, b), spec.committed(s, rid(b)))),
            Implies(no_liars(), forall(lambda a: Not(And(spec.committed(s, a), spec.aborted(s, a))))),
        ),
        # I5 has the third exception of I6, an aborted attempt.
        "the exceptions of I6 can't commit": forall(
            lambda a: Implies(Or(spec.doomed(s, a), lacks_dealer(s, a)), Not(spec.committed(s, a)))
        ),
    }


def _records(s):
    """How each party's receipts and shares follow from its acceptor record."""
    return {
        "one vote": forall(lambda m, a: Not(And(s.confirmed(m, a), s.rejected(m, a)))),
        "only old holders have old shares": forall(lambda m: Implies(s.old_key(m), old(m))),
        "stored or failed": forall(lambda m, a: Not(And(s.stored(m, a), s.failed(m, a)))),
        "a lost share never returns": forall(lambda m, a: Not(And(s.lost_new(m, a), s.new_key(m, a)))),
        "an old share goes for a reason": forall(
            lambda m: Implies(old(m), Or(s.old_key(m), s.lost_old(m), spec.given_up(s, m)))
        ),
        "DELETED follows the erasure": forall(lambda m, b: Implies(s.deleted(m, b), Not(s.old_key(m)))),
        "an accept is bound or follows a completion": forall(
            lambda m, b: Implies(Or(s.accepted(m, b), s.deleted(m, b)), Or(s.bound(m, b), s.certified(b)))
        ),
        "an accept is recorded": forall(lambda m, b: Implies(s.bound(m, b), And(s.has_accepted(m), s.begun(rid(b))))),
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
    """Why new shares are activated or destroyed."""
    is_decided = exists(lambda b: s.certified(b))

    def has_won(a):
        return And(is_decided, forall(lambda b: Implies(s.certified(b), rid(b) == a)))

    def is_beaten(a):
        return And(is_decided, forall(lambda b: Implies(s.certified(b), rid(b) != a)))

    def is_refused(a):
        return Or(spec.kept(s, a), And(Not(no_overrides()), spec.aborted(s, a)))

    return {
        "active means won": forall(lambda m, a: Implies(s.active(m, a), has_won(a))),
        "destroyed means refused or beaten": forall(
            lambda m, a: Implies(destroyed(s, m, a), Or(is_refused(a), is_beaten(a)))
        ),
    }


def _answers(s):
    """What an answer still shows when it is used, and why it can be outdated."""
    is_handed_over = Or(exists(lambda b: s.certified(b)), spec.an_accepted_attempt_survives(s))
    return {
        "a current old answer is true or handed over": forall(
            lambda m, p: Implies(
                And(s.old_proof(m, p), Not(s.outdated_old(m, p))),
                Or(spec.holds(s, m), And(s.has_accepted(m), is_handed_over)),
            )
        ),
        "a new answer is outdated by its holder's loss": forall(
            lambda m, p, a: And(
                Implies(And(s.new_proof(m, p, a), s.lost_new(m, a)), s.outdated_new(m, p, a)),
                Implies(s.outdated_new(m, p, a), s.lost_new(m, a)),
            )
        ),
        "an old answer is outdated by a loss": forall(lambda m, p: Implies(s.outdated_old(m, p), has_losses(s))),
        "an accepted attempt survives without losses": Or(
            has_losses(s), forall(lambda m: Not(s.has_accepted(m))), spec.an_accepted_attempt_survives(s)
        ),
    }


def invariants(s):
    return _records(s) | _votes(s) | _paxos(s) | _outcomes(s) | _answers(s)
