"""The commit rule (docs/internals/lifecycle.md) as a first-order transition system, for one generation of shares.

There may be any number of parties, attempts and ballots, and each attempt has its own new quorum and its own `d`.

The specification allows more than `reshare/rule/table.py`. It has no orders, deadlines or database rows, so it covers
all of them, including restored databases. Each action is one durable step, so a party may crash between any two. A
receipt exists once it is in the journal, and a party may act on it at any later time or never.

A liar is an old holder that counts as having signed every vote, promise and deletion. New holders are honest about
storing their shares. Keystores are never restored, and a lost share never returns.
"""

from collections.abc import Callable
from types import SimpleNamespace
from typing import NamedTuple

import z3
from z3 import And, Implies, Not, Or

from tests.reshare.induction.logic import Attempt, Ballot, exists, forall, relation

# What is fixed during a run

rid = z3.Function("rid", Ballot, Attempt)
own = relation("own", "b")  # the ballot is its attempt's own, and not that of a carry
below = relation("below", "bb")
old, liar, new = relation("old", "p"), relation("liar", "p"), relation("new", "pa")
overridden = relation("overridden")  # operators may override the guards that protect the old quorum
misled = relation("misled")  # a party may accept without valid proofs: outdated, wrongly waived, or an older release

member, witness = relation("member", "pq"), relation("witness", "pw")
commits = relation("commits", "qa")  # d old parties
completes = relation("completes", "qa")  # d old parties
aborts = relation("aborts", "qa")  # n - d + 1 old parties
keeps = relation("keeps", "q")  # t old parties
promises = relation("promises", "q")  # p old parties
vouch = relation("vouch", "wq")  # f + 1 of these p parties
signs_old = relation("signs_old", "q")  # t old parties
signs_new = relation("signs_new", "qa")  # t' new parties


def each(q, holds):
    return forall(lambda m: Implies(member(m, q), holds(m)))


def each_witness(w, holds):
    return forall(lambda m: Implies(witness(m, w), holds(m)))


def some_honest(q, holds):
    return exists(lambda m: And(member(m, q), Not(liar(m)), holds(m)))


def share_honest(q1, q2):
    return some_honest(q1, lambda m: member(m, q2))


def honest_witnesses(q1, q2):
    return exists(
        lambda w: And(vouch(w, q2), each_witness(w, lambda m: And(Not(liar(m)), member(m, q1), member(m, q2))))
    )


BASICS = (
    forall(lambda b: Not(below(b, b))),
    forall(lambda b1, b2, b3: Implies(And(below(b1, b2), below(b2, b3)), below(b1, b3))),
    forall(lambda b, c: Or(below(b, c), b == c, below(c, b))),
    forall(lambda b, c: Implies(And(own(b), own(c), rid(b) == rid(c)), b == c)),
    forall(lambda m: Implies(liar(m), old(m))),
    forall(lambda a: exists(lambda m: new(m, a))),
    forall(lambda q, a: Implies(signs_new(q, a), each(q, lambda m: new(m, a)))),
)
# `test_thresholds.py` proves these from the product's thresholds.
INTERSECTIONS = {
    "deleters and promisers": forall(
        lambda q1, q2, a: Implies(And(completes(q1, a), promises(q2)), honest_witnesses(q1, q2))
    ),
    "witnesses": forall(lambda w, q: Implies(vouch(w, q), exists(lambda m: And(witness(m, w), Not(liar(m)))))),
    "deleters and signers": forall(
        lambda q1, q2, a: Implies(And(completes(q1, a), signs_old(q2)), share_honest(q1, q2))
    ),
    "confirmers and keepers": forall(lambda q1, q2, a: Implies(And(commits(q1, a), keeps(q2)), share_honest(q1, q2))),
    "confirmers and aborters": forall(
        lambda q1, q2, a: Implies(
            And(commits(q1, a), aborts(q2, a)), exists(lambda m: And(member(m, q1), member(m, q2)))
        )
    ),
    "keepers can sign": forall(lambda q: Implies(keeps(q), signs_old(q))),
    "all old parties can keep": exists(lambda q: And(keeps(q), each(q, old))),
}
AXIOMS = (*BASICS, *INTERSECTIONS.values())

# The state. Each relation has the sorts of its arguments, and all but `old_key` start empty.

LOCAL = {
    # The acceptor record. To stay decidable, a ballot is kept as the set of ballots under it.
    "passed": "pb",  # it has promised a higher ballot than b
    "has_accepted": "p",
    "accepted": "pb",  # b is its accepted ballot
    "covers": "pb",  # its accepted ballot is b, or a higher one of the same attempt
    "user_deleted": "p",
    # Receipts
    "dealt": "pa",
    "stored": "pa",
    "confirmed": "pa",
    "rejected": "pa",  # ABORTED
    "promised": "pb",  # PROMISED, for a carry
    "reported": "pbc",  # its promise to b reports c, or a higher ballot of the same attempt
    "deleted": "pb",
    # Shares
    "old_key": "p",
    "new_key": "pa",
    "active": "pa",
    "lost_old": "p",
    "lost_new": "pa",
}
# History that only the invariants read.
GHOSTS = {
    "bound": "pb",  # it accepted b when it had promised nothing higher
    "begun": "a",  # some party has accepted the attempt in that way
    "overtaken": "b",  # some party has accepted a higher ballot of another attempt in that way
    "certified": "b",  # some party has acted on the completion of b
    "excused": "",  # a loss has happened that I1 doesn't cover
}
RELATIONS = LOCAL | GHOSTS


