"""Functions that create, encrypt and decrypt the identity keys of this vertex's parties. Only workers can call them."""

import os

from keys.models import PartyIdentity
from keys.shares.storage import ShareUnusable, associated_data
from keystore import KeyGone, Keys, Tampered, keystore
from mpc.identity import Identity


def identity_create() -> PartyIdentity:
    """Create a party's identity key. Its secret half is stored encrypted, under a data key of its own."""
    return _identity_seal(Identity(os.urandom(32)))


def identity_import(identity: Identity) -> PartyIdentity:
    """Store an identity key from a backup, unless this vertex already has it. Return its row."""
    known = PartyIdentity.objects.filter(public=identity.public, data_key__isnull=False).first()
    return known or _identity_seal(identity, is_restored=True)


def _identity_seal(identity: Identity, *, is_restored: bool = False) -> PartyIdentity:
    store = keystore()
    ref = store.keys.make()
    sealed = store.keys.wrap(ref, identity.reveal(), associated_data("identity/1", identity.public))
    return PartyIdentity.objects.create(
        public=identity.public, sealed_secret=sealed, data_key=ref, is_restored=is_restored
    )


def identity_open(row: PartyIdentity, keys: Keys | None = None) -> Identity:
    """Decrypt a party's identity key. Raises ShareUnusable if the key was destroyed or can't be decrypted."""
    public = bytes(row.public)
    if row.sealed_secret is None or row.data_key is None:
        raise ShareUnusable("the identity key of this party was destroyed")
    aad = associated_data("identity/1", public)
    try:
        secret = (keys or keystore().keys).unwrap(row.data_key, bytes(row.sealed_secret), aad)
    except (KeyGone, Tampered) as error:
        raise ShareUnusable("the identity key of this party can't be decrypted") from error
    return Identity(secret)
