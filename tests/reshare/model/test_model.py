"""Exhaustive searches of the commit rule: the invariants I1 to I6 hold in every reachable state and step."""

import random
from collections.abc import Iterator
from itertools import islice
from pathlib import Path

import numpy as np
import pytest

from mpc.attempt import complete_hellos
from mpc.errors import ParameterMismatch
from mpc.quorums import deletions_range, make_hello
from reshare.rule import facts as reading
from reshare.rule.steps import Journal, Send
from reshare.rule.table import enabled
from reshare.rule.types import Acceptor, Holder, HolderStatus, Kind
from tests.mpc.simulator import identities, key, reshare_config
from tests.reshare.induction.refinement import Refinement
from tests.reshare.model.answers import ME, OUTDATED, Answers, is_excused
from tests.reshare.model.diagram import diagrams
from tests.reshare.model.harm import harm, stake_of
from tests.reshare.model.invariants import Judge
from tests.reshare.model.knowledge import Knowledge
from tests.reshare.model.mutants import JOIN_TWO, LEAVE_23, LIAR_STAY, MUTANTS, mutated
from tests.reshare.model.search import Lattice, every_state, search, states_after
from tests.reshare.model.sizes import ACCEPTED_BOTH, EQUAL, MEDIUM, ONE, SMALL, TWO, WITH_LIAR
from tests.reshare.model.world import Local, Size, State, World

CHECKOUT = Path(__file__).resolve().parents[3]
PROVED, SILENT = Holder(HolderStatus.PROVED), Holder(HolderStatus.SILENT)


@pytest.mark.parametrize("name", [*SMALL, *(pytest.param(name, marks=pytest.mark.long) for name in MEDIUM)])
def test_invariants_hold_in_every_state(name: str) -> None:
    run = (SMALL | MEDIUM)[name]
    found = search(run.size, check_i4=run.check_i4)
    assert (found.violated, found.trace) == (None, ())
    assert run.expected_moves <= found.possible_moves
    assert Refinement(found.world).deviation() is None
    # Only a restored keystore needs the move `adopt`. A restored database doesn't.
    assert ("adopt" in found.possible_moves) == run.size.forgets_dealing


@pytest.mark.parametrize("size", [Size(2, 2, 0, 1, losses=1), Size(2, 2, 0, 1, old_losses=1)], ids=["new", "old"])
def test_loss_after_an_answer_can_cost_the_key(size: Size, monkeypatch: pytest.MonkeyPatch) -> None:
    """This is the limit that the threat model states, so the search must fail if it accepts no excuse."""
    monkeypatch.setattr("tests.reshare.model.search.is_excused", lambda label: False)
    found = search(size)
    assert found.violated in ("I1", "I6")
    assert found.trace[-1].endswith(OUTDATED)


def deletions_required(stated: int | None) -> int | None:
    """Return how many deletions a 2-of-3 refresh requires if one party requests `stated`, or None if it fails."""
    made, hellos = key("ABC", 2, "ed25519"), {}
    for one, d in zip(identities("ABC"), (stated, None, None), strict=True):
        config = reshare_config("ABC", 2, "existing", 3, scheme="ed25519", d=d)
        known = made[one.public].share.description()
        hellos[one.public] = make_hello(one, config, known, bytes(32), bytes(32))
    try:
        return complete_hellos(hellos, ()).d
    except ParameterMismatch:
        return None


@pytest.mark.long
def test_party_that_states_deletions_and_falls_silent_freezes_no_key() -> None:
    """Let one party request as many deletions as the rule allows, vote, and fall silent. The other two must finish."""
    found = {stated: deletions_required(stated) for stated in (None, *deletions_range(3, 2))}
    assert found == {None: 2, 2: 2, 3: None}
    for required in {each for each in found.values() if each is not None}:
        run = search(Size(2, 3, 0, 1, ONE, 2, extra=required - 2, requested_extra=0), check_i4=True)
        assert (run.violated, run.trace) == (None, ())
    assert search(Size(2, 3, 0, 1, ONE, 2, extra=1, requested_extra=0), check_i4=True).violated == "I4", (
        "three required deletions would freeze the key"
    )


def random_states(world: World, first_moves: tuple[str, ...], seed: int) -> Iterator[State]:
    """Yield the states on random paths of moves. Each path starts with `first_moves` and goes as deep as possible."""
    chance = random.Random(seed)
    starts = states_after(world, first_moves)
    while True:
        state = chance.choice(starts)
        while after := sorted({result for _, result in world.successors(state)}):
            yield state
            state = chance.choice(after)


