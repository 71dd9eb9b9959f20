"""The random choice of a history's steps.

Each seed enables only a few kinds of faults and actions, with weights of its own (swarm testing). A history then
combines these few many times, instead of trying everything once.
"""

import random

from reshare.models import Reshare
from tests.reshare.ledger.sites import NAMES
from tests.reshare.simulator import operators, renewals, requests
from tests.reshare.simulator.intrusions import Intrusion
from tests.reshare.simulator.openings import REQUESTS, failover, outage, random_request
from tests.reshare.simulator.steps import step
from tests.reshare.simulator.temptations import Temptation

WAITS = [3, 20, 20, 20, 70, 130, 130, 130, 1_800, 7_200, 2 * 86_400, 8 * 86_400, 40 * 86_400]
# The weight with which a seed chooses each kind of fault.
FAULTS = {"files": 6, "outages": 4, "databases": 4, "clocks": 2, "disks": 1.5, "crashes": 1.5, "messages": 1.5}
FAULTS |= {"relays": 1.5, "keystores": 1, "deletions": 1.5, "false_records": 1}
# Most seeds enable these actions, because a history seldom reaches a state that offers them.
RARE_OFFERS = ("waive", "override", "rescue", "discard", "carry", "agree", "let_act", "lift_bans")
RARE_OFFERS += ("cancel_move", "cancel_bulk_deletion")
QUIET_STEPS = 3  # a history ends after so many steps without a share at stake


