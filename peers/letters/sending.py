"""The sending of letters. Only workers can sign them. A letter may be lost, so its sender must not depend on it."""

import math
import time
from collections.abc import Mapping
from contextlib import suppress

from django.conf import settings
from django.db import connection

from keys import vertex_identity
from keys.sessions import relay_health, relays
from keys.sessions.inboxes import address_at
from keys.sessions.relay_health import Service
from peers.letters import queries
from peers.letters.envelope import Channel, channel
from peers.letters.kinds import RECEIPT_LETTERS, Content
from peers.models import Peer
from peers.own_keys import follow_renewal, own_keys
from relay.client import Letter, RelayRefused, RelayUnavailable

PEER_SUSPENDED = "peer_suspended"  # the cause of a letter that this vertex itself has held back
_NOT_FOUND = "letterbox_not_found"
_MARGIN = 3  # seconds for which the relay keeps a letter after its sender has stopped waiting
_SKIPPED_FOR = 60  # seconds for which a process with one relay skips an address that the relay didn't know
_skipped_until: dict[str, float] = {}  # by address


def channel_to(peer: Peer) -> Channel:
    """Return the keys and letterboxes between this vertex and a peer."""
    if peer.letterbox not in (None, _channel_to(peer).inbound):  # so a renewal costs other letters no query
        follow_renewal(vertex_identity.public_pem())
    return _channel_to(peer)


def _channel_to(peer: Peer) -> Channel:
    return channel(own_keys(), peer.identity_key, bytes(peer.letter_key))


def send(contents: Mapping[str, Content], *, relay: str | None = None) -> dict[str, str]:
    """Send a letter to each of these peers, by name. Return the cause for each letter that was not posted.

    `relay` is a URL, or None for the default relay. Raise RelayRefused or RelayUnavailable if the relay fails.
    """
    found = queries.peers_named(contents)
    connection.close()
    letters = {}
    for peer, now in found:
        if peer.receipts_only and not isinstance(contents[peer.name], RECEIPT_LETTERS):
            continue
        way = channel_to(peer)
        letters[peer.name] = way, way.write(contents[peer.name], now=int(now.timestamp()))
    unsent = _post(relay or relays.resolve(None), letters)
    return unsent | dict.fromkeys(contents.keys() - letters.keys(), PEER_SUSPENDED)


def _post(url: str, letters: Mapping[str, tuple[Channel, bytes]]) -> dict[str, str]:
    """Post each peer's letter to its address at this relay, or to the common address if the relay doesn't know that.

    Return the cause for each letter that was not posted. A vertex with one relay remembers for a while which peers have
    only the common address, which saves a round trip.
    """
    now, seconds = time.monotonic(), math.ceil(settings.VERTEX_PEER_TIMEOUT) + _MARGIN

    def post_to(addresses: dict[str, str]) -> dict[str, str | None]:
        if not addresses:
            return {}
        posted = [Letter(address, letters[name][1], seconds) for name, address in addresses.items()]
        with relay_health.watching(url, Service.LETTERS):
            return dict(zip(addresses, relays.relay(url).post_letters(posted), strict=True))

    derived = {name: address_at(url, way.outbound_secret) for name, (way, _) in letters.items()}
    tried = {name: address for name, address in derived.items() if _skipped_until.get(address, 0.0) <= now}
    causes = dict.fromkeys(letters, _NOT_FOUND) | post_to(tried)
    common = post_to({name: way.outbound for name, (way, _) in letters.items() if causes[name] == _NOT_FOUND})
    if len(relays.urls()) == 1:
        _skipped_until.update({tried[name]: now + _SKIPPED_FOR for name in tried.keys() & common if not common[name]})
    return {name: cause for name, cause in (causes | common).items() if cause is not None}


def send_if_possible(peer: str, content: Content, *, relay: str | None = None) -> None:
    """Send a letter, and ignore a failure of the relay. The relay's client logs it.

    Without `relay`, send a copy through each relay that works, because a relay can drop letters unnoticed. The peer
    then handles each copy.
    """
    send_each_if_possible({peer: content}, relay=relay)


def send_each_if_possible(contents: Mapping[str, Content], *, relay: str | None = None) -> None:
    """Send a letter to each of these peers like `send_if_possible`, but with one request to each relay."""
    for url in [relay] if relay else relay_health.working(Service.LETTERS):
        with suppress(RelayRefused, RelayUnavailable):
            send(contents, relay=url)
