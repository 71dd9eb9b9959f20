"""The real transition table follows the specification. `tests/reshare/model` checks that at all its sizes too."""

import random

import pytest
from z3 import And, BoolVal, If

from mpc.quorums import deletions_range
from reshare.rule import facts, guards, table, view
from reshare.rule.types import Attempt, Kind, Mode, Receipt
from tests.reshare.induction import spec
from tests.reshare.induction.finite import Instance
from tests.reshare.induction.logic import arguments, follows, parameters
from tests.reshare.induction.refinement import GIVEN_FACTS, Refinement, receipt_atoms, true_facts
from tests.reshare.model.mutants import Mutant, Patch, mutated
from tests.reshare.model.search import search
from tests.reshare.model.sizes import ONE, TWO
from tests.reshare.model.world import Size, World

SIZES = (
    Size(2, 2, 0, 1, TWO, 2),
    Size(2, 3, 0, 1, deletions=1, losses=1, old_losses=1),
    Size(2, 1, 1, 0, ONE, 2, explicit=True),
)


def test_each_move_is_an_action_and_each_action_occurs():
    matched = set()
    for size in SIZES:
        refinement = Refinement(search(size).world)
        assert refinement.deviation() is None
        matched |= refinement.matched
    # The search stores no answers, so giving one is no move of it.
    assert matched == set(spec.ACTIONS) - {"prove_old", "prove_new"}


LARGER = {
    "3-of-5": Size(3, 2, 3, 1, TWO, 4, losses=1),
    "3-of-5, one liar": Size(3, 3, 1, 1, TWO, 4, extra=1, liar=True),
}


@pytest.mark.parametrize("name", LARGER)
def test_moves_along_random_paths_of_a_larger_quorum_are_actions(name):
    world, chance = World(LARGER[name]), random.Random(1)
    for _ in range(10):
        state = world.canonical(world.start)
        while moves := sorted(world.successors(state)):
            # Otherwise nearly every path would end in an early abort.
            weights = [1 if label.startswith(("abort", "fail", "lose")) else 50 for label, _ in moves]
            [(_, state)] = chance.choices(moves, weights)
    refinement = Refinement(world)
    assert refinement.deviation() is None
    assert {"promise", "accept", "activate", "discard_superseded"} <= refinement.matched


_promise = table.promise
MISTAKES = {
    "accept": Patch(view, "acceptable", lambda seen, ballot: view.committed(seen, ballot.rid)),
    "answer": Patch(table, "answer", lambda seen, attempt, ballot: _promise(seen, ballot)[1:]),
    "abort": Patch(guards, "vouches_for_old_share", lambda seen: True),
    "the thresholds": Patch(facts, "promises_needed", lambda attempts: 1),
}


@pytest.mark.parametrize("blamed", MISTAKES)
def test_mistake_is_found_at_a_size_where_it_does_no_harm(blamed):
    size = Size(2, 3, 0, 1, ONE, 2) if blamed in ("accept", "answer") else Size(2, 3, 0, 1, deletions=1)
    with mutated(Mutant(blamed, size, (MISTAKES[blamed],), "")) as mistaken:
        found = search(size, mistaken, check_blame=False)
        assert found.violated is None
        assert Refinement(found.world).deviation().startswith(blamed)


def random_receipts(chance, attempt, ballots):
    for party in attempt.old:
        yield Receipt(chance.choice([Kind.CONFIRMED, Kind.ABORTED]), party, attempt.rid, attempt.k, attempt.digest)
        for ballot in (ballot for ballot in ballots if ballot.rid == attempt.rid):
            yield Receipt(Kind.DELETED, party, attempt.rid, ballot.k, attempt.digest)
            reported = chance.choice([None, *ballots])
            yield Receipt(Kind.PROMISED, party, attempt.rid, ballot.k, None, Mode.CARRYING, reported)


def test_product_counts_receipts_like_the_specification_if_attempts_differ_in_d():
    """The search gives all attempts one `d`. Here a party may also be unaware of the attempt with the lowest."""
    chance, seen = random.Random(2), set()
    for _ in range(150):
        old = tuple("ABCDE"[: chance.randint(3, 5)])
        t = chance.randint(2, len(old))
        allowed = deletions_range(len(old), t)
        attempts = [Attempt(rid, 1, b"", rid, old, t, old, t, chance.choice(allowed)) for rid in (b"a", b"b")]
        instance = Instance(attempts, 2, liars=old[: facts.tolerated_liars(attempts)])
        signed = [each for attempt in attempts for each in random_receipts(chance, attempt, instance.domains["Ballot"])]
        received = [receipt for receipt in signed if chance.random() < 0.85]
        counted = facts.count(chance.sample(attempts, chance.randint(1, 2)), received)
        names = ("committed", "aborted", "kept", "complete", "carriable")
        claimed = {(name, subject) for name in names for subject in getattr(counted, name)}
        atoms = [atom for receipt in received for atom in receipt_atoms(instance, receipt.party, [receipt])]
        assert claimed <= true_facts(instance, atoms, names)
        seen |= {name for name, _ in claimed}
    assert seen == set(names)


@pytest.mark.parametrize("name", spec.ACTIONS)
def test_action_reads_and_changes_only_its_own_party(name):
    """That is why `Refinement` can check a move without the states of the other parties."""
    action, everyone = spec.ACTIONS[name], spec.ANY_STATE
    party, *rest = parameters(action)

    def restricted(relation):
        return lambda m, *values: And(m == party, relation(m, *values))

    alone = everyone.changed(
        {key: restricted(getattr(everyone, key)) for key in spec.LOCAL}
        | dict.fromkeys(spec.GHOSTS, lambda *_: BoolVal(False))
    )
    whole, local = action(everyone, GIVEN_FACTS, party, *rest), action(alone, GIVEN_FACTS, party, *rest)
    for label, guard in whole.guards.items():
        assert follows(guard == local.guards[label])
    for key in whole.changes.keys() & spec.LOCAL.keys():
        values = arguments(spec.LOCAL[key])
        expected = If(values[0] == party, local.changes[key](*values), getattr(everyone, key)(*values))
        assert follows(whole.changes[key](*values) == expected)
