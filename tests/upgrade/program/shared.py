"""Keys of all three vertices, which sign through one vertex after the upgrade (`tests.upgrade.peers`)."""

import json

THRESHOLDS = {"ecdsa": 2, "ed25519": 3}


def fill(world):
    kept = world.kept
    with world.check("a 2-of-3 and a 3-of-3 key are generated for signatures through one vertex"):
        kept.shared = {scheme: world.quorum.keygen(scheme, t, ["a", "b", "c"]) for scheme, t in THRESHOLDS.items()}
        keys = {
            scheme: {"public_key": key.public_key, "key_ids": {name: key.at(name).key_id for name in "abc"}}
            for scheme, key in kept.shared.items()
        }
        api_keys = {name: user.api_key for name, user in kept.users.items()}
        world.hand_over("shared.json", json.dumps({"keys": keys, "api_keys": api_keys}))
