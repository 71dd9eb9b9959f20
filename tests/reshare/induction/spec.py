"""The commit rule (docs/internals/lifecycle.md) as a first-order transition system, for one generation of shares.

There may be any number of parties, attempts and ballots, and each attempt has its own new quorum and its own `d`.

The specification allows more than `reshare/rule/table.py`. It has no orders, deadlines or database rows, so it covers
all of them, including restored databases. Each action is one durable step, so a party may crash between any two. A
receipt exists once it is in the journal, and a party may act on it at any later time or never.

An answer to a challenge is state too. A holder gives it only while it has its share, and the party that asked may use
it at any later time or never. No guard reads another party's shares. A loss marks the answers that were given before it
as *outdated*, and a step is *excused* only if it needs an outdated answer, a wrong waiver or an override.

A liar is an old holder that counts as having signed every vote, promise and deletion, but its answers are true. New
holders are honest. Keystores are never restored, and a lost share never returns.
"""

from collections.abc import Callable
from functools import partial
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
dealer = relation("dealer", "pa")  # the attempt's hellos name p as a dealer
overrides = relation("overrides", "pa")  # p's operators override the guards that protect the old quorum
waives = relation("waives", "pma")  # p's operators count the new holder m without an answer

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
    "failed": "pa",
    "confirmed": "pa",
    "rejected": "pa",  # ABORTED
    "promised": "pb",  # PROMISED, for a carry
    "reported": "pbc",  # its promise to b reports c, or a higher ballot of the same attempt
    "deleted": "pb",
    # Answers to the challenges of m
    "old_proof": "pm",
    "new_proof": "pma",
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
    "outdated_old": "pm",  # there was a loss after this answer
    "outdated_new": "pma",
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
    """The protocol can have succeeded. It needs each of its dealers, and `mpc/attempt.py` requires p of them."""
    all_dealt = forall(lambda m: Implies(dealer(m, a), Or(liar(m), s.dealt(m, a))))
    return And(all_dealt, exists(lambda q: And(promises(q), signed(q, s.dealt, a))))


def doomed(s, a):
    return exists(lambda m: And(new(m, a), s.failed(m, a)))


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


def old_proved(s, p):
    return exists(lambda q: And(signs_old(q), each(q, lambda m: s.old_proof(m, p))))


def new_proved(s, p, a):
    return exists(lambda q: And(signs_new(q, a), each(q, lambda m: Or(s.new_proof(m, p, a), waives(p, m, a)))))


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
    **dict.fromkeys((through, all_stored, committed, aborted, kept, doomed), "a"),
    **dict.fromkeys((complete, carriable), "b"),
    old_proved: "p",
    new_proved: "pa",
}


def facts(s):
    return SimpleNamespace(**{fact.__name__: partial(fact, s) for fact in FACTS})


# Shares


def given_up(s, p):
    return Or(s.has_accepted(p), s.user_deleted(p))


def holds(s, p):
    return And(s.old_key(p), Not(given_up(s, p)))


def survives(s, a):
    """Losses have left the attempt t' new holders."""
    return exists(lambda q: And(signs_new(q, a), each(q, lambda m: Not(s.lost_new(m, a)))))


def an_accepted_attempt_survives(s):
    return exists(lambda a: And(s.begun(a), survives(s, a)))


# Excuses. Each says that a guard holds, but wouldn't without an outdated answer, a wrong waiver or an override.


def misjudges_old_shares(s, p, a):
    current = s.changed({"old_proof": lambda m, p2: And(s.old_proof(m, p2), Not(s.outdated_old(m, p2)))})
    return And(Or(old_proved(s, p), overrides(p, a)), Not(old_proved(current, p)))


def misjudges_new_shares(s, p, a):
    def counts_rightly(m):
        is_current = And(s.new_proof(m, p, a), Not(s.outdated_new(m, p, a)))
        return Or(is_current, And(waives(p, m, a), Not(s.lost_new(m, a))))

    return And(new_proved(s, p, a), Not(exists(lambda q: And(signs_new(q, a), each(q, counts_rightly)))))


def _outdated_by_accepts(s):
    """A holder that accepts after answering hands the key to the new shares. Their loss outdates its answer."""
    is_in_vain = Not(an_accepted_attempt_survives(s))
    return {
        "outdated_old": lambda m, p: Or(s.outdated_old(m, p), And(s.old_proof(m, p), s.has_accepted(m), is_in_vain))
    }


# Actions. Each takes the state, the facts and the acting party `p`. Some also take a ballot `b`, an attempt `a` or
# another party `m`.


