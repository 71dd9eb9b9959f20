"""The changes of peers for tests/reshare/test_events_fail.py. Each function prepares one call, and returns it."""

from collections.abc import Callable
from typing import Any

from django.test import override_settings

from peers.services.accepting import peer_accept
from peers.services.suspending import peer_remove, peer_resume, peer_suspend
from tests.peers.made import new_keys, new_own_card, new_peer
from tests.reshare.full_disk import Act


def _by_one(service: Callable[..., object], **arguments: Any) -> Act:
    new_own_card()
    peer_suspend(name=new_peer("beta").name, actor="admin")
    return override_settings(VERTEX_TWO_PERSON=False)(lambda: service(name="beta", actor="admin", **arguments))


PEER_CHANGES: dict[str, Callable[[], Act]] = {
    "peer.accepted": lambda: _by_one(peer_accept, card=new_keys().card("beta")),
    "peer.suspended": lambda: _by_one(peer_suspend),
    "peer.resumed": lambda: _by_one(peer_resume),
    "peer.removed": lambda: _by_one(peer_remove),
}
