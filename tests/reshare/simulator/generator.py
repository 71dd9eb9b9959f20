"""The random choice of a history's steps.

Each seed enables only a few kinds of faults and actions, with weights of its own (swarm testing). A history then
combines these few many times, instead of trying everything once.
"""

import random

from reshare.models import Reshare
from tests.reshare.ledger.sites import NAMES
from tests.reshare.simulator import faults, operators, requests  # noqa: F401 - they register the steps
from tests.reshare.simulator.steps import step

SEEDS_PER_OPENING = 6  # consecutive seeds share their first steps, which are the slowest
OLD_QUORUMS = [("ab", 2)] * 4 + [("abc", 2)] * 5 + [("abc", 3), ("aab", 2), ("abcd", 2), ("abcd", 3)]
NEW_QUORUMS = [("ad", 2)] * 4 + [("ab", 2), ("cd", 2), ("abd", 2), ("abd", 2), ("abd", 3), ("bcd", 2), ("add", 2)]
WAITS = [3, 20, 20, 20, 70, 130, 130, 130, 1_800, 7_200, 2 * 86_400, 8 * 86_400, 40 * 86_400]
# The probability that a seed enables each kind of fault.
FAULTS = {
    "files": 0.65,
    "disks": 0.2,
    "databases": 0.2,
    "crashes": 0.25,
    "outages": 0.6,
    "messages": 0.2,
    "clocks": 0.3,
}
# Most seeds enable these actions, because a history seldom reaches a state that offers them.
RARE_OFFERS = ("waive", "override", "rescue", "discard", "carry", "agree", "let_act", "cancel_bulk_deletion")
QUIET_STEPS = 5  # a history ends after so many steps without an open reshare
REQUESTS = ("reshare", "reshare", "reshare", "move", "move", "move_through")


def opening(seed):
    """Return a history's first steps, which create the keys and start their reshare."""
    draw = random.Random(f"opening {seed // SEEDS_PER_OPENING}")
    (holders, threshold), way = draw.choice(OLD_QUORUMS), draw.choice(REQUESTS)
    scheme = "ecdsa" if draw.random() < 0.2 else "ed25519"
    keys = draw.choice([1, 1, 1, 2] if way == "reshare" else [1, 2, 2, 3]) if scheme == "ed25519" else 1
    steps = [step("create_keys", holders=holders, threshold=threshold, scheme=scheme, keys=keys)]
    if draw.random() < 0.15:
        return steps  # so that faults can also hit the first reshare's protocol
    if way != "reshare":
        steps.append(step("set_places", at=NAMES, places=0))  # or the move would be complete at once
    return [*steps, _request(draw, way, holders, threshold, keys, NAMES)]


def _request(draw, way, holders, old_threshold, keys, online):
    possible = [quorum for quorum in NEW_QUORUMS if set(quorum[0]) <= set(online)] or NEW_QUORUMS
    if way == "move_through":
        possible = [(to, t) for to, t in possible if len(set(to)) == len(to) and to != holders] or possible
    to, threshold = draw.choice(possible)
    absent = "".join(sorted(set(holders) - set(online)))
    leavers = sorted(set(holders) - set(to))
    if leavers and not absent and len(holders) > old_threshold and draw.random() < 0.4:
        absent = draw.choice(leavers)
    quorum = {"to": to, "threshold": threshold, "absent": absent}
    if way == "supersede":
        return step(way, **quorum, key=draw.randint(1, keys))
    quorum["keys"] = int("123"[:keys])
    if way == "move_through":
        return step(way, at=draw.choice([name for name in holders if name not in absent] or holders), **quorum)
    if way == "reshare" and len(holders) > old_threshold and draw.random() < 0.1:
        quorum["deletions"] = len(holders) - old_threshold + 2
    return step(way, **quorum)


