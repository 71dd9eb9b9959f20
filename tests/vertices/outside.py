"""A client that uses only the REST API and no code of the product, over persistent HTTP connections."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, replace
from typing import Any, TypeVar

import httpx

from tests.vertices.contract import SEEN, Seen

T = TypeVar("T")
# Time limit of a call in seconds. It is longer than VERTEX_SYNC_TIMEOUT, so that the vertex answers before the client
# gives up.
TIMEOUT = 90.0
PATIENCE = 90.0  # seconds after which a wait for a condition counts as hung


@dataclass(frozen=True)
class Answer:
    """Status, body and headers of an HTTP answer. `body` is parsed if it is JSON, otherwise it is text."""

    status: int
    body: Any
    headers: httpx.Headers

    @property
    def error(self) -> tuple[int, str]:
        """The status and `err_type` of an error answer. Reading this fails if the answer does not have the documented
        form of errors. Transit's routes add `errors`.
        """
        assert set(self.body) - {"decision_id", "digests", "errors", "err_code", "retry_key"} == {
            "err_msg",
            "err_type",
        }, self.body
        return self.status, self.body["err_type"]


class Caller:
    """A client of one vertex that sends one token with every call."""

    def __init__(self, url: str, token: str | None) -> None:
        self.url, self.token = url, token
        self._client = httpx.Client(base_url=url, timeout=TIMEOUT, headers={"Authorization": token} if token else {})

    def call(self, route: str, body: Any = None, **headers: str) -> Answer:
        """Call a route, for example `call("POST /path", body)`. Keyword arguments become headers, with `-` for `_`."""
        method, _, path = route.partition(" ")
        sent = {name.replace("_", "-"): value for name, value in headers.items()}
        content = {"content": body} if isinstance(body, bytes) else {"json": body}
        response = self._client.request(method, path, headers=sent, **content)
        json = "json" in response.headers.get("Content-Type", "")
        answer = Answer(response.status_code, response.json() if json else response.text, response.headers)
        failed = answer.body.get("err_type", "") if json and answer.status >= 400 else ""
        SEEN.add(Seen(method, path.partition("?")[0], answer.status, failed))
        return answer

    def ok(self, route: str, body: Any = None, **headers: str) -> Any:
        """Make a call that must succeed, and return the body of the answer."""
        answer = self.call(route, body, **headers)
        assert answer.status == 200, (route, answer.status, answer.body)
        return answer.body

    def refused(self, route: str, body: Any = None, **headers: str) -> str:
        """Make a call that must be refused with status 400, and return the error type."""
        status, err_type = self.call(route, body, **headers).error
        assert status == 400, (route, status)
        return err_type


@dataclass(frozen=True)
class Party:
    """One party of a key, with clients for its user and for its vertex's admin."""

    admin: Caller
    user: Caller
    user_id: str
    key_id: str
    keygen_id: str
    scheme: str = "ecdsa"

    @property
    def key(self) -> Any:
        """The vertex's current description of the party's key."""
        return self.user.ok(f"GET /keys/{self.key_id}")


def call_with_approval(party: Party, route: str, body: Any = None) -> Any:
    """Make a call that one operator must approve first: send it, approve it with the admin token, and send it again."""
    decision_id = party.user.call(route, body).body["decision_id"]
    assert party.admin.ok(f"POST /decisions/{decision_id}/approve", {})["state"] == "taken"
    return party.user.ok(route, body)


def new_user(url: str, admin_token: str) -> tuple[Caller, str]:
    made = Caller(url, admin_token).ok("GET /admin/create-user")
    return Caller(url, made["api_key"]), made["user_id"]


def new_party(url: str, admin_token: str, scheme: str = "ecdsa") -> Party:
    """Create a user at a vertex, and a key that belongs to this user. Return both as a party."""
    user, user_id = new_user(url, admin_token)
    key = user.ok(f"GET /{scheme}/create")
    return Party(Caller(url, admin_token), user, user_id, key["key_id"], key["keygen_id"], scheme)


def in_parallel(*calls: Any) -> list[Any]:
    """Run calls in parallel and return their results in order. Use this for calls of different parties that wait for
    each other.
    """
    with ThreadPoolExecutor(len(calls)) as pool:
        return [future.result() for future in [pool.submit(call) for call in calls]]


def parallel_map(parties: Iterable[T], call: Callable[[T], Any]) -> list[Any]:
    """Run the same call for each party in parallel, and return the results in order."""
    return in_parallel(*(lambda party=party: call(party) for party in parties))


def until(look: Callable[[], Any], wanted: Any, seconds: float = PATIENCE, *, pause: float = 0.1) -> None:
    """Call `look` until it returns the wanted value. After the time limit, fail with the last value that it
    returned.
    """
    deadline = time.monotonic() + seconds
    while (found := look()) != wanted and time.monotonic() < deadline:
        time.sleep(pause)
    assert found == wanted, found


def room(party: Party, size: int) -> str:
    made: str = party.user.ok("POST /create-room", {"room_size": size})["room_uuid"]
    return made


