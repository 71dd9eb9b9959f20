"""The random choice of the thief's steps, and of the operators' requests that give it a chance."""

from tests.reshare.ledger.sites import NAMES
from tests.reshare.simulator.steps import step
from tests.reshare.simulator.thief import CLAIMS, FORGERIES


def theft(draw, scheme):
    """Return an opening in which the thief reads a backup after a refresh should have made it worthless."""
    holders, threshold = draw.choice([("abc", 2)] * 4 + [("ab", 2), ("ab", 2), ("abc", 3), ("abcd", 2)])
    victim = draw.choice(holders)
    holder = draw.choice(["", *(name for name in holders if name != victim), draw.choice(NAMES.replace(victim, ""))])
    create = step("create_keys", holders=holders, threshold=threshold, scheme=scheme)
    return [create, step("refresh"), step("steal", at=victim, holder=holder)]


class Intrusion:
    """One attack on the first key, of a kind that suits the state of its newest attempt."""

    def __init__(self, world, draw):
        truth = world.truth
        self.draw, self.thief, self.attempt = draw, truth.thief, truth.attempts_of(1)[-1]
        self.is_open = not (self.attempt.is_aborted or truth.is_replaced(self.attempt.gid))
        self.is_waiting = bool(world.machines.late)
        done = [each for each in truth.attempts_of(1) if each.is_complete][-1]
        self.holders = sorted(share.vertex for share in truth.new_shares(done.rid))
        self.victim = truth.vertex_of(self.thief.victim)

    def __iter__(self):
        if self.is_waiting:
            yield step("take_seat", claim=self.draw.choice(CLAIMS))
            yield step("arrive")
            return
        kinds = [self._refresh, self._refresh, self._unasked, self._unasked, self._race, self._pending, self._lone]
        if self.is_open:
            kinds = [self._forgeries, self._forgeries, self._supersede, self._supersede, self._unasked]
        yield from self.draw.choice(kinds)()

    def _claim(self):
        return self.draw.choice(["lost", *CLAIMS])

    def _quorum(self):
        """Return a quorum that operators might want, with the victim in it."""
        others = self.draw.sample(NAMES.replace(self.victim, ""), self.draw.randint(1, 2))
        return "".join(sorted([self.victim, *others]))

    def _pause(self):
        """Yield the wait after which a refused request no longer keeps a share busy."""
        yield step("wait", seconds=130)

    def _refresh(self):
        yield step("intrude", claim=self._claim())

    def _unasked(self):
        draw, own = self.draw, self.thief.holder or "x"
        stays = draw.choice(self.holders)
        to = draw.choice(
            ["xx", stays + "x", stays + "xx", "".join(self.holders) + "x", own * 2 + stays, self._quorum()]
        )
        claim = draw.choice(["", "", self._claim()])
        yield step("intrude", to=to, claim=claim, absent=draw.choice(["", "", self.victim]))
        yield from self._pause()

    def _race(self):
        """Yield an approved reshare that waits for the victim. Take its seat there, or use the approval elsewhere."""
        draw, to = self.draw, self._quorum()
        threshold = draw.randint(2, len(to))
        yield step("reshare", to=to, threshold=threshold, late=self.victim)
        if draw.random() < 0.5:
            yield step("take_seat", claim=self._claim())
        else:
            yield from self._pause()
            yield step("intrude", again=1, threshold=draw.choice([2, threshold]), claim=self._claim())

    def _pending(self):
        yield step("reshare", to=self._quorum())
        yield from self.draw.choice([self._forgeries, self._supersede])()

    def _lone(self):
        """Yield the operators' mistake of asking for a quorum in which the thief's vertex could sign alone."""
        own = self.thief.holder or self.victim
        yield step("reshare", to="".join(sorted(own * 2 + self.draw.choice(NAMES.replace(own, "")))))
        yield from self._pause()

    def _forgeries(self):
        draw = self.draw
        others = [name for name in self.holders if name != self.victim]
        if others and draw.random() < 0.4:
            yield draw.choice([step("approve", at=others[0], what="deletion"), step("reject", at=others[0])])
        to = draw.choice([NAMES, NAMES.replace(self.victim, ""), draw.choice(self.holders)])
        for kind in draw.choice([FORGERIES[:2], FORGERIES[:2], *([kind] for kind in FORGERIES)]):
            yield step("forge", kind=kind, to=to, countersigned=draw.randint(0, 1))

    def _supersede(self):
        """Yield a supersede that waits for the victim, whose share is intact, falsely called erased, or lost."""
        draw, victim = self.draw, self.victim
        lost = [step("lose", at=victim, share="old"), step("look", at=victim)]
        yield from draw.choice([[], [], [step("forge", kind="DELETED")], lost])
        yield step("supersede", to=self._quorum(), late=victim)
        yield step("take_seat", claim=self._claim())
