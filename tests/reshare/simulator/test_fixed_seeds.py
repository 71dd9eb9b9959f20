"""The seeds that CI plays, and the properties of the simulator that make its findings usable."""

from reshare.rule import guards
from tests.reshare.simulator.generator import SEEDS_PER_OPENING
from tests.reshare.simulator.steps import parse

SEEDS = [opening * SEEDS_PER_OPENING + number for opening in range(4) for number in range(2)]


def test_fixed_seeds_have_no_violation(simulator):
    violations = {seed: simulator.run_seed(seed).violations for seed in SEEDS}
    assert violations == {seed: {} for seed in SEEDS}
    assert {"confirm", "erase", "activate"} <= simulator.world.transitions.keys()


def test_a_history_replays_from_its_seed_and_from_its_text(simulator):
    def result(outcome):
        attempts = simulator.world.truth.attempts
        return outcome.steps, [(rid, attempt.votes, attempt.accepts) for rid, attempt in attempts.items()]

    steps, attempts = result(simulator.run_seed(SEEDS[0]))
    assert attempts
    assert result(simulator.run_seed(SEEDS[0])) == (steps, attempts)
    assert result(simulator.play(parse("\n".join(map(str, steps))))) == (steps, attempts)


def test_a_missing_guard_is_found_and_its_history_shrinks(simulator, monkeypatch):
    monkeypatch.setattr(guards, "new_shares_suffice", lambda view, attempt: True)
    monkeypatch.setattr(guards.v, "permits_vote", lambda holders, attempt: True)
    needed = ["create_keys holders=ab", "reshare to=ad", "lose at=a share=new", "approve at=a what=deletion"]
    steps, loss = parse("\n".join([*needed[:3], "repeat at=b", needed[3]])), "an erasure destroyed the last quorum"
    assert loss in simulator.play(steps).violations
    assert simulator.shrink(steps, loss)[:3] == parse("\n".join(needed[:3]))


def test_an_error_that_a_worker_only_logs_is_a_violation(simulator, monkeypatch):
    def divide_by_zero(*arguments):
        return 1 / 0

    monkeypatch.setattr("reshare.protocol.handler.ReshareHandler.advance", divide_by_zero)
    signature = "ZeroDivisionError in test_fixed_seeds.py:divide_by_zero"
    assert signature in simulator.play(parse("create_keys holders=ab\nreshare to=ad"), until=signature).violations
