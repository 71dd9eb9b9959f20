"""A few fixed seeds, and the properties of the simulator that make its findings usable."""

import pytest

from reshare.rule import guards
from reshare.status.phases import Effect
from tests.reshare.simulator.runner import Ending, ending_of
from tests.reshare.simulator.steps import parse

# Between them, these abort, discard and erase.
SEEDS = [(25, 48), pytest.param((*range(24, 28), *range(48, 56)), marks=pytest.mark.long)]
REPLAYED_SEED = 17


@pytest.mark.parametrize("seeds", SEEDS, ids=str)
def test_fixed_seeds_have_no_violation(simulator, seeds):
    violations = {seed: simulator.run_seed(seed).violations for seed in seeds}
    assert violations == {seed: {} for seed in seeds}
    assert {"abort", "discard parked", "erase"} <= simulator.world.transitions.keys()


@pytest.mark.long
def test_a_history_replays_from_its_seed_and_from_its_text(simulator):
    def result(outcome):
        attempts = simulator.world.truth.attempts
        return outcome.steps, [(rid, attempt.votes, attempt.accepts) for rid, attempt in attempts.items()]

    steps, attempts = result(simulator.run_seed(REPLAYED_SEED))
    assert attempts
    assert result(simulator.run_seed(REPLAYED_SEED)) == (steps, attempts)
    assert result(simulator.play(parse("\n".join(map(str, steps))), ending=ending_of(REPLAYED_SEED))) == (
        steps,
        attempts,
    )


@pytest.mark.long
def test_a_missing_guard_is_found_and_its_history_shrinks(private_simulator, monkeypatch):
    simulator = private_simulator
    monkeypatch.setattr(guards, "new_shares_suffice", lambda view, attempt: True)
    monkeypatch.setattr(guards.v, "permits_vote", lambda holders, attempt: True)
    needed = ["create_keys holders=ab", "reshare to=ad", "lose at=a share=new", "approve at=a what=deletion"]
    steps, loss = parse("\n".join([*needed[:3], "repeat at=b", needed[3]])), "an erasure destroyed the last quorum"
    assert loss in simulator.play(steps).violations
    assert simulator.shrink(steps, loss)[:3] == parse("\n".join(needed[:3]))


def test_a_cancellation_wins_against_a_full_room_whose_news_is_late(simulator):
    race = ["reshare to=ad late=d", "delay at=a messages=incoming", "arrive", "cancel at=a"]
    assert simulator.play(parse("\n".join(["create_keys holders=ab", *race])), ending=Ending.SIGNATURE).violations == {}
    assert (list(simulator.world.truth.cancelled.values()), simulator.world.truth.attempts) == (["a"], {})


@pytest.mark.long
def test_without_peers_the_pages_lead_to_the_end(simulator):
    assert simulator.play(parse("create_keys holders=abcd strangers=abcd\nreshare to=ab absent=cd")).violations == {}
    [attempt] = simulator.world.truth.attempts.values()
    assert (len(attempt.accepts), simulator.world.reached.keys() >= {"carry_file", "waive"}) == (4, True)


@pytest.mark.long
def test_a_page_that_states_a_wrong_effect_is_found(private_simulator, monkeypatch):
    monkeypatch.setattr("reshare.status.situation._confirming", lambda seen: Effect.COUNTS)
    violations = private_simulator.play_script(
        "create_keys holders=ab\nreshare to=ad\napprove at=a what=deletion"
    ).violations
    assert list(violations) == ["a page promised `counts`, but it is false that further confirmations are needed"]


@pytest.mark.long
def test_an_error_that_a_worker_only_logs_is_a_violation(private_simulator, monkeypatch):
    def divide_by_zero(*arguments):
        return 1 / 0

    monkeypatch.setattr("reshare.protocol.handler.ReshareHandler.advance", divide_by_zero)
    signature = "ZeroDivisionError in test_fixed_seeds.py:divide_by_zero"
    assert (
        signature in private_simulator.play(parse("create_keys holders=ab\nreshare to=ad"), until=signature).violations
    )


SILENT_JOINER = """
    create_keys holders=abc
    reshare to=abd
    look at=c
    go_offline at=d
    approve at=a what=deletion
    wait seconds=30
    look at=b
    come_back at=d
    go_offline at=c
    wait seconds=70
    approve at=b what=deletion
    look at=a
"""


@pytest.mark.long
def test_lists_name_whoever_blocks_at_each_stage(private_simulator):
    assert private_simulator.play_script(SILENT_JOINER, Ending.NONE).violations == {}
    assert private_simulator.world.reached.keys() >= {"waiting to confirm", "waiting silent", "waiting to erase"}


@pytest.mark.long
def test_a_list_that_blames_the_voters_for_a_silent_joiner_is_found(private_simulator, monkeypatch):
    monkeypatch.setattr("reshare.status.observing.overdue_answers", lambda topic: [])
    violation = "the list waits for the wrong company: it is false that no silent holder blocks the confirmations"
    assert violation in private_simulator.play_script(SILENT_JOINER, Ending.NONE).violations
