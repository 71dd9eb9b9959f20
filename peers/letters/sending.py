"""The sending of letters. Only workers can sign them. A letter may be lost, so its sender must not depend on it."""

import math
from collections.abc import Mapping
from contextlib import suppress

from django.conf import settings
from django.db import connection

from keys.sessions import relays
from peers.letters import queries
from peers.letters.envelope import Channel, channel
from peers.letters.kinds import Content
from peers.models import Peer
from peers.own_keys import own_keys
from relay.client import Letter, RelayRefused, RelayUnavailable

PEER_SUSPENDED = "peer_suspended"  # the cause of a letter that this vertex itself has held back
_MARGIN = 3  # seconds for which the relay keeps a letter after its sender has stopped waiting


def channel_to(peer: Peer) -> Channel:
    """Return the keys and letterboxes between this vertex and a peer."""
    return channel(own_keys(), peer.identity_key, bytes(peer.letter_key))


def send(contents: Mapping[str, Content], *, relay: str | None = None) -> dict[str, str]:
    """Send a letter to each of these peers, by name. Return the cause for each letter that was not posted.

    `relay` is a URL, or None for the default relay. Raise RelayRefused or RelayUnavailable if the relay fails.
    """
    found = queries.peers_named(contents)
    connection.close()
    seconds, letters = math.ceil(settings.VERTEX_PEER_TIMEOUT) + _MARGIN, {}
    for peer, now in found:
        way = channel_to(peer)
        letters[peer.name] = Letter(way.outbound, way.write(contents[peer.name], now=int(now.timestamp())), seconds)
    url, causes = relay or relays.resolve(None), list[str | None]()
    if letters:
        with relays.watching(url):
            causes = relays.relay(url).post_letters(list(letters.values()))
    unsent = {name: cause for name, cause in zip(letters, causes, strict=True) if cause is not None}
    return unsent | dict.fromkeys(contents.keys() - letters.keys(), PEER_SUSPENDED)


def send_if_possible(peer: str, content: Content, *, relay: str | None = None) -> None:
    """Send a letter, and ignore a failure of the relay. The relay's client logs it.

    Without `relay`, send a copy through each relay that works, because a relay can drop letters unnoticed. The peer
    then handles each copy.
    """
    for url in [relay] if relay else relays.working():
        with suppress(RelayRefused, RelayUnavailable):
            send({peer: content}, relay=url)
