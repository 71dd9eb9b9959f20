"""The letterboxes of this vertex: a worker computes their addresses, and `listen` keeps them registered."""

from celery import shared_task

from keys.sessions import relays
from peers.letters import queries
from peers.letters.sending import channel_to
from peers.models import Peer
from relay.client import RelayRefused, RelayUnavailable
from vertex.celery import app

_TASK = "peers.letterboxes"


def request_letterboxes() -> None:
    """Have a worker compute the missing addresses, and register the letterboxes that are open now."""
    app.send_task(_TASK, queue="life")


@shared_task(name=_TASK)
def letterboxes_task() -> None:
    """Do what `request_letterboxes` asks for. If a relay fails, `listen` registers the letterboxes later."""
    for peer in Peer.objects.filter(letterbox=None):
        Peer.objects.filter(id=peer.id, letter_key=peer.letter_key).update(letterbox=channel_to(peer).inbound)
    for url in relays.working():
        register(url, queries.open_letterboxes())


def register(relay: str, letterboxes: list[str]) -> Exception | None:
    """Have a relay deliver the letters of these letterboxes, and of no others. Return the relay's error, if any."""
    try:
        with relays.watching(relay):
            relays.relay(relay).put_letterboxes(relays.inbox(), letterboxes)
    except (RelayRefused, RelayUnavailable) as error:
        return error
    return None
