"""The end of a peer's open requests, when operators suspend or remove the peer or replace its card."""

from functools import partial

from audit import services as audit
from audit.models import Decision
from keys.models import ProtocolSession
from keys.sessions.services import UNSTARTED, session_fail
from peers.models import AwaitedDecision, Peer
from peers.signing.replies import record_decided
from peers.signing.requests import after_commit
from vertex.errors import ApiError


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
