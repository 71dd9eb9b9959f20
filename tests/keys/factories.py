"""Factories for the key shares of an API user, and the known key pair that the active shares belong to."""

import os
from typing import Any

from keys.models import KeyShare, PartyIdentity
from tests.api import Api
from tests.references import secp256k1

NO_KEY = (400, "key_id_not_exists")
# A key, its chain code, and its child m/1.
SECRET, CHAIN = 3**150, bytes(range(32)).hex()
PUBLIC = secp256k1.public_key(SECRET).hex()
CHILD = secp256k1.public_key(secp256k1.private_child(SECRET, bytes.fromhex(CHAIN), 1)[0]).hex()


def new_key(api: Api, **fields: Any) -> KeyShare:
    identity = PartyIdentity.objects.create(public=os.urandom(32))
    return KeyShare.objects.create(user=api.user, identity=identity, **{"scheme": "ecdsa", **fields})


def new_active_key(api: Api, **fields: Any) -> KeyShare:
    parties = [bytes([n] * 32).hex() for n in range(3)]
    material = {"gid": os.urandom(32), "sealed_share": b"s", "data_key": "k", "threshold": 2, "parties": parties}
    public = {"public_key": bytes.fromhex(PUBLIC), "chain_code": bytes.fromhex(CHAIN)}
    return new_key(api, **{"state": "active", **material, **public, **fields})
