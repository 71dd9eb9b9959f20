"""The proof isn't vacuous: the specification can finish a reshare, and breaks a theorem without a necessary guard."""

from functools import cache
from typing import NamedTuple

import pytest
from z3 import And, Exists, Implies, Not, Or

from reshare.rule.types import Attempt
from tests.reshare.induction import spec
from tests.reshare.induction.finite import Instance
from tests.reshare.induction.invariants import (
    destroyed,
    has_new_quorum,
    has_old_quorum,
    no_overrides,
    no_waivers,
    step_theorems,
    theorems,
)
from tests.reshare.induction.logic import exists, forall, parameters
from tests.reshare.induction.runs import Runs
from tests.reshare.induction.spec import ANY_STATE as s
from tests.reshare.induction.spec import own, rid
from tests.reshare.induction.test_invariants import REDUNDANT

THEOREMS = theorems(s)
ONE_LIAR, ONE_ATTEMPT = (3, ("A",)), (2, (), 1)


@cache
def runs(d=2, liars=(), highest=3):
    """Return the runs in which two attempts reshare from 2-of-ABC to 2-of-CDE, with ballots up to `highest`.

    The second attempt has k = 2, so `highest=1` leaves it out.
    """
    attempts = [Attempt(rid, k, b"", b"", tuple("ABC"), 2, tuple("CDE"), 2, d) for k, rid in ((1, "a"), (2, "b"))]
    return Runs(Instance(attempts[:highest], highest, liars), rounds=2)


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
    "completed": (COMPLETED, {"deal", "store", "confirm", "prove_new", "accept", "erase", "attest", "activate"}),
    "aborted": (ABORTED, {"store", "abort", "prove_old", "discard_aborted"}),
    "carried": (CARRIED, {"promise", "accept", "activate"}),
    "superseded": (SUPERSEDED, {"discard_superseded", "activate"}),
    "completed after losses": (AFTER_LOSSES, {"lose_old", "lose_new", "activate"}),
}


@pytest.mark.parametrize("size", [(), ONE_LIAR], ids=["honest", "one liar"])
@pytest.mark.parametrize("name", GOALS)
def test_solver_finds_a_reshare_without_overrides_or_waivers(name, size):
    goal, actions = GOALS[name]
    assert runs(*size).instance.satisfies_axioms()
    steps = runs(*size).find(And(goal, no_overrides(), no_waivers()))
    assert steps is not None
    assert actions <= {action for action, *_ in steps}


class Breach(NamedTuple):
    """A theorem that fails. `step` names the action if the theorem is about one. `size` has arguments of `runs`."""

    theorem: str
    step: str | None = None
    size: tuple = ()

    def goal(self, without=()):
        if self.step is None:
            return Not(THEOREMS[self.theorem])
        claim = step_theorems(s, self.step, without)[self.theorem]
        return Exists(parameters(spec.RULE[self.step]), Not(claim))


EXCEPTIONS = "the exceptions of I6 can't commit"
# For each guard, a theorem that fails without it.
NECESSARY = {
    ("deal", "the attempt's own ballot"): Breach("I2"),
    ("deal", "has accepted nothing"): Breach("I2"),
    ("deal", "has not aborted"): Breach("a missing dealer never deals", "deal"),
    ("seal", "the dealers dealt"): Breach("I2"),
    ("store", "has the new share"): Breach("I3"),
    ("store", "has not failed"): Breach(EXCEPTIONS),
    ("fail", "not stored"): Breach(EXCEPTIONS),
    ("discard_failed", "not stored"): Breach("I1", "discard_failed"),
    ("prove_old", "has its share"): Breach("I1", "discard_aborted"),
    ("prove_old", "has accepted nothing"): Breach("I1", "discard_aborted"),
    ("prove_old", "has not deleted it"): Breach("I1", "discard_aborted"),
    ("prove_new", "has the new share"): Breach("I1", "accept"),
    ("confirm", "has not aborted"): Breach("I5"),
    ("confirm", "all stored"): Breach(EXCEPTIONS),
    ("abort", "has not confirmed"): Breach("I5"),
    ("abort", "old shares proved"): Breach("I6", "abort", ONE_ATTEMPT),
    ("accept", "committed"): Breach("I5"),
    ("accept", "own or carriable"): Breach("I2"),
    ("accept", "promised nothing higher"): Breach("I2"),
    ("accept", "new shares proved"): Breach("I1", "accept"),
    ("accept_completed", "complete"): Breach("I1", "accept_completed"),
    ("erase", "given up"): Breach("I1", "erase"),
    ("attest", "accepted this ballot"): Breach("I2"),
    ("attest", "erased"): Breach("I2"),
    ("activate", "complete"): Breach("I2"),
    ("discard_superseded", "complete"): Breach("I1", "discard_superseded"),
    ("discard_superseded", "another attempt"): Breach("I3"),
    ("discard_aborted", "aborted"): Breach("I3"),
    ("discard_aborted", "t votes to abort"): Breach("I3", size=ONE_LIAR),
    ("discard_aborted", "old shares proved"): Breach("I1", "discard_aborted"),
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
    breach = NECESSARY[guard]
    assert runs(*breach.size).find(breach.goal({guard}), without=guard) is not None


@pytest.mark.long
@pytest.mark.parametrize("breach", dict.fromkeys(NECESSARY.values()), ids=str)
def test_theorem_holds_in_the_same_runs_with_all_guards(breach):
    assert runs(*breach.size).find(breach.goal()) is None


def test_every_accept_needs_proofs_and_not_only_the_first():
    """A second party accepts with no answers at all, after the new shares are lost. That is no excuse."""
    p, b = parameters(spec.accept)
    guard = ("accept", "new shares proved")
    breaks = Not(step_theorems(s, "accept", {guard})["I1"])
    assert runs(*ONE_ATTEMPT).find(Exists([p, b], And(s.begun(rid(b)), breaks))) is not None


@pytest.mark.parametrize("name", ["accept", "discard_aborted"])
def test_loss_after_an_answer_can_cost_the_key(name):
    """This is the limit that the threat model states, so I1 doesn't hold without its excuse."""
    values = parameters(spec.RULE[name])
    action = spec.RULE[name](s, spec.facts(s), *values)

    def has_key(state):
        return Or(has_old_quorum(state), exists(lambda a: has_new_quorum(state, a)))

    loses_key = And(*action.guards.values(), action.excused, has_key(s), Not(has_key(s.changed(action.changes))))
    assert runs(*ONE_ATTEMPT).find(And(Exists(values, loses_key), no_overrides(), no_waivers())) is not None


def test_one_liar_more_than_f_can_leave_two_quorums():
    assert runs(2, ("A",)).find(Not(THEOREMS["I2"])) is not None
