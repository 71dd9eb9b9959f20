"""Fixtures of the fuzz test: a real vertex, and ids of keys, rooms, reshares and users that exist there."""

import time
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

import pytest

from cluster.cluster import UNLIMITED, Cluster
from cluster.embedded import Servers
from tests.servers import cluster_servers
from tests.vertices.outside import Caller, in_parallel

__all__ = ["cluster_servers"]
PATIENCE = 60.0  # time limit in seconds for an operation


@dataclass(frozen=True)
class Target:
    """The vertex under test, with its address and its tokens by role.

    `ids`: existing ids, by the name of the parameter or field that takes them.
    """

    url: str
    tokens: dict[str, str]
    ids: dict[str, list[Any]]


def result_of(caller: Caller, route: str, body: Any = None) -> Any:
    """Make a call and return its result. If the vertex answers before the result is ready, wait for the result."""
    begun = caller.call(route, body, prefer="respond-async")
    assert begun.status in (200, 202), begun.body
    if begun.status == 200:
        return begun.body
    end = time.monotonic() + PATIENCE
    while time.monotonic() < end:
        operation = caller.ok(f"GET {begun.headers['Location']}")
        if operation["state"] != "pending":
            assert operation["state"] == "done", operation
            return operation["result"]
        time.sleep(0.1)
    raise AssertionError(f"{route}: not done in {PATIENCE} s")


@pytest.fixture(scope="package")
def target(cluster_servers: Servers, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Target]:
    """A vertex with one user, who has an active key, a key whose reshare waits for votes, and two keys that are not
    generated yet.
    """
    settings = {"VERTEX_SYNC_TIMEOUT": "1", "VERTEX_ASYNC_TIMEOUT": "60"}
    settings |= {"VERTEX_RATE": UNLIMITED, "VERTEX_GUESS_RATE": UNLIMITED}  # a throttled request would test nothing
    with Cluster(1, tmp_path_factory.mktemp("fuzz"), servers=cluster_servers, settings=settings, say=print) as cluster:
        [vertex] = cluster.vertices
        admin = Caller(vertex.url, vertex.admin_token)
        made = admin.ok("GET /admin/create-user")
        user = Caller(vertex.url, made["api_key"])
        active, moving, pair = ([result_of(user, "GET /ecdsa/create") for _ in range(2)] for _ in range(3))

        def together(route: str, keys: list[Any], **fields: Any) -> None:
            room = user.ok("POST /create-room", {"room_size": len(keys)})["room_uuid"]
            ids = [key["keygen_id"] for key in keys]
            common = {"room_uuid": room, "keygen_ids": ids, **fields}
            in_parallel(*(lambda key=key: result_of(user, route, common | {"key_id": key["key_id"]}) for key in keys))

        together("POST /ecdsa/keygen", active, num_parties=2, threshold=2)
        together("POST /ecdsa/keygen", moving, num_parties=2, threshold=2)
        quorum = {"keygen_ids": [key["keygen_id"] for key in moving], "new_threshold": 2}
        for key in moving:
            admin.ok(f"POST /keys/{key['key_id']}/approve-reshare", quorum)
        together("POST /ecdsa/reshare/existing-party", moving, new_threshold=2)
        reshares = user.ok("GET /reshares")["results"]
        ids = [key["keygen_id"] for key in pair]
        yield Target(
            vertex.url,
            {"user": made["api_key"], "admin": vertex.admin_token},
            {
                "key_id": [key["key_id"] for key in (active[0], moving[0], pair[0])],
                "room_uuid": [user.ok("POST /create-room", {"room_size": 2})["room_uuid"] for _ in range(20)],
                "name": [name for reshare in reshares for name in (reshare["reshare_id"], reshare["rid"]) if name],
                "user_id": [made["user_id"]],
                "keygen_ids": [ids, [key["keygen_id"] for key in active]],
                "others_keygen_ids": [ids, [pair[1]["keygen_id"]]],
            },
        )
