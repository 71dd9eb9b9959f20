"""Situations in which operators open a deletion's page. Each function returns the page's URL at the current vertex.

Unless a function says otherwise, the key is 2 of a, b and c, where c leaves and d joins, and the reader is at a.
"""

from datetime import timedelta

from django.conf import settings
from django.db import transaction
from django.db.models import F

from audit.models import Deletion
from console.pages.decisions import decision_url
from keys.models import KeyShare
from peers.models import Peer
from reshare.models import Reshare
from reshare.orders import bulk_deletions
from tests.decided import abort, decide
from tests.reshare.history.pages import deletion_url
from tests.reshare.ledger.sites import NAMES
from tests.reshare.possession.scene import age, deletion_at, lose_new_share


def deal(sites, old="abc", new="abd", *, name="Payroll", thresholds=(2, 2), absent=""):
    """Generate a key and deal its new shares. Return the id of each vertex's reshare."""
    sites.generate(old, thresholds[0])
    for holder in old:
        KeyShare.objects.filter(id=sites.at(holder).key_id).update(name=name)
    sites.down = set(absent)
    rows = sites.deal(new, thresholds[1])
    sites.down = set()
    for holder in rows:
        sites.become(holder)
        sites._learn_parties()
    return rows


def page_at(sites, rows, name="a"):
    return deletion_url(deletion_at(sites, rows, name))


def first_vote(sites):
    return page_at(sites, deal(sites))


def last_vote(sites):
    sites.vote(rows := deal(sites), "c")
    return page_at(sites, rows)


def first_of_two_operators(sites):
    url = last_vote(sites)
    settings.VERTEX_TWO_PERSON = True
    return url


def deciding_vote(sites):
    """c has confirmed and b has rejected."""
    sites.vote(rows := deal(sites), "c")
    sites.vote(rows, "b", abort)
    return page_at(sites, rows)


def danger(sites):
    """The threshold falls from 3 to 2."""
    return page_at(sites, deal(sites, thresholds=(3, 2)))


def _silence_d(sites, confirm):
    age(sites)
    sites.down = {"d"}
    confirm()
    sites.run(rooms=5)
    age(sites, timedelta(seconds=20))
    sites.run(rooms=5)
    sites.become("a")


def held(sites):
    """a has confirmed, but d is offline."""
    rows = deal(sites)
    _silence_d(sites, lambda: sites.vote(rows, "a"))
    return page_at(sites, rows)


def lost_new_share(sites):
    lose_new_share(sites, rows := deal(sites), "d")
    sites.run()
    return page_at(sites, rows)


def _select_three_keys(sites):
    for name in ("Payroll", "Treasury", "Refunds"):
        sites.vote(deal(sites, name=name), "c")
        sites.become("a")
        Reshare.objects.update(began_at=F("began_at") - timedelta(minutes=1))  # so that their deadlines differ
    return bulk_deletions.select(Deletion.objects.filter(own=True))


def bulk(sites):
    """c has confirmed three keys, and a has selected them."""
    return decision_url(bulk_deletions.KIND, str(_select_three_keys(sites).id))


def held_bulk(sites):
    """a has confirmed these too, but d is offline."""
    selected = _select_three_keys(sites)
    assert decide(bulk_deletions.KIND, selected.id, "admin")
    _silence_d(sites, lambda: (sites.become("a"), bulk_deletions.confirm_next()))
    return decision_url(bulk_deletions.KIND, str(selected.id))


def without_peers(sites):
    """Let a and b reshare a 2-of-4 key to themselves, while c and d are outside the room and nobody has peers."""
    for name in NAMES:
        sites.become(name)
        with transaction.atomic():
            for peer in Peer.objects.select_for_update():
                peer.delete()
    return deal(sites, "abcd", "ab", absent="cd")


def file_to_carry(sites):
    sites.vote(rows := without_peers(sites), "ab")
    return page_at(sites, rows)


def deal_and_name(sites, old="ab", new="ad"):
    """Deal new shares of the existing key, and let every vertex learn the names of their holders."""
    rows = sites.deal(new)
    for name in {*old, *new}:
        sites.become(name)
        sites._learn_parties()
    return rows
