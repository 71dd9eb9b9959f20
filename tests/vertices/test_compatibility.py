"""Tests that programs written for Sodot's MPC Vertex work with this product. The tests make the same calls as Sodot's
public clients. Such programs send the raw token, use `GET` to create things, and may send a `Content-Type` without a
body.

docs/reference/compatibility.md lists the differences that such programs notice.
"""

from __future__ import annotations

import hashlib
from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any
from urllib.parse import urlsplit

import pytest
from coincurve import PublicKey, PublicKeyXOnly
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey

from cluster.cluster import Cluster
from tests.vertices.contract import SCHEMES
from tests.vertices.outside import Answer, Caller, Party, new_user, parallel_map, until
from tests.vertices.policies import create_policy, route

JSON = {"content_type": "application/json"}
NO_ROOM = "3b7c2a52-0d5c-4b5e-9a3c-6c8f5d1c2e11"
PATH = [44, 60, 0, 0, 0]
MESSAGE = hashlib.sha256(b"a transaction").hexdigest()


@dataclass(frozen=True)
class Client:
    """The data that a program for Sodot's API stores about one party: its vertex, the scheme, and the key's ids."""

    vertex: Caller
    scheme: str
    key_id: str
    keygen_id: str

    def post(self, what: str, body: dict[str, Any]) -> Any:
        return self.vertex.ok(f"POST /{self.scheme}/{what}?vertex=1", body)


def created(vertex: Caller, scheme: str) -> Client:
    made = vertex.ok(f"GET /{scheme}/create?vertex=1", b"", **JSON)
    assert set(made) == {"key_id", "keygen_id"}
    return Client(vertex, scheme, **made)


def create_room(client: Client, size: int) -> str:
    made = client.vertex.ok("POST /create-room?vertex=1", {"room_size": size})
    assert set(made) == {"room_uuid"}
    return str(made["room_uuid"])


def clients_at(cluster: Cluster, names: str, scheme: str) -> list[Client]:
    vertices = [cluster.vertex(name) for name in names]
    return [created(new_user(vertex.url, vertex.admin_token)[0], scheme) for vertex in vertices]


def keygen(clients: list[Client], threshold: int, **more: Any) -> None:
    """Generate a key. Each party sends only the ids of the other parties, as Sodot's clients do."""
    name = create_room(clients[0], len(clients))
    bodies = [
        {
            "room_uuid": name,
            "key_id": client.key_id,
            "num_parties": len(clients),
            "threshold": threshold,
            "others_keygen_ids": [other.keygen_id for other in clients if other is not client],
            **more,
        }
        for client in clients
    ]
    calls = list(zip(clients, bodies, strict=True))
    assert parallel_map(calls, lambda call: call[0].post("keygen", call[1])) == [{}] * len(clients)


def sign_body(client: Client, room_uuid: str) -> dict[str, Any]:
    hashed = {"hash_algo": "none"} if client.scheme == "ecdsa" else {}
    return {"room_uuid": room_uuid, "key_id": client.key_id, "msg": MESSAGE, **hashed}


def sign(clients: list[Client], msg: str = MESSAGE, **more: Any) -> Any:
    """Sign with any number of parties from `t` to `n`, in a room for this number of parties."""
    name = create_room(clients[0], len(clients))
    fields = {"msg": msg, "derivation_path": PATH, **more}
    answers = parallel_map(clients, lambda client: client.post("sign", sign_body(client, name) | fields))
    assert all(answer == answers[0] for answer in answers)
    return answers[0]


def public_key(client: Client) -> str:
    """Return the derived public key for the path `PATH`."""
    what = "derive-tweak-pubkey" if client.scheme == "bip340" else "derive-pubkey"
    answer = client.post(what, {"key_id": client.key_id, "derivation_path": PATH})
    assert set(answer) == ({"compressed", "uncompressed"} if client.scheme == "ecdsa" else {"pubkey"})
    return str(answer["pubkey"] if "pubkey" in answer else answer["compressed"])


