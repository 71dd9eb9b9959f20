"""The peers' part of `listen`'s sweep, and the work that follows a change of a peer."""

from typing import Any

from keys.policies.changes import keys_under
from peers import ledger, revived
from peers.letters.letterboxes import request_letterboxes
from peers.letters.refusals import store_refusals
from peers.models import Peer
from peers.parties import exchange as parties
from peers.parties.statements import on_callers_changed
from peers.plans import waking
from peers.schedule import starting
from peers.selectors import policies_naming
from peers.signing import awaited, replies, unfinished
from peers.signing.barring import end_requests_of
from peers.signing.requests import after_commit


def sweep() -> None:
    """Continue the open requests, and write the letters that are due."""
    replies.sweep()  # also without peers, because the last one may just have been removed
    waking.sweep()
    starting.sweep()
    letterboxes = list(Peer.objects.values_list("letterbox", "letterbox_secret"))
    if any(None in each for each in letterboxes):
        request_letterboxes()
    if letterboxes:
        awaited.sweep()
        revived.sweep()
        parties.sweep()
        ledger.sweep()
        unfinished.forgive()
        store_refusals()


def peer_admitted(*, peer: Peer, **_: Any) -> None:
    """Open the letterbox of a new or resumed peer, after the commit. Statements must name its present card."""
    for policy in policies_naming(peer.name):
        on_callers_changed(shares=keys_under(policy))
    after_commit(request_letterboxes)


def peer_barred(*, peer: Peer, **_: Any) -> None:
    """End a peer's open requests, and close its letterbox after the commit."""
    end_requests_of(peer)
    after_commit(waking.wake_all)
    after_commit(request_letterboxes)
