"""Calls that wait for the peer `beta`, for tests in one process."""

from datetime import timedelta
from secrets import token_bytes
from typing import Any
from uuid import UUID

import msgspec
from django.utils import timezone

from keys.calls import operations
from keys.models import ApiUser, KeyShare, Operation, PartyIdentity
from peers.models import Peer, PeerParty, SigningRequest
from peers.signing.history import History, RequestStep
from tests.peers.made import new_peer

DIGEST = "11" * 32


def new_key(user: ApiUser) -> KeyShare:
    """Return a key of two parties. The peer `beta` holds the other one."""
    own, other = token_bytes(32), token_bytes(32)
    PeerParty.objects.create(party=other, peer=Peer.objects.filter(name="beta").first() or new_peer("beta"))
    identity = PartyIdentity.objects.create(public=own, sealed_secret=b"s")
    public = {"gid": token_bytes(32), "threshold": 2, "public_key": b"\2" + own, "parties": [own.hex(), other.hex()]}
    secret = {"sealed_share": b"s", "data_key": own.hex(), "chain_code": bytes(32)}
    return KeyShare.objects.create(user=user, identity=identity, scheme="ecdsa", state="active", **public, **secret)


def waiting_call(key: KeyShare, *, decision: UUID | None = None, **history: Any) -> Operation:
    """Return a call for one signature. `history` has fields of its request's History."""
    operation = _new_operation(key.user, "ecdsa.sign")
    _add_request(operation, key, decision, history)
    return operation


def waiting_batch(*asked: tuple[KeyShare, dict[str, Any]]) -> Operation:
    """Return a batch with a request for each of these keys and histories."""
    operation = _new_operation(asked[0][0].user, "ecdsa.batch-sign")
    for part, (key, history) in zip(operations.create_parts(operation, parts=len(asked)), asked, strict=True):
        _add_request(part, key, None, history)
    return operation


def _new_operation(user: ApiUser, action: str) -> Operation:
    call = {"user": user, "caller": f"user:{user.id}", "action": action, "idempotency_key": token_bytes(8).hex()}
    return Operation.objects.create(**call, deadline=timezone.now() + timedelta(days=1), with_peers=True)


def _add_request(operation: Operation, key: KeyShare, decision: UUID | None, history: dict[str, Any]) -> None:
    known = History(**{"step": RequestStep.WAIT} | history)
    SigningRequest.objects.create(
        operation_id=operation.id,
        share_id=key.id,
        item={"digest": DIGEST, "caller": operation.caller, "token": ""},
        history=msgspec.to_builtins(known),
        may_wait=True,
        decision=decision,
        deadline=operation.deadline,
        **{"attempt": operation.id, "began_at": timezone.now()} if known.asked else {"due_at": operation.deadline},
    )
