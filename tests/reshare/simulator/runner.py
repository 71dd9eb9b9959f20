"""The functions that play histories, shrink those with a violation, and sum up a run."""

import time
from collections import Counter
from dataclasses import dataclass, field
from enum import Enum, auto

from reshare.models import Reshare
from reshare.rule.table import TABLE
from reshare.status.phases import Effect
from tests.reshare.simulator import claims, endings, expectations, recovery  # noqa: F401 - it registers steps
from tests.reshare.simulator.checkpoints import Checkpoint
from tests.reshare.simulator.evidence import Risk
from tests.reshare.simulator.generator import Generator, has_stake
from tests.reshare.simulator.openings import SEEDS_PER_TRUNK, opening
from tests.reshare.simulator.operators import OFFERS
from tests.reshare.simulator.steps import ACTIONS, parse, step

MAX_CHECKPOINTS = 80


class Ending(Enum):
    """How much is played and checked after a history's last step. Each level includes the earlier ones."""

    NONE = auto()
    SIGNATURE = auto()  # the faults end, and each key that has survived must sign
    FULL = auto()  # each reshare must end too


def ending_of(seed):
    """Return the ending of a seed's history. Only a sample has one, because it costs more than the branch."""
    return {0: Ending.FULL, 3: Ending.SIGNATURE}.get(seed % 7, Ending.NONE)


@dataclass
class Outcome:
    """A played history. `violations` has the details by signature, and `found_at` the number of steps until each."""

    steps: list
    violations: dict
    found_at: dict
    excuses: list
    rescues: int


