"""The checks between the steps of an upgrade, while the relay and the vertices run different releases."""

import re

from vertex_client import ToSign, Vertex, VertexError

from tests.upgrade.checks import same
from tests.upgrade.program import reshares
from tests.upgrade.program.keys import SCHEMES
from tests.upgrade.program.world import verify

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
    key = world.kept.keys["ecdsa"]
    for order, first in (("ab", "new"), ("ba", "old")):
        with world.check(f"they agree on a form of the multiplication ({first} one first)"):
            room = world[order[0]].create_room(2).room_uuid
            calls = {
                name: Vertex.sign("ecdsa", ToSign(key.at(name).key_id, b"mixed", room, hash_algo="sha256"))
                for name in order
            }
            same(set(_ends(world, calls).values()), {"no error"})
    with world.check("they sign a batch together"):
        _sign_batch(world, 2)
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


def corrected_only(world):
    with world.check("the two new vertices sign the largest batch, while one refuses the old multiplication"):
        _sign_batch(world, 200)


def old_vertex_is_corrected(world):
    with world.check("it still signs with the old vertex"):
        world.sign(world.kept.keys["ecdsa"], "bc")


def old_vertex_is_refused(world):
    with world.check("it refuses the old vertex, and both name the cause"):
        failures = world.refusals(world.kept.keys["ecdsa"], "bc")
        same([bool(re.search("old[ _]multiplication", str(failures[name]))) for name in "bc"], [True, True])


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


def _sign_batch(world, count):
    key, messages = world.kept.keys["ecdsa"], [bytes((number,)) for number in range(count)]
    for message, signature in zip(messages, world.quorum.batch_sign(key, messages, by=["a", "b"]), strict=True):
        verify("ecdsa", key.public_key, message, signature)


def _assert_all_name_the_cause(world, calls):
    ends = _ends(world, calls)
    assert all(map(CAUSE.search, ends.values())), ends


def _ends(world, calls):
    """Start the calls in their order, wait for their ends, and return each error."""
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
    return ends
