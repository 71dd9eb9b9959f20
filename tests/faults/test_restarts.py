"""Tests that the client fails no call, and that moves complete, while a process or a server of a vertex is away.

To run one outage of 20 s: `pytest "tests/faults/test_restarts.py::test_long_outage[redis_full]"`.
"""

import secrets
import time
from collections import Counter
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import dataclass
from functools import partial

import pytest
from vertex_client import ToSign, Vertex

from cluster import peers
from cluster.steady import steadily
from tests.faults.restarts import OUTAGES, Network
from tests.vertices.outside import in_parallel, until
from tests.vertices.python_client import verify

pytestmark = pytest.mark.long
SHORT = ("web", "worker", "redis_lost", "postgres", "relay")
MOST_LINES = 5  # of one warning or error, for one request or session in one process
EARLY = ("waiting", "moving")  # a key's stages before its new shares are stored


@dataclass(frozen=True)
class Owner:
    """A user at each vertex, with clients that have the default options."""

    network: Network
    clients: dict[str, Vertex]

    def new_key(self, scheme: str, names: str) -> str:
        """Generate a key with the threshold 2 that signs anything for its holders. Return its public key."""
        vertices = [vertex for vertex in self.network.vertices if vertex.name in names]
        shares = peers.make_key(vertices, scheme, api_keys=[self.clients[name].access.api_key for name in names])
        for share in shares:
            peers.allow(share, list(names), {}, sign_anything=True)
        for share in shares:
            peers.wait_for_names(share)
        return shares[0].public_key

    def sign(self, at: str, scheme: str, public_key: str) -> None:
        message = secrets.token_bytes(32)
        request = ToSign(public_key, message, hash_algo="sha256" if scheme == "ecdsa" else None)
        verify(scheme, public_key, message, self.clients[at].sign(scheme, request))


class Move:
    """The move of a new key from a and b to a and c."""

    def __init__(self, owner: Owner) -> None:
        self._owner, self._a = owner, owner.clients["a"]
        self._key = owner.new_key("ed25519", "ab")
        asked = self._a.change_quorum("ed25519", self._key, ["a", "c"], 2)
        self._operation_id, self._id = asked.operation_id, asked.move_id

    def approve(self, names: str) -> None:
        for vertex in self._owner.network.vertices:
            if vertex.name in names:
                terms = {"callers_sign_anything": True} if vertex.name == "c" else {}
                approve = partial(peers.approve_plan, vertex, self._id, **terms)
                peers.wait_until(approve, f"the decision at {vertex.name}")

    def wait_until_past(self, *stages: str) -> None:
        peers.wait_until(lambda: self._a.move(self._id).keys[0].stage not in stages, f"a stage after {stages}")

    def check(self) -> None:
        """Wait until the move is done and the old shares are erased, and sign with the new quorum."""
        self._a.wait_for_operation(self._operation_id, timeout=120)
        until(lambda: self._owner.clients["b"].key(self._key).state, "erased")
        self._owner.sign("a", "ed25519", self._key)


@pytest.fixture(scope="module")
def owner(tmp_path_factory) -> Iterator[Owner]:
    with ExitStack() as stack:
        network = Network(stack, tmp_path_factory.mktemp("restarts"))
        clients = {each.name: stack.enter_context(Vertex(each.url, peers.new_user(each))) for each in network.vertices}
        yield Owner(network, clients)


@pytest.fixture(scope="module")
def signers(owner):
    """Functions that sign with 2-of-3 keys: two through the vertex that fails, and one through its peer."""
    ecdsa, ed25519 = (owner.new_key(scheme, "abc") for scheme in ("ecdsa", "ed25519"))
    calls = [("a", "ecdsa", ecdsa), ("a", "ed25519", ed25519), ("b", "ed25519", ed25519)]
    return [partial(owner.sign, *call) for call in calls]


def is_about_an_answer(line):
    """Return whether a log's line reports an HTTP answer. Each retry of the client gets such lines."""
    return line["event"] == "request_finished" or line["logger"] == "django.request"


def outlast(owner, signers, name, seconds, stages):
    """Cause an outage while the signers sign. For each of `stages`, a move has just left these when it begins."""
    network, (restarted, outage) = owner.network, OUTAGES[name]
    until(lambda: all(vertex.ready for vertex in network.vertices), True)
    moves, pids = [Move(owner) for _ in stages], network.pids
    for move in moves:
        move.approve("ab")
    with network.logged() as logs:
        with ExitStack() as stack:
            callers = [stack.enter_context(steadily(sign, pause=0.2)) for sign in signers]
            for move, left in zip(moves, stages, strict=True):
                move.approve("c")
                move.wait_until_past(*left)
            with outage(network):
                time.sleep(seconds)
            until(lambda: network.a.ready, True)
            in_parallel(*(calls.wait_for_next for calls in callers))
        assert [calls.errors for calls in callers] == [[]] * len(callers)
        for move in moves:
            move.check()
    assert network.pids.keys() == pids.keys()
    assert {name for name, pid in network.pids.items() if pid != pids[name]} == {restarted} - {None}
    lines = [(process, line) for process, lines in logs.items() for line in lines]
    assert [(process, line) for process, line in lines if "Traceback" in str(line)] == []
    faults = Counter(
        (process, line["event"], line.get("request_id"), line.get("session"), *line.get("request_ids", ()))
        for process, line in lines
        if line.get("level", "info") != "info" and not is_about_an_answer(line)
    )
    assert {fault: count for fault, count in faults.items() if count > MOST_LINES} == {}


@pytest.mark.parametrize("name", SHORT)
def test_restart(owner, signers, name):
    outlast(owner, signers, name, 1, [["waiting"]])


@pytest.mark.parametrize("name", OUTAGES)
def test_long_outage(owner, signers, name):
    outlast(owner, signers, name, 20, [EARLY, ["waiting"], []])
