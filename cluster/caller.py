"""A minimal REST client with persistent connections, so that its own cost doesn't distort the results."""

import http.client
import json
import time
from collections.abc import Callable, Sequence
from concurrent.futures import Executor
from dataclasses import dataclass
from functools import partial
from typing import Any
from urllib.parse import urlsplit
from uuid import uuid4

from cluster.vertex import Vertex

TIMEOUT = 90.0  # seconds; longer than a vertex takes to answer any call
UNUSED = 60.0  # seconds after which a connection is replaced, because a vertex closes it after 75


class Refused(RuntimeError):
    """An answer with an unexpected status."""

    def __init__(self, call: str, status: int, answer: Any) -> None:
        super().__init__(f"{call}: {status} {answer}")
        self.err_type = answer.get("err_type")


class Caller:
    """A connection to one vertex with one token. It can make one call at a time."""

    def __init__(self, url: str, token: str) -> None:
        self._url, self._token = url, token
        self._connection = http.client.HTTPConnection(urlsplit(url).netloc, timeout=TIMEOUT)
        self._headers = {"Authorization": token, "Content-Type": "application/json"}
        self._used_at = time.monotonic()

    def on_new_connection(self) -> "Caller":
        """Return a caller with the same token on a new connection."""
        return Caller(self._url, self._token)

    def close(self) -> None:
        """Close the connection. The next call opens a new one."""
        self._connection.close()

    def call(self, method: str, path: str, body: Any = None, *, expected: int = http.client.OK) -> Any:
        """Make a call and return the JSON or text of the answer. Raise Refused for another status than `expected`."""
        return self._send(method, path, body, self._headers, expected)

    def start(self, path: str, body: Any) -> str:
        """Post a call without waiting, and return the path of its operation. Raise Refused if it has ended at once."""
        answer = self._send("POST", path, body, self._headers | {"Prefer": "respond-async"}, http.client.ACCEPTED)
        return f"/operations/{answer['operation_id']}"

    def _request(self, method: str, path: str, body: bytes | None, headers: dict[str, str]) -> http.client.HTTPResponse:
        if time.monotonic() - self._used_at > UNUSED:
            self.close()
        self._used_at = time.monotonic()
        self._connection.request(method, path, body, headers)
        return self._connection.getresponse()

    def _send(self, method: str, path: str, body: Any, headers: dict[str, str], expected: int) -> Any:
        content = None if body is None else json.dumps(body).encode()
        response = self._request(method, path, content, headers)
        is_text = response.status == expected and response.getheader("Content-Type") == "text/plain"
        answer = response.read().decode() if is_text else json.loads(response.read())
        if response.status != expected:
            raise Refused(f"{method} {path}", response.status, answer)
        return answer

    def get(self, path: str) -> Any:
        return self.call("GET", path)

    def repeat(self, path: str, times: int) -> None:
        """Send `times` GET requests in a row, and ignore the answers. Raise Refused if a status is not 200."""
        for _ in range(times):
            response = self._request("GET", path, None, self._headers)
            answer = response.read()
            if response.status != http.client.OK:
                raise Refused(f"GET {path}", response.status, json.loads(answer))

    def post(self, path: str, body: Any) -> Any:
        return self.call("POST", path, body)


@dataclass(frozen=True)
class User:
    """The connections of an API user and of the admin to one vertex."""

    user: Caller
    admin: Caller

    @classmethod
    def at(cls, vertex: Vertex) -> "User":
        admin = Caller(vertex.url, vertex.admin_token)
        return cls(Caller(vertex.url, admin.get("/admin/create-user")["api_key"]), admin)

    def create(self, scheme: str = "ecdsa") -> "Party":
        made = self.user.get(f"/{scheme}/create")
        return Party(self, made["key_id"], made["keygen_id"])


@dataclass(frozen=True)
class Party:
    """One party's share of a key, with the user that owns it."""

    at: User
    key_id: str
    keygen_id: str

    def calls(self, path: str, body: dict[str, Any]) -> Callable[[], Any]:
        """Return a function that posts `body` with this share's id to `path`."""
        return partial(self.at.user.post, path, body | {"key_id": self.key_id})

    def is_in(self, state: str) -> bool:
        """Return whether the share is in this state now."""
        return bool(self.at.user.get(f"/keys/{self.key_id}")["state"] == state)


def new_room(size: int) -> dict[str, Any]:
    """Return the fields by which the calls of `size` parties meet. The first of these calls creates the room."""
    return {"room_uuid": str(uuid4()), "room_size": size}


def all_at_once(pool: Executor, calls: Sequence[Callable[[], Any]]) -> list[Any]:
    """Make calls in parallel, because each of them waits for the others. Return the answers in order."""
    return [each.result() for each in [pool.submit(call) for call in calls]]
