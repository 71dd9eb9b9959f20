"""Copies of a world at rest, so that histories with the same first steps run them only once."""

import copy

from peers.own_keys import _keys_in
from tests.reshare.ledger.sites import NAMES
from vertex import liveness


class Checkpoint:
    """A copy of all vertices and the relay. It loads into any `World` with the same databases and keystore folders."""

    def __init__(self, world):
        self._databases = {name: world.sites.copy_database(name) for name in NAMES}
        self._files = {file: file.read_bytes() for name in NAMES for file in keystore_files(world, name)}
        self._state = copy.deepcopy((world.machines, world.truth, world.network.rooms, world.network.traffic))
        self._cards, redis = dict(world.sites.cards), liveness.connection()
        self._redis = {key: redis.dump(key) for name in NAMES for key in redis.keys(f"{name}:*")}

    def load(self, world):
        world.machines, world.truth, world.network.rooms, world.network.traffic = copy.deepcopy(self._state)
        world.sites.cards = dict(self._cards)
        for name in NAMES:
            clear_vertex(world, name)
            world.sites.load_database(name, self._databases[name])
        for file, content in self._files.items():
            write_private(file, content)
        for key, dump in self._redis.items():
            liveness.connection().restore(key, 0, dump)


def clear_vertex(world, name):
    """Delete what a vertex has outside its database: the keystore's files, and its data in Redis and in memory."""
    for file in keystore_files(world, name):
        file.unlink()
    redis = liveness.connection()
    if names := redis.keys(f"{name}:*"):
        redis.delete(*names)
    _keys_in.cache_clear()


def keystore_files(world, name):
    return [file for part in ("keys", "journal") for file in (world.folder / name / part).iterdir() if file.is_file()]


def write_private(file, content):
    file.touch(mode=0o600)
    file.write_bytes(content)
