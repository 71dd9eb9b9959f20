"""The oracles for how requests and reshares end once the faults have ended.

A cancelled request leaves nothing behind. Absent peers learn of a reshare without any help. And unless a share or an
identity key is lost for good, operators who follow the pages bring each reshare to its end, which leaves no old share.
"""

from django.conf import settings

from audit.holdings import LONGEST_PAUSE
from keys.models import ProtocolSession
from reshare.models import Reshare
from tests.reshare.simulator import operators
from tests.reshare.simulator.advice import follow_pages, rounds, supersede_failed
from tests.reshare.simulator.recovery import has_identity


def check_cancellations(truth):
    """Check that no party at the current vertex has dealt or still waits in the room of a cancelled request."""
    if settings.VERTEX_NAME in truth.restored:
        return
    rooms = [room for room, name in truth.cancelled.items() if name not in truth.restored]
    if Reshare.objects.filter(session__room__in=rooms).exclude(rid=None).exists():
        truth.violate("a reshare began although a party had cancelled its request", rooms)
    if ProtocolSession.objects.filter(room__in=rooms, finished_at=None).exists():
        truth.violate("a request still waits although another party has cancelled", rooms)


def check_endings(world, key):
    truth, attempts = world.truth, world.truth.attempts_of(key)
    shares = [share for share in truth.shares.values() if share.public_key == truth.keys[key - 1]]
    if truth.lost_disks or any(_is_lost_for_good(world, share) for share in shares):
        return
    for name in world.online if truth.has_records else ():
        for offered in operators.offers(world, name, ["vertex_found"]).get("vertex_found", ()):
            offered.run(world)
    for pause in (61, LONGEST_PAUSE + 1):
        if any(_untold_peers(world, attempt) or _leftovers(truth, attempt.gid) for attempt in attempts):
            world.wait(pause)
    for attempt in attempts:
        if untold := _untold_peers(world, attempt):
            truth.violate("an absent peer is never told of a reshare", untold)
    for _ in rounds(world):
        if not any(_loose_ends(world, attempts)):
            return
        follow_pages(world, key)
        supersede_failed(world, key)
    for signature, details in _loose_ends(world, attempts):
        truth.violate(signature, details)


def _is_lost_for_good(world, share):
    if any(file in world.truth.originals for file in share.pair_files):
        return True
    return world.truth.is_lost(share) or not has_identity(world, share)


def _untold_peers(world, attempt):
    """Return the vertices of the absent holders that a letter could tell of a pending attempt, but that don't know."""
    truth, new = world.truth, world.truth.new_shares(attempt.rid)
    is_pending = not attempt.is_aborted and not truth.is_replaced(attempt.gid)
    if not (is_pending and new and len(new) == len(new[0].parties)):
        return []
    tellers = {truth.vertex_of(party) for party in attempt.dealers} - truth.strangers - truth.restored
    untold = []
    for party in sorted(set(attempt.old) - attempt.in_room):
        if tellers and (name := truth.vertex_of(party)) not in truth.strangers:
            world.enter(name)
            untold += [] if Reshare.objects.filter(rid=attempt.rid, identity__public=party).exists() else [name]
    return untold


def _leftovers(truth, gid):
    """Return the vertices that still have a share of a replaced generation."""
    return [share.vertex for share in truth.generation(gid) if share.is_readable] if truth.is_replaced(gid) else []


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
