"""Keys: generated, derived, imported and unused ones, and calls with an Idempotency-Key."""

import secrets
from dataclasses import replace
from functools import partial

from coincurve import PublicKeyXOnly
from vertex_client import ToSign, Vertex

from tests.upgrade.checks import same
from tests.upgrade.program.world import together, verify

SCHEMES = ("ecdsa", "ed25519", "bip340")
PATH = [44, 60, 0]


def fill(world):
    kept = world.kept
    kept.keys, kept.children = {}, {}
    for scheme in SCHEMES:
        with world.check(f"{scheme}: a 2-of-3 key is generated and signs, and a child key is derived"):
            key = kept.keys[scheme] = world.quorum.keygen(scheme, 2, ["a", "b", "c"])
            kept.children[scheme] = world.quorum.derive(key, PATH)
            world.sign(key, "ab")
    with world.check("a private key is imported"):
        kept.imported = _import(world, secrets.token_bytes(32))
    with world.check("a key is created and left unused"):
        kept.unused = world.quorum.create("ed25519", ["a", "b"])
    with world.check("a key is created and a message is signed, each with an Idempotency-Key"):
        kept.room = world["a"].create_room(2).room_uuid
        kept.created = _create_once(world)
        kept.signature, _ = together(*(partial(_sign_once, world, name) for name in "ab"))
        verify("ed25519", kept.keys["ed25519"].public_key, b"once", kept.signature)


def use(world):
    kept = world.kept
    for scheme in SCHEMES:
        with world.check(f"{scheme}: the key is unchanged, and all three shares sign under its public key"):
            key = kept.keys[scheme]
            same(world.quorum.reload(key), key)
            world.sign(key, "ab")
            world.sign(key, "bc")
        with world.check(f"{scheme}: the child key is the same, and signs"):
            key, child = kept.keys[scheme], kept.children[scheme]
            same(world.quorum.derive(key, PATH), child)
            world.sign(key, "ac", derivation_path=PATH, public_key=child)
    with world.check("a batch is signed"):
        key, messages = kept.keys["ecdsa"], [b"first", b"second"]
        for message, signature in zip(messages, world.quorum.batch_sign(key, messages, by=["a", "b"]), strict=True):
            verify("ecdsa", key.public_key, message, signature)
    with world.check("the imported key signs"):
        world.sign(kept.imported, "ab")
    with world.check("the unused key is generated, and signs"):
        common = _common(world, kept.unused)
        together(*(partial(world[name].keygen, "ed25519", new.key_id, **common) for name, new in kept.unused.items()))
        world.sign(world.quorum.find(world["a"].key(kept.unused["a"].key_id).public_key), "ab")
    with world.check("repeated calls get their first answers"):
        created = _create_once(world)
        same((created.key_id, created.keygen_id), (kept.created.key_id, kept.created.keygen_id))
        same(_sign_once(world, "a").signature, kept.signature.signature)


def _import(world, secret):
    made = world.quorum.create("bip340", ["a", "b"])
    common = _common(world, made)
    together(
        partial(world["a"].import_key, "bip340", made["a"].key_id, private_key=secret.hex(), **common),
        partial(world["b"].import_share, "bip340", made["b"].key_id, **common),
    )
    return world.quorum.find(PublicKeyXOnly.from_secret(secret).format().hex())


def _common(world, made):
    """Return the arguments that both parties of a new 2-of-2 key send."""
    ids = [each.keygen_id for each in made.values()]
    return {"num_parties": 2, "threshold": 2, "keygen_ids": ids, "room_uuid": world["a"].create_room(2).room_uuid}


def _create_once(world):
    return world["a"].send(replace(Vertex.create("ecdsa"), idempotency_key="create-once"))


def _sign_once(world, name):
    request = ToSign(world.kept.keys["ed25519"].at(name).key_id, b"once", world.kept.room)
    return world[name].send(replace(Vertex.sign("ed25519", request), idempotency_key="sign-once"))