class Generator:
    """The source of the steps of a trunk or a branch. Each depends on what the vertices offer at that moment.

    Each kind of step has a method, which yields none, one, or a few that often come together.
    """

    def __init__(self, world, seed, earlier, *, is_trunk=False):
        draw = random.Random(f"{'trunk' if is_trunk else 'branch'} {seed}")
        self.world, self.draw, self.is_trunk = world, draw, is_trunk
        self.length = draw.choice([0, 1, 2, 4, 8, 12]) if is_trunk else draw.randint(4, 9)
        self.renews = not is_trunk and seed % 4 == 2
        self.is_tempting = not is_trunk and draw.random() < 0.6
        self.is_curious = not is_trunk and draw.random() < 0.6  # it begins with a rare offer, if there is one
        kinds = draw.choices(list(FAULTS), list(FAULTS.values()), k=draw.choice([1, 2, 2, 3]))
        kinds += self._perhaps(0.6 if world.machines.exports else 0, "new_vertices")
        has_pairs = any(share.pair_files for share in world.truth.shares.values())
        self.weights = {kind: draw.uniform(1.5, 3) for kind in [*kinds, *self._perhaps(has_pairs, "files")]}
        self.weights |= {
            "time": draw.uniform(0.2, 1.5),
            "operators": draw.uniform(2, 5),
            "rare_offers": draw.uniform(0.2, 1),
            "requests": draw.uniform(0, 0.4),
        }
        if world.truth.thief is not None:
            self.weights["intrusions"] = sum(self.weights.values())
            self.length, self.is_tempting = min(self.length, 4 if is_trunk else 6), False
        self.actions = {kind: draw.uniform(0.5, 2) for kind in operators.OFFERS if draw.random() < 0.3}
        self.actions |= {kind: 4 for kind in RARE_OFFERS if draw.random() < 0.7}
        self.actions |= {"deletion": draw.choice([0.02, 0.02, 0.5, 2, 3]), "start": 1, "move": 1}
        self.actions["reject"] = draw.choice([0.02, 1, 3])
        self.actions |= {kind: 0.4 for kind in ("look", "pass_receipts", "vertex_lost") if kind in self.actions}
        self.actions["carry_file"] = draw.choice([0.02, 2, 4])
        self.halves = draw.choice([0, 0.2, 0.9])  # the probability that only one operator approves
        self.waits = (
            WAITS if draw.random() < (0.2 if is_trunk else 0.5) else [seconds for seconds in WAITS if seconds < 86_400]
        )
        # Most seeds have one vertex with most faults, and another one whose operators do most.
        holders = self._holders()
        self.victims = draw.choice([NAMES, "d", draw.choice(holders), holders[-1]])
        self.busiest = draw.choice([NAMES, *[draw.choice([x for x in "ab" if x != self.victims])] * 3])
        begun = {each.name: dict(each.arguments).get("at") for each in earlier}
        if begun.keys() >= {"look", "go_offline"} and draw.random() < 0.6:
            self.victims, self.busiest = begun["go_offline"], begun["look"]
        self.generations = draw.choice([["old"], ["old"], ["new"], ["old", "new"]])  # whose files get lost
        if has_pairs:
            self.generations = [*self.generations, "new"]
        self.repairs = draw.choice([0, 0.1, 0.4])  # the probability that a file comes back, instead of another loss
        self.moments = [max(share.sealed_at for share in world.truth.shares.values()), world.truth.time]

    def __iter__(self):
        truth, quiet = self.world.truth, 0
        for chosen in self._renewal() if self.renews else ():
            yield chosen
        for chosen in self._rare_offers() if self.is_curious else ():
            yield chosen
            self.moments.append(truth.time)
        if self.is_tempting and truth.attempts_of(key := self._key()):
            for chosen in Temptation(self.world, self.draw, key):
                yield chosen
                self.moments.append(truth.time)
        for _ in range(10 * self.length):
            if len(self.moments) - 2 >= self.length or quiet > QUIET_STEPS:
                break
            [kind] = self.draw.choices(list(self.weights), list(self.weights.values()))
            is_open = has_stake(truth) or truth.thief is not None
            if not is_open and self.draw.random() < (0.1 if truth.attempts else 0.6):
                kind = "requests"
            if self.world.machines.late and self.draw.random() < 0.5:
                kind = "late_party"
            for chosen in getattr(self, f"_{kind}")():
                yield chosen
                self.moments.append(truth.time)
                quiet = 0 if is_open or not truth.attempts else quiet + 1
        if has_stake(truth) and not self.is_trunk:
            for name in sorted(self.world.machines.offline):
                yield from self._perhaps(0.4, step("come_back", at=name))
            yield from self._perhaps(0.2, step("wait", seconds=8 * 86_400))  # past every deadline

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
            yield random_request(draw, way, names, share.threshold, len(world.truth.keys), world.online)

    def _renewal(self):
        holders = "".join(self._holders())
        yield from renewals.random_renewal(self.draw, self.draw.choice(holders), holders)

    def _intrusions(self):
        yield from Intrusion(self.world, self.draw)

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
        if "override" in self.actions and kind in ("reject", "look"):
            blindly = step("approve", at=at, what="override", key=arguments.get("key", 1), blindly=1)
            yield from self._perhaps(0.15, step("wait", seconds=20), blindly)

    def _rare_offers(self):
        """Accept a rare offer at any vertex, because the busiest one is seldom the one that has it."""
        world, offered = self.world, {}
        for at in (name for name in self._holders() if name in world.online):
            for kind, steps in operators.offers(world, at, RARE_OFFERS).items():
                offered.setdefault(kind, []).extend(steps)
        if offered:
            yield self.draw.choice(offered[self.draw.choice(list(offered))])

    def _files(self):
        truth, draw = self.world.truth, self.draw
        if truth.damaged and draw.random() < self.repairs:
            at = draw.choice(sorted(truth.damaged))
            yield step("bring_back", at=at)
            yield from self._perhaps(0.3, step("restart", at=at))
            return
        key, which = self._key(), draw.choice(self.generations)
        attempts = truth.attempts_of(key)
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
        if at in self.world.online:  # it reports the loss, and then it dies or the file returns
            noticed = step("wait", seconds=70)
            yield from draw.choice([[], [], [noticed], [step("go_offline", at=at), step("wait", seconds=130)]])

    def _disks(self):
        if lost := sorted(self.world.truth.lost_disks):
            yield from self._perhaps(0.15, step("bring_back", at=lost[0]))
        else:
            yield step("lose_disk", at=self.draw.choice(self._holders()))

    def _databases(self):
        """Restore a database. Unless a newer backup was made, its backup is older than the reshare."""
        draw, truth = self.draw, self.world.truth
        founders = [share.vertex for share in truth.shares.values() if share.rid is None]
        at = draw.choice(draw.choice([founders, founders, self._holders()]))
        if (chance := draw.random()) < 0.2:
            yield step("back_up_database", at=at)
        elif chance < 0.4:
            yield from failover(at, draw.choice([name for name in self._holders() if name != at] or [at]), self._key())
        else:
            yield step("restore_database", at=at)
            yield from self._perhaps(0.5, step("wait", seconds=draw.choice([20, 130])))

    def _new_vertices(self):
        truth = self.world.truth
        at = self.draw.choice([truth.shares[place].vertex for place in self.world.machines.exports])
        yield from self._perhaps(0.1 if at in truth.restored else 1, step("restore_shares", at=at))

    def _deletions(self):
        """Delete a share that no open attempt holds on to, because its vertex would refuse that."""
        truth, key = self.world.truth, self._key()
        attempts = truth.attempts_of(key)
        if all(each.is_aborted or truth.is_replaced(each.gid) for each in attempts):
            yield step("delete_share", at=self._one_of(self._holders(), self.victims), key=key)

    def _false_records(self):
        """Record a holder as lost without asking it, which is how most false reports arise."""
        at, holder = self._one_of(self._holders(), self.busiest), self._one_of(self._holders(), self.victims)
        if at != holder:
            yield step("record", at=at, holder=holder, what=self.draw.choice(["vertex_lost"] * 2 + ["vertex_found"]))

    def _keystores(self):
        if (locked_out := sorted(self.world.machines.locked_out)) and self.draw.random() < 0.6:
            yield step("fix_keystore", at=locked_out[0])
        else:
            yield step("fail_keystore", at=self._one_of(self._holders(), self.victims))

    def _relays(self):
        if self.world.network.traffic.cut and self.draw.random() < 0.6:
            yield step("fix_relay")
        elif self.draw.random() < 0.5:
            yield step("fail_relay", at=self.draw.choice([NAMES, *self._holders()]))
        else:
            yield step("lose_rooms")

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
            steps = outage(at, self._one_of(self._holders(), self.busiest), self._key())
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


def has_stake(truth):
    """Return whether an attempt can still destroy a share, or an old holder has yet to vote or erase."""
    for attempt in truth.attempts.values():
        if attempt.is_aborted and any(map(truth.is_intact, truth.new_shares(attempt.rid))):
            return True
        if len(attempt.old) not in (len(attempt.accepts), attempt.count("ABORTED")):
            return True
    return False
