"""The work that follows when a peer is admitted, suspended or removed."""

from functools import partial
from typing import Any

from audit import services as audit
from audit.models import Decision
from audit.queries import make_holdings_due
from keys.models import ProtocolSession
from keys.policies.changes import keys_under
from keys.sessions.services import UNSTARTED, session_fail
from peers.letters.letterboxes import request_letterboxes
from peers.models import AwaitedDecision, Peer
from peers.parties.statements import on_callers_changed
from peers.plans import waking
from peers.selectors import policies_naming
from peers.signing.replies import record_decided
from peers.signing.requests import after_commit
from vertex.errors import ApiError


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
