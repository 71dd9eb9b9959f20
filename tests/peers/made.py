"""Cards and peers for tests in one process."""

from cryptography.hazmat.primitives.asymmetric import ec
from django.conf import settings

from peers.cards import read_card
from peers.letters.envelope import Channel, channel
from peers.models import Activity, OwnCard, Peer
from peers.own_keys import OwnKeys


def new_keys() -> OwnKeys:
    """Return the keys of a new vertex."""
    return OwnKeys.of(ec.generate_private_key(ec.SECP256R1()))


def new_peer(name: str, keys: OwnKeys | None = None) -> Peer:
    """Store a peer with these keys, or with new ones. This needs no operators, and sends no signal."""
    card = read_card((keys or new_keys()).card(name))
    peer = Peer.objects.create(name=name, card=card.text, identity_key=card.identity_key, letter_key=card.letter_key)
    Activity.objects.create(peer=peer)
    return peer


def new_own_card() -> OwnKeys:
    """Give this vertex a card without opening the keystore, and return the card's keys."""
    keys = new_keys()
    OwnCard.objects.update_or_create(id=1, defaults={"text": keys.card(settings.VERTEX_NAME)})
    return keys


def channel_between(own: OwnKeys, other: OwnKeys) -> Channel:
    """Return the channel that the vertex with the first keys has to the vertex with the second keys."""
    card = read_card(other.card("other"))
    return channel(own, card.identity_key, card.letter_key)