def verify(scheme: str, public: str, signature: Any, digest: bytes = bytes.fromhex(MESSAGE)) -> None:
    """Verify a signature with libraries that are not part of the product. Raise an error if the signature is not
    valid.
    """
    key = bytes.fromhex(public)
    if scheme == "ecdsa":
        assert set(signature) == {"r", "s", "v", "der"}
        assert type(signature["v"]) is int
        compact = bytes.fromhex(signature["r"] + signature["s"]) + bytes([signature["v"]])
        assert PublicKey.from_signature_and_message(compact, digest, hasher=None).format() == key
        assert PublicKey(key).verify(bytes.fromhex(signature["der"]), digest, hasher=None), "s is low"
        return
    assert set(signature) == {"signature"}
    raw = bytes.fromhex(signature["signature"])
    if scheme == "ed25519":
        Ed25519PublicKey.from_public_bytes(key).verify(raw, digest)
    else:
        assert PublicKeyXOnly(key).verify(raw, digest)


def deleted(client: Client) -> tuple[int, str]:
    """Delete a share with the call that Sodot's clients make. Return the status and error type of the answer."""
    answer = client.vertex.call(f"DELETE /{client.scheme}/delete-key-share/{client.key_id}", b"", **JSON)
    if answer.status == 200:
        assert answer.body == {}
        return 200, ""
    return answer.error


def until_deleted(clients: list[Client]) -> None:
    for client in clients:
        until(lambda client=client: deleted(client), (200, ""))
        assert deleted(client) == (200, ""), "a repeated call must give the same answer"


def until_active(clients: list[Client]) -> None:
    """Wait until enough old shares are deleted and the new shares can sign."""
    for client in clients:
        until(lambda client=client: asked_to_wait(client), False)


def asked_to_wait(client: Client) -> bool:
    answer = client.vertex.call(f"POST /{client.scheme}/sign", sign_body(client, NO_ROOM))
    assert answer.error in {(400, "reshare_not_complete"), (400, "bad_request_params")}
    return answer.error == (400, "reshare_not_complete")


def refresh(clients: list[Client]) -> list[Client]:
    name = create_room(clients[0], len(clients))
    answers = parallel_map(clients, lambda client: client.post("refresh", {"key_id": client.key_id, "room_uuid": name}))
    assert all(
        set(each) == {"key_id", "rid", "reshare_state", "old_shares_erased", "old_shares_lost", "awaited"}
        for each in answers
    )
    return renewed(clients, [{"key_id": each["key_id"]} for each in answers])


def renewed(clients: list[Client], answers: list[Any]) -> list[Client]:
    """Return the clients with the new key ids from these answers."""
    assert all(set(answer) == {"key_id"} for answer in answers)
    return [replace(client, **answer) for client, answer in zip(clients, answers, strict=True)]


def reshare(staying: list[Client], joining: list[Client], leaving: list[Client], threshold: int) -> list[Client]:
    """Reshare the key and return the clients with their new shares."""
    roles = {"existing-party": staying, "new-party": joining, "departing-party": leaving}
    calls = [(client, role) for role, clients in roles.items() for client in clients]
    ids = [client.vertex.ok(f"GET /{client.scheme}/export-id/{client.key_id}")["export_id"] for client in staying]
    body = {"new_threshold": threshold, "room_uuid": create_room(staying[0], len(calls))}
    body["keygen_ids"] = [*ids, *(client.keygen_id for client in joining)]
    answers = parallel_map(calls, lambda call: call[0].post(f"reshare/{call[1]}", {"key_id": call[0].key_id, **body}))
    return renewed([*staying, *joining], answers[: len(staying) + len(joining)])


def rounds(client: Client) -> list[tuple[str, int]]:
    """Return the state and the number of confirmed deletions of each reshare in which this share took part."""
    lines = client.vertex.ok("GET /reshares")["results"]
    ids = [line["reshare_id"] for line in lines if line["old_key_id"] == client.key_id]
    found = [client.vertex.ok(f"GET /reshares/{name}") for name in ids]
    return [(each["state"], each["confirmed"]) for each in found]


def admin_of(cluster: Cluster, client: Client) -> Caller:
    [vertex] = [each for each in cluster.vertices if each.url == client.vertex.url]
    return Caller(vertex.url, vertex.admin_token)


