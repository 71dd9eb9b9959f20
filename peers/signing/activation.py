"""The news for peers that have invited a share before it could sign. If the news are lost, those peers ask again."""

from uuid import uuid4

from django.conf import settings

from keys.models import KeyShare
from peers.letters.kinds import Answer
from peers.letters.sending import send_if_possible
from peers.models import PlannedKey
from vertex import redis_commands

_REMEMBERED_FOR = 120  # seconds. A peer that still waits asks again within this time.


def is_behind(share: KeyShare) -> bool:
    """Return whether a share waits for its reshare, or for the step of its move that drops declined rules."""
    if share.received_policies and PlannedKey.objects.filter(share=share, done=False, plan__ended_at=None).exists():
        return True
    return share.is_incoming


def _waiting(share: KeyShare) -> str:
    return f"{settings.VERTEX_NAME}:awaits_share:{share.id.hex}"


def promise_news(share: KeyShare, peer: str, relay: str) -> None:
    """Remember that a peer waits for this share."""
    redis_commands.send(("HSET", _waiting(share), peer, relay), ("EXPIRE", _waiting(share), _REMEMBERED_FOR))


def send_news(share: KeyShare) -> None:
    """Inform the peers that wait for this share that it can sign."""
    waiting, _ = redis_commands.send(("HGETALL", _waiting(share)), ("DEL", _waiting(share)))
    for peer, relay in zip(waiting[::2], waiting[1::2], strict=True):
        send_if_possible(peer.decode(), Answer(uuid4(), activated=bytes(share.gid or b"").hex()), relay=relay.decode())
