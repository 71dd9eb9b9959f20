"""Tests of the header Idempotency-Key: a repeated request is carried out only once."""

from typing import Any
from unittest.mock import Mock, call

import pytest

from keys.models import ApiKey, ApiUser, KeyShare, Operation
from keys.users import api_key_create
from keys.views import rooms
from relay.client import RelayUnavailable
from tests.api import Api, error_of, row_counts
from tests.life import MemoryRelay, Vertex

pytestmark = pytest.mark.django_db(transaction=True)
REFUSED = (400, "bad_request_params")


@pytest.mark.usefixtures("worker")
def test_repeated_create_makes_one_key(alice: Api, bob: Api) -> None:
    first, second = (alice.call("GET /ecdsa/create", idempotency_key="k") for _ in range(2))
    assert first.status_code == second.status_code == 200
    assert first.json() == second.json()
    assert KeyShare.objects.count() == 1
    # Another caller may use the same Idempotency-Key. The same caller can't use it for another action.
    assert bob.call("GET /ecdsa/create", idempotency_key="k").json() != first.json()
    assert error_of(alice.call("POST /create-room", {"room_size": 2}, idempotency_key="k")) == REFUSED


def test_repeated_call_does_not_return_the_new_token_again(admin: Api) -> None:
    first, second = (admin.call("GET /admin/create-user?name=x", idempotency_key="k").json() for _ in range(2))
    assert set(first) == {"api_key", "user_id"}
    assert second == {"user_id": first["user_id"]}
    third, fourth = (
        admin.call(f"GET /admin/generate-api-key?user_id={first['user_id']}", idempotency_key="g").json()
        for _ in range(2)
    )
    assert set(third) == {"api_key", "user_id"}
    assert fourth == {"user_id": first["user_id"]}
    assert (ApiUser.objects.count(), ApiKey.objects.count()) == (1, 2)
    assert first["api_key"] not in str(list(Operation.objects.values()))


def test_another_request_with_the_same_key_is_refused(admin: Api) -> None:
    admin.call("GET /admin/create-user?name=x", idempotency_key="k")
    before = row_counts()
    for route in ("GET /admin/create-user?name=y", "GET /admin/create-user", "GET /admin/create-user?label=x"):
        assert error_of(admin.call(route, idempotency_key="k")) == REFUSED
    assert row_counts() == before


def test_refused_call_may_be_repeated_with_the_same_key(admin: Api, alice: Api) -> None:
    taken = "GET /admin/create-user?name=alice"
    assert error_of(admin.call(taken, idempotency_key="k")) == (400, "user_name_already_exists")
    assert not Operation.objects.exists()
    assert alice.user is not None
    alice.user.delete()
    assert admin.call(taken, idempotency_key="k").status_code == 200


@pytest.mark.parametrize("key", ["", "x" * 201, "a\x00b", "ключ", "tab\t"])
def test_invalid_idempotency_keys_are_refused(admin: Api, alice: Api, key: str) -> None:
    before = row_counts()
    assert error_of(admin.call("GET /admin/create-user?name=x", idempotency_key=key)) == REFUSED
    assert error_of(alice.call("GET /ecdsa/create", idempotency_key=key)) == REFUSED
    assert row_counts() == before


def test_repeated_create_room_returns_the_same_room(alice: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    relay = Mock()
    monkeypatch.setattr(rooms, "relay", lambda url: relay)
    body: Any = {"room_size": 3}
    first, second = (alice.call("POST /create-room", body, idempotency_key="k").json() for _ in range(2))
    assert first == second
    assert relay.put_room.mock_calls == [call(first["room_uuid"], room_size=3)] * 2
    assert alice.call("POST /create-room", body).json() != first
    # A call without an Idempotency-Key is not stored.
    assert Operation.objects.count() == 1


@pytest.mark.parametrize("lost", ["request", "answer"])
def test_call_that_failed_without_relay_may_be_repeated_unchanged(
    vertex: Vertex, monkeypatch: pytest.MonkeyPatch, lost: str
) -> None:
    """Repeat a call that failed because the relay did not answer."""
    a, b = (vertex.party(name) for name in "ab")
    caller = Api(api_key_create(user_id=a.user.id, actor="admin")[1])
    body: Any = {"key_id": str(a.key_id), "num_parties": 2, "threshold": 2, "room_uuid": vertex.room(2)}
    body |= {"others_keygen_ids": [b.keygen_id]}
    headers = {"idempotency_key": "k", "prefer": "respond-async"}

    def join_and_fail(room: str, **named: Any) -> None:
        if lost == "answer":
            MemoryRelay.join(vertex.relay, room, **named)
        raise RelayUnavailable("no answer")

    with monkeypatch.context() as away:
        away.setattr(vertex.relay, "join", join_and_fail)
        refused = caller.call("POST /ecdsa/keygen", body, **headers)
    assert error_of(refused) == (503, "not_ready")
    assert int(refused["Retry-After"]) > 0
    assert a.state == "created"
    first, second = (caller.call("POST /ecdsa/keygen", body, **headers) for _ in range(2))
    assert (first.status_code, first.json()) == (second.status_code, second.json()) == (202, first.json())
    assert vertex.relay.left == [], "a party that may come again must stay in the room"
    vertex.ask_keygen(b, [a, b], 2, body["room_uuid"])
    vertex.run()
    assert (a.state, b.state) == ("active", "active")
