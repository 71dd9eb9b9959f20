"""Tests of calls to sign whose outcome `web` doesn't know, because a connection broke or the wait is over."""

from collections.abc import Callable
from itertools import count
from typing import Any
from unittest.mock import Mock
from uuid import uuid4

import pytest
import redis
from django.db import OperationalError

from keys import users
from keys.calls import abandoned, operations, queries, wakes
from keys.models import Operation, ProtocolSession
from keys.signing import batch as batch_signing
from keys.signing import start as signing
from keys.views import protocols
from tests.api import Api, error_of
from tests.life import Party, Vertex
from vertex import liveness, redis_commands
from vertex.errors import ApiError
from vertex.postgres import rows

pytestmark = pytest.mark.long

DIGEST = "11" * 32
Call = Callable[..., Any]


@pytest.fixture
def parties(vertex: Vertex) -> list[Party]:
    return vertex.keygen("ab", 2)


@pytest.fixture
def token(parties: list[Party]) -> str:
    user = parties[0].user
    users.api_key_propose(user_id=user.id, actor="admin")
    return users.api_key_create(user_id=user.id, actor="admin")[1]


@pytest.fixture(params=["sign", "batch in one room", "batch in two rooms"])
def call(request: pytest.FixtureRequest, parties: list[Party], token: str) -> Call:
    """Return a function that makes the same call to sign at the first party, with the given headers."""
    body = {"key_id": str(parties[0].key_id), "msg": DIGEST, "hash_algo": "none", "room_size": 2}
    first, second = (body | {"room_uuid": str(uuid4())} for _ in range(2))
    if request.param == "sign":
        return lambda **headers: Api(token).call("POST /ecdsa/sign", first, **headers)
    batch = {"sign_requests": [first, first if request.param == "batch in one room" else second]}
    return lambda **headers: Api(token).call("POST /ecdsa/batch-sign", batch, **headers)


def ask_other_party(vertex: Vertex, party: Party) -> Operation:
    """Let the other party request the signature that the first party has requested."""
    room = ProtocolSession.objects.get(kind="sign").room
    return vertex.ask_sign(party, room, bytes.fromhex(DIGEST), room_size=2)


