"""The proof: the invariants hold at the start, each action preserves them, and they imply the theorems."""

from graphlib import CycleError

import pytest
from z3 import And, Implies

from tests.reshare.induction import spec
from tests.reshare.induction.invariants import invariants, step_theorems, theorems
from tests.reshare.induction.logic import UndecidedError, exists, follows, forall, parameters, solve
from tests.reshare.induction.spec import ACTIONS, ANY_STATE, AXIOMS, RULE, START, below

INVARIANTS = invariants(ANY_STATE)
THEOREMS = theorems(ANY_STATE)
# Safety doesn't depend on these guards. `test_runs.py` shows that it depends on each of the others.
REDUNDANT = {
    ("deal", "has its share"),
    ("deal", "promised nothing higher"),  # in the specification, a lower promise never replaces a higher one
    ("promise", "a higher ballot"),  # likewise
    ("seal", "not stored before"),
    ("abort", "has its share"),  # each discard asks for proofs itself, so a vote needn't show a share
}


def broken_by(name, without=()):
    """Return the invariants that the action may break, if it ignores the guards in `without`."""
    action = ACTIONS[name]
    guards, changes, _ = action(ANY_STATE, spec.facts(ANY_STATE), *parameters(action))
    premises = (*AXIOMS, *INVARIANTS.values(), *(guards[label] for label in guards if (name, label) not in without))
    after = invariants(ANY_STATE.changed(changes))
    return [label for label in after if not after[label].eq(INVARIANTS[label]) and not follows(after[label], *premises)]


def test_invariants_hold_at_the_start():
    assert [label for label, invariant in invariants(START).items() if not follows(invariant, *AXIOMS)] == []


@pytest.mark.parametrize("name", ACTIONS)
def test_action_preserves_the_invariants(name):
    assert broken_by(name) == []


@pytest.mark.parametrize("name", THEOREMS)
def test_invariants_imply_the_theorem(name):
    assert follows(THEOREMS[name], *AXIOMS, *INVARIANTS.values())
    assert not follows(THEOREMS[name], *AXIOMS)


def unproved_steps(name, without=()):
    """Return the theorems about the action that don't follow from the invariants."""
    claims = step_theorems(ANY_STATE, name, without)
    return [label for label, claim in claims.items() if not follows(claim, *AXIOMS, *INVARIANTS.values())]


@pytest.mark.parametrize("name", RULE)
def test_unexcused_step_never_costs_the_key(name):
    assert unproved_steps(name) == []


@pytest.mark.parametrize("name", sorted({name for name, _ in REDUNDANT}))
def test_proof_needs_no_redundant_guard(name):
    assert broken_by(name, without=REDUNDANT) == []
    assert unproved_steps(name, without=REDUNDANT) == []


def test_proof_fails_without_a_necessary_guard():
    assert broken_by("accept", without={("accept", "own or carriable")}) == ["an overtaken ballot is blocked"]


def test_unknown_is_an_error():
    with pytest.raises(UndecidedError):
        solve(*AXIOMS, *INVARIANTS.values(), limit=100)


def test_query_outside_the_decidable_fragment_is_an_error():
    has_successor = forall(lambda b: exists(lambda c: below(b, c)))
    with pytest.raises(CycleError):
        follows(Implies(has_successor, And(*AXIOMS)))
