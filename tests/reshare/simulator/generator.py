"""The random choice of a history's steps.

Each seed enables only a few kinds of faults and actions, with weights of its own (swarm testing). A history then
combines these few many times, instead of trying everything once.
"""

import random

from reshare.models import Reshare
from tests.reshare.ledger.sites import NAMES
from tests.reshare.simulator import faults, operators, requests  # noqa: F401 - they register the steps
from tests.reshare.simulator.steps import step

SEEDS_PER_OPENING = 8  # consecutive seeds share their first steps, which are the slowest
OLD_QUORUMS = [("ab", 2)] * 6 + [("abc", 2)] * 5 + [("abc", 3), ("aab", 2), ("abcd", 2), ("abcd", 3)]
NEW_QUORUMS = [("ad", 2)] * 4 + [("ab", 2), ("cd", 2), ("abd", 2), ("abd", 2), ("abd", 3), ("bcd", 2), ("add", 2)]
# Reshares with old holders outside the room, or a company that joins again: old quorum, new quorum and absent vertices.
ABSENCES = [("abcd", 2, "ab", "cd")] * 3 + [("abc", 2, "abC", "c")] * 2 + [("abc", 2, "abC", ""), ("abc", 2, "ad", "c")]
ABSENCES += [("abcd", 2, "abC", "cd"), ("abcd", 2, "bD", "cd"), ("abcd", 2, "ad", "bc"), ("abcd", 3, "abd", "c")]
WAITS = [3, 20, 20, 20, 70, 130, 130, 130, 1_800, 7_200, 2 * 86_400, 8 * 86_400, 40 * 86_400]
# The weight with which a seed chooses each kind of fault.
FAULTS = {"files": 4, "outages": 5, "clocks": 3, "disks": 1, "databases": 1.5, "crashes": 1.5, "messages": 1.5}
# Most seeds enable these actions, because a history seldom reaches a state that offers them.
RARE_OFFERS = ("waive", "override", "rescue", "discard", "carry", "agree", "let_act", "cancel_bulk_deletion")
QUIET_STEPS = 4  # a history ends after so many steps without an open reshare
REQUESTS = ("reshare", "reshare", "reshare", "move", "move", "move_through")


def opening(seed):
    """Return a history's first steps, which create the keys and start their reshare."""
    draw = random.Random(f"opening {seed // SEEDS_PER_OPENING}")
    (holders, threshold), way = draw.choice(OLD_QUORUMS), draw.choice(REQUESTS)
    scheme = "ecdsa" if draw.random() < 0.22 else "ed25519"
    if scheme == "ecdsa" and draw.random() < 0.5:
        return _half_erased(draw)
    if (chance := draw.random()) < 0.4:
        return _with_absences(draw, scheme) if chance < 0.3 else _with_late_party(draw, holders, threshold, scheme)
    keys = draw.choice([1, 1, 1, 2] if way == "reshare" else [1, 2, 2, 3]) if scheme == "ed25519" else 1
    steps = [step("create_keys", holders=holders, threshold=threshold, scheme=scheme, keys=keys)]
    if draw.random() < 0.1:
        return steps  # so that faults can also hit the first reshare's protocol
    if way != "reshare":
        steps.append(step("set_places", at=NAMES, places=0))  # or the move would be complete at once
    request = _request(draw, way, holders, threshold, keys, NAMES)
    return [*steps, request, *_head_start(draw, holders, threshold, **dict(request.arguments))]


def _with_absences(draw, scheme):
    holders, threshold, to, absent = draw.choice(ABSENCES)
    strangers = draw.choice(["", "", "", absent[:1], absent, "a", NAMES])
    steps = [step("create_keys", holders=holders, threshold=threshold, scheme=scheme, strangers=strangers)]
    if (away := sorted(set(absent) - set(to.lower()))) and draw.random() < 0.3:
        steps.append(step("go_offline", at=away[0]))
    steps.append(step("reshare", to=to, absent=absent))
    if voters := draw.choice(["", "a", "".join(sorted(set(holders) - set(absent)))]):
        steps.append(step("approve", at=voters, what="deletion"))
    return [*steps, step("wait", seconds=draw.choice([20, 130]))]


def _with_late_party(draw, holders, threshold, scheme):
    to, new_threshold = draw.choice(NEW_QUORUMS)
    request = step("reshare", to=to, threshold=new_threshold, late=draw.choice(holders + to))
    return [step("create_keys", holders=holders, threshold=threshold, scheme=scheme), request]