def operators_approve(cluster: Cluster, old: list[Client], new: list[Client], threshold: int) -> None:
    """Approve a new quorum in advance. The operators list its parties in another order than the clients."""
    quorum = {"keygen_ids": [client.keygen_id for client in reversed(new)], "new_threshold": threshold}
    for client in old:
        assert admin_of(cluster, client).ok(f"POST /keys/{client.key_id}/approve-reshare", quorum)["state"] == "taken"


def operator_confirms(cluster: Cluster, client: Client) -> None:
    admin = admin_of(cluster, client)
    lines = client.vertex.ok("GET /reshares")["results"]
    [row] = [line["reshare_id"] for line in lines if line["old_key_id"] == client.key_id]
    until(lambda: admin.call(f"POST /reshares/{row}/confirm-deletion", {}).status, 200)


def test_wallets_work_from_key_generation_to_a_new_quorum(cluster: Cluster) -> None:
    """Run the test for all schemes in parallel, because most of the time is spent waiting."""
    parallel_map(SCHEMES, lambda scheme: whole_life(cluster, scheme, leaving=scheme != "ecdsa"))


def whole_life(cluster: Cluster, scheme: str, *, leaving: bool) -> None:
    """Generate a 2-of-3 key, refresh it, and reshare it to 3-of-4: A and B remain, C leaves, D and E join. Sign after
    each step.
    """
    first = clients_at(cluster, "abc", scheme)
    keygen(first, 2, relay_address=urlsplit(cluster.relay.url).netloc)
    public = public_key(first[0])
    assert {public_key(client) for client in first} == {public}
    for signers in (first, first[:2], first[1:]):
        verify(scheme, public, sign(signers, extra_data=""))

    second = refresh(first)
    assert not {client.key_id for client in second} & {client.key_id for client in first}
    until_active(second)
    verify(scheme, public, sign(second[1:]))
    until_deleted(first)
    # All three parties have erased their old shares, and no operator had to confirm this.
    until(lambda: [rounds(client) for client in first], [[("clean", 3)]] * 3)

    joining, departing = clients_at(cluster, "de", scheme), second[2:] if leaving else []
    operators_approve(cluster, [*second[:2], *departing], [*second[:2], *joining], 3)
    third = reshare(second[:2], joining, departing, 3)
    verify(scheme, public, sign(second[:2]))
    assert third[0].vertex.refused(f"POST /{scheme}/sign", sign_body(third[0], NO_ROOM)) == "reshare_not_complete"
    for client in second[:2]:
        assert deleted(client) == (400, "deletion_not_ready")
        operator_confirms(cluster, client)
    until_deleted(second[:2])
    until_active(third)
    verify(scheme, public, sign(third[1:]))
    assert {public_key(client) for client in third} == {public}
    last = third[3]
    delete = f"DELETE /{scheme}/delete-key-share/{last.key_id}"
    waiting = last.vertex.call(delete, b"", **JSON).body["decision_id"]
    admin_of(cluster, last).ok(f"POST /decisions/{waiting}/approve", {})
    assert deleted(last) == (200, ""), "an active share is deleted at once if operators approve"


def test_client_reshares_without_any_operator_under_a_policy_that_allows_it(cluster: Cluster) -> None:
    old, joining = clients_at(cluster, "ab", "ed25519"), clients_at(cluster, "c", "ed25519")
    keygen(old, 2)
    public = public_key(old[0])
    for client in old:
        admin = admin_of(cluster, client)
        policy_id = create_policy(admin, allows=["reshare"], confirms_deletion=True)
        admin.ok(route("attach-policy-to-key"), {"key_id": client.key_id, "policy_id": policy_id})
    new = reshare(old[:1], joining, old[1:], 2)
    until_deleted(old)
    until_active(new)
    verify("ed25519", public, sign(new))
    assert [client.vertex.ok("GET /decisions?kind=reshare")["results"] for client in old] == [[], []]


