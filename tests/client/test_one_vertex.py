"""Tests of the library's signatures through one vertex: requests, errors that name peers, and waits for approvals."""

import asyncio
from typing import Any
from uuid import UUID

import httpx
import pytest
from vertex_client import AsyncVertex, Progress, StillPending, ToSign, Unreachable, Vertex, VertexError
from vertex_client.answers import KeyShare, PeerOutcome, Policy, Problem, Reshare, SchnorrSignature
from vertex_client.decoding import read

from tests.client.vertices import Memory, accepted, key_share, ok, operation, party, refusal, reshare

pytestmark = pytest.mark.usefixtures("pauses")

PUBLIC = "11" * 32
REQUEST = ToSign(PUBLIC, b"m")
BODY = {"key_id": PUBLIC, "msg": "6d"}
SIGNED = {"signature": "ab"}
BROKEN = httpx.ReadError("reset")
REFUSED = {
    "err_type": "policy_validation_failed",
    "err_msg": "no quorum",
    "decision_id": "mine",
    "peers": [
        {"name": "b", "outcome": "approval", "decision_id": "D"},
        {"name": "c", "outcome": "refused", "err_type": "vertex_stopped"},
        {"name": "d", "outcome": "asleep", "since": 5},
    ],
}
PEERS = (
    PeerOutcome("b", "approval", decision_id="D"),
    PeerOutcome("c", "refused", "vertex_stopped"),
    PeerOutcome("d", "asleep"),
)


@pytest.fixture(params=["blocking", "asynchronous"])
def wait_for(request: pytest.FixtureRequest) -> Any:
    if request.param == "blocking":
        return lambda memory, call, **how: memory.client().wait_for(call, **how)
    return lambda memory, call, **how: asyncio.run(memory.async_client().wait_for(call, **how))


BODIES = {
    "no room": (Vertex.sign_ed25519(REQUEST), BODY),
    "signers": (Vertex.sign("bip340", ToSign(PUBLIC, b"m", signers=("b",))), BODY | {"signers": ["b"]}),
    "a batch": (AsyncVertex.batch_sign("ed25519", [REQUEST] * 2), {"sign_requests": [BODY] * 2}),
    "a batch with signers": (
        Vertex.batch_sign("ed25519", [REQUEST], signers=["c"]),
        {"sign_requests": [BODY], "signers": ["c"]},
    ),
    "a waiver is confirmed for a key": (
        Vertex.attach_policy_to_key("p", PUBLIC, callers_sign_anything=True),
        {"policy_id": "p", "key_id": PUBLIC, "callers_sign_anything": True},
    ),
    "a waiver is confirmed for a user": (
        Vertex.set_default_user_policy("U", "p", callers_sign_anything=True),
        {"user_id": "U", "policy_id": "p", "callers_sign_anything": True},
    ),
    "a policy without callers": (Vertex.create_policy("n"), {"name": "n"}),
}


@pytest.mark.parametrize(("call", "body"), BODIES.values(), ids=BODIES)
def test_request_has_only_the_given_fields(call: Any, body: dict[str, Any]) -> None:
    assert call.body == body


@pytest.mark.parametrize("room", [None, "", " "])
def test_empty_room_is_refused_and_nothing_is_sent(room: Any) -> None:
    memory = Memory([ok(SIGNED)])
    with pytest.raises(ValueError, match="omit it"):
        memory.client().sign_ed25519(ToSign("K", b"m", room))
    with pytest.raises(ValueError, match="omit it"):
        memory.client().batch_sign("ed25519", [ToSign("K", b"m", room)])
    assert memory.requests == []


CLUMSY = {
    "signers as text": (lambda: ToSign("K", b"", signers="bc").body(), "signers must be a list"),
    "no signers": (lambda: ToSign("K", b"", signers=[]).body(), "signers is empty"),
    "signers and a room": (lambda: ToSign("K", b"", "R", signers=["b"]).body(), "omit signers or room_uuid"),
    "a batch with signers and a room": (
        lambda: Vertex.batch_sign("ecdsa", [ToSign("K", b"", "R")], signers=["b"]),
        "omit signers or room_uuid",
    ),
    "a size without a room": (lambda: ToSign("K", b"", room_size=2).body(), "room_size needs a room_uuid"),
    "an empty Idempotency-Key": (lambda: Vertex.sign_ecdsa(REQUEST, idempotency_key=" "), "1 to 200"),
    "a long Idempotency-Key": (lambda: Vertex.sign_ecdsa(REQUEST, idempotency_key="k" * 201), "1 to 200"),
    "an Idempotency-Key of two lines": (lambda: Vertex.sign_ecdsa(REQUEST, idempotency_key="a\nb"), "printable"),
    "no time": (lambda: Memory([]).client().wait_for(Vertex.sign_ecdsa(REQUEST), seconds=0), "more than 0"),
    "a peer without a name": (lambda: Vertex.remove_peer(" "), "name is missing"),
}


@pytest.mark.parametrize(("attempt", "message"), CLUMSY.values(), ids=CLUMSY)
def test_clumsy_arguments_are_refused(attempt: Any, message: str) -> None:
    with pytest.raises(ValueError, match=message):
        attempt()


@pytest.mark.parametrize(("given", "sent"), [(" pay-17\n", "pay-17"), (0, "0"), (UUID(int=1), str(UUID(int=1)))])
def test_repetitions_have_the_given_idempotency_key_and_the_same_bytes(given: Any, sent: str) -> None:
    memory = Memory([BROKEN, refusal(503, "not_ready"), ok(SIGNED)])
    assert memory.client().sign_ed25519(REQUEST, idempotency_key=given) == SchnorrSignature("ab")
    assert [request.headers["Idempotency-Key"] for request in memory.requests] == [sent] * 3
    assert memory.bodies == [BODY] * 3


