"""Tests of the planning of a key's requests."""

from dataclasses import replace

from django.utils import timezone

from keys.models import Operation, ProtocolSession
from peers.models import SigningRequest
from peers.signing.history import PeerStatus, RequestStep
from peers.signing.holders import Holders
from peers.signing.planning import plan
from tests.peers.waiting import new_key, waiting_call


def test_due_request_uses_a_party_that_was_named_while_another_call_waited_for_the_lock(alice):
    key = new_key(alice.user)
    before = replace(Holders.of(key), parties={}, unnamed=1)
    call = waiting_call(key, step=RequestStep.PARTIES, statuses={"beta": PeerStatus("ready")})
    item = SigningRequest.objects.get().item | {"path": [], "operation": str(call.id), "request_id": ""}
    SigningRequest.objects.update(due_at=timezone.now(), item=item)
    plan(key, holders=before)
    call.refresh_from_db()
    assert call.state == Operation.State.PENDING
    assert list(ProtocolSession.objects.get().params["peers"]) == ["beta"]
