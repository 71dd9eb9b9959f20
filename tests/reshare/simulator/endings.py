"""The oracles for how requests and reshares end once the faults have ended.

A cancelled request leaves nothing behind. Absent peers learn of a reshare without any help. And if no storage has
failed, operators who follow the pages bring a reshare with absent holders to its end, which leaves no old share.
"""

from django.conf import settings

from audit.holdings import LONGEST_PAUSE
from keys.models import PartyIdentity, ProtocolSession
from reshare.models import Reshare
from reshare.status.observing import situation_of
from reshare.status.phases import Phase
from tests.reshare.simulator import operators, requests
from tests.reshare.simulator.steps import reshare_of

ROUNDS = 6  # a file there and back, a vote, a waiver and the file for the erasure can each need a round of their own
_DUTIES = ("start", "move", "carry_file", "deletion", "look", "waive", "carry")


def check_cancellations(truth):
    """Check that no party at the current vertex has dealt or still waits in the room of a cancelled request."""
    if settings.VERTEX_NAME in truth.restored:
        return
    rooms = [room for room, name in truth.cancelled.items() if name not in truth.restored]
    if Reshare.objects.filter(session__room__in=rooms).exclude(rid=None).exists():
        truth.violate("a reshare began although a party had cancelled its request", rooms)
    if ProtocolSession.objects.filter(room__in=rooms, finished_at=None).exists():
        truth.violate("a request still waits although another party has cancelled", rooms)


def check_absent_holders(world):
    truth = world.truth
    attempts = [each for each in truth.attempts.values() if not each.in_room.issuperset(each.old)]
    if not attempts or truth.damaged or truth.restored or truth.lost_disks:
        return
    if truth.has_records:
        _perform(world, "vertex_found")
    for pause in (61, LONGEST_PAUSE + 1):
        if any(_untold_peers(world, attempt) or _leftovers(truth, attempt.gid) for attempt in attempts):
            world.wait(pause)
    for attempt in attempts:
        if untold := _untold_peers(world, attempt):
            truth.violate("an absent peer is never told of a reshare", untold)
    for _ in range(ROUNDS):
        if not any(_loose_ends(world, attempts)):
            return
        _follow_pages(world)
    for signature, details in _loose_ends(world, attempts):
        truth.violate(signature, details)


def _untold_peers(world, attempt):
    """Return the vertices of the absent holders that a letter could tell of a pending attempt, but that don't know."""
    truth, new = world.truth, world.truth.new_shares(attempt.rid)
    is_pending = not attempt.is_aborted and not _is_replaced(truth, attempt.gid)
    if not (is_pending and new and len(new) == len(new[0].parties)):
        return []
    tellers = {truth.vertex_of(party) for party in attempt.in_room.intersection(attempt.old)} - truth.strangers
    untold = []
    for party in sorted(set(attempt.old) - attempt.in_room):
        if tellers and (name := truth.vertex_of(party)) not in truth.strangers:
            world.enter(name)
            untold += [] if Reshare.objects.filter(rid=attempt.rid, identity__public=party).exists() else [name]
    return untold


def _is_replaced(truth, gid):
    return any(each.gid == gid and len(each.accepts) >= each.needed for each in truth.attempts.values())


def _leftovers(truth, gid):
    """Return the vertices that still have a share of a replaced generation."""
    return [share.vertex for share in truth.generation(gid) if share.is_readable] if _is_replaced(truth, gid) else []


def _loose_ends(world, attempts):
    """Yield the signature and the details of each thing that these attempts have left unfinished."""
    truth = world.truth
    for gid in dict.fromkeys(attempt.gid for attempt in attempts):
        if left := _leftovers(truth, gid):
            yield "an old share outlives its reshare although operators follow the pages", f"the shares of {left}"
    for name in world.online:
        world.enter(name)
        rows = Reshare.objects.filter(rid__in=[attempt.rid for attempt in attempts], state__in=Reshare.OPEN)
        if states := list(rows.values_list("state", flat=True)):
            yield "a reshare never ends although operators follow the pages", states


def _follow_pages(world):
    for duty in _DUTIES:
        _perform(world, duty)
        if duty == "look":
            world.wait(20)  # until a silent holder can be waived
    _perform(world, "reject", only_if=_is_outbid)
    world.wait(61)
    _supersede_failed(world)


def _supersede_failed(world):
    """Reshare a key again if a page says that an attempt has failed and still waits for votes.

    An old holder reshares it among the old holders. A joiner asks them to repeat the change.
    """
    for name in world.online:
        world.enter(name)
        for row in list(Reshare.objects.filter(state__in=Reshare.OPEN).exclude(rid=None)):
            world.enter(name)
            if situation_of(Reshare.objects.get(id=row.id)).phase == Phase.ABORTING:
                key = world.truth.keys.index(bytes(row.public_key)) + 1
                if row.old_share_id is None:
                    to = "".join(_vertices_with(world, list(map(bytes.fromhex, row.new_parties))))
                    requests.supersede(world, to=to, threshold=row.new_threshold, key=key)
                else:
                    requests.repair(world, key, set(map(bytes.fromhex, row.old_parties)))
                world.settle()


def _vertices_with(world, parties):
    """Yield the vertex of each of these parties, even if it never had a share."""
    for name in world.online:
        world.enter(name)
        yield from [name] * PartyIdentity.objects.filter(public__in=parties).count()


def _perform(world, duty, only_if=lambda world, **where: True):
    for name in world.online:
        for offered in operators.offers(world, name, [duty], rows=20).get(duty, ()):
            if only_if(world, **dict(offered.arguments)):
                offered.run(world)


def _is_outbid(world, *, at, key=1, row=0):
    """Return whether a reshare's page advises a rejection, because this party can no longer confirm."""
    world.enter(at)
    return situation_of(reshare_of(world, key, row)).phase == Phase.OUTBID