[EARLY] = [mutant for mutant in MUTANTS if mutant.name == "accepting before commit"]
SAMPLED = {
    "from the start": (Size(2, 2, 1, 1, EQUAL, 2), ()),
    "two attempts accepted": (Size(2, 3, 0, 1, TWO, 4), ACCEPTED_BOTH),
    "liar": (Size(2, 2, 0, 1, TWO, 3, extra=1, liar=True), WITH_LIAR),
}


@pytest.mark.parametrize("name", SAMPLED)
def test_random_subsets_of_receipts_allow_only_moves_of_the_model(name: str) -> None:
    size, first_moves = SAMPLED[name]
    world = World(size)
    chance = random.Random(3)
    compared = 0
    for state in islice(random_states(world, first_moves, 5), 300):
        receipts = world.receipts(state)
        ordered = sorted(receipts, key=repr)
        everything = world.knowledges[world.knowledge(state)][0]
        for keep in (0.4, 0.7, 0.9):
            received = frozenset(r for r in ordered if chance.random() < keep)
            known = everything._replace(facts=reading.count(world.attempts, received))
            for identifier in set(state):
                modelled = {result for _, result in world.reach(identifier, world.knowledge(state))} | {identifier}
                assert {result for _, result in world.moves(identifier, known)} <= modelled
                compared += 1
    assert compared > 1500


def play(world: World, chance: random.Random) -> Iterator[tuple[State, int, Answers]]:
    """Yield states of one random path, each with a party's position and answers that it has really received.

    Unlike the search, this stores the answers. Each is given while its holder has the share, and some never
    arrive. Any loss makes the parties ask again, so none is outdated.
    """
    state, olds, news = world.start, set(), set()
    old_quorum, new_quorum = world.attempts[0].old, world.attempts[0].new
    while True:
        parties = dict(zip(world.names, (world.locals[identifier] for identifier in state), strict=True))
        stakes = {name: stake_of(local) for name, local in parties.items()}
        olds |= {name for name, stake in stakes.items() if stake.holds_old_share}
        news |= {(name, rid) for name, stake in stakes.items() for rid in stake.new_shares}
        for position, me in enumerate(world.names):
            heard = [name for name in old_quorum if name in olds - {me} and chance.random() < 0.8]
            # A party's view calls it ME, which takes the first place in its quorum.
            others = [name for name in world.mine[parties[me].role][0].old if name != ME]
            proved_old = frozenset(others[: len(heard)] + ([ME] if stakes[me].holds_old_share else []))
            holders = {
                rid: [PROVED if (name, rid) in news and chance.random() < 0.8 else SILENT for name in new_quorum]
                for rid in world.rids
            }
            yield state, position, Answers(proved_old, holders, len(proved_old) >= world.attempts[0].p)
        known = world.knowledge(state)
        moves = [(place, *move) for place, identifier in enumerate(state) for move in world.reach(identifier, known)]
        if not moves:
            return
        # Otherwise nearly every path would end in an early abort or loss.
        weights = [1 if label.startswith(("abort", "fail", "lose")) else 5 for _, label, _ in moves]
        [(place, label, result)] = chance.choices(moves, weights)
        state = (*state[:place], result, *state[place + 1 :])
        if label.startswith("lose"):
            olds, news = set(), set()


def test_answers_that_were_really_received_allow_only_unexcused_moves_of_the_model() -> None:
    world, chance = World(Size(2, 2, 1, 1, TWO, 2, losses=2, old_losses=2)), random.Random(4)
    names = set()
    for state, position, answers in (each for _ in range(20) for each in play(world, chance)):
        local, known = world.locals[state[position]], world.knowledge(state)
        modelled = {world.locals[each] for label, each in world.reach(state[position], known) if not is_excused(label)}
        for view in world.views_with(local, world.knowledges[known][0], answers, world.orders):
            for move in enabled(view, world.acting):
                names.add(move.transition.name)
                assert set(filter(world.within, world.prefixes(local, move.steps))) <= modelled | {local}
    assert {"confirm", "accept confirmed", "abort", "abort following", "discard parked"} <= names


PARTS = {
    "carried": (Size(2, 3, 0, 1, TWO, 4), ACCEPTED_BOTH),
    "liar": (Size(2, 2, 0, 1, TWO, 3, extra=1, liar=True), WITH_LIAR),
    "explicit": (Size(2, 1, 1, 1, TWO, 2, explicit=True, restores=1), ()),
}


@pytest.mark.parametrize("name", PARTS)
def test_facts_counted_in_parts_equal_those_of_all_receipts(name: str) -> None:
    size, first_moves = PARTS[name]
    world = World(size)
    for state in islice(random_states(world, first_moves, 7), 400):
        receipts = world.receipts(state)
        whole = reading.count(world.attempts, receipts)
        [everything, *_] = world.knowledges[world.knowledge(state)]
        assert everything.facts._replace(carriable=frozenset()) == whole._replace(carriable=frozenset())
        assert whole.carriable <= everything.facts.carriable
        assert everything.through == world.possible.through(receipts)