def _half_erased(draw):
    """Return an opening in which only the new shares can save an ECDSA key, because pair states matter most then."""
    to, threshold = draw.choice([quorum for quorum in NEW_QUORUMS if "c" not in quorum[0]])
    first, second = draw.sample("ab", 2)
    return [
        step("create_keys", holders="abc", scheme="ecdsa"),
        step("lose_disk", at="c"),
        step("reshare", to=to, threshold=threshold),
        step("approve", at=first, what="deletion"),
        step("go_offline", at=first),
        step("approve", at=second, what="deletion"),
    ]


def _head_start(draw, holders, old_threshold, *, to, absent="", **_):
    """Return steps that bring some openings to a held or half-erased reshare. Random steps take long to get there."""
    steps = [step("lose_disk", at=absent)] if absent and draw.random() < 0.6 else []
    present = sorted(set(holders) - set(absent))
    if len(holders) > old_threshold and draw.random() < 0.4:
        first, second = draw.sample(present, 2) if len(present) > 1 else present * 2
        votes = [step("approve", at=name, what="deletion") for name in (first, second)]
        return [*steps, votes[0], step("go_offline", at=first), votes[1]]
    if draw.random() < 0.5:
        silent = draw.choice(to.lower())
        asker = draw.choice([name for name in present if name != silent] or present)
        return [*steps, *_outage(silent, asker)]
    return steps


def _outage(silent, asker, key=1):
    """Return the steps by which a vertex goes offline for long enough that another one's operators notice it."""
    look = step("look", at=asker, key=key)
    return [step("go_offline", at=silent), step("wait", seconds=130), look, step("wait", seconds=20)]


def _request(draw, way, holders, old_threshold, keys, online):
    possible = [quorum for quorum in NEW_QUORUMS if set(quorum[0]) <= set(online)] or NEW_QUORUMS
    if way == "move_through":
        possible = [(to, t) for to, t in possible if len(set(to)) == len(to) and to != holders] or possible
    to, threshold = draw.choice(possible)
    absent = "".join(sorted(set(holders) - set(online)))
    leavers = sorted(set(holders) - set(to))
    if leavers and not absent and len(holders) > old_threshold and draw.random() < 0.6:
        absent = "".join(sorted(draw.sample(leavers, draw.randint(1, min(len(leavers), len(holders) - old_threshold)))))
    quorum = {"to": to, "threshold": threshold, "absent": absent}
    if way == "supersede":
        return step(way, **quorum, key=draw.randint(1, keys))
    quorum["keys"] = int("123"[:keys])
    if way == "move_through":
        return step(way, at=draw.choice([name for name in holders if name not in absent] or holders), **quorum)
    if way == "reshare" and len(holders) > old_threshold and draw.random() < 0.1:
        quorum["deletions"] = len(holders) - old_threshold + 2
    if way == "reshare" and draw.random() < 0.15:
        quorum["to"] = to[:-1] + to[-1].upper()
    return step(way, **quorum)


