"""A test of the backend in docs/use/rooms.md, which two companies run while their key is refreshed."""

import json
import re
import secrets
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict
from functools import partial
from threading import Event
from typing import Any
from uuid import uuid4

import pytest
from vertex_client import Vertex, VertexError

from cluster.cluster import CHECKOUT
from tests.vertices.listener import Listener
from tests.vertices.outside import in_parallel, until
from tests.vertices.peers.plans import Users, users
from tests.vertices.peers.wallets import Wallet, confirm_deletions

pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

__all__ = ["users"]
REFRESHES = 20


class CountingVertex(Vertex):
    """A client that records the errors of its requests to sign."""

    errors: list[VertexError]

    def sign(self, *arguments: Any) -> Any:  # type: ignore[override]
        try:
            return self.send(Vertex.sign(*arguments))
        except VertexError as error:
            self.errors.append(error)
            raise


def sign_until(done: Event, key: Wallet, signers: list[CountingVertex]) -> int:
    """Let the signers run the manual's code for one message after another. Return the number of signatures."""
    [code] = re.findall(r"^```py\n(.*?)^```$", (CHECKOUT / "docs/use/rooms.md").read_text(), re.DOTALL | re.MULTILINE)
    manual: dict[str, Any] = {}
    exec(code, manual)
    signed = 0
    while not done.is_set():
        message, shared_id = secrets.token_bytes(16), uuid4()
        calls = (partial(manual["sign"], vertex, key.public_key, message, shared_id) for vertex in signers)
        first, second = in_parallel(*calls)
        assert first == second
        key.verify(key.body(msg=message.hex()), asdict(first))
        signed += 1
    return signed


def next_complete(listener: Listener) -> str:
    """Wait for the next webhook that reports `complete`, and return its new share."""
    while (data := json.loads(listener.next("/reshares", seconds=120).body)["data"])["state"] != "complete":
        pass
    return str(data["new_key_id"])


def test_room_signer_of_the_manual_signs_through_refreshes(users: Users, listener: Listener) -> None:
    key = users.make_key(scheme="ecdsa")
    confirm_deletions(key, "abc")
    users["a"].ok("POST /webhooks", {"url": f"http://{listener.host}/reshares", "events": ["reshare.state_changed"]})
    signers, done = [CountingVertex(users[name].url, users[name].token) for name in "ab"], Event()
    for vertex in signers:
        vertex.errors = []
    with ThreadPoolExecutor() as pool, signers[0], signers[1]:
        signing = pool.submit(sign_until, done, key, signers)
        try:
            for number in range(1, REFRESHES + 1):
                new_key_id = users["a"].ok("POST /ecdsa/refresh", {"key_id": key.public_key})["key_id"]
                assert next_complete(listener) == new_key_id
                assert users["a"].ok(f"GET /keys/{new_key_id}")["state"] == "active"
                until(lambda: users.states(key.public_key), {name: ["erased"] * number + ["active"] for name in "abc"})
                assert not signing.done(), signing.result()
        finally:
            done.set()
        assert signing.result() >= REFRESHES
    errors = [error for vertex in signers for error in vertex.errors]
    assert {(error.err_code, error.retry_key) for error in errors} == {("shares_changing", "new")}
    assert len(signers[0].errors) == len(signers[1].errors)