def has_harmful_step(world: World, state: State) -> bool:
    stakes = [stake_of(world.locals[identifier]) for identifier in state]
    return any(
        harm(world.size, stakes[:position] + stakes[position + 1 :], stakes[position], stake_of(world.locals[result]))
        for position, identifier in enumerate(state)
        for label, result in world.reach(identifier, world.knowledge(state))
        if not is_excused(label)
    )


@pytest.mark.parametrize("size", [LEAVE_23, JOIN_TWO, LIAR_STAY], ids=["leave", "join", "liar"])
def test_search_on_arrays_agrees_with_the_rule(size: Size) -> None:
    """Check that the search on arrays finds the same moves and broken invariants as a search without arrays.

    The rule has a deliberate mistake, so that some states break an invariant.
    """
    with mutated(EARLY) as table:
        world = World(size, table)
        judge = Judge(world)
        lattice = Lattice(world, judge)
        seen = keys = lattice.pack(np.array([world.start], dtype=np.int64))
        broken, harmful = 0, 0
        for _ in range(9):
            states = [lattice.state(key) for key in keys]
            expected = {after for state in states for _, after in world.successors(state)}
            expected -= {lattice.state(key) for key in seen}
            level = lattice.following(keys, seen)
            assert {lattice.state(key) for key in level.keys} == expected
            for packed, parent in zip(level.keys, level.parents, strict=True):
                assert lattice.state(packed) in {after for _, after in world.successors(states[parent])}
            suspects = lattice.suspects(lattice.unpack(level.keys))
            violated = [judge.violated(lattice.state(key)) is not None for key in level.keys]
            assert list(suspects) == violated
            assert (level.harm is not None) == any(has_harmful_step(world, state) for state in states)
            broken += sum(violated)
            harmful += level.harm is not None
            keys, seen = level.keys, np.sort(np.concatenate([seen, level.keys]))
    assert broken
    assert harmful


EXPLICIT = {
    "refresh, carried": Size(2, 0, 2, 0, ONE, 2, explicit=True),
    "leave and join": Size(2, 1, 1, 1, ONE, explicit=True),
}


@pytest.fixture(scope="module", params=EXPLICIT)
def explored(request: pytest.FixtureRequest) -> World:
    """A model (`World`) whose states have all been visited."""
    world = World(EXPLICIT[request.param])
    assert sum(1 for _ in every_state(world)) > 1000
    return world


def test_party_that_crashed_after_any_step_reaches_the_same_state(explored: World) -> None:
    """Stop each move after each of its steps. The party must still reach the move's result, without new receipts."""
    names = set()
    for identifier, known, _, move in explored.possible_moves():
        *stops, goal = [
            explored.intern(result) for result in explored.prefixes(explored.locals[identifier], move.steps)
        ]
        if explored.within(explored.locals[goal]):
            for stop in stops:
                names.add(move.transition.name)
                assert _can_reach(explored, stop, known, explored.locals[goal]), (move, explored.locals[stop])
    assert {"deal", "store", "fail", "confirm", "accept confirmed", "erase"} <= names


def _can_reach(world: World, start: int, known: Knowledge, goal: Local) -> bool:
    """Return whether the party can get from `start` to `goal`. It may send receipts that `goal` lacks."""
    found, frontier = {start}, [start]
    while frontier:
        reached = [world.locals[each] for each in frontier]
        if any(goal.sent <= local.sent and local._replace(sent=goal.sent) == goal for local in reached):
            return True
        frontier = list({result for each in frontier for _, result in world.moves(each, known)} - found)
        found.update(frontier)
    return False


def test_receipt_is_sent_only_if_the_journal_covers_it(explored: World) -> None:
    seen = set()
    for identifier, _, _, move in explored.possible_moves():
        record = explored.locals[identifier].acceptor
        for step in move.steps:
            record = step.record if isinstance(step, Journal) else record
            if isinstance(step, Send):
                seen.add(step.receipt.kind)
                assert _covered(step, record), move
    assert seen == set(Kind)


def _covered(step: Send, record: Acceptor) -> bool:
    if step.receipt.kind == Kind.DELETED:
        return record.accepted == step.receipt.ballot
    return step.receipt.kind == Kind.COMPLETED or step.receipt in record.issued


@pytest.mark.long
def test_diagrams_in_lifecycle_md_match_the_transition_table() -> None:
    # If this fails, copy the output of `python -m tests.reshare.model.diagram` into docs/internals/lifecycle.md.
    assert diagrams() in (CHECKOUT / "docs" / "internals/lifecycle.md").read_text()
