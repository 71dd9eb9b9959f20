"""Recovery kits for tests, made in memory."""

from functools import cache

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from mpc.hashing import TH
from mpc.kit.header import OUTSIDE, Custodian
from mpc.kit.making import KitRequest, make_kit
from mpc.kit.parts import Kit
from mpc.protocol import SystemRng
from tests.mpc.simulator import Network, identities, identity, key


def custodian_key(number):
    """Return the private key of the custodian with this number, from 1."""
    return X25519PrivateKey.from_private_bytes(TH("test/custodian", bytes((number,))))


def request_for(threshold, owners):
    """Return a request with one custodian for each letter of `owners`: a party's name, or `-` for one outside."""
    custodians = (
        Custodian(
            custodian_key(number).public_key().public_bytes_raw(), OUTSIDE if name == "-" else identity(name).public
        )
        for number, name in enumerate(owners, 1)
    )
    return KitRequest("kit", threshold, tuple(custodians))


def kit_parties(results, names, request, others=None, rngs=None):
    """Return each party's protocol. `results` are those of a key generation or reshare, `others` differing requests."""
    return {
        me.public: make_kit(
            me,
            results[me.public].share,
            (others or {}).get(me.public, request),
            (rngs or {}).get(me.public, SystemRng()),
        )
        for me in identities(names)
    }


@cache
def kit(scheme="ecdsa", names="ABC", threshold=2, owners=None, copy=0):
    """Return a kit of `key(names, 2, scheme)`. By default each party has a custodian. Another `copy` is another kit."""
    results = key(names, 2) if scheme == "ecdsa" else key(names, 2, scheme)
    made = Network().run(kit_parties(results, names, request_for(threshold, owners or names)))
    assert all(isinstance(each, Kit) for each in made.values()), made
    return next(iter(made.values()))


def small_kit(copy=0):
    """Return a kit of two parties for two custodians, which is fast to make."""
    return kit("bip340", "AB", copy=copy)