class Action(NamedTuple):
    guards: dict[str, z3.BoolRef]
    changes: dict[str, Callable]
    excused: z3.BoolRef = z3.BoolVal(False)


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
        "has not aborted": Not(s.rejected(p, rid(b))),
    }
    return Action(guards, {"dealt": add(s.dealt, p, rid(b)), "passed": _pass(s, p, b)})


def seal(s, known, p, a):
    guards = {"the dealers dealt": known.through(a), "not stored before": Not(s.stored(p, a))}

    def sealed(m, a2):
        return Or(s.new_key(m, a2), And(m == p, a2 == a, Not(s.lost_new(p, a))))

    return Action(guards, {"new_key": sealed})


def store(s, known, p, a):
    guards = {"has the new share": s.new_key(p, a), "has not failed": Not(s.failed(p, a))}
    return Action(guards, {"stored": add(s.stored, p, a)})


def fail(s, known, p, a):
    return Action({"not stored": Not(s.stored(p, a))}, {"failed": add(s.failed, p, a)})


def discard_failed(s, known, p, a):
    return Action({"not stored": Not(s.stored(p, a))}, {"new_key": remove(s.new_key, p, a)})


def prove_old(s, known, p, m):
    guards = {
        "has its share": s.old_key(p),
        "has accepted nothing": Not(s.has_accepted(p)),
        "has not deleted it": Not(s.user_deleted(p)),
    }
    return Action(guards, {"old_proof": add(s.old_proof, p, m)})


def prove_new(s, known, p, m, a):
    return Action({"has the new share": s.new_key(p, a)}, {"new_proof": add(s.new_proof, p, m, a)})


def confirm(s, known, p, a):
    guards = {"has not aborted": Not(s.rejected(p, a)), "all stored": known.all_stored(a)}
    return Action(guards, {"confirmed": add(s.confirmed, p, a)})


def abort(s, known, p, a):
    cannot_commit = Or(known.aborted(a), known.doomed(a), And(dealer(p, a), Not(s.dealt(p, a))))
    guards = {
        "has not confirmed": Not(s.confirmed(p, a)),
        "has its share": Or(holds(s, p), overrides(p, a)),
        "old shares proved": Or(known.old_proved(p), cannot_commit, overrides(p, a)),
    }
    return Action(guards, {"rejected": add(s.rejected, p, a)}, misjudges_old_shares(s, p, a))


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
        "new shares proved": known.new_proved(p, rid(b)),
    }
    history = {
        "bound": add(s.bound, p, b),
        "begun": add(s.begun, rid(b)),
        "overtaken": lambda c: Or(s.overtaken(c), And(below(c, b), rid(c) != rid(b))),
    }
    changes = _record(s, p, b) | history
    return Action(guards, changes | _outdated_by_accepts(s.changed(changes)), misjudges_new_shares(s, p, rid(b)))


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
    guards = {
        "aborted": known.aborted(a),
        "t votes to abort": Or(known.kept(a), overrides(p, a)),
        "old shares proved": Or(known.old_proved(p), overrides(p, a)),
    }
    return Action(guards, {"new_key": remove(s.new_key, p, a)}, misjudges_old_shares(s, p, a))


# A share may be lost or deleted at any time. That outdates the answers that its holder has given so far.


def _outdated_old(s, p):
    return {"outdated_old": lambda m, p2: Or(s.outdated_old(m, p2), And(m == p, s.old_proof(m, p2)))}


def give_up(s, known, p):
    return Action({}, {"user_deleted": add(s.user_deleted, p)} | _outdated_old(s, p))


def lose_old(s, known, p):
    return Action({}, {"old_key": remove(s.old_key, p), "lost_old": add(s.lost_old, p)} | _outdated_old(s, p))


def lose_new(s, known, p, a):
    def outdated(m, p2, a2):
        return Or(s.outdated_new(m, p2, a2), And(m == p, a2 == a, s.new_proof(m, p2, a2)))

    changes = {"new_key": remove(s.new_key, p, a), "lost_new": add(s.lost_new, p, a), "outdated_new": outdated}
    return Action({}, changes | _outdated_by_accepts(s.changed(changes)))


_PROTOCOL = (deal, seal, store, fail, discard_failed, prove_old, prove_new)
_DECISION = (confirm, abort, promise, accept, accept_completed, erase, attest)
RULE = {action.__name__: action for action in (*_PROTOCOL, *_DECISION, activate, discard_superseded, discard_aborted)}
ACTIONS = RULE | {action.__name__: action for action in (give_up, lose_old, lose_new)}
