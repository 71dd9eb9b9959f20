"""The changes of peers for tests/reshare/test_events_fail.py. Each function prepares one call, and returns it."""

from collections.abc import Callable
from secrets import token_hex
from typing import Any

from django.db import transaction
from django.test import override_settings
from django.utils import timezone

from keys.models import Renewal
from peers.letters import refusals
from peers.models import Activity, Peer
from peers.models.peers import UNFINISHED_ALARM
from peers.own_keys import ensure_card
from peers.renewal.orders import renewal_prepare
from peers.renewal.steps import renewal_task
from peers.renewal.switching import prepare_and_switch
from peers.services.accepting import peer_accept
from peers.services.removing import peer_remove, relay_revoked
from peers.services.suspending import peer_limit, peer_resume, peer_suspend
from peers.signing.cancelling import operation_cancel
from peers.signing.unfinished import count_unsigned
from tests.peers.made import new_keys, new_own_card, new_peer
from tests.peers.waiting import new_key, waiting_call
from tests.reshare.full_disk import Act, new_user
from vertex.liveness import set_reconciled


def _by_one(service: Callable[..., object], **arguments: Any) -> Act:
    new_own_card()
    peer_suspend(name=new_peer("beta").name, actor="admin")
    return override_settings(VERTEX_TWO_PERSON=False)(lambda: service(name="beta", actor="admin", **arguments))


def _limited() -> Act:
    act = _by_one(peer_limit)
    Peer.objects.update(suspended_at=None)
    return act


def _letter_refused() -> Act:
    letterbox = token_hex(32)
    Peer.objects.filter(id=new_peer("beta").id).update(letterbox=letterbox)
    refusals.count_refusal(letterbox, "forged")
    return refusals.store_refusals


def _left_unfinished() -> Act:
    Activity.objects.filter(peer=new_peer("beta")).update(unfinished=UNFINISHED_ALARM - 1)
    return transaction.atomic(lambda: count_unsigned("beta", 1, is_abandoned=True))  # as in `session_fail`


def _cancelled() -> Act:
    operation = waiting_call(new_key(new_user()))
    return lambda: operation_cancel(operation, actor="admin")


def _renewal_prepared() -> Act:
    ensure_card()
    return lambda: renewal_prepare(actor="admin")


def _renewed() -> Act:
    _renewal_prepared()()
    prepare_and_switch()
    Renewal.objects.update(approved_at=timezone.now())
    return prepare_and_switch


def _renewal_ended() -> Act:
    _renewed()()
    set_reconciled(True)
    return renewal_task


PEER_CHANGES: dict[str, Callable[[], Act]] = {
    "peer.accepted": lambda: _by_one(peer_accept, card=new_keys().card("beta"), replace=True),
    "peer.suspended": lambda: _by_one(peer_suspend),
    "peer.resumed": lambda: _by_one(peer_resume),
    "peer.limited": _limited,
    "peer.relay_revoked": lambda: _by_one(relay_revoked),
    "peer.removed": lambda: _by_one(peer_remove),
    "renewal.prepared": _renewal_prepared,
    "node.renewed": _renewed,
    "renewal.ended": _renewal_ended,
    "operation.cancelled": _cancelled,
    "letter.refused": _letter_refused,
    "peer.unfinished": _left_unfinished,
}
