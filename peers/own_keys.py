"""The private keys with which this vertex signs and opens letters. Only workers can call these functions.

The letter key is derived from the identity key. So it needs no record of its own, and no restored database can lose it.

Workers keep both keys in memory, because a keystore call for each letter would cost more than the signature.
"""

from dataclasses import dataclass
from functools import lru_cache

from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from django.conf import settings

from keys import vertex_identity
from keys.cards.signed import write_card
from keystore import keystore
from mpc.hashing import TH
from mpc.secret import Confidential
from peers.models import OwnCard


@dataclass(frozen=True, eq=False, repr=False)
class OwnKeys(Confidential):
    """The identity key and the letter key of a vertex."""

    identity: ec.EllipticCurvePrivateKey
    letter: X25519PrivateKey

    @classmethod
    def of(cls, identity: ec.EllipticCurvePrivateKey) -> "OwnKeys":
        """Return the keys of the vertex with this identity key."""
        secret = identity.private_numbers().private_value.to_bytes(32, "big")
        return cls(identity, X25519PrivateKey.from_private_bytes(TH("letter key", secret)))

    def card(self, name: str) -> str:
        """Return the card of the vertex with these keys and this name."""
        return write_card(name, self.identity, self.letter.public_key().public_bytes_raw())


def own_keys() -> OwnKeys:
    """Return this vertex's keys. They stay in memory, because each letter needs them."""
    return _keys_in(keystore().id)


def follow_renewal(pem: str | None) -> None:
    """Drop the keys in memory unless they belong to this present identity key. Another worker may have renewed it."""
    if pem is not None and vertex_identity.pem_of(own_keys().identity) != pem:
        _keys_in.cache_clear()


@lru_cache(maxsize=1)
def _keys_in(keystore_id: str) -> OwnKeys:
    return OwnKeys.of(vertex_identity.private_key())


def ensure_card() -> None:
    """Store this vertex's card, so that processes without the keystore can show it."""
    _keys_in.cache_clear()
    OwnCard.objects.update_or_create(id=1, defaults={"text": own_keys().card(settings.VERTEX_NAME)})