class State(SimpleNamespace):
    """A function for each relation, which returns a formula."""

    def changed(self, changes):
        return State(**{**vars(self), **changes})


ANY_STATE = State(**{name: relation(name, letters) for name, letters in RELATIONS.items()})
START = State(**dict.fromkeys(RELATIONS, lambda *_: z3.BoolVal(False))).changed({"old_key": old})

# Facts that follow from the receipts of all parties (reshare/rule/facts.py)


def signed(q, receipt, subject):
    return each(q, lambda m: Or(liar(m), receipt(m, subject)))


def through(s, a):
    """The protocol can have succeeded, which `mpc/attempt.py` allows only with p dealers."""
    return exists(lambda q: And(promises(q), signed(q, s.dealt, a)))


def all_stored(s, a):
    return forall(lambda m: Implies(new(m, a), s.stored(m, a)))


def committed(s, a):
    return exists(lambda q: And(commits(q, a), signed(q, s.confirmed, a)))


def aborted(s, a):
    return exists(lambda q: And(aborts(q, a), signed(q, s.rejected, a)))


def kept(s, a):
    return exists(lambda q: And(keeps(q), signed(q, s.rejected, a)))


def complete(s, b):
    return exists(lambda q: And(completes(q, rid(b)), signed(q, s.deleted, b)))


def proved(s, a):
    return exists(lambda q: And(signs_new(q, a), each(q, lambda m: Not(s.lost_new(m, a)))))


def carriable(s, b):
    """p parties have promised b, and no other attempt counts highest. Liars report whatever helps the carry."""

    def enough(q, reports):
        return exists(lambda w: And(vouch(w, q), each_witness(w, reports)))

    def is_rival(q, c):
        return And(rid(c) != rid(b), enough(q, lambda m: And(Not(liar(m)), s.reported(m, b, c))))

    def counts_highest(q, c):
        above_rivals = forall(lambda c2: Implies(is_rival(q, c2), below(c2, c)))
        return And(rid(c) == rid(b), enough(q, lambda m: Or(liar(m), s.reported(m, b, c))), above_rivals)

    def permits(q):
        return Or(forall(lambda c: Not(is_rival(q, c))), exists(lambda c: counts_highest(q, c)))

    return exists(lambda q: And(promises(q), signed(q, s.promised, b), permits(q)))


FACTS = {
    **dict.fromkeys((through, all_stored, committed, aborted, kept, proved), "a"),
    **dict.fromkeys((complete, carriable), "b"),
}


def facts(s):
    return SimpleNamespace(**{fact.__name__: lambda subject, fact=fact: fact(s, subject) for fact in FACTS})


# Shares


def given_up(s, p):
    return Or(s.has_accepted(p), s.user_deleted(p))


def holds(s, p):
    return And(s.old_key(p), Not(given_up(s, p)))


def has_new_quorum(s):
    return exists(lambda a, q: And(signs_new(q, a), each(q, lambda m: And(s.new_key(m, a), s.stored(m, a)))))


def is_protected(s):
    """Until the first accept, t old shares remain, or t' new ones and each old share behind a vote to abort."""
    has_old_quorum = exists(lambda q: And(signs_old(q), each(q, lambda m: holds(s, m))))
    votes_are_true = forall(lambda m, a: Implies(Or(liar(m), s.rejected(m, a)), holds(s, m)))
    return Or(exists(lambda a: s.begun(a)), has_old_quorum, And(has_new_quorum(s), votes_are_true))


# Actions. Each takes the state, the facts and the acting party `p`. Some also take a ballot `b` or an attempt `a`.


class Action(NamedTuple):
    guards: dict[str, z3.BoolRef]
    changes: dict[str, Callable]


def _at(key, arguments):
    return And(*(value == argument for value, argument in zip(key, arguments, strict=True)))


def add(before, *key):
    return lambda *arguments: Or(before(*arguments), _at(key, arguments))


def remove(before, *key):
    return lambda *arguments: And(before(*arguments), Not(_at(key, arguments)))


def _pass(s, p, b):
    return lambda m, c: Or(s.passed(m, c), And(m == p, below(c, b)))


