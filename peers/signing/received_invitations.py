"""The handling of a peer's invitation: each of its requests is checked as a call of the API is."""

from dataclasses import dataclass, field
from datetime import timedelta
from uuid import UUID

from django.db import IntegrityError, transaction

from keys.calls import operations
from keys.calls.call import Call, Preference, call_digest
from keys.models import KeyShare, Operation
from keys.policies.check import Denied
from keys.policies.counts import Planned
from keys.sessions.params import SigningItem
from keys.sessions.rooms import Room
from keys.sessions.start import new_session, session_store
from keys.shares.generations import BEHIND, recent_share_ids
from keys.shares.permissions import require
from keys.signing.batch import MAX_SHARED
from keys.signing.outcomes import Ending, outcome_of
from keys.signing.start import check_request
from peers.letters.kinds import Answer, Invitation, Reply, RequestedSignature
from peers.letters.opening import ReceivedLetter
from peers.parties import exchange as parties
from peers.signing import activation, queries
from peers.signing.bodies import SIGNATURES, body_of, fields_of
from peers.signing.calls import LONGEST_OPEN
from peers.signing.counting import count_invited
from peers.signing.outcomes import left_error
from peers.signing.params import CosignerParams
from peers.signing.psbts import check_inputs
from peers.signing.signers import OtherGeneration
from peers.signing.unfinished import check_unsigned
from vertex.errors import ApiError
from vertex.requests import bound_request_id, common_request_id, valid_request_id
from vertex.variables import LONGEST_PEER_TIMEOUT

VARIANT = "invited"
MAX_SESSIONS = 100  # open sessions of one peer
FILLS_WITHIN = timedelta(seconds=1.5 * LONGEST_PEER_TIMEOUT)  # the initiator waits for its own VERTEX_PEER_TIMEOUT


def handle_invitation(received: ReceivedLetter, invitation: Invitation) -> None:
    """Join the room with the requests that pass, and answer the others. Without a room, answer all."""
    with bound_request_id(_request_id_of(invitation)):
        _handle(received, invitation)


def _request_id_of(invitation: Invitation) -> str:
    return common_request_id(valid_request_id(asked.request_id) for asked in invitation.requests)


def _handle(received: ReceivedLetter, invitation: Invitation) -> None:
    try:
        checked = _Checked(received, invitation, _key_of(received, invitation))
        checked.check()
        if invitation.room and checked.items:
            checked.open_session()
    except OtherGeneration as error:
        received.answer(Answer(invitation.topic, others=Reply("refused", error.err_type)))
        return
    except ApiError as error:
        queries.count_asked_later(received.peer.name, refused=len(invitation.requests))
        received.answer(Answer(invitation.topic, others=Reply("refused", error.err_type)))
        _count(received, invitation, {asked.id: error for asked in invitation.requests}, None)
        return
    except IntegrityError:  # this room was used before: its initiator has lost a worker, and has written again
        return
    if refused := sum(1 for reply in checked.replies.values() if reply.outcome == "refused"):
        queries.count_asked_later(received.peer.name, refused=refused)
    if checked.replies or not invitation.room:
        received.answer(Answer(invitation.topic, checked.replies, None if invitation.room else Reply("ready")))
    _count(received, invitation, checked.errors, checked.share.id)


def _count(received: ReceivedLetter, invitation: Invitation, errors: dict[UUID, ApiError], key_id: UUID | None) -> None:
    """Count the requests that no session has got, by their errors."""
    peer, ids = received.peer.name, {asked.id: valid_request_id(asked.request_id) for asked in invitation.requests}
    ends = {
        request_id: Ending("peers", outcome_of(error), error, key_id, ids[request_id], peer)
        for request_id, error in errors.items()
    }
    count_invited(peer, ends)


def _key_of(received: ReceivedLetter, invitation: Invitation) -> KeyShare:
    """Return the share that an invitation names. Raise ApiError unless the peer and this vertex can sign with it."""
    peer, signers = received.peer, invitation.signers
    party, gid, initiator = map(bytes.fromhex, (invitation.party, invitation.gid, signers[0]))
    found = queries.invited_key(party, gid, peer_id=peer.id, peer=peer.name, initiator=initiator)
    # An unknown key and one of which the peer holds no party get the same error, so that keys can't be probed.
    unknown = ApiError("key_id_not_exists", "there is no such key")
    if found is None or initiator == party or signers[0] not in found.share.parties:
        raise unknown
    if not (found.knows_party or parties.learn(peer, initiator, bytes.fromhex(invitation.membership))):
        raise unknown
    share, ids = found.share, {asked.id for asked in invitation.requests}
    if len(set(signers)) < len(signers) or len(ids) < len(invitation.requests):
        raise ApiError("bad_request_params", "a signer or a request is listed twice")
    is_quorum = (
        len(signers) >= (share.threshold or 0) and invitation.party in signers and set(signers) <= set(share.parties)
    )
    if invitation.room and not is_quorum:
        raise ApiError("bad_request_params", "the signers don't form a quorum for this key")
    if len(ids) > 1 and len(ids) * (len(signers) - 1) > MAX_SHARED:
        raise ApiError("batch_too_large", "the requests don't fit into one room")
    if len(ids) > 1 and any("psbt" in asked.body for asked in invitation.requests):
        raise ApiError("batch_too_large", "a PSBT needs a room of its own")
    if found.is_stopped:
        raise ApiError("vertex_stopped", "this vertex is stopped")
    if found.open_sessions >= MAX_SESSIONS:
        raise ApiError("too_many_requests", "this peer has too many open sessions")
    check_unsigned(peer.name)
    if activation.is_behind(share):
        activation.promise_news(share, peer.name, received.relay)
        if activation.is_behind(share := queries.key_with_id(share.id)):  # otherwise the news were sent a moment ago
            raise OtherGeneration(BEHIND)
    if share.state in KeyShare.ENDED and share.reshares_from.exists():
        raise OtherGeneration(left_error(share).err_type)
    require(share, "sign")
    return share


