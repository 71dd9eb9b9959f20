"""Tests that put deliberate mistakes into the commit rule: the search must find each one."""

import pytest

from tests.reshare.induction.refinement import Refinement
from tests.reshare.model import mutants
from tests.reshare.model.evidence_mutants import EVIDENCE_MUTANTS, LOSING_BOTH, REDUNDANT
from tests.reshare.model.mutants import MUTANTS, Mutant, mutated
from tests.reshare.model.search import search

pytestmark = pytest.mark.long


@pytest.mark.parametrize("mutant", [*MUTANTS, *EVIDENCE_MUTANTS], ids=lambda mutant: mutant.name)
def test_search_finds_the_mistake(mutant: Mutant) -> None:
    with mutated(mutant) as table:
        found = search(mutant.size, table, check_i4=mutant.check_i4, check_blame=False, first_moves=mutant.first_moves)
        assert found.violated == mutant.expected, found.trace
        if mutant.expected != "I4":
            assert Refinement(found.world).deviation(), "the specification allows a rule that breaks a proved invariant"


@pytest.mark.parametrize("name", REDUNDANT)
def test_invariants_hold_without_a_redundant_guard(name: str) -> None:
    with mutated(Mutant(name, LOSING_BOTH, (REDUNDANT[name],), "")) as table:
        assert search(LOSING_BOTH, table, check_i4=True).violated is None


CONTROLS = {
    name: getattr(mutants, name)
    for name in ("LEAVE_23", "CARRY_23", "JOIN_TWO", "REFRESH_22", "REFRESH_23", "LIAR_STAY", "SUPERSEDE_22")
}


@pytest.mark.parametrize("name", CONTROLS)
def test_rule_without_mistake_keeps_the_invariants(name: str) -> None:
    assert search(CONTROLS[name], check_i4=name == "CARRY_23").violated is None
