"""The letters by which an initiator's worker invites peers, or asks them without a room."""

from collections.abc import Mapping, Sequence
from uuid import UUID

from keys.models import KeyShare
from keys.sessions import lateness, relays
from keys.sessions.params import SigningItem
from keys.sessions.protocol_errors import api_error
from peers.letters.kinds import MAX_LISTED, Content, Invitation, RequestedSignature, Settled
from peers.letters.sending import PEER_SUSPENDED, send, send_if_possible
from peers.parties import exchange as parties
from peers.signing import queries, requests
from peers.signing.bodies import SIGNATURES, body_of
from peers.signing.history import PeerStatus, RequestStep
from peers.signing.holders import Holders
from peers.signing.replies import record_local_failure, record_status
from relay.client import RelayRefused, RelayUnavailable


def invitations(
    share: KeyShare, topic: UUID, peers: Mapping[str, str], items: Sequence[SigningItem], *, room: bool
) -> dict[str, Content]:
    """Return an invitation for each peer. `peers` has their parties (hex), and `items` the requests' parameters."""
    asked = list(map(_requested, items))
    signers = [bytes(share.identity.public).hex(), *peers.values()]
    gid, membership = bytes(share.gid or b"").hex(), parties.membership(share.identity).hex()
    return {name: Invitation(topic, room, gid, party, signers, membership, asked) for name, party in peers.items()}


def _requested(item: SigningItem) -> RequestedSignature:
    body = body_of(item)
    signatures = body.pop(SIGNATURES, [])
    return RequestedSignature(
        UUID(item["operation"]), body, item["not_after"], item["may_wait"], item["request_id"], signatures
    )


def post(topic: UUID, contents: Mapping[str, Content], relay: str) -> dict[str, str]:
    """Send the letters of an attempt, and record the peers that can't be reached. Return the cause for each."""
    unsent = send(contents, relay=relay or None)
    if "too_many_bytes" in unsent.values():
        raise RelayUnavailable("this vertex has reached its storage limit at the relay (RELAY_MAX_BYTES)")
    for name, cause in unsent.items():
        record_status(topic, name, others=PeerStatus("unreachable", cause, out=True))
    return unsent


def send_attempt(topic: UUID) -> None:
    """Send the letters of an attempt without a room. If its task is lost, the peers count as silent."""
    asked = list(requests.in_attempt(topic).values())
    if not asked:
        return
    share, history = queries.key_with_id(asked[0].row.share_id), asked[0].history
    contents: Mapping[str, Content]
    if history.step == RequestStep.PARTIES:
        contents = dict.fromkeys(history.asked, parties.question_about(share, topic))
    else:
        peers = {name: party for name, party in Holders.of(share).parties.items() if name in history.asked}
        contents = invitations(share, topic, peers, [request.row.item for request in asked], room=False)
    try:
        unsent = post(topic, contents, history.relay)
    except (RelayRefused, RelayUnavailable) as error:
        record_local_failure(topic, api_error(error).message)
        return
    for name, cause in unsent.items():
        if cause != PEER_SUSPENDED and not history.has_other_relay(relays.urls()):
            lateness.record_missing_peer(name)


def send_settled(peer: str, decisions: list[str]) -> None:
    """Inform a peer that its operators need not make these decisions. If the letter is lost, they expire."""
    for start in range(0, len(decisions), MAX_LISTED):
        send_if_possible(peer, Settled(list(map(UUID, decisions[start : start + MAX_LISTED]))))
