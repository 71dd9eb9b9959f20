"""The steps by which a scripted history states what must hold at that point. Random histories have none.

A set of vertices is written as their letters in alphabetical order, or as `-` if it is empty.
"""

from reshare.status.observing import situation_of
from tests.reshare.simulator.steps import action, reshare_of


@action
def expect(world, *, old=None, new=None, confirmed=None, aborted=None, challenges=None, key=1, row=0):
    """Check which vertices have intact old and new shares of an attempt, and which have journaled each vote.

    `challenges` is the number of challenges in the whole history.
    """
    truth = world.truth
    attempt = truth.attempts_of(key)[-1 - row]

    def intact(shares):
        return [share.vertex for share in shares if truth.is_intact(share)]

    for name, wanted, vertices in (
        ("old", old, intact(truth.generation(attempt.gid))),
        ("new", new, intact(truth.new_shares(attempt.rid))),
        ("confirmed", confirmed, map(truth.vertex_of, attempt.voters("CONFIRMED"))),
        ("aborted", aborted, map(truth.vertex_of, attempt.voters("ABORTED"))),
    ):
        if wanted not in (None, found := "".join(sorted(vertices)) or "-"):
            truth.violate(f"expected {name}={wanted}", f"found {found} after {truth.time:.0f} seconds")
    if challenges not in (None, posted := sum(map(len, truth.evidence.challenged.values()))):
        truth.violate(f"expected {challenges} challenges", f"found {posted}")


@action
def expect_page(world, *, at, shows=None, lacks=None, key=1, row=0):
    """Check that a reshare's page shows or lacks a phase, an action or an alarm. `alarm` stands for any alarm."""
    world.enter(at)
    reshare = reshare_of(world, key, row)
    situation = situation_of(reshare)
    shown = [
        str(situation.phase),
        *map(str, situation.actions),
        *reshare.alarms,
        *(["alarm"] if reshare.alarms else []),
    ]
    if shows not in (None, *shown) or lacks in shown:
        world.truth.violate(f"expected a page {f'with {shows}' if shows else f'without {lacks}'}", f"found {shown}")
