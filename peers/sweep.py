"""The peers' part of `listen`'s sweep, and the work that follows a change of a peer."""

from functools import partial
from typing import Any

from audit import services as audit
from audit.models import Decision
from audit.queries import make_holdings_due
from keys.models import ProtocolSession
from keys.policies.changes import keys_under
from keys.sessions.services import UNSTARTED, session_fail
from peers import erasures, ledger, missing_shares, revived
from peers.letters.letterboxes import request_letterboxes
from peers.letters.refusals import store_refusals
from peers.models import AwaitedDecision, Peer
from peers.parties import exchange as parties
from peers.parties.statements import on_callers_changed
from peers.plans import waking
from peers.schedule import starting
from peers.selectors import policies_naming
from peers.signing import awaited, replies, unfinished
from peers.signing.replies import record_decided
from peers.signing.requests import after_commit
from vertex.errors import ApiError


def sweep() -> None:
    """Continue the open requests, and write the letters that are due."""
    replies.sweep()  # also without peers, because the last one may just have been removed
    waking.sweep()
    starting.sweep()
    letterboxes = list(Peer.objects.values_list("letterbox", "letterbox_secret"))
    if any(None in letterbox for letterbox in letterboxes):
        request_letterboxes()
    if letterboxes:
        awaited.sweep()
        revived.sweep()
        parties.sweep()
        erasures.sweep()
        missing_shares.sweep()
        unfinished.forgive()
        store_refusals()
    ledger.sweep(has_peers=bool(letterboxes))


def peer_admitted(*, peer: Peer, **_: Any) -> None:
    """Open the letterbox of a new or resumed peer, and compare ledgers soon. Statements must name its present card."""
    for policy in policies_naming(peer.name):
        on_callers_changed(shares=keys_under(policy))
    after_commit(request_letterboxes)
    after_commit(make_holdings_due)


def peer_barred(*, peer: Peer, **_: Any) -> None:
    """End a peer's open requests, and close its letterbox after the commit."""
    end_requests_of(peer)
    after_commit(waking.wake_all)
    after_commit(request_letterboxes)


def end_requests_of(peer: Peer) -> None:
    """End the peer's waiting decisions now, and its sessions after the commit. Running sessions end at the release.

    Requests of this vertex that wait for the peer's operators go on without the peer.
    """
    waiting = Decision.objects.filter(state=Decision.State.PROPOSED, asked_by=peer.actor)
    audit.withdraw(list(waiting.values_list("id", flat=True)), asked_by=peer.actor)
    AwaitedDecision.objects.filter(peer=peer).delete()
    after_commit(partial(_end_sessions, peer.name))
    after_commit(partial(record_decided, peer.name))


def _end_sessions(name: str) -> None:
    barred = ApiError("access_denied", f"the peer {name} was suspended or removed")
    unstarted = ProtocolSession.objects.filter(kind="sign", finished_at=None, peer=name, state__in=UNSTARTED)
    for session_id in unstarted.values_list("id", flat=True):
        session_fail(session_id=session_id, error=barred, actor="system")