class Generator:
    """The source of the steps that follow a seed's opening. Each depends on what the vertices offer at that moment.

    Each kind of step has a method, which yields none, one, or a few that often come together.
    """

    def __init__(self, world, seed):
        draw = random.Random(f"steps {seed}")
        self.world, self.draw, self.length = world, draw, draw.randint(14, 40)
        enabled = [kind for kind, probability in FAULTS.items() if draw.random() < probability] or ["files"]
        self.weights = {kind: draw.uniform(1, 3) for kind in draw.sample(enabled, min(len(enabled), 4))}
        self.weights |= {
            "time": draw.uniform(0.5, 2),
            "operators": draw.uniform(3, 6),
            "requests": draw.uniform(0, 0.4),
        }
        self.actions = {kind: draw.uniform(0.5, 2) for kind in operators.OFFERS if draw.random() < 0.35}
        self.actions |= {kind: 5 for kind in RARE_OFFERS if draw.random() < 0.75}
        self.actions |= {"deletion": draw.choice([0.05, 0.5, 2, 3]), "start": 1, "move": 1}
        self.halves = draw.choice([0, 0.2, 0.7])  # the probability that only one operator approves
        self.waits = WAITS if draw.random() < 0.4 else [seconds for seconds in WAITS if seconds < 86_400]
        self.victims, self.busiest = draw.choice([NAMES, NAMES, "d", "d", "bd", "b"]), draw.choice([NAMES, "a", "ab"])
        self.moments = [world.truth.time]

    def __iter__(self):
        truth, quiet = self.world.truth, 0
        for _ in range(10 * self.length):
            [kind] = self.draw.choices(list(self.weights), list(self.weights.values()))
            is_open = any(map(_is_open, truth.attempts.values()))
            if not is_open and self.draw.random() < (0.1 if truth.attempts else 0.4):
                kind = "requests"
            for chosen in getattr(self, f"_{kind}")():
                yield chosen
                self.moments.append(truth.time)
                quiet = 0 if is_open else quiet + 1
            if len(self.moments) > self.length or quiet > QUIET_STEPS:
                return

    def _holders(self):
        return sorted({share.vertex for share in self.world.truth.shares.values()})

    def _one_of(self, names, preferred):
        return self.draw.choice([name for name in names if name in preferred or self.draw.random() < 0.1] or names)

    def _key(self):
        return self.draw.randint(1, len(self.world.truth.keys))

    def _perhaps(self, probability, *steps):
        return steps if self.draw.random() < probability else ()

    def _time(self):
        yield step("wait", seconds=self.draw.choice(self.waits))

    def _requests(self):
        world, draw, key = self.world, self.draw, self._key()
        share, holders = requests.holders_of(world, key)
        if share is None:
            return
        world.enter(holders[0].name)
        is_open = Reshare.objects.filter(gid=share.gid, state__in=Reshare.OPEN).exists()
        way = "supersede" if is_open else draw.choice([*REQUESTS, "refresh", "refresh_through"])
        if way == "refresh":
            yield step(way, key=key)
        elif way == "refresh_through":
            yield step(way, at=draw.choice(holders).name, key=key)
        else:
            names = "".join(sorted(each.vertex for each in world.truth.generation(bytes(share.gid))))
            yield _request(draw, way, names, share.threshold, len(world.truth.keys), world.online)

    def _operators(self):
        world, draw = self.world, self.draw
        if not (online := [name for name in self._holders() if name in world.online]):
            return
        at = self._one_of(online, self.busiest)
        if world.machines.places.get(at) == 0 and draw.random() < min(0.4, self.actions["deletion"] / 4):
            yield step("set_places", at=draw.choice([at, NAMES]), places=draw.choice([1, 10]))
            return
        if not (offered := operators.offers(world, at, self.actions)):
            return
        [kind] = draw.choices(list(offered), [self.actions[kind] for kind in offered])
        if draw.random() > self.actions[kind]:
            return
        chosen = draw.choice(offered[kind])
        arguments = dict(chosen.arguments)
        if chosen.name in ("approve", "start", "record", "delete_in_bulk") and draw.random() < self.halves:
            arguments["operators"] = 1
        elif kind in ("deletion", "reject", "discard") and draw.random() < 0.3:
            arguments["at"] = "".join(online)
        yield step(chosen.name, **arguments)

    def _files(self):
        truth, draw, at = self.world.truth, self.draw, self._one_of(self._holders(), self.victims)
        if at in truth.damaged and draw.random() < 0.6:
            yield from self._perhaps(0.5, step("bring_back", at=at))
            yield from self._perhaps(0.3, step("restart", at=at))
            return
        shares = [share for share in truth.shares.values() if share.vertex == at]
        kinds = ["data_key"] * 6 + ["identity_key"] + ["pair_state"] * (8 if shares[0].pair_files else 0)
        replaced = {attempt.gid for attempt in truth.attempts.values()}
        share = "old" if draw.choice(shares).gid in replaced else "new"
        what = draw.choice(kinds) if share == "new" or draw.random() < 0.3 else "data_key"
        where = {"at": at, "share": share, "what": what, "key": self._key(), "row": draw.choice([0] * 9 + [1])}
        yield step(draw.choice(["lose", "lose", "damage"]), **where)
        yield from self._perhaps(0.3, step("restart", at=at))
        if "outages" in self.weights and at in self.world.online:
            yield from self._perhaps(0.4, step("go_offline", at=at), step("wait", seconds=130))

    def _disks(self):
        if lost := sorted(self.world.truth.lost_disks):
            yield from self._perhaps(0.15, step("bring_back", at=lost[0]))
        else:
            yield step("lose_disk", at=self.draw.choice(self._holders()))

    def _databases(self):
        yield step(self.draw.choice(["back_up_database", "restore_database"]), at=self.draw.choice(self._holders()))

    def _returning(self, probability):
        offline = sorted(self.world.machines.offline)
        if not offline:
            return ()
        return self._perhaps(1 if len(offline) > 1 else probability, step("come_back", at=self.draw.choice(offline)))

    def _crashes(self):
        crash = step("crash", at=self.draw.choice(self._holders()), after=self.draw.randint(1, 12))
        yield from self._returning(0.7) or [crash]

    def _outages(self):
        if returning := self._returning(0.6):
            yield from returning
        elif (at := self._one_of(self._holders(), self.victims)) in self.world.online:
            yield step("go_offline", at=at)
            yield from self._perhaps(0.8, step("wait", seconds=130))
            look = step("look", at=self._one_of(self._holders(), self.busiest), key=self._key())
            yield from self._perhaps(0.7 if "waive" in self.actions else 0, look, step("wait", seconds=20))

    def _messages(self):
        traffic, draw = self.world.network.traffic, self.draw
        if (delayed := sorted(traffic.deaf | traffic.mute)) and draw.random() < 0.5:
            yield step("deliver", at=draw.choice(delayed), order=draw.choice(["sent", "reversed"]))
        elif draw.random() < 0.6:
            yield step("delay", at=draw.choice(self._holders()), messages=draw.choice(["incoming", "outgoing"]))
        else:
            yield step(draw.choice(["repeat", "reorder"]), at=draw.choice(self._holders()))

    def _clocks(self):
        """Step a clock by any amount, or back to the time of an earlier step, where old evidence would be fresh."""
        world, draw = self.world, self.draw
        at = self._one_of(self._holders(), self.busiest)
        seconds = draw.choice(WAITS) * draw.choice([-1, 1])
        if draw.random() < 0.6 and world.truth.time > self.moments[0] + 60:
            moment = draw.choice([self.moments[0], draw.choice(self.moments)])
            seconds = round(moment - world.truth.time - world.machines.offsets[at]) + draw.choice([-20, 5, 5, 60])
        elif draw.random() < 0.5:
            return
        yield step("step_clock", at=at, seconds=seconds)
        yield from self._perhaps(0.5, step("wait", seconds=draw.choice([20, 70])))


def _is_open(attempt):
    """Return whether an old holder still has to vote or erase."""
    return len(attempt.old) not in (len(attempt.accepts), attempt.count("ABORTED"))
