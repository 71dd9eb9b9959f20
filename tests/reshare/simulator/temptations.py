"""Random steps that leave a key with only one generation, and then tempt the vertices to give that one up.

Only such a history can lose a key, and independent random steps seldom make one.
"""

from functools import partial

from tests.reshare.simulator.steps import step


class Temptation:
    """The steps for one key's newest attempt, if both of its generations still have enough intact shares."""

    def __init__(self, world, draw, key):
        self.world, self.draw, self.key = world, draw, key
        self.attempt = world.truth.attempts_of(key)[-1]
        self.away, self.suspects = [], []  # the vertices that it has taken offline, and those of a false alarm
        self.generations = {
            "old": world.truth.generation(self.attempt.gid),
            "new": world.truth.new_shares(self.attempt.rid),
        }

    def __iter__(self):
        draw, attempt = self.draw, self.attempt
        if not all(shares and self._spare(which) >= 0 for which, shares in self.generations.items()):
            return
        which = "old" if attempt.is_aborted or draw.random() < 0.75 else "new"
        blind = draw.choice(self._holders("new" if which == "old" else "old"))
        chance = draw.random() if which == "old" and not attempt.is_aborted else 1
        if chance < 0.35:
            yield from self._false_alarm()
        elif chance < 0.7:
            yield from self._unseen_votes()
        else:
            yield from self._leave(blind) if draw.random() < 0.4 else ()
            yield from self._give_up(which) if draw.random() < 0.3 else ()
        for _ in range(self._spare(which) + 1):
            yield from self._take_share(which, blind)
        yield from self._return(blind)
        for _ in range(draw.randint(1, 2)):
            yield from self._give_up(which)

    def _intact(self, which):
        return list(filter(self.world.truth.is_intact, self.generations[which]))

    def _spare(self, which):
        """Return how many intact shares a generation can lose and still sign."""
        return len(self._intact(which)) - self.generations[which][0].threshold

    def _holders(self, which):
        return sorted({share.vertex for share in self.generations[which]})

    def _is_founder(self, name):
        """Return whether a vertex's first backup has its identity key."""
        return any(share.vertex == name and share.rid is None for share in self.world.truth.shares.values())

    def _leave(self, name):
        if name in self.world.online:
            self.away.append(name)
            yield step("go_offline", at=name)

    def _return(self, blind):
        """Bring the absent vertices back. One that was restored learns the news only from those before it."""
        draw, names = self.draw, self.away or [blind]
        founders = list(filter(self._is_founder, names))
        restored = draw.choice(founders) if founders and draw.random() < (0.6 if self.away else 0.3) else None
        for name in draw.sample(names, len(names)):
            if name != restored and name in self.away:
                yield step("come_back", at=name)
        if restored:
            yield from [step("restore_database", at=restored), step("wait", seconds=draw.choice([20, 70, 130]))]

    def _unseen_votes(self):
        """Let the old holders reject one by one, while each new holder leaves before it could see the last vote."""
        draw, old, new = self.draw, self._holders("old"), self._holders("new")
        for name in (name for name in new if name not in old):
            yield from self._leave(name)
        *voters, last = sorted(draw.sample(old, len(old)), key=lambda name: name not in new)
        for name in voters:
            yield step("reject", at=name, key=self.key)
            yield from self._leave(name) if name in new else ()
        yield step("reject", at=last, key=self.key)

    def _take_share(self, which, blind):
        draw, other = self.draw, "new" if which == "old" else "old"
        if not (holders := [share.vertex for share in self._intact(which)]):
            return
        present = [name for name in holders if name != blind and name not in self.away]
        at = draw.choice([name for name in holders if name in self.suspects] or present or holders)
        may_die = at not in self._holders(other) or self._spare(other) > 0
        if may_die and draw.random() < (0.7 if at in self.suspects else 0.2):
            yield step("lose_disk", at=at)
            if draw.random() < 0.4 and (witnesses := "".join(self._holders("old")).replace(at, "")):
                yield step("record", at=witnesses, holder=at, what="vertex_lost")
        elif which == "old" and self.attempt.is_aborted and draw.random() < 0.2:
            yield step("delete_share", at=at, key=self.key)
        else:
            yield step("lose", at=at, share=which, key=self.key)
            notice, leave = step("look", at=at, key=self.key), step("go_offline", at=at)
            yield from draw.choice([[], [notice], [notice, leave], [notice, leave], [leave]])

    def _give_up(self, which):
        """Yield what would give up the generation other than `which`."""
        draw, key = self.draw, self.key
        voters = "".join(draw.sample(self._holders("old"), draw.randint(1, len(self._holders("old")))))
        pause = step("wait", seconds=20)
        if which == "new":
            yield step("approve", at=voters, what="deletion", key=key)
            yield from draw.choice([[], [pause], [pause, self._exemption("waive", voters)]])
        elif self.attempt.is_aborted and draw.random() < 0.6:
            yield step("approve", at="".join(self._holders("new")), what="discard", key=key)
        elif draw.random() < 0.4:
            yield step("reject", at=voters, key=key)
            yield from draw.choice([[], [pause], [pause, self._exemption("override", voters)]])
        else:
            yield from [step("wait", seconds=draw.choice([130, 8 * 86_400, 8 * 86_400])), pause]

    def _exemption(self, what, at):
        return step("approve", at=at, what=what, key=self.key, blindly=int(self.draw.random() < 0.5))

    def _false_alarm(self):
        """Yield an override of a loss or a silence that then turns out to be harmless. Its holders fail next."""
        draw, key = self.draw, self.key
        if len(holders := self._holders("old")) < 2:
            return
        at, *self.suspects = draw.sample(holders, min(len(holders), self._spare("old") + 2))
        cause = draw.choice(["recorded", "recorded", "missing", "silent"])
        alarms = [self._alarm(cause, at, suspect) for suspect in self.suspects]
        for raising, _ in alarms:
            yield from raising
        if cause == "silent" or draw.random() < 0.2:
            yield from [step("reject", at=at, key=key), step("wait", seconds=20)]
        yield step("approve", at=at, what="override", key=key, blindly=int(cause == "missing"))
        for _, ending in alarms:
            yield from ending

    def _alarm(self, cause, at, holder):
        """Return the steps that make the vertex `at` doubt a holder's old share, and those that end the doubt."""
        key = self.key
        if cause == "silent":
            return [step("go_offline", at=holder)], [step("come_back", at=holder)]
        if cause == "missing":
            raising = [step("lose", at=holder, share="old", key=key), step("look", at=holder, key=key)]
            return raising, [step("bring_back", at=holder), step("wait", seconds=70)]
        record = partial(step, "record", at=at, holder=holder)
        return [record(what="vertex_lost")], [record(what="vertex_found")]