def _record(s, p, b):
    """Return the changes of an accept. The record never falls, because it keeps what is above b."""
    return {
        "passed": _pass(s, p, b),
        "has_accepted": add(s.has_accepted, p),
        "accepted": lambda m, c: Or(And(s.accepted(m, c), Or(m != p, below(b, c))), And(m == p, c == b)),
        "covers": lambda m, c: Or(
            And(s.covers(m, c), Or(m != p, below(b, c))), And(m == p, rid(c) == rid(b), Not(below(b, c)))
        ),
    }


def deal(s, known, p, b):
    guards = {
        "the attempt's own ballot": own(b),
        "has accepted nothing": Not(s.has_accepted(p)),
        "has its share": And(s.old_key(p), Not(s.user_deleted(p))),
        "promised nothing higher": Not(s.passed(p, b)),
    }
    return Action(guards, {"dealt": add(s.dealt, p, rid(b)), "passed": _pass(s, p, b)})


def seal(s, known, p, a):
    guards = {"p parties dealt": known.through(a), "not stored before": Not(s.stored(p, a))}
    return Action(guards, {"new_key": add(s.new_key, p, a)})


def store(s, known, p, a):
    return Action({"has the new share": s.new_key(p, a)}, {"stored": add(s.stored, p, a)})


def fail(s, known, p, a):
    return Action({"not stored": Not(s.stored(p, a))}, {"new_key": remove(s.new_key, p, a)})


def confirm(s, known, p, a):
    guards = {"has not aborted": Not(s.rejected(p, a)), "all stored": known.all_stored(a)}
    return Action(guards, {"confirmed": add(s.confirmed, p, a)})


def abort(s, known, p, a):
    guards = {"has not confirmed": Not(s.confirmed(p, a)), "has its share": Or(holds(s, p), overridden())}
    return Action(guards, {"rejected": add(s.rejected, p, a)})


def promise(s, known, p, b):
    def reported(m, b2, c):
        return Or(s.reported(m, b2, c), And(m == p, b2 == b, s.covers(p, c)))

    guards = {"a higher ballot": And(Not(s.passed(p, b)), Not(s.promised(p, b)))}
    return Action(guards, {"promised": add(s.promised, p, b), "reported": reported, "passed": _pass(s, p, b)})


def accept(s, known, p, b):
    guards = {
        "committed": Or(known.committed(rid(b)), exists(lambda c: And(s.accepted(p, c), rid(c) == rid(b)))),
        "own or carriable": Or(own(b), known.carriable(b)),
        "promised nothing higher": Not(s.passed(p, b)),
        "new shares proved": Or(known.proved(rid(b)), misled()),
    }
    history = {
        "bound": add(s.bound, p, b),
        "begun": add(s.begun, rid(b)),
        "overtaken": lambda c: Or(s.overtaken(c), And(below(c, b), rid(c) != rid(b))),
    }
    return Action(guards, _record(s, p, b) | history)


def accept_completed(s, known, p, b):
    return Action({"complete": known.complete(b)}, _record(s, p, b) | {"certified": add(s.certified, b)})


def erase(s, known, p):
    return Action({"given up": given_up(s, p)}, {"old_key": remove(s.old_key, p)})


def attest(s, known, p, b):
    guards = {"accepted this ballot": s.accepted(p, b), "erased": Not(s.old_key(p))}
    return Action(guards, {"deleted": add(s.deleted, p, b)})


def activate(s, known, p, b):
    changes = {"active": add(s.active, p, rid(b)), "certified": add(s.certified, b)}
    return Action({"complete": known.complete(b)}, changes)


def discard_superseded(s, known, p, b, a):
    guards = {"complete": known.complete(b), "another attempt": rid(b) != a}
    return Action(guards, {"new_key": remove(s.new_key, p, a), "certified": add(s.certified, b)})


def discard_aborted(s, known, p, a):
    guards = {"aborted": known.aborted(a), "t votes to abort": Or(known.kept(a), overridden())}
    return Action(guards, {"new_key": remove(s.new_key, p, a)})


# A share may be lost or deleted at any time. I1 doesn't cover a loss that leaves the key unprotected, or that leaves an
# accepted attempt with fewer than t' shares.


def _loss(s, changes):
    after = s.changed(changes)
    accepted_attempts_survive = forall(lambda a: Implies(s.begun(a), proved(after, a)))
    excused = Or(s.excused(), Not(is_protected(after)), Not(accepted_attempts_survive))
    return Action({}, changes | {"excused": lambda: excused})


def give_up(s, known, p):
    return _loss(s, {"user_deleted": add(s.user_deleted, p)})


def lose_old(s, known, p):
    return _loss(s, {"old_key": remove(s.old_key, p), "lost_old": add(s.lost_old, p)})


def lose_new(s, known, p, a):
    return _loss(s, {"new_key": remove(s.new_key, p, a), "lost_new": add(s.lost_new, p, a)})


_RULE = (deal, seal, store, fail, confirm, abort, promise, accept, accept_completed, erase, attest, activate)
ACTIONS = {
    action.__name__: action for action in (*_RULE, discard_superseded, discard_aborted, give_up, lose_old, lose_new)
}
