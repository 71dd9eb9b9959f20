"""The functions that play histories, shrink those with a violation, and sum up a run."""

import time
from collections import Counter
from dataclasses import dataclass, field
from itertools import pairwise

from reshare.models import Reshare
from reshare.rule.table import TABLE
from reshare.status.phases import Effect
from tests.reshare.simulator import claims, endings, recovery
from tests.reshare.simulator.generator import Generator, opening
from tests.reshare.simulator.operators import OFFERS
from tests.reshare.simulator.steps import ACTIONS, step
from tests.reshare.simulator.world import Checkpoint

MAX_CHECKPOINTS = 60


@dataclass
class Outcome:
    """A played history. `violations` has the details by signature, and `found_at` the number of steps until each."""

    steps: list
    violations: dict
    found_at: dict
    excuses: Counter


class Simulator:
    """The player of histories. Each starts from the same four empty vertices."""

    def __init__(self, world):
        self.world, self._checkpoints = world, {(): Checkpoint(world)}

    def run_seed(self, seed):
        steps = opening(seed)
        return self.play(steps, lambda: Generator(self.world, seed), shared=len(steps))

    def play(self, steps, more=tuple, *, shared=1, until=None):
        """Play these steps and those of `more()`, and end the faults. Stop early at the violation `until`.

        Other histories are likely to have the same first `shared` steps.
        """
        world, played = self.world, self._open(steps[:shared])
        found_at = dict.fromkeys(world.truth.violations, len(played))
        for source in (lambda: steps[len(played) :], more):
            for each in self._keeping_time(source()):
                self._play_step(each, played)
                found_at = dict.fromkeys(world.truth.violations, len(played)) | found_at
                if until in found_at:
                    return Outcome(played, world.truth.violations, found_at, world.truth.excuses)
        self._end()
        found_at = dict.fromkeys(world.truth.violations, len(played)) | found_at
        return Outcome(played, world.truth.violations, found_at, world.truth.excuses)

    def _keeping_time(self, steps):
        """Yield steps, and take back the time that choosing each one took, because a replay doesn't choose."""
        before = self.world.truth.time
        for each in steps:
            self.world.truth.time = before
            yield each
            before = self.world.truth.time
        self.world.truth.time = before

    def _open(self, steps):
        """Bring the world to the end of these steps, through checkpoints after the first and the last. Return them."""
        if len(self._checkpoints) > MAX_CHECKPOINTS:
            self._checkpoints = {key: value for key, value in self._checkpoints.items() if len(key) < 2}
        for start, end in pairwise([(), tuple(steps[:1]), tuple(steps)]):
            if end not in self._checkpoints:
                self._checkpoints[start].load(self.world)
                played = list(start)
                for each in end[len(start) :]:
                    self._play_step(each, played)
                self._checkpoints[end] = Checkpoint(self.world)
        self._checkpoints[tuple(steps)].load(self.world)
        return list(steps)

    def _play_step(self, each, played):
        world = self.world
        world.random.seed(f"{each} {played.count(each)}")  # ids stay the same when other steps are removed
        world.touched.clear()
        played.append(each)
        before = self._progress()
        each.run(world)
        world.truth.date_losses()
        world.settle()
        # Old evidence can come back to life at any moment where there is a waiver, or a clock was set back.
        doubtful = {x.at for x in world.truth.waivers} | {name for name, times in world.truth.set_back.items() if times}
        self._check(sorted(world.touched if self._progress() != before else world.touched & doubtful))

    def _progress(self):
        """Return a value that changes with each vote and erasure. Checking the API after every step would be slow."""
        attempts = self.world.truth.attempts.values()
        return [(len(each.votes), len(each.accepts)) for each in attempts if each.votes]

    def _check(self, names):
        world = self.world
        for name in (name for name in names if name in world.online):
            with world.process(name):
                claims.check_single_quorum(world.truth)
                for row in Reshare.objects.filter(rid__in=list(world.truth.attempts)[-3:]).select_related("identity"):
                    claims.check_api(world.truth, row)

    def _end(self):
        world = self.world
        world.random.seed("the end")
        recovery.end_faults(world)
        endings.check_absent_holders(world)
        recovery.check_recovery(world)
        self._check(world.online)
        for name in world.online:
            with world.process(name):
                claims.check_returned_keys(world.truth)
                claims.check_report(world.truth)
                endings.check_cancellations(world.truth)

    def shrink(self, steps, signature, seconds=90):
        """Return a short history with the same violation, by removing steps and arguments for at most `seconds`."""
        deadline = time.monotonic() + seconds

        def fails(candidate):
            if time.monotonic() > deadline:
                return False
            return signature in self.play(candidate, shared=2, until=signature).violations

        for size in (8, 4, 2, 1, 1):
            end = len(steps)
            while end > 1:
                candidate = steps[: max(1, end - size)] + steps[end:]
                if size < len(steps) / 2 + 1 and fails(candidate):
                    steps = candidate
                end = min(end - size, len(steps))
        for index in range(len(steps)):
            for name, _ in steps[index].arguments:
                if name in (ACTIONS[steps[index].name].__kwdefaults__ or ()):
                    simpler = step(steps[index].name, **{k: v for k, v in steps[index].arguments if k != name})
                    if fails(candidate := [*steps[:index], simpler, *steps[index + 1 :]]):
                        steps = candidate
        return steps


@dataclass
class Summary:
    """The totals of a run. `seeds` has the seeds with each violation, by signature."""

    histories: int = 0
    steps: int = 0
    excuses: Counter = field(default_factory=Counter)
    seeds: dict = field(default_factory=dict)

    def add(self, seed, outcome):
        self.histories += 1
        self.steps += len(outcome.steps)
        self.excuses += outcome.excuses
        for signature in outcome.violations:
            self.seeds.setdefault(signature, []).append(seed)

    def lines(self, world):
        yield f"{self.histories} histories, {self.steps} steps"
        yield from (f"Excused {number} times: {excuse}" for excuse, number in self.excuses.most_common())
        unreached = [transition.name for transition in TABLE if not world.transitions[transition.name]]
        yield f"Transitions never reached: {', '.join(unreached) or 'none'}"
        unused = [kind for kind in (*OFFERS, "cancel") if not world.reached[kind]]
        yield f"Actions never reached: {', '.join(unused) or 'none'}"
        yield f"Effects never checked: {', '.join(each for each in Effect if not world.effects[each]) or 'none'}"
        for signature, seeds in self.seeds.items():
            yield f"VIOLATION in {len(seeds)} histories: {signature} (seeds {', '.join(map(str, seeds[:8]))})"
