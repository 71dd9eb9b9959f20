"""Helpers for moves between the vertices of `Sites`, and for deciding when each vertex confirms their deletions."""

from datetime import timedelta
from unittest.mock import patch

from keys.party_lists import sign_list
from reshare.models import Move
from reshare.orders import moves
from reshare.services.move_keys import move_request
from tests.reshare.moves import approve, wanted
from tests.reshare.possession.scene import age


def approve_move(sites, names, keys, old, new, threshold=2):
    """Request and approve one move at each of these vertices. `keys` has each key's parties by vertex."""
    lists, requests = {}, {}
    for name in keys[0]:
        sites.become(name)
        lists[name] = sign_list(name, [parties[name].share for parties in keys])
    sites.become(old[0])  # a joiner's request describes the old share
    for name in names:
        requests[name] = [wanted(key[name], [key[x] for x in old], [key[x] for x in new], threshold) for key in keys]
    for name in names:
        sites.become(name)
        others = [signed for other, signed in lists.items() if other != name]
        move = approve(move_request(user=keys[0][name].user, keys=requests[name], party_lists=others))
        assert move.state == "approved"


def places(number):
    """Return a context in which a move confirms this many keys at once. With 0, its keys wait for their turn."""
    return patch.object(moves, "AT_ONCE", number)


def confirm_moves(sites, name):
    """Let this vertex's moves confirm as many deletions as they have places for."""
    sites.become(name)
    for move in Move.objects.all():
        moves.go_on(move.id)


def generate_keys(sites, names, count):
    """Generate 2-of-2 keys, whose reshares complete after one confirmation. Return each one's parties by vertex."""
    keys = []
    for _ in range(count):
        sites.generate(names)
        keys.append({name: sites.at(name) for name in names})
    return keys


def deal_move(sites, keys):
    """Approve a move of these keys at a, and deal new shares to the same vertices. Return each key's rows."""
    names, dealt = "".join(keys[0]), []
    approve_move(sites, "a", keys, names, names)
    for parties in keys:
        for name, party in parties.items():
            sites.become(name)
            sites.key_ids[name] = party.share.identity_id
        sites.holders = names
        dealt.append(sites.deal(names))
    return dealt


def hold_move(sites, count):
    """Move keys of a and b, and let a confirm them until b counts as not responding. Return each key's rows."""
    with places(0):
        dealt = deal_move(sites, generate_keys(sites, "ab", count))
    age(sites)
    sites.down.add("b")
    confirm_moves(sites, "a")
    sites.run(count)
    age(sites, timedelta(seconds=20))
    sites.run(count)
    return dealt