class Simulator:
    """The player of histories. Each starts from the same four empty vertices.

    `checkpoints` has the state after some first steps. Simulators can share it if they run the same product code.
    """

    def __init__(self, world, checkpoints):
        self.world, self._checkpoints, self._trunks, self.steps_played = world, checkpoints, {}, 0
        if not checkpoints:
            world.install()
            checkpoints[()] = Checkpoint(world)

    def run_seed(self, seed, *, drops_reports=None, has_thief=None):
        """Play a seed's history: the opening and the trunk that it shares with its neighbours, and its own branch."""
        trunk = self._trunk(tuple(opening(seed, drops_reports, has_thief)), seed // SEEDS_PER_TRUNK)
        return self.play(trunk, lambda: Generator(self.world, seed, trunk), shared=len(trunk), ending=ending_of(seed))

    def _trunk(self, first, number):
        """Return the steps of an opening and of a trunk, up to the last one after which a share is still at stake."""
        if (first, number) not in self._trunks:
            played = self._open(first)
            length = len(played)
            for each in self._keeping_time(Generator(self.world, number, first, is_trunk=True)):
                self._play_step(each, played)
                truth = self.world.truth
                length = len(played) if has_stake(truth) or truth.violations or truth.thief else length
            if length == len(played):
                self._checkpoints[tuple(played)] = Checkpoint(self.world)
            self._trunks[first, number] = played[:length]
        return self._trunks[first, number]

    def play_script(self, text, ending=Ending.FULL):
        """Play a history in text form. Scripts share their steps up to a theft or a request for a reshare."""
        steps = parse(text)
        ends = (number for number, each in enumerate(steps, 1) if each.name == "steal" or "to" in dict(each.arguments))
        return self.play(steps, shared=next(ends, 1), ending=ending)

    def play(self, steps, more=tuple, *, shared=1, until=None, ending=Ending.FULL):
        """Play these steps and those of `more()`, and then the ending. Stop early at the violation `until`.

        Other histories are likely to have the same first `shared` steps.
        """
        played, truth = self._open(tuple(steps[:shared])), self.world.truth
        found_at = dict.fromkeys(truth.violations, len(played))
        for source in (lambda: steps[len(played) :], more):
            for each in self._keeping_time(source()):
                self._play_step(each, played)
                found_at = dict.fromkeys(truth.violations, len(played)) | found_at
                if until in found_at:
                    return Outcome(played, truth.violations, found_at, truth.excuses, truth.rescues)
        if ending != Ending.NONE and not truth.has_forgeries:  # only an agreement would end their hold
            self._end(ending)
        found_at = dict.fromkeys(truth.violations, len(played)) | found_at
        return Outcome(played, truth.violations, found_at, truth.excuses, truth.rescues)

    def _keeping_time(self, steps):
        """Yield steps, and take back the time that choosing each one took, because a replay doesn't choose."""
        before = self.world.truth.time
        for each in steps:
            self.world.truth.time = before
            yield each
            before = self.world.truth.time
        self.world.truth.time = before

    def _open(self, steps):
        """Bring the world to the end of these steps, and keep checkpoints after the first and the last. Return them."""
        checkpoints = self._checkpoints
        for stale in [key for key in checkpoints if len(key) > 1][: max(0, len(checkpoints) - MAX_CHECKPOINTS)]:
            del checkpoints[stale]
        played = list(next(steps[:end] for end in range(len(steps), -1, -1) if steps[:end] in checkpoints))
        checkpoints[tuple(played)].load(self.world)
        for each in steps[len(played) :]:
            self._play_step(each, played)
            if len(played) in (1, len(steps)):
                checkpoints[tuple(played)] = Checkpoint(self.world)
                checkpoints[tuple(played)].load(self.world)  # so that rows are in the same order as in a later history
        return played

    def _play_step(self, each, played):
        world = self.world
        world.random.seed(f"{each} {played.count(each)}")  # ids stay the same when other steps are removed
        world.touched.clear()
        played.append(each)
        self.steps_played += 1
        before = self._progress()
        each.run(world)
        world.truth.date_losses()
        world.settle()
        # Old evidence can come back to life at any moment where there is a waiver, or a clock was set back.
        evidence = world.truth.evidence
        doubtful = {x.at for x in evidence.waivers} | {name for name, steps in evidence.clock_steps.items() if steps}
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

    def _end(self, ending):
        world = self.world
        world.random.seed("the end")
        if world.truth.has_lies:
            ending = Ending.SIGNATURE  # a reshare with a seat of the thief may need a rejection that no page advises
        recovery.end_faults(world)
        recovery.check_recovery(world)
        for key in range(1, len(world.truth.keys) + 1) if ending == Ending.FULL else ():
            endings.check_endings(world, key)
        self._check(world.online)
        for name in world.online:
            with world.process(name):
                claims.check_returned_keys(world.truth)
                claims.check_report(world.truth)
                endings.check_cancellations(world.truth)

    def shrink(self, steps, signature, seconds=90):
        """Return a short history with the same violation, by removing steps and arguments for at most `seconds`."""
        deadline = time.monotonic() + seconds
        is_early = signature in self.play(steps, shared=2, until=signature, ending=Ending.NONE).violations
        ending = Ending.NONE if is_early else Ending.FULL

        def fails(candidate):
            if time.monotonic() > deadline:
                return False
            return signature in self.play(candidate, shared=2, until=signature, ending=ending).violations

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
    played_out: int = 0
    depth: int = 0  # the sum of the histories' lengths, which counts a shared step for each
    rescues: int = 0
    excuses: set = field(default_factory=set)  # with the trunk's number, so that its branches don't repeat them
    seeds: dict = field(default_factory=dict)

    def add(self, seed, outcome):
        self.histories += 1
        self.played_out += 0 if ending_of(seed) == Ending.NONE else 1
        self.depth += len(outcome.steps)
        self.rescues += outcome.rescues
        self.excuses |= {(seed // SEEDS_PER_TRUNK, excuse) for excuse in outcome.excuses}
        for signature in outcome.violations:
            self.seeds.setdefault(signature, []).append(seed)

    def lines(self, simulator):
        world, length = simulator.world, self.depth / self.histories
        yield f"{self.histories} histories of {length:.0f} steps on average, {self.played_out} with their recovery"
        yield f"{simulator.steps_played} steps played, {self.rescues} rescues"
        for risk in Risk:
            harms = Counter(excuse.harm for _, excuse in self.excuses if excuse.risk == risk)
            details = "".join(f"; {number} for {harm}" for harm, number in harms.most_common())
            yield f"Excused {harms.total()} times: {risk}{details}"
        names = ("abort", "discard", "erase")
        totals = {name: sum(n for each, n in world.transitions.items() if each.startswith(name)) for name in names}
        yield "{abort} votes to abort, {discard} discards, {erase} erasures".format(**totals)
        yield f"The thief tried: {_counted(world.attacks)}"
        yield f"The thief decrypted: {_counted(world.loot)}"
        unreached = [transition.name for transition in TABLE if not world.transitions[transition.name]]
        yield f"Transitions never reached: {', '.join(unreached) or 'none'}"
        unused = [kind for kind in (*OFFERS, "cancel", "restore_shares", "delete_share") if not world.reached[kind]]
        yield f"Actions never reached: {', '.join(unused) or 'none'}"
        yield f"Effects never checked: {', '.join(each for each in Effect if not world.effects[each]) or 'none'}"
        for signature, seeds in self.seeds.items():
            yield f"VIOLATION in {len(seeds)} histories: {signature} (seeds {', '.join(map(str, seeds[:8]))})"


def _counted(counter):
    return ", ".join(f"{number} {name}" for name, number in sorted(counter.items())) or "nothing"
