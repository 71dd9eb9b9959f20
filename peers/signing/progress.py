"""The decisions and peers for which a pending call waits."""

from typing import Any
from uuid import UUID

from peers.signing import queries, requests
from peers.signing.holders import Holders
from peers.signing.outcomes import peer_outcomes
from peers.signing.requests import Request


def progress_of(operation_id: UUID) -> dict[str, Any]:
    """Return `peers`, and `decision_id` if this vertex's operators must approve, as an error has them.

    For a batch, `peers` has each different outcome of a peer once, and `decision_id` is one of the open decisions.
    """
    found = queries.requests_of_call(operation_id)
    asked = requests.with_ids([request_id for _, request_id in found])
    holders = {share_id: Holders.of(queries.key_with_id(share_id)) for share_id in requests.by_share(found)}
    peers = {
        tuple(_so_far(request, peer).items())
        for request in asked
        for peer in peer_outcomes(request, holders[request.row.share_id])
    }
    own = min((str(request.row.decision) for request in asked if request.row.decision), default=None)
    return {"peers": list(map(dict, sorted(peers)))} | ({"decision_id": own} if own else {})


def _so_far(request: Request, peer: dict[str, str]) -> dict[str, str]:
    """Return a peer's outcome while the request is open. Each new attempt forgets the replies to the last one."""
    history, name = request.history, peer["name"]
    if name in history.statuses or peer["outcome"] == "suspended":
        return peer
    if name in history.decisions:
        return {"name": name, "outcome": "approval", "decision_id": str(history.decisions[name])}
    return {"name": name, "outcome": "silent"} if request.row.attempt and name in history.asked else peer