def test_error_of_a_lost_answer_has_the_idempotency_key() -> None:
    memory = Memory([BROKEN])
    with pytest.raises(Unreachable) as caught:
        memory.client().sign_ed25519(REQUEST)
    assert {request.headers["Idempotency-Key"] for request in memory.requests} == {caught.value.idempotency_key}


@pytest.mark.parametrize("peers", [[], "b", [{"name": "b"}], None])
def test_may_be_signed_is_raised_at_once_whatever_its_peers_are(peers: Any) -> None:
    body = {"err_type": "may_be_signed", "err_msg": "m", "digests": ["aa"], "peers": peers}
    memory = Memory([httpx.Response(400, json=body), ok(SIGNED)])
    with pytest.raises(VertexError) as caught:
        memory.client().sign_ed25519(REQUEST)
    assert (caught.value.err_type, caught.value.digests, len(memory.requests)) == ("may_be_signed", ("aa",), 1)


def test_errors_name_the_peers_in_an_answer_an_operation_and_a_batch(wait_for: Any) -> None:
    failed = operation(state="failed", status=400, error=REFUSED)
    for answers in ([httpx.Response(400, json=REFUSED)], [accepted(), failed]):
        with pytest.raises(VertexError) as caught:
            wait_for(Memory(answers), Vertex.sign_ed25519(REQUEST, idempotency_key="k"), seconds=9)
        error = caught.value
        assert (error.peers, error.decision_id, error.status, error.idempotency_key) == (PEERS, "mine", 400, "k")
    [problem] = Memory([ok([{"Error": REFUSED}])]).client().batch_sign("ed25519", [REQUEST])
    assert problem == Problem("policy_validation_failed", "no quorum", (), "mine", PEERS)
    assert list(map(str, PEERS)) == [
        "b is waiting for its operators to approve (decision D)",
        "c refused (vertex_stopped)",
        "d has the outcome asleep",
    ]


DONE = operation(state="done", status=200, result=SIGNED)
WAITS = {
    "done already": [ok(SIGNED)],
    "approved later": [accepted(), operation(), operation(), DONE],
    "the first answer is lost": [BROKEN, accepted(), DONE],
    "the vertex restarts": [accepted(), *[BROKEN] * 5, httpx.Response(502), *[refusal(503, "not_ready")] * 5, DONE],
}


@pytest.mark.parametrize("answers", WAITS.values(), ids=WAITS)
def test_wait_returns_the_signature(answers: list[Any], wait_for: Any) -> None:
    memory = Memory(answers)
    assert wait_for(memory, Vertex.sign_ed25519(REQUEST), seconds=7_199.5) == SchnorrSignature("ab")
    posts = [request.headers for request in memory.requests if request.method == "POST"]
    [(prefer, _)] = {(headers["Prefer"], headers["Idempotency-Key"]) for headers in posts}
    assert (prefer, len(memory.requests)) == ("respond-async, wait=7200, expires-in=7200", len(answers))


def test_wait_returns_the_answers_of_a_batch(wait_for: Any) -> None:
    memory = Memory([accepted(), operation(state="done", result=[{"Signature": SIGNED}, {"Error": REFUSED}])])
    signed, refused = wait_for(memory, Vertex.batch_sign("ed25519", [REQUEST] * 2), seconds=float("inf"))
    assert (signed, refused.peers) == (SchnorrSignature("ab"), PEERS)


ENDED_WAITS = {
    "the time is over": (operation(), "is still in progress"),
    "the vertex stays away": (BROKEN, r"can't be read \(unreachable"),
    "the token is revoked": (refusal(401, "access_denied"), r"can't be read \(access_denied"),
}


@pytest.mark.parametrize(("answer", "message"), ENDED_WAITS.values(), ids=ENDED_WAITS)
def test_ended_wait_is_resumed_with_its_idempotency_key(answer: Any, message: str, wait_for: Any) -> None:
    first, second = Memory([accepted(), answer]), Memory([accepted(), DONE])
    with pytest.raises(StillPending, match=f"operation O {message}") as caught:
        wait_for(first, Vertex.sign_ed25519(REQUEST), seconds=7_200, timeout=5)
    again = Vertex.sign_ed25519(REQUEST, idempotency_key=caught.value.idempotency_key)
    assert wait_for(second, again, seconds=7_200) == SchnorrSignature("ab")
    assert first.requests[0].headers["Idempotency-Key"] == second.requests[0].headers["Idempotency-Key"]


def test_progress_names_a_party_of_a_peer() -> None:
    parties = [party("id-a", "remaining", here=True), party("id-b", "remaining"), party("id-c", "joining")]
    view = read(Reshare)(reshare(parties, party_names={"id-a": "alpha", "id-b": "beta"}))
    assert [each.name for each in Progress.from_views("r", {"a": view}, {}).parties] == ["a", "beta", "…id-c"]


def test_new_fields_are_read_and_may_be_absent() -> None:
    old, new = read(KeyShare)(key_share()), read(KeyShare)(key_share(party_names={"id-b": "b"}))
    assert (old.party_names, new.party_names, len({old, new})) == ({}, {"id-b": "b"}, 2)
    sent = {"policy_id": "p", "name": "n", "rules": [], "confirms_deletion": False, "allows": []}
    granted = sent | {"callers": ["b"], "callers_sign_anything": False}
    assert (read(Policy)(sent).callers, read(Policy)(granted).callers) == (None, ("b",))