def lose_answer_to_commit(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let calls to sign fail after their sessions are committed."""

    def losing(start: Call) -> Call:
        def start_and_fail(*arguments: Any, **named: Any) -> None:
            start(*arguments, **named)
            raise OperationalError("server closed the connection unexpectedly")

        return start_and_fail

    for name in ("start_signing", "start_batch"):
        monkeypatch.setattr(protocols, name, losing(getattr(protocols, name)))


@pytest.mark.parametrize("headers", [{}, {"idempotency_key": "k"}], ids=["plain", "with an Idempotency-Key"])
def test_session_keeps_its_call_if_the_answer_to_its_commit_is_lost(
    call: Call, monkeypatch: pytest.MonkeyPatch, headers: dict[str, str]
) -> None:
    lose_answer_to_commit(monkeypatch)
    answer = call(prefer="respond-async", **headers)
    assert answer.json() == {"operation_id": str(Operation.objects.get(action__startswith="ecdsa.", parent=None).id)}
    assert set(ProtocolSession.objects.filter(kind="sign").values_list("operation__state", flat=True)) == {"pending"}


@pytest.mark.parametrize("call", ["sign"], indirect=True)
def test_revoked_api_key_does_not_sign_after_the_answer_to_a_commit_was_lost(
    vertex: Vertex, parties: list[Party], token: str, call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    lose_answer_to_commit(monkeypatch)
    call(prefer="respond-async")
    users.api_key_revoke(api_key=token, actor="admin")
    other = ask_other_party(vertex, parties[1])
    vertex.run_signers()
    other.refresh_from_db()
    assert other.state == "failed"
    assert ProtocolSession.objects.get(kind="sign", share=parties[0].key_id).error["err_type"] == "access_denied"


@pytest.mark.parametrize("call", ["batch in two rooms"], indirect=True)
def test_batch_that_was_interrupted_between_its_rooms_keeps_the_signatures_that_it_began(
    vertex: Vertex, parties: list[Party], call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    def start_only_the_first(*arguments: Any) -> None:
        if arguments[0].operation.index > 0:
            raise OperationalError("server closed the connection unexpectedly")
        signing.start_signing(*arguments)

    monkeypatch.setattr(batch_signing, "start_signing", start_only_the_first)
    assert call(idempotency_key="k", prefer="respond-async").status_code == 202
    ask_other_party(vertex, parties[1])
    vertex.run_signers()
    first, second = call(idempotency_key="k", prefer="wait=1").json()
    assert set(first["Signature"]) == {"r", "s", "v", "der"}
    assert second["Error"]["err_type"] == "not_ready"


@pytest.mark.parametrize("call", ["batch in two rooms"], indirect=True)
def test_repeated_batch_says_which_requests_have_not_begun(call: Call, monkeypatch: pytest.MonkeyPatch) -> None:
    repeated = []

    def repeat_before_each(*arguments: Any) -> None:
        repeated.append([item["Error"]["err_type"] for item in call(idempotency_key="k", prefer="wait=1").json()])
        signing.start_signing(*arguments)

    monkeypatch.setattr(batch_signing, "start_signing", repeat_before_each)
    assert call(idempotency_key="k", prefer="respond-async").status_code == 202
    assert repeated == [["not_ready", "not_ready"], ["may_be_signed", "not_ready"]]


def test_idempotency_key_is_free_if_the_connection_breaks_after_the_call_was_stored(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    def store_and_break(operation: Operation) -> None:
        patch.undo()
        rows.insert_if_new(operation)
        rows.execute("SELECT pg_terminate_backend(pg_backend_pid())")

    with monkeypatch.context() as patch:
        patch.setattr(queries, "insert_operation_if_new", store_and_break)
        assert error_of(call(idempotency_key="k")) == (503, "not_ready")
    assert call(idempotency_key="k", prefer="respond-async").status_code == 202
    assert ProtocolSession.objects.filter(kind="sign").exists()


@pytest.mark.parametrize("call", ["sign"], indirect=True)
def test_call_that_has_begun_meanwhile_is_not_ended_as_abandoned(call: Call) -> None:
    assert not abandoned.fail_if_not_begun(call(prefer="respond-async").json()["operation_id"])


def test_repeated_call_whose_wait_is_over_may_be_signed(call: Call) -> None:
    assert call(idempotency_key="k", prefer="respond-async").status_code == 202
    answer = call(idempotency_key="k", prefer="wait=1")
    errors = [item["Error"] for item in answer.json()] if answer.status_code == 200 else [answer.json()]
    assert {(error["err_type"], *set(error["digests"])) for error in errors} == {("may_be_signed", DIGEST)}
    assert not ProtocolSession.objects.filter(kind="sign", finished_at__isnull=False).exists(), "the call goes on"


@pytest.mark.parametrize("call", ["sign"], indirect=True)
def test_call_polls_its_row_while_redis_fails(
    vertex: Vertex, parties: list[Party], call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    waits, send = count(1), redis_commands.send

    def fail_each_wait(*commands: Any, **options: Any) -> Any:
        if commands[0][0] != "BLMOVE":
            return send(*commands, **options)
        if next(waits) == 3:
            ask_other_party(vertex, parties[1])
            vertex.run_signers()
        raise redis.ConnectionError("Redis is away")

    monkeypatch.setattr(redis_commands, "send", fail_each_wait)
    answer = call()
    assert (answer.status_code, set(answer.json()), next(waits)) == (200, {"r", "s", "v", "der"}, 4)


@pytest.mark.parametrize("call", ["sign"], indirect=True)
def test_call_outlasts_an_outage_of_the_database(
    vertex: Vertex, parties: list[Party], call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    reads, read = count(1), queries.read_outcome

    def fail_at_first(operation_id: Any) -> Any:
        if next(reads) < 4:
            raise OperationalError("connection refused")
        ask_other_party(vertex, parties[1])
        vertex.run_signers()
        return read(operation_id)

    monkeypatch.setattr(wakes, "wait_for", Mock())
    monkeypatch.setattr(queries, "read_outcome", fail_at_first)
    assert call().status_code == 200


@pytest.mark.parametrize("call", ["sign"], indirect=True)
def test_commit_that_arrives_after_the_answer_not_ready_begins_nothing(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    delayed = []

    def lose_connection(*arguments: Any) -> None:
        delayed.append(arguments)
        raise OperationalError("server closed the connection unexpectedly")

    monkeypatch.setattr(protocols, "start_signing", lose_connection)
    answer = call()
    assert error_of(answer) == (503, "not_ready")
    assert "database" in answer.text
    assert "No work was started" in answer.text
    with pytest.raises(ApiError):
        signing.start_signing(*delayed[0])
    assert not ProtocolSession.objects.filter(kind="sign").exists()


@pytest.mark.usefixtures("heartbeats")
def test_call_is_refused_at_once_without_a_worker_but_a_repetition_is_answered(call: Call, settings: Any) -> None:
    settings.VERTEX_NAME = uuid4().hex
    answer = call(idempotency_key="k")
    assert (*error_of(answer), answer["Retry-After"]) == (503, "not_ready", "2")
    assert "no worker running" in answer.text
    liveness.send_heartbeat("worker")
    first = call(idempotency_key="k", prefer="wait=1")
    assert "executor_result" in first.text
    settings.VERTEX_NAME = uuid4().hex
    assert call(idempotency_key="k").json() == first.json()


def test_call_names_its_operation_if_the_database_fails_while_it_waits(
    call: Call, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(wakes, "wait_for", Mock())
    monkeypatch.setattr(operations, "read_again", Mock(side_effect=OperationalError("connection refused")))
    answer = call(prefer="wait=1")
    operation = Operation.objects.get(action__startswith="ecdsa.", parent=None)
    assert error_of(answer) == (503, "not_ready")
    assert f"may have taken effect: check /operations/{operation.id}" in answer.json()["err_msg"]
