"""Tests of batch-sign over HTTP: request bodies, asynchronous calls, and calls that wait for the result."""

import dataclasses
import threading
from typing import Any

import pytest

from keys import users
from keys.models import ProtocolSession
from tests.api import Api, error_of, row_counts
from tests.keys.signing.test_batch_signing import digest, result_types, run_signers
from tests.life import Party, Vertex, in_parallel

UUID, OTHER = "3b7c2a52-0d5c-4b5e-9a3c-6c8f5d1c2e11", "3b7c2a52-0d5c-4b5e-9a3c-6c8f5d1c2e12"
REQUEST = {"key_id": UUID, "msg": "00ff", "hash_algo": "SHA256", "room_uuid": UUID}


@dataclasses.dataclass(frozen=True)
class Body:
    body: Any
    err_type: str = "bad_request_params"


BODIES = {
    "no requests": Body({}),
    "an empty list": Body({"sign_requests": []}),
    "not a list": Body({"sign_requests": REQUEST}),
    "null": Body({"sign_requests": None}),
    "not an object": Body([REQUEST]),
    "a request that is a number": Body({"sign_requests": [REQUEST, 1]}),
    "a request without message": Body({"sign_requests": [REQUEST, {"key_id": UUID, "room_uuid": UUID}]}),
    "a request without hash": Body({"sign_requests": [{"key_id": UUID, "msg": "00", "room_uuid": UUID}]}),
    "a request without key": Body({"sign_requests": [REQUEST, {"msg": "00", "hash_algo": "none", "room_uuid": UUID}]}),
    "a request without room": Body({"sign_requests": [REQUEST, {"msg": "00", "hash_algo": "none", "key_id": UUID}]}),
    "two rooms for one request": Body({"sign_requests": [REQUEST], "room_uuid": OTHER}),
    "a message that is not hex": Body({"sign_requests": [REQUEST | {"msg": "zz"}]}),
    "an invalid room": Body({"sign_requests": [REQUEST], "room_uuid": "x"}),
    "too many": Body({"sign_requests": [REQUEST] * 4}, "batch_too_large"),
    "too many invalid requests": Body({"sign_requests": [1] * 4}, "batch_too_large"),
}


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("case", BODIES.values(), ids=BODIES.keys())
def test_invalid_body_is_refused_and_nothing_is_stored(alice: Api, settings: Any, case: Body) -> None:
    settings.VERTEX_MAX_BATCH = 3
    before = row_counts()
    assert error_of(alice.call("POST /ecdsa/batch-sign", case.body)) == (400, case.err_type)
    assert row_counts() == before


@pytest.mark.parametrize("scheme", ["ecdsa", "ed25519", "bip340"])
def test_a_call_may_be_asynchronous_and_repeated(vertex: Vertex, scheme: str) -> None:
    parties = vertex.keygen("ab", 2, scheme)
    room = vertex.room(2)
    requests = [
        {"msg": f"0x{number:02x}"} | ({"hash_algo": "sha256"} if scheme == "ecdsa" else {}) for number in (1, 2)
    ]
    calls = []
    for party in parties:
        body = {"sign_requests": requests, "room_uuid": room, "key_id": str(party.key_id)}
        api = token_of(party)
        headers = {"prefer": "respond-async", "idempotency_key": "k"}
        begun = api.call(f"POST /{scheme}/batch-sign", body, **headers)
        assert begun.status_code == 202
        assert api.call(f"POST /{scheme}/batch-sign", body, **headers).json() == begun.json()
        calls.append((api, begun["Location"], body))
    assert ProtocolSession.objects.filter(kind="sign").count() == 2
    in_parallel([run_signers] * 2)
    answers = [api.call(f"GET {location}").json() for api, location, _ in calls]
    assert [(each["state"], each["action"]) for each in answers] == [("done", f"{scheme}.batch-sign")] * 2
    assert result_types(answers[0]["result"]) == ["Signature"] * 2
    api, _, body = calls[0]
    again = api.call(f"POST /{scheme}/batch-sign", body, idempotency_key="k")
    assert (again.status_code, again.json()) == (200, answers[0]["result"])


def token_of(party: Party) -> Api:
    return Api(users.api_key_create(user_id=party.user.id, actor="admin")[1], party.user)


def test_waiting_call_returns_a_result_for_each_request(vertex: Vertex) -> None:
    """Let the second party join only one of three rooms. The other two requests time out after a second."""
    first, second = vertex.keygen("ab", 2)
    rooms = [vertex.room(2) for _ in range(3)]
    vertex.ask_sign(second, rooms[1], bytes.fromhex(digest(1)))
    requests = [
        {"key_id": str(first.key_id), "room_uuid": room, "msg": f"{number:02x}" * 32, "hash_algo": "sha256"}
        for number, room in enumerate(rooms)
    ]
    answered: list[Any] = []
    api, ended = token_of(first), threading.Event()

    def call() -> None:
        try:
            answered.append(api.call("POST /ecdsa/batch-sign", {"sign_requests": requests}, prefer="wait=1"))
        finally:
            ended.set()

    def sign_when_full() -> None:
        while not ended.is_set():
            run_signers()

    in_parallel([call, *[sign_when_full] * 4])
    [response] = answered
    assert response.status_code == 200
    assert result_types(response.json()) == ["executor_result", "Signature", "executor_result"]
