"""Ceilings for the work of a signature and of a moved key, at all vertices together."""

import re
from collections import Counter
from functools import partial
from typing import NamedTuple

import pytest

from cluster.caller import new_room
from cluster.transfers import ETHER, transfer
from reshare.engine.unsigned_receipts import _stored_receipts_of
from tests.outside_calls.calls import Move, ok

pytestmark = [pytest.mark.long, pytest.mark.django_db, pytest.mark.usefixtures("heartbeats")]


class Work(NamedTuple):
    """`statements` include BEGIN and COMMIT. `round_trips` go to PostgreSQL, and `exchanges` to the relay."""

    statements: int
    round_trips: int
    flushed_commits: int
    exchanges: int


# Each key is 2-of-3. The signatures are ECDSA payments under two rules with limits. The moved key is Ed25519.
WORK = {
    "through one vertex": Work(93, 51, 8, 10),
    "in a room": Work(84, 48, 8, 8),
    "moved key": Work(956, 657, 162, 39),
}
_WRITES = re.compile(r"\b(INSERT|UPDATE|DELETE|SHARE|audit_append)\b")
_UNFLUSHED = "'synchronous_commit', 'off'"  # a signature's claim
# The steps of a plan serve all its keys, and their number depends on how long operators take.
_FOR_EACH_KEY = ("keys/sessions/", "keys/shares/", "keys/receipts/", "reshare/protocol/", "reshare/engine/")


def work_of(calls, counts=lambda call: True):
    """Count outside calls. A commit is flushed if its transaction has a statement that can write or lock a row.

    A transaction counts whole if one of its calls `counts`, because a statement can be sent with the next function's.
    """
    found, is_wanted = Counter(), False
    counted, is_open, has_written = Counter(), False, False
    for call in calls:
        server, _, text = call.text.partition(" ")
        found.update(exchanges=server == "relay", round_trips=server == "SQL")
        for statement in text.split("; ") if server == "SQL" else ():
            found["statements"] += 1
            has_written |= bool(_WRITES.search(statement)) and _UNFLUSHED not in statement
            is_open = statement == "BEGIN" or (is_open and statement not in ("COMMIT", "ROLLBACK"))
            if not is_open:
                found["flushed_commits"] += has_written and statement != "ROLLBACK"
                has_written = False
        is_wanted |= counts(call)
        if not is_open:
            counted += found if is_wanted else Counter()
            found, is_wanted = Counter(), False
    return Work(*(counted[name] for name in Work._fields))


def check_ceilings(work, name):
    assert all(0 < count <= ceiling for count, ceiling in zip(work, WORK[name], strict=True)), (work, WORK[name])


def sign(world, users, callers, nonce):
    message = transfer(ETHER, chain_id=1, nonce=nonce).encode().hex()
    body = {"key_id": users.public_keys["ecdsa"], "msg": message, "hash_algo": "keccak256"}
    body |= new_room(2) if len(callers) > 1 else {}
    calls = [partial(world.vertices[name].call, users.tokens[name], "POST /ecdsa/sign", body) for name in callers]
    for answer in world.scheduler.join(*map(world.scheduler.start, calls)):
        assert ok(answer)["der"]
    world.scheduler.wait(0.2)


@pytest.mark.parametrize(("way", "callers"), [("through one vertex", "a"), ("in a room", "ab")])
def test_lone_signature_takes_at_most_the_listed_work(installed, way, callers):
    world, users = installed
    with world.running("abc"):
        sign(world, users, callers, nonce=0)  # fills the caches, and records contacts
        world.seams.record(None)
        sign(world, users, callers, nonce=1)
        check_ceilings(work_of(world.seams.calls), way)


def test_moved_key_takes_at_most_the_listed_work(installed):
    world, users = installed
    _stored_receipts_of.cache_clear()  # an earlier test may have moved a share with the same id
    with world.running(Move.names):
        calls = Move(world, users, "ed25519").run()
    work = work_of(calls, lambda call: call.process == "worker" and call.function.startswith(_FOR_EACH_KEY))
    check_ceilings(work, "moved key")