def keygen_body(party: Party, parties: list[Party], threshold: int, room_uuid: str) -> dict[str, Any]:
    return {
        "key_id": party.key_id,
        "num_parties": len(parties),
        "threshold": threshold,
        "others_keygen_ids": [each.keygen_id for each in parties if each is not party],
        "room_uuid": room_uuid,
    }


def keygen(parties: list[Party], threshold: int) -> str:
    """Generate a key with these parties over REST. Check that all vertices return the same public key, and return
    it.
    """
    name = room(parties[0], len(parties))
    call = f"POST /{parties[0].scheme}/keygen"
    parallel_map(parties, lambda party: party.user.ok(call, keygen_body(party, parties, threshold, name)))
    public_keys = {party.key["public_key"] for party in parties}
    assert len(public_keys) == 1
    public: str = public_keys.pop()
    return public


def sign_body(party: Party, room_uuid: str, **fields: Any) -> dict[str, Any]:
    hashed = {"hash_algo": "sha256"} if party.scheme == "ecdsa" else {}
    return {"key_id": party.key_id, "msg": "616263", "room_uuid": room_uuid, **hashed, **fields}


def sign(parties: list[Party], **fields: Any) -> dict[str, Any]:
    """Sign with these parties over REST. Check that all vertices return the same signature, and return it."""
    name = room(parties[0], len(parties))
    call = f"POST /{parties[0].scheme}/sign"
    answers = parallel_map(parties, lambda party: party.user.ok(call, sign_body(party, name, **fields)))
    assert all(answer == answers[0] for answer in answers)
    signature: dict[str, Any] = answers[0]
    return signature


def reshare_body(party: Party, new: list[Party], threshold: int, room_uuid: str) -> dict[str, Any]:
    return {
        "key_id": party.key_id,
        "keygen_ids": [each.keygen_id for each in new],
        "new_threshold": threshold,
        "room_uuid": room_uuid,
    }


def renewed(parties: list[Party], key_ids: list[str]) -> list[Party]:
    """Return these parties with their new key ids."""
    return [replace(party, key_id=key_id) for party, key_id in zip(parties, key_ids, strict=True)]


def approve_reshare(old: Iterable[Party], new: Sequence[Party], threshold: int) -> None:
    """Approve a new quorum with the admin token of each old party. Releases without the route need no approval."""
    body = {"keygen_ids": [each.keygen_id for each in new], "new_threshold": threshold}
    for party in old:
        answer = party.admin.call(f"POST /keys/{party.key_id}/approve-reshare", body)
        assert answer.status == 404 or answer.body.get("state") == "taken", answer.body


def reshared(
    staying: list[Party],
    threshold: int,
    joining: Sequence[Party] = (),
    *,
    approve: Callable[[list[Party], list[Party], int], None] = approve_reshare,
    **more: Any,
) -> list[Party]:
    """Approve a quorum of these parties, and deal its shares. Return the parties with their new key ids."""
    quorum = [*staying, *joining]
    approve(staying, quorum, threshold)
    name = room(quorum[0], len(quorum))

    def reshare(party: Party) -> Any:
        role = "new-party" if party in joining else "existing-party"
        body = reshare_body(party, quorum, threshold, name) | more
        return party.user.ok(f"POST /{party.scheme}/reshare/{role}", body)["key_id"]

    return renewed(quorum, parallel_map(quorum, reshare))


def reshare_of(party: Party) -> dict[str, Any]:
    """Return the vertex's description of the party's reshare. The party must have exactly one reshare."""
    lines = party.user.ok("GET /reshares")["results"]
    [line] = [line for line in lines if line["old_key_id"] == party.key_id]
    found: dict[str, Any] = party.user.ok(f"GET /reshares/{line['reshare_id']}")
    return found


def key_state(party: Party, key_id: str) -> str:
    state: str = party.user.ok(f"GET /keys/{key_id}")["state"]
    return state


def vote(party: Party, word: str, *, new: Party | None = None) -> None:
    """Vote as the operator of the party's vertex, as soon as the vertex accepts a vote.

    `new`: the party with its new share. This is needed only if the old share has several reshares, to select one.
    """
    lines = party.user.ok("GET /reshares")["results"]
    [line] = [
        each for each in lines if each["old_key_id"] == party.key_id and (not new or each["key_id"] == new.key_id)
    ]
    deadline = time.monotonic() + PATIENCE
    while (answer := party.admin.call(f"POST /reshares/{line['reshare_id']}/{word}", {})).status != 200:
        assert answer.error[1] == "deletion_not_ready", answer.body
        assert time.monotonic() < deadline, answer.body
        time.sleep(0.1)


def states(parties: list[Party]) -> list[str]:
    return [reshare_of(party)["state"] for party in parties]


def refused(party: Party) -> str:
    body = {"key_id": party.key_id, "msg": "00", "hash_algo": "sha256", "room_uuid": room(party, 2)}
    error: str = party.user.call("POST /ecdsa/sign", body).error[1]
    return error
