"""Tests of calls that take long: waiting for the result, the option `respond-async`, cancelling, and the state of the
operation.
"""

import socket
import uuid
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from datetime import timedelta
from typing import Any
from unittest.mock import Mock

import pytest
from django.utils import timezone

from keys.calls import operations, performing, wakes, worker_calls
from keys.models import Operation
from tests.api import Api, error_of
from tests.life import in_parallel
from vertex import liveness
from vertex.door import waiting_places
from vertex.errors import ApiError
from vertex.retry_advice import NEW_KEY
from vertex.waiting_places import WaitingPlaces

pytestmark = [pytest.mark.long, pytest.mark.django_db(transaction=True)]
CREATE = "GET /ecdsa/create"
MADE = {"key_id": "3b7c2a52-0d5c-4b5e-9a3c-6c8f5d1c2e11", "keygen_id": "vtx1" + "0" * 72}


@pytest.fixture
def queued(monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Return the operations whose tasks were queued. They stay pending, because no worker runs the tasks."""
    ids: list[str] = []
    monkeypatch.setattr(worker_calls, "queue_task", lambda operation_id, task: ids.append(str(operation_id)))
    return ids


def wait_until_blocked(queued: list[str], calls: int = 1) -> None:
    """Wait until at least this many calls are waiting in Redis for their result."""
    while sum(client["cmd"] == "blmove" for client in liveness.connection().client_list()) < calls or not queued:
        pass


@pytest.mark.usefixtures("worker")
def test_respond_async_returns_the_id_of_the_operation(alice: Api, bob: Api, admin: Api) -> None:
    response = alice.call(CREATE, prefer="respond-async")
    operation = Operation.objects.get()
    # With `respond-async`, the answer is 202 even if the operation has ended.
    assert response.status_code == 202
    assert response["Location"] == f"/operations/{operation.id}"
    assert response.json() == {"operation_id": str(operation.id)}
    for caller in (alice, admin):
        status = caller.call(f"GET /operations/{operation.id}/").json()
        expected = {"state": "done", "action": "ecdsa.create", "status": 200, "error": None}
        assert expected.items() <= status.items()
        assert status["result"] is None if caller is admin else set(status["result"]) == {"key_id", "keygen_id"}
    assert error_of(bob.call(f"GET /operations/{operation.id}")) == (404, "not_found")


def test_operation_is_pending_until_a_worker_finishes_it(alice: Api, queued: list[str]) -> None:
    before = timezone.now()
    response = alice.call(CREATE, prefer="wait=5, respond-async")
    assert response.status_code == 202
    status = alice.call(f"GET {response['Location']}").json()
    assert (status["state"], status["status"], status["result"], status["error"]) == ("pending", None, None, None)
    assert queued == [status["operation_id"]]
    deadline = Operation.objects.get().deadline
    assert before + timedelta(seconds=5) <= deadline <= timezone.now() + timedelta(seconds=5)


def test_call_is_answered_although_the_worker_died_before_it_woke_the_view(
    alice: Api, queued: list[str], monkeypatch: pytest.MonkeyPatch, settings: Any
) -> None:
    settings.VERTEX_SYNC_TIMEOUT = 3600.0  # so the test hangs if the view waits for the end of this time
    monkeypatch.setattr(wakes, "READ_AGAIN", 0.2)
    monkeypatch.setattr(wakes, "wake", Mock())
    answers: list[Any] = []

    def finish() -> None:
        wait_until_blocked(queued)
        operations.finish(operation_id=uuid.UUID(queued[0]), result=MADE)

    in_parallel([lambda: answers.append(alice.call(CREATE)), finish])
    assert [(answer.status_code, answer.json()) for answer in answers] == [(200, MADE)]


@pytest.mark.parametrize(
    ("error", "expected"),
    [
        (None, (200, MADE)),
        (
            ApiError("executor_result", "m"),
            (400, {"err_type": "executor_result", "err_msg": f"m. {NEW_KEY}", "retry_key": "new"}),
        ),
    ],
)
def test_all_waiting_calls_receive_the_result(
    alice: Api, queued: list[str], error: ApiError | None, expected: tuple[int, dict[str, str]]
) -> None:
    headers = {"idempotency_key": "one"}
    answers: list[Any] = []

    def finish() -> None:
        wait_until_blocked(queued, calls=3)
        operations.finish(operation_id=Operation.objects.get().id, result=MADE, error=error)

    in_parallel([*[lambda: answers.append(alice.call(CREATE, **headers))] * 3, finish])
    assert [(answer.status_code, answer.json()) for answer in answers] == [expected] * 3
    operation = Operation.objects.get()
    assert queued == [str(operation.id)]
    name = wakes._wake_list(operation.id)
    assert 0 < liveness.connection().ttl(name) <= 600
    # A call that arrives after the operation has ended is answered immediately.
    late = alice.call(CREATE, **headers)
    assert (late.status_code, late.json()) == expected


def test_call_that_no_worker_finishes_in_time_can_be_repeated(alice: Api, queued: list[str]) -> None:
    assert error_of(alice.call(CREATE, prefer="wait=1", idempotency_key="k")) == (503, "not_ready")
    assert alice.call(CREATE, prefer="respond-async", idempotency_key="k").json() == {"operation_id": queued[1]}


def test_repetition_that_waits_less_than_its_call_names_the_operation(alice: Api, queued: list[str]) -> None:
    alice.call(CREATE, prefer="respond-async", idempotency_key="k")
    response = alice.call(CREATE, prefer="wait=1", idempotency_key="k")
    assert error_of(response) == (400, "executor_result")
    assert f"/operations/{queued[0]}" in response.json()["err_msg"]
    assert Operation.objects.get().state == "pending"


def test_cancelled_call_returns_the_error_of_its_cancellation(
    alice: Api, queued: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    absent = ApiError("executor_result", "nobody came")

    def cancel(operation_id: Any) -> None:
        operations.finish(operation_id=operation_id, error=absent)

    perform = performing.perform
    monkeypatch.setattr(performing, "perform", lambda *args, **named: perform(*args, **{**named, "cancel": cancel}))
    response = alice.call(CREATE, prefer="wait=1")
    assert (response.status_code, response.json()) == (400, absent.body)


@pytest.mark.parametrize("prefer", ["wait=0", "wait=-1", "wait=x", "wait=", "wait=1.5", "wait=9999999999", "wait=٣"])
def test_invalid_wait_is_refused(alice: Api, queued: list[str], prefer: str) -> None:
    assert error_of(alice.call(CREATE, prefer=prefer)) == (400, "bad_request_params")
    assert not queued
    assert not Operation.objects.exists()


def test_wait_is_limited_by_the_settings(alice: Api, queued: list[str], settings: Any) -> None:
    settings.VERTEX_ASYNC_TIMEOUT = 100.0
    before = timezone.now()
    alice.call(CREATE, prefer="respond-async, wait=999999, handling=lenient")
    assert Operation.objects.get().deadline <= timezone.now() + timedelta(seconds=100)
    assert Operation.objects.get().deadline >= before + timedelta(seconds=100)


def only_places(monkeypatch: pytest.MonkeyPatch, number: int) -> WaitingPlaces:
    monkeypatch.setattr(waiting_places, "_free", number)
    return waiting_places


def test_number_of_waiting_calls_is_limited(alice: Api, queued: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    places = only_places(monkeypatch, 1)
    with places.take("another caller"):
        response = alice.call(CREATE)
        assert error_of(response) == (503, "not_ready")
        assert "Retry-After" in response
        assert (queued, Operation.objects.count()) == ([], 0)
        assert alice.call(CREATE, prefer="respond-async").status_code == 202
    # Each call must free its place, however it ends.
    assert "no worker" in alice.call(CREATE, prefer="wait=1").text
    assert error_of(alice.call("POST /ecdsa/sign", {})) == (400, "bad_request_params")
    with places.take("another caller"):
        pass


def test_one_caller_cannot_take_all_waiting_places() -> None:
    places = WaitingPlaces(9)
    with ExitStack() as stack:
        for _ in range(6):
            stack.enter_context(places.take("alice"))
        with pytest.raises(ApiError) as refused:
            stack.enter_context(places.take("alice"))
        assert (refused.value.err_type, refused.value.retry_after) == ("too_many_requests", 1)
        for caller in ("bob", "carol", "dave"):
            stack.enter_context(places.take(caller))
        with pytest.raises(ApiError, match="too many calls"):
            stack.enter_context(places.take("erin"))
    with places.take("alice"):
        pass


@pytest.mark.usefixtures("worker")
def test_waiting_calls_of_a_user_are_counted_together(alice: Api, bob: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    places = only_places(monkeypatch, 3)
    dry_run = {"key_id": alice.call(CREATE).json()["key_id"], "action": "refresh", "request": {}}
    caller = Operation.objects.get().caller
    with places.take(caller), places.take(caller):
        for answer in (alice.call(CREATE), alice.call("POST /policies/evaluate", dry_run)):
            assert error_of(answer) == (429, "too_many_requests")
        assert bob.call(CREATE).status_code == 200


@pytest.mark.usefixtures("worker")
def test_dry_run_of_a_policy_needs_a_waiting_place(alice: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    key_id = alice.call(CREATE).json()["key_id"]
    only_places(monkeypatch, 0)
    answer = alice.call("POST /policies/evaluate", {"key_id": key_id, "action": "refresh", "request": {}})
    assert error_of(answer) == (503, "not_ready")


def test_call_that_could_not_start_leaves_no_operation(alice: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(worker_calls, "send_to_worker", Mock(side_effect=ApiError("not_ready", "no broker")))
    assert error_of(alice.call(CREATE, idempotency_key="k")) == (503, "not_ready")
    assert not Operation.objects.exists()


def test_operation_can_be_finished_only_once(alice: Api, queued: list[str]) -> None:
    alice.call(CREATE, prefer="respond-async")
    operation = Operation.objects.get()
    assert operations.finish(operation_id=operation.id, result={"a": 1})
    assert not operations.finish(operation_id=operation.id, error=ApiError("executor_result", "late"))
    operation.refresh_from_db()
    assert (operation.state, operation.result) == ("done", {"a": 1})


def test_sweep_fails_operations_after_their_deadline(alice: Api, queued: list[str]) -> None:
    for _ in range(2):
        alice.call(CREATE, prefer="respond-async")
    late, early = Operation.objects.order_by("created_at")
    Operation.objects.filter(id=late.id).update(deadline=timezone.now() - timedelta(seconds=1))
    assert operations.end_overdue() == 1
    late.refresh_from_db()
    early.refresh_from_db()
    assert (late.state, late.status, late.result["err_type"]) == ("failed", 503, "not_ready")
    assert early.state == "pending"


def test_overdue_call_whose_order_stays_is_not_reported_as_undone(alice: Api, queued: list[str]) -> None:
    alice.call(CREATE, prefer="respond-async", idempotency_key="k")
    Operation.objects.update(deadline=timezone.now() - timedelta(seconds=1), task="", arguments={"agreed": "x"})
    assert operations.end_overdue() == 1
    assert "still in progress" in alice.call(CREATE, idempotency_key="k").text


def test_completed_calls_are_listed_without_new_api_keys(admin: Api) -> None:
    # The call needs an Idempotency-Key. Without one it would not be stored and listed.
    made = admin.call("GET /admin/create-user?name=x", idempotency_key="k").json()
    [line] = admin.call("GET /operations").json()["results"]
    assert (line["action"], line["state"]) == ("create-user", "done")
    assert line["result"] == {"user_id": made["user_id"]}


def test_wait_ends_if_redis_stops_answering(settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    """Use a server that accepts connections and never answers, like a Redis host that has failed."""
    with socket.create_server(("127.0.0.1", 0)) as silent, ThreadPoolExecutor() as pool:
        settings.REDIS_URL = f"redis://127.0.0.1:{silent.getsockname()[1]}/0"
        settings.VERTEX_SYNC_TIMEOUT = settings.VERTEX_RULE_TIMEOUT = 0.1
        monkeypatch.setattr(wakes, "_LATE", 0.1)
        monkeypatch.setattr(wakes, "READ_AGAIN", 0.1)
        try:
            waiting = pool.submit(wakes.wait_for, uuid.uuid4(), seconds=0.1)
            assert waiting.result(timeout=60) is None
        finally:
            silent.close()  # otherwise the thread in `pool` could wait for ever


def test_simultaneous_repetition_of_a_refused_call_can_be_repeated(
    alice: Api, queued: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """Delete the call's row while the same call waits for its answer, as the refusal of the first call does."""

    def refuse(operation_id: Any, **_: Any) -> None:
        Operation.objects.filter(id=operation_id).delete()

    monkeypatch.setattr(wakes, "wait_for", refuse)
    answer = alice.call("GET /ecdsa/create", idempotency_key="one")
    assert (answer.status_code, answer.json()["err_type"]) == (503, "not_ready")
