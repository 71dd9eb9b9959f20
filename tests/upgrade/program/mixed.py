"""The checks between the steps of an upgrade, while the relay and the vertices run different releases."""

import re

from vertex_client import ToSign, Vertex, VertexError

from tests.upgrade.checks import same
from tests.upgrade.program import reshares
from tests.upgrade.program.keys import SCHEMES

CAUSE = re.compile("upgrade[ _]all[ _]parties")  # old vertices show only the type of the relay's refusal


def old_vertices(world):
    with world.check("old vertices sign through the new relay"):
        _sign_with_all_keys(world, "bc")


def versions(world):
    with world.check("/version tells the new vertex from the old one"):
        new, old = (world[name].version() for name in "ab")
        assert new != old, f"both answer {new}"


def same_protocol(world):
    with world.check("a new and an old vertex sign together"):
        _sign_with_all_keys(world, "ab")
    with world.check("a new and an old vertex generate a key together"):
        world.sign(world.quorum.keygen("ecdsa", 2, ["a", "b"]), "ab")


def other_protocol(world):
    key = world.kept.keys["ed25519"]
    for order, first in (("ab", "new"), ("ba", "old")):
        with world.check(f"a new and an old vertex can't sign together, and both name the cause ({first} one first)"):
            room = world[order[0]].create_room(2).room_uuid
            calls = {name: Vertex.sign(key.scheme, ToSign(key.at(name).key_id, b"mixed", room)) for name in order}
            _assert_all_name_the_cause(world, calls)
    with world.check("they can't generate a key together, and both name the cause"):
        made, room = world.quorum.create("ed25519", ["b", "a"]), world["b"].create_room(2).room_uuid
        common = {"num_parties": 2, "threshold": 2, "keygen_ids": [each.keygen_id for each in made.values()]}
        calls = {name: Vertex.keygen("ed25519", each.key_id, room_uuid=room, **common) for name, each in made.items()}
        _assert_all_name_the_cause(world, calls)
    with world.check("the two old vertices still sign"):
        _sign_with_all_keys(world, "bc")


def new_vertices(world):
    with world.check("the two new vertices sign while the third is old"):
        _sign_with_all_keys(world, "ab")


def peers_and_old_vertex(world):
    with world.check("the two peers sign with the old vertex in rooms, also with keys that have `callers`"):
        _sign_with_all_keys(world, "ac")
        world.sign(world.kept.shared["ecdsa"], "bc")
        world.sign(world.kept.shared["ed25519"], "abc")
    with world.check("they generate and reshare a key with the old vertex, and only its new quorum signs"):
        reshares.complete(world, "ecdsa")


def gone_back(world):
    with world.check("the vertex has its keys"):
        for key in world.kept.keys.values():
            share = world["a"].key(key.at("a").key_id)
            same((share.public_key, share.state), (key.public_key, "active"))
    with world.check("its worker creates a key"):
        same(world["a"].key(world["a"].create("ed25519").key_id).state, "created")


def _sign_with_all_keys(world, by):
    for scheme in SCHEMES:
        world.sign(world.kept.keys[scheme], by)


def _assert_all_name_the_cause(world, calls):
    """Start the calls in their order, wait for their ends, and compare each error with `CAUSE`."""
    begun, ends = {}, dict.fromkeys(calls, "no error")
    for name, call in calls.items():
        try:
            begun[name] = world[name].begin(call, seconds=60)
        except VertexError as error:
            ends[name] = str(error)
    for name, operation in begun.items():
        try:
            world.dialect.wait_for_operation(world[name], operation.operation_id)
        except VertexError as error:
            ends[name] = str(error)
    assert all(CAUSE.search(end) for end in ends.values()), ends