class Generator:
    """The source of the steps that follow a seed's opening. Each depends on what the vertices offer at that moment.

    Each kind of step has a method, which yields none, one, or a few that often come together.
    """

    def __init__(self, world, seed):
        draw = random.Random(f"steps {seed}")
        self.world, self.draw, self.length = world, draw, draw.randint(10, 32)
        kinds = draw.choices(list(FAULTS), list(FAULTS.values()), k=draw.choice([1, 2, 2, 3]))
        has_pairs = any(share.pair_files for share in world.truth.shares.values())
        self.weights = {kind: draw.uniform(1.5, 3) for kind in [*kinds, *self._perhaps(has_pairs, "files")]}
        self.weights |= {
            "time": draw.uniform(0.2, 1.5),
            "operators": draw.uniform(3, 6),
            "requests": draw.uniform(0, 0.4),
        }
        self.actions = {kind: draw.uniform(0.5, 2) for kind in operators.OFFERS if draw.random() < 0.3}
        self.actions |= {kind: 8 for kind in RARE_OFFERS if draw.random() < 0.85}
        self.actions |= {"deletion": draw.choice([0.02, 0.02, 0.5, 2, 3]), "start": 1, "move": 1}
        self.actions |= {kind: 0.4 for kind in ("look", "pass_receipts", "vertex_lost") if kind in self.actions}
        self.actions["carry_file"] = draw.choice([0.02, 2, 4])
        self.halves = draw.choice([0, 0.2, 0.9])  # the probability that only one operator approves
        self.waits = WAITS if draw.random() < 0.4 else [seconds for seconds in WAITS if seconds < 86_400]
        # Most seeds have one vertex with most faults, and another one whose operators do most.
        holders = self._holders()
        self.victims = draw.choice([NAMES, "d", draw.choice(holders), holders[-1]])
        self.busiest = draw.choice([NAMES, *[draw.choice([x for x in "ab" if x != self.victims])] * 3])
        begun = {each.name: dict(each.arguments).get("at") for each in opening(seed)}
        if "look" in begun and draw.random() < 0.8:
            self.victims, self.busiest = begun["go_offline"], begun["look"]
        self.generations = draw.choice([["old"], ["new"], ["old", "new"]])  # whose files get lost
        if has_pairs:
            self.generations = [*self.generations, "new"]
        self.repairs = draw.choice([0, 0.1, 0.4])  # the probability that a file comes back, instead of another loss
        self.moments = [max(share.proved_at for share in world.truth.shares.values()), world.truth.time]

    def __iter__(self):
        truth, quiet = self.world.truth, 0
        for _ in range(10 * self.length):
            [kind] = self.draw.choices(list(self.weights), list(self.weights.values()))
            is_open = any(map(_is_open, truth.attempts.values()))
            if not is_open and self.draw.random() < (0.1 if truth.attempts else 0.6):
                kind = "requests"
            if self.world.machines.late and self.draw.random() < 0.5:
                kind = "late_party"
            for chosen in getattr(self, f"_{kind}")():
                yield chosen
                self.moments.append(truth.time)
                quiet = 0 if is_open or not truth.attempts else quiet + 1
            if len(self.moments) > self.length or quiet > QUIET_STEPS:
                break
        if any(map(_is_open, truth.attempts.values())):
            yield from self._perhaps(0.4, step("wait", seconds=8 * 86_400))  # past every deadline

    def _holders(self):
        return sorted({share.vertex for share in self.world.truth.shares.values()})

    def _one_of(self, names, preferred):
        return self.draw.choice([name for name in names if name in preferred or self.draw.random() < 0.1] or names)

    def _key(self):
        return self.draw.choice([1, self.draw.randint(1, len(self.world.truth.keys))])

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

    def _late_party(self):
        """Cancel a waiting request, let the last party arrive, or both. A delay hides from a vertex which was first."""
        world, draw = self.world, self.draw
        members = world.network.traffic.members[world.machines.late[0].room]
        at = draw.choice(sorted(members.values()) or NAMES)
        cancel, arrive = step("cancel", at=at), step("arrive")
        delay, deliver = step("delay", at=at, messages=draw.choice(["incoming", "outgoing"])), step("deliver", at=at)
        race = [step("delay", at=at, messages="incoming"), arrive, cancel, deliver]
        yield from draw.choice([[arrive], [cancel], [cancel, arrive], race, race, [delay, cancel, arrive]])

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
        truth, draw = self.world.truth, self.draw
        if truth.damaged and draw.random() < self.repairs:
            at = draw.choice(sorted(truth.damaged))
            yield step("bring_back", at=at)
            yield from self._perhaps(0.3, step("restart", at=at))
            return
        key, which = self._key(), draw.choice(self.generations)
        attempts = [each for each in truth.attempts.values() if self._key_of(each) == key]
        if not attempts:
            return
        row = draw.choice([0] * 9 + [min(1, len(attempts) - 1)])
        attempt = attempts[-1 - row]
        shares = truth.generation(attempt.gid) if which == "old" else truth.new_shares(attempt.rid)
        intact = list(filter(truth.is_intact, shares))
        if not intact or len(intact) < shares[0].threshold:
            return  # further losses would teach nothing
        at = self._one_of([share.vertex for share in intact], self.victims)
        kinds = ["data_key"] * 8 + ["identity_key"] + ["pair_state"] * (12 if shares[0].pair_files else 0)
        what = draw.choice(kinds) if which == "new" or draw.random() < 0.3 else "data_key"
        yield step(draw.choice(["lose", "lose", "damage"]), at=at, share=which, what=what, key=key, row=row)
        yield from self._perhaps(0.3, step("restart", at=at))
        if "outages" in self.weights and at in self.world.online:
            yield from self._perhaps(0.4, step("go_offline", at=at), step("wait", seconds=130))

    def _key_of(self, attempt):
        truth = self.world.truth
        return truth.keys.index(truth.generation(attempt.gid)[0].public_key) + 1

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
        at = self.draw.choice(self._holders())
        if returning := self._returning(0.7):
            yield from returning
        elif at not in self.world.machines.crash_in:
            yield step("crash", at=at, after=self.draw.randint(1, self.draw.choice([4, 12])))

    def _outages(self):
        yield from self._returning(0.8)
        if (at := self._one_of(self._holders(), self.victims)) in self.world.online and self.draw.random() < 0.7:
            steps = _outage(at, self._one_of(self._holders(), self.busiest), self._key())
            yield from steps[: self.draw.choice([1, 2, 4, 4, 4])]
            yield from self._operators()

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
