"""Random steps that leave a key with only one generation, and then tempt the vertices to give that one up.

Only such a history can lose a key, and independent random steps seldom make one.
"""

from tests.reshare.simulator.steps import step


class Temptation:
    """The steps for one key's newest attempt, if both of its generations still have enough intact shares."""

    def __init__(self, world, draw, key):
        self.world, self.draw, self.key = world, draw, key
        self.attempt = world.truth.attempts_of(key)[-1]
        self.generations = {
            "old": world.truth.generation(self.attempt.gid),
            "new": world.truth.new_shares(self.attempt.rid),
        }

    def __iter__(self):
        draw, attempt = self.draw, self.attempt
        if not all(shares and self._spare(which) >= 0 for which, shares in self.generations.items()):
            return
        which = "old" if attempt.is_aborted or draw.random() < 0.65 else "new"
        if which == "old" and draw.random() < 0.25:
            yield from self._false_alarm()
        blind = draw.choice(self._holders("new" if which == "old" else "old"))
        is_away = draw.random() < 0.4
        yield from [step("go_offline", at=blind)] if is_away else ()
        yield from self._give_up(which) if draw.random() < 0.3 else ()
        for _ in range(self._spare(which) + 1):
            yield from self._take_share(which, blind)
        yield from draw.choice([[], [], [step("restore_database", at=blind)]] if self._is_founder(blind) else [[]])
        yield from [step("come_back", at=blind)] if is_away else ()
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

    def _take_share(self, which, blind):
        draw, other = self.draw, "new" if which == "old" else "old"
        if not (holders := [share.vertex for share in self._intact(which)]):
            return
        at = draw.choice([name for name in holders if name != blind] * 4 or holders)
        may_die = at not in self._holders(other) or self._spare(other) > 0
        if may_die and draw.random() < 0.3:
            yield step("lose_disk", at=at)
        elif which == "old" and self.attempt.is_aborted and draw.random() < 0.3:
            yield step("delete_share", at=at, key=self.key)
        else:
            yield step("lose", at=at, share=which, key=self.key)
            notice, leave = step("look", at=at, key=self.key), step("go_offline", at=at)
            yield from draw.choice([[], [notice], [notice, leave], [leave]])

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
        elif draw.random() < 0.5:
            yield step("reject", at=voters, key=key)
            yield from draw.choice([[], [pause], [pause, self._exemption("override", voters)]])
        else:
            yield from [step("wait", seconds=draw.choice([130, 8 * 86_400])), pause]

    def _exemption(self, what, at):
        return step("approve", at=at, what=what, key=self.key, blindly=int(self.draw.random() < 0.5))

    def _false_alarm(self):
        """Yield an override of a loss or a silence that then turns out to be harmless."""
        draw, key = self.draw, self.key
        if len(holders := self._holders("old")) < 2:
            return
        at, *others = draw.sample(holders, min(len(holders), self._spare("old") + 2))
        is_recorded = draw.random() < 0.5
        for other in others:
            yield (
                step("record", at=at, holder=other, what="vertex_lost") if is_recorded else step("go_offline", at=other)
            )
        yield from draw.choice([[], [step("reject", at=at, key=key), step("wait", seconds=20)]])
        yield step("approve", at=at, what="override", key=key)
        for other in others:
            yield (
                step("record", at=at, holder=other, what="vertex_found") if is_recorded else step("come_back", at=other)
            )