@dataclass
class _Checked:
    """The requests of an invitation, by their ids: the parameters of those that pass, and the replies to the others."""

    received: ReceivedLetter
    invitation: Invitation
    share: KeyShare
    items: dict[UUID, SigningItem] = field(default_factory=dict)
    replies: dict[UUID, Reply] = field(default_factory=dict)
    errors: dict[UUID, ApiError] = field(default_factory=dict)

    def check(self) -> None:
        """Check each request, and the limits for all together. Nothing is used up."""
        planned = Planned()
        for asked in self.invitation.requests:
            call_id = valid_request_id(asked.request_id)
            try:
                with bound_request_id(call_id):
                    self.items[asked.id] = self._item(asked, planned) | {"request_id": call_id}
            except ApiError as error:
                self.replies[asked.id], self.errors[asked.id] = self._reply(asked, error), error

    def _left(self, asked: RequestedSignature) -> timedelta:
        """Return the time for which a request is open. It is a duration, because the clocks may differ."""
        return timedelta(seconds=min(asked.not_after - self.received.sent, LONGEST_OPEN.total_seconds()))

    def _item(self, asked: RequestedSignature, planned: Planned) -> SigningItem:
        if asked.not_after < self.received.sent:
            raise ApiError("executor_result", "the request has expired")
        not_after = int((self.received.now + self._left(asked)).timestamp()) if asked.may_wait else None
        fields, peer = (
            fields_of(self.share, asked.body | {SIGNATURES: asked.request_signatures}),
            self.received.peer.name,
        )
        if "psbt" in fields:
            check_inputs(self.share, fields, signers=len(self.invitation.signers))
        return check_request(share=self.share, fields=fields, planned=planned, peer=peer, not_after=not_after).params

    def _reply(self, asked: RequestedSignature, error: ApiError) -> Reply:
        if not (isinstance(error, Denied) and error.waits and error.decision_id):
            return Reply("refused", error.err_type, cause=error.shared_cause if isinstance(error, Denied) else "")
        if asked.may_wait:
            peer, until = self.received.peer, self.received.now + self._left(asked)
            queries.await_decision(error.decision_id, peer_id=peer.id, relay=self.received.relay, until=until)
        return Reply("approval", error.err_type, error.decision_id)

    @transaction.atomic
    def open_session(self) -> None:
        """Store each request as a call of the peer, and the session that signs them."""
        for request_id in sorted(self.items):  # a fixed order of locks
            try:
                self.items[request_id] |= {"id": str(request_id), "operation": str(self._operation(request_id))}
            except ApiError as error:
                self.replies[request_id], self.errors[request_id] = Reply("refused", error.err_type), error
                del self.items[request_id]
        if not self.items:
            return
        signers, peer = self.invitation.signers, self.received.peer
        items = [
            self.items.get(asked.id) or {"error": {"err_type": self.replies[asked.id].err_type}}
            for asked in self.invitation.requests
        ]
        params = CosignerParams(variant=VARIANT, items=items, sizes=[len(signers)] * 2, signers=signers)
        params["request_id"] = _request_id_of(self.invitation)
        room = Room(
            str(self.invitation.topic), self.received.relay, self.received.now + FILLS_WITHIN, size=len(signers)
        )
        data = [
            {name: item[name] for name in ("digest", "path", "operation")}
            | ({"request_id": item["request_id"]} if item["request_id"] else {})
            for item in self.items.values()
        ]
        session_store(new_session("sign", self.share, params, room, peer=peer.name), actor=peer.actor, data=data)

    def _operation(self, request_id: UUID) -> UUID:
        """Return the id of the peer's call with this request's id. Raise ApiError if that call had other content."""
        action, body = f"{self.share.scheme}.sign", body_of(self.items[request_id])

        def digest_with(share_id: UUID) -> bytes:
            return call_digest(action, body | {"key_id": str(share_id)})

        call = Call(
            caller=self.received.peer.actor,
            action=action,
            time=self.received.now,
            preference=Preference(respond_async=True, seconds=FILLS_WITHIN.total_seconds()),
            user=self.share.user,
            idempotency_key=str(request_id),
            digest=digest_with(self.share.id),
            request_id=self.items[request_id]["request_id"],
        )
        operation = operations.new_operation(call)
        operation.with_peers = True
        try:
            return (operations.store_or_find(operation) or operation).id
        except ApiError:  # an earlier attempt may have named an earlier share of the key
            digests = list(map(digest_with, recent_share_ids(self.share, LONGEST_OPEN)))
            same = Operation.objects.filter(caller=call.caller, idempotency_key=request_id, request_digest__in=digests)
            if (earlier := same.first()) is None:
                raise
            return earlier.id
