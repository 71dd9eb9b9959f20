"""Tests of a running vertex that can't reach its relay, and of rate limits."""

import time
from collections.abc import Iterator
from contextlib import contextmanager

import httpx
import pytest

from cluster.cluster import Cluster
from cluster.vertex import Vertex
from tests.vertices.outside import Caller, new_user

pytestmark = pytest.mark.long


@contextmanager
def with_settings(vertex: Vertex, **settings: str) -> Iterator[None]:
    """Restart the vertex's web process with other settings. At the end of the `with` block, restart it with the
    previous settings.
    """
    own = vertex.settings
    try:
        vertex.settings = {**own, **settings}
        vertex.restart("web")
        wait_until_live(vertex)
        yield
    finally:
        vertex.settings = own
        vertex.restart("web")
        wait_until_live(vertex)


def wait_until_live(vertex: Vertex, seconds: float = 30) -> None:
    deadline = time.monotonic() + seconds
    while True:
        try:
            assert httpx.get(f"{vertex.url}/health/live").status_code == 200
            return
        except httpx.TransportError:
            assert time.monotonic() < deadline, "the web process does not answer"
            time.sleep(0.1)


@pytest.fixture(scope="module")
def limited(cluster: Cluster) -> Iterator[Vertex]:
    """The last vertex of the cluster, restarted with low rate limits and with the address of a relay that does not
    exist.
    """
    last = cluster.vertices[-1]
    with with_settings(last, VERTEX_RELAY_URL="http://127.0.0.1:1", VERTEX_RATE="5/hour", VERTEX_GUESS_RATE="3/hour"):
        yield last


def test_vertex_without_its_relay_is_not_ready_and_makes_no_rooms(limited: Vertex) -> None:
    probe = Caller(limited.url, None).call("GET /health/ready")
    assert probe.error == (503, "not_ready")
    assert int(probe.headers["Retry-After"]) >= 1
    assert "relay" in probe.body["err_msg"]
    user, _ = new_user(limited.url, limited.admin_token)
    assert user.refused("POST /create-room", {"room_size": 2}) == "room_creation_problem"


def test_caller_above_the_rate_limit_is_refused(limited: Vertex) -> None:
    often, seldom = (new_user(limited.url, limited.admin_token)[0] for _ in range(2))
    answers = [often.call("GET /keys") for _ in range(7)]
    assert [answer.status for answer in answers] == [200] * 5 + [429] * 2
    assert answers[-1].error == (429, "too_many_requests")
    assert 0 < int(answers[-1].headers["Retry-After"]) <= 3600 / 5
    assert seldom.call("GET /keys").status == 200, "each token has its own limit"
    guesses = [Caller(limited.url, f"guess-{number}").call("GET /keys").status for number in range(5)]
    assert guesses == [401] * 3 + [429] * 2
    assert seldom.call("GET /keys").status == 200, "wrong tokens must not block valid ones"
