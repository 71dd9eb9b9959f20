"""The letterboxes of this vertex: a worker computes their addresses, and `listen` keeps them registered."""

from collections.abc import Collection

from celery import shared_task
from django.db import transaction

from keys import vertex_identity
from keys.sessions import relay_health, relays
from keys.sessions.inboxes import address_at, forget_inboxes, inboxes_at
from keys.sessions.relay_health import Service
from peers.letters import queries
from peers.letters.sending import channel_to
from peers.models import OwnCard, Peer
from peers.own_keys import follow_renewal
from relay.client import MAX_LETTERBOXES, RelayRefused, RelayUnavailable
from vertex.celery import enqueue


def request_letterboxes() -> None:
    """Have a worker compute the addresses, and register the letterboxes that are open now."""
    enqueue(letterboxes_task)


@shared_task(name="peers.letterboxes")
def letterboxes_task() -> None:
    """Do what `request_letterboxes` asks for. If a relay fails, `listen` registers the letterboxes later."""
    store_letterboxes()
    forget_inboxes()
    for url in relay_health.working(Service.LETTERBOXES):
        register(url, open_letterboxes(url))


@transaction.atomic
def store_letterboxes() -> None:
    """Compute each peer's letterbox from its card and this vertex's. The lock keeps both from changing meanwhile."""
    OwnCard.objects.select_for_update().first()
    follow_renewal(vertex_identity.public_pem())
    for peer in Peer.objects.defer("card"):
        way = channel_to(peer)
        if (peer.letterbox, peer.letterbox_secret) != (way.inbound, way.inbound_secret):
            Peer.objects.filter(id=peer.id).update(letterbox=way.inbound, letterbox_secret=way.inbound_secret)


def open_letterboxes(relay: str) -> dict[str, str]:
    """Return the addresses at which the active peers may write at a relay, each with its letterbox's common address.

    A peer needs the common address if it knows the relay by another name. So the common addresses come first
    if an inbox has no room for all.
    """
    found = queries.letterboxes_of_active_peers()
    derived = [(address_at(relay, secret), common) for common, secret in found if secret]
    return {common: common for common, _ in found} | dict(derived[: max(0, MAX_LETTERBOXES - len(found))])


def register(relay: str, letterboxes: Collection[str]) -> Exception | None:
    """Have a relay deliver the letters of these letterboxes, and of no others. Return the relay's error, if any."""
    try:
        with relay_health.watching(relay, Service.LETTERBOXES):
            relays.relay(relay).put_letterboxes(inboxes_at(relay)[0], list(letterboxes))
    except (RelayRefused, RelayUnavailable) as error:
        return error
    return None
