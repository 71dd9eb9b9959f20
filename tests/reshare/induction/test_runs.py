"""The proof isn't vacuous: the specification can finish a reshare, and breaks a theorem without a necessary guard."""

from functools import cache

import pytest
from z3 import And, Implies, Not

from reshare.rule.types import Attempt
from tests.reshare.induction import spec
from tests.reshare.induction.finite import Instance
from tests.reshare.induction.invariants import destroyed, i1_applies, theorems
from tests.reshare.induction.logic import exists, forall, parameters
from tests.reshare.induction.runs import Runs
from tests.reshare.induction.spec import ANY_STATE as s
from tests.reshare.induction.spec import own, rid
from tests.reshare.induction.test_invariants import REDUNDANT

THEOREMS = theorems(s)


@cache
def runs(d=2, liars=()):
    """Return the runs in which two attempts reshare from 2-of-ABC to 2-of-CDE, with three ballots each."""
    attempts = [Attempt(rid, k, b"", b"", tuple("ABC"), 2, tuple("CDE"), 2, d) for k, rid in ((1, "a"), (2, "b"))]
    return Runs(Instance(attempts, 3, liars), rounds=2)


def is_active(a):
    return forall(lambda m: Implies(spec.new(m, a), s.active(m, a)))


def is_discarded(a):
    return forall(lambda m: Implies(spec.new(m, a), destroyed(s, m, a)))


NONE_LOST, NONE_ACCEPTED = forall(lambda m: Not(s.lost_old(m))), forall(lambda m: Not(s.has_accepted(m)))
COMPLETED = exists(lambda b: And(own(b), spec.complete(s, b), is_active(rid(b)), NONE_LOST))
ABORTED = exists(lambda a: And(spec.aborted(s, a), is_discarded(a), NONE_ACCEPTED))
# One party accepts an attempt's own ballot, but only a later ballot completes it.
CARRIED = exists(
    lambda m, b, c: And(
        own(b), s.deleted(m, b), Not(spec.complete(s, b)), rid(c) == rid(b), spec.complete(s, c), is_active(rid(c))
    )
)
SUPERSEDED = exists(lambda a, a2: And(s.begun(a), is_discarded(a), is_active(a2)))
AFTER_LOSSES = exists(
    lambda m1, m2, m3, a: And(spec.old(m1), s.lost_old(m1), s.stored(m2, a), s.lost_new(m2, a), s.active(m3, a))
)
# Each goal, and the actions without which no run reaches it.
GOALS = {
    "completed": (COMPLETED, {"deal", "store", "confirm", "accept", "erase", "attest", "activate"}),
    "aborted": (ABORTED, {"store", "abort", "discard_aborted"}),
    "carried": (CARRIED, {"promise", "accept", "activate"}),
    "superseded": (SUPERSEDED, {"discard_superseded", "activate"}),
    "completed after losses": (AFTER_LOSSES, {"lose_old", "lose_new", "activate"}),
}


@pytest.mark.parametrize("size", [{}, {"d": 3, "liars": ("A",)}], ids=["honest", "one liar"])
@pytest.mark.parametrize("name", GOALS)
def test_solver_finds_a_reshare_within_the_assumptions(name, size):
    goal, actions = GOALS[name]
    assert runs(**size).instance.satisfies_axioms()
    steps = runs(**size).find(And(goal, i1_applies(s)))
    assert steps is not None
    assert actions <= {action for action, *_ in steps}


# For each guard, a theorem that fails without it, and the `d` at which it does.
NECESSARY = {
    ("deal", "the attempt's own ballot"): ("I2", 2),
    ("deal", "has accepted nothing"): ("I2", 2),
    ("seal", "p parties dealt"): ("I2", 2),
    ("store", "has the new share"): ("I1", 2),
    ("fail", "not stored"): ("I1", 2),
    ("confirm", "has not aborted"): ("I5", 2),
    ("confirm", "all stored"): ("I1", 2),
    ("abort", "has not confirmed"): ("I5", 2),
    ("abort", "has its share"): ("I1", 2),
    ("accept", "committed"): ("I5", 2),
    ("accept", "own or carriable"): ("I2", 2),
    ("accept", "promised nothing higher"): ("I2", 2),
    ("accept", "new shares proved"): ("I1", 2),
    ("accept_completed", "complete"): ("I1", 2),
    ("erase", "given up"): ("I1", 2),
    ("attest", "accepted this ballot"): ("I2", 2),
    ("attest", "erased"): ("I2", 2),
    ("activate", "complete"): ("I2", 2),
    ("discard_superseded", "complete"): ("I1", 2),
    ("discard_superseded", "another attempt"): ("I3", 2),
    ("discard_aborted", "aborted"): ("I3", 2),
    ("discard_aborted", "t votes to abort"): ("I1", 3),
}


def test_each_guard_is_necessary_or_redundant():
    guards = [
        (name, label)
        for name, action in spec.ACTIONS.items()
        for label in action(s, spec.facts(s), *parameters(action)).guards
    ]
    assert sorted(guards) == sorted([*NECESSARY, *REDUNDANT])


@pytest.mark.parametrize("guard", NECESSARY, ids=": ".join)
def test_theorem_fails_without_the_guard(guard):
    theorem, d = NECESSARY[guard]
    assert runs(d).find(Not(THEOREMS[theorem]), without=guard) is not None


@pytest.mark.parametrize("d", [2, 3])
def test_theorems_hold_in_the_same_runs_with_all_guards(d):
    assert runs(d).find(Not(And(*THEOREMS.values()))) is None


def test_one_liar_more_than_f_can_leave_two_quorums():
    assert runs(2, ("A",)).find(Not(THEOREMS["I2"])) is not None
