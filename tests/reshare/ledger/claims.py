"""The letters with claims about erased shares, between `Sites`."""

from django.db.models.functions import Now

from peers import erasures
from peers.delivery import deliver
from peers.models import Peer, QueuedClaim
from tests.life import RELAY


def announce(sites, name):
    """Let a vertex send its queued claims, and return the number of its letters."""
    letterboxes = {}
    for other in set("abcd") - sites.down:
        sites.become(other)
        letterboxes |= dict.fromkeys(Peer.objects.values_list("letterbox", flat=True), other)
    sites.become(name)
    QueuedClaim.objects.update(due_at=Now())
    erasures.sweep()
    sites.run_tasks()
    sent = len(sites.letters)
    while sites.letters:
        letter = sites.letters.pop(0)
        if letter.letterbox in letterboxes:
            sites.become(letterboxes[letter.letterbox])
            deliver(RELAY, letter.letterbox, letter.body)
    sites.become(name)
    return sent