def test_reshare_without_an_approval_ends_everywhere_and_succeeds_later_with_the_same_ids(cluster: Cluster) -> None:
    """Only A's operator has approved. The joiner C waits in the room when B is refused, and A comes afterwards."""
    a, b, c = clients_at(cluster, "abc", "ed25519")
    keygen([a, b], 2)
    operators_approve(cluster, [a], [a, b, c], 2)
    body = {"keygen_ids": [each.keygen_id for each in (a, b, c)], "new_threshold": 2, "room_uuid": create_room(a, 3)}

    def request(client: Client, role: str, **headers: str) -> Answer:
        return client.vertex.call(f"POST /ed25519/reshare/{role}", body | {"key_id": client.key_id}, **headers)

    joining = f"GET {request(c, 'new-party', prefer='respond-async').headers['Location']}"
    refused = request(b, "existing-party")
    assert refused.error == (400, "policy_validation_failed")
    assert (refused.body["err_code"], "in a new room" in refused.body["err_msg"]) == ("approval_required", True)
    late = request(a, "existing-party").body
    until(lambda: c.vertex.ok(joining)["state"], "failed")
    for error in (late, c.vertex.ok(joining)["error"]):
        assert error["err_type"] == "executor_result"
        assert f"waiting for its operators to approve this reshare: {b.keygen_id}" in error["err_msg"]

    admin_of(cluster, b).ok(f"POST /decisions/{refused.body['decision_id']}/approve", {})
    new = reshare([a, b], [c], [], 2)
    assert {public_key(client) for client in new} == {public_key(a)}
    assert [each["state"] for each in a.vertex.ok("GET /decisions?kind=reshare")["results"]] == ["used"]


ABC = b"abc"
HASHES = {
    "sha256": hashlib.sha256(ABC).digest(),
    "sha256d": hashlib.sha256(hashlib.sha256(ABC).digest()).digest(),
    # A published test vector of the original Keccak-256, which hashlib does not have.
    "keccak256": bytes.fromhex("4e03657aea45a94fc7d47ba826c8d667c0d1e6e33a64a036ec44f58fa12d6c45"),
}


@pytest.fixture
def wallet(key_of: Callable[[str], list[Party]]) -> Callable[[str], list[Client]]:
    """A function that returns the clients of a key of the given scheme. All tests of a run share this key."""
    return lambda scheme: [Client(party.user, scheme, party.key_id, party.keygen_id) for party in key_of(scheme)]


@pytest.mark.parametrize("spelt", ["SHA256", "Sha256d", "KECCAK256"])
def test_names_of_hash_algorithms_are_accepted_in_any_case(wallet: Callable[[str], list[Client]], spelt: str) -> None:
    clients = wallet("ecdsa")[:2]
    signature = sign(clients, ABC.hex(), hash_algo=spelt)
    verify("ecdsa", public_key(clients[0]), signature, HASHES[spelt.lower()])


@pytest.mark.parametrize("scheme", SCHEMES)
def test_messages_with_the_prefix_0x_are_accepted(wallet: Callable[[str], list[Client]], scheme: str) -> None:
    clients = wallet(scheme)[:2]
    verify(scheme, public_key(clients[0]), sign(clients, "0x" + MESSAGE.upper(), extra_data="0x00"))


def test_signers_may_write_the_same_message_differently(wallet: Callable[[str], list[Client]]) -> None:
    clients = wallet("ecdsa")[:2]
    name = create_room(clients[0], 2)
    spelt = [("0x" + MESSAGE, "NONE", PATH), (MESSAGE.upper(), "none", [str(step) for step in PATH])]
    calls = list(zip(clients, spelt, strict=True))
    first, second = parallel_map(
        calls,
        lambda call: call[0].post(
            "sign",
            {"room_uuid": name, "key_id": call[0].key_id}
            | dict(zip(("msg", "hash_algo", "derivation_path"), call[1], strict=True)),
        ),
    )
    assert first == second
    verify("ecdsa", public_key(clients[0]), first)


def test_keys_are_listed_with_sodots_key_types(cluster: Cluster, wallet: Callable[[str], list[Client]]) -> None:
    admin = Caller(cluster.vertices[0].url, cluster.vertices[0].admin_token)
    keys = [
        line for lines in admin.ok("GET /admin/list-all-system-keys", **JSON)["keys_by_user"].values() for line in lines
    ]
    types = {line["key_id"]: line["key_type"] for line in keys}
    named = {"ecdsa": "Ecdsa", "ed25519": "Ed25519", "bip340": "BIP340"}
    for scheme, key_type in named.items():
        assert types[wallet(scheme)[0].key_id] == key_type
