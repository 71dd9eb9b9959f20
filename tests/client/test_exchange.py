"""Tests of a single HTTP call of the client: when it is repeated, which errors it raises, and that no error shows a
token.
"""

import asyncio
import json
import traceback
from dataclasses import replace
from typing import Any

import httpx
import pytest
from vertex_client import AsyncVertex, BadAnswer, Unreachable, Vertex, VertexError
from vertex_client import vertex as vertex_module
from vertex_client.answers import Backup, NewApiKey, PrivateKey
from vertex_client.calls import Call
from vertex_client.decoding import read
from vertex_client.exchange import Access, exchange

from tests.client.vertices import ADMIN_TOKEN, API_KEY, URL, Answer, Memory, key_share, ok, refusal

ROOM = ok({"room_uuid": "r"})
KEY = ok(key_share())
REFUSED = httpx.ConnectError("nobody listens")
BROKEN = httpx.ReadError("the connection broke")
LATE = httpx.ReadTimeout("the time is over")
BUSY = refusal(503, "not_ready", Retry_After="7")
THROTTLED = refusal(429, "too_many_requests")

CREATES: Call[Any] = Vertex.create_room(2)
READS: Call[Any] = Vertex.key("K")
VOTES: Call[Any] = Vertex.abort("I")

# For each case: the call, the vertex's answers, how often the client sends the call, and its pauses in seconds.
REPEATED: dict[str, tuple[Call[Any], list[Answer], int, list[float]]] = {
    "a vote without a connection is repeated": (VOTES, [REFUSED, REFUSED, BUSY], 3, [0.2, 0.4]),
    "no connection at all": (READS, [REFUSED], 4, [0.2, 0.4, 0.8]),
    "a read, broken connection": (READS, [BROKEN, KEY], 2, [0.2]),
    "a read, time-out": (READS, [LATE, KEY], 2, [0.2]),
    "a call with an Idempotency-Key, broken connection": (CREATES, [BROKEN, ROOM], 2, [0.2]),
    "a vote, broken connection: it may have been cast": (VOTES, [BROKEN], 1, []),
    "busy, with Retry-After": (CREATES, [BUSY, ROOM], 2, [7.0]),
    "throttled, without Retry-After": (READS, [THROTTLED, KEY], 2, [0.2]),
    "a vote, busy": (VOTES, [BUSY], 1, []),
    "always busy": (READS, [BUSY], 4, [7.0, 7.0, 7.0]),
    "busy for a day": (READS, [refusal(503, "not_ready", Retry_After="86400"), KEY], 2, [30.0]),
    "busy, Retry-After is not a number": (READS, [refusal(503, "not_ready", Retry_After="soon"), KEY], 2, [0.2]),
    "a proxy has lost the vertex": (CREATES, [refusal(502, "not_ready"), ROOM], 2, [0.2]),
    "a proxy's page of a time-out": (CREATES, [httpx.Response(504, text="<html>"), ROOM], 2, [0.2]),
    "a vote, a proxy has lost the vertex": (VOTES, [refusal(502, "not_ready")], 1, []),
    "a refusal": (READS, [refusal(400, "key_id_not_exists")], 1, []),
    "an internal problem": (CREATES, [refusal(500, "internal_problem")], 1, []),
}


def quietly(send: Any) -> None:
    try:
        send()
    except VertexError:
        pass


@pytest.mark.parametrize("name", REPEATED)
@pytest.mark.parametrize("kind", ["blocking", "asynchronous"])
def test_calls_are_repeated_only_without_a_second_effect(name: str, kind: str, pauses: list[float]) -> None:
    call, answers, times, expected = REPEATED[name]
    memory = Memory(answers)
    if kind == "blocking":
        quietly(lambda: memory.client(retries=3).send(call))
    else:
        quietly(lambda: asyncio.run(memory.async_client(retries=3).send(call)))
    assert len(memory.requests) == times
    assert pauses == expected
    assert len({request.headers.get("Idempotency-Key") for request in memory.requests}) == 1


def test_each_creating_call_has_its_own_idempotency_key() -> None:
    memory = Memory([ROOM])
    client = memory.client()
    client.create_room(2)
    client.create_room(2)
    client.send(replace(CREATES, idempotency_key="mine"))
    first, second, mine = (request.headers["Idempotency-Key"] for request in memory.requests)
    assert len(first) == len(second) == 24
    assert first != second
    assert mine == "mine"


# For each case: the vertex's answer, then the class, type and HTTP status of the error that the client raises.
ERRORS: dict[str, tuple[Answer, type[VertexError], str, int]] = {
    "an error of a vertex": (refusal(400, "share_erased"), VertexError, "share_erased", 400),
    "no connection": (REFUSED, Unreachable, "unreachable", 0),
    "a proxy's page": (httpx.Response(502, text="<html>"), BadAnswer, "bad_answer", 502),
    "JSON without a type": (httpx.Response(400, json={"detail": "no"}), BadAnswer, "bad_answer", 400),
    "JSON that is a list": (httpx.Response(500, json=["no"]), BadAnswer, "bad_answer", 500),
    "a type that is not a string": (
        httpx.Response(400, json={"err_type": 1, "err_msg": 2}),
        BadAnswer,
        "bad_answer",
        400,
    ),
    "a redirect is not followed": (
        httpx.Response(307, headers={"Location": "https://evil.example"}),
        BadAnswer,
        "bad_answer",
        307,
    ),
    "success that is not JSON": (httpx.Response(200, text="fine"), BadAnswer, "bad_answer", 200),
    "a field is missing": (ok({"key_id": "k"}), BadAnswer, "bad_answer", 0),
    "a field of another type": (ok(key_share(generation="1")), BadAnswer, "bad_answer", 0),
    "a bool is not a number": (ok(key_share(generation=True)), BadAnswer, "bad_answer", 0),
    "not a time": (ok(key_share(created_at="yesterday")), BadAnswer, "bad_answer", 0),
    "a list of another type": (ok(key_share(parties=[1])), BadAnswer, "bad_answer", 0),
    "null is not allowed": (ok(key_share(state=None)), BadAnswer, "bad_answer", 0),
}


@pytest.mark.parametrize("name", ERRORS)
def test_failed_calls_raise_the_right_error(name: str, pauses: list[float]) -> None:
    answer, kind, err_type, status = ERRORS[name]
    memory = Memory([answer])
    with pytest.raises(VertexError) as caught:
        memory.client().key("K")
    assert type(caught.value) is kind
    assert (caught.value.err_type, caught.value.status) == (err_type, status)
    assert {request.url.host for request in memory.requests} == {"vertex.example"}


def test_error_has_the_message_and_the_request_id() -> None:
    with pytest.raises(VertexError, match="it is bad_receipt") as caught:
        Memory([refusal(400, "bad_receipt", X_Request_Id="abc")]).client().key("K")
    assert (caught.value.err_msg, caught.value.request_id) == ("it is bad_receipt", "abc")


# For each case: the vertex's URL, its answer, and the advice that the client's error must contain.
ADVICE: dict[str, tuple[str, Answer, str]] = {
    "https to a server of http": (URL, httpx.ConnectError("[SSL: WRONG_VERSION_NUMBER] wrong"), "does not speak https"),
    "nothing there": (URL, REFUSED, r"could not connect .* check the URL"),
    "a path in the URL": (
        f"{URL}/api",
        refusal(404, "not_found"),
        "is not served under /api, remove that from its URL",
    ),
}


@pytest.mark.parametrize("name", ADVICE)
def test_errors_of_a_wrong_url_say_what_to_correct(name: str) -> None:
    url, answer, advice = ADVICE[name]
    with pytest.raises(VertexError, match=advice):
        Vertex(url, transport=httpx.MockTransport(Memory([answer])), retries=0).keys()


def test_unknown_fields_of_newer_vertices_are_ignored() -> None:
    assert Memory([ok(key_share(colour="red"))]).client().key("K").key_id == "k"


def test_lists_are_read_page_by_page() -> None:
    pages = [
        ok({"results": [key_share(key_id="1"), key_share(key_id="2")], "next": "/keys?after=2&limit=2"}),
        ok({"results": [key_share(key_id="3")], "next": None}),
    ]
    memory = Memory(pages)
    assert [share.key_id for share in memory.client().each(Vertex.keys(limit=2))] == ["1", "2", "3"]
    assert [str(request.url) for request in memory.requests] == [f"{URL}/keys?limit=2", f"{URL}/keys?after=2&limit=2"]

    async def collect() -> list[str]:
        return [share.key_id async for share in Memory(pages).async_client().each(AsyncVertex.keys(limit=2))]

    assert asyncio.run(collect()) == ["1", "2", "3"]


@pytest.mark.parametrize("following", ["@evil.example/keys", ".evil.example", "https://evil.example/", ":81/keys"])
def test_next_page_on_another_host_is_refused(following: str) -> None:
    memory = Memory([ok({"results": [], "next": following})])
    with pytest.raises(BadAnswer, match="another host"):
        list(memory.client().each(Vertex.keys()))
    assert len(memory.requests) == 1


OPERATION = {
    "operation_id": "O",
    "action": "ecdsa.keygen",
    "state": "pending",
    "status": None,
    "result": None,
    "error": None,
    "created_at": "2026-11-25T12:00:00Z",
    "finished_at": None,
}
DONE = OPERATION | {"state": "done", "status": 200, "result": {"a": 1}, "finished_at": "2026-11-25T12:00:01Z"}
LOST = DONE | {"state": "failed", "status": 400, "error": {"err_type": "executor_result", "err_msg": "B is missing"}}


def test_started_operation_is_waited_for(pauses: list[float]) -> None:
    memory = Memory([httpx.Response(202, json={"operation_id": "O"}), ok(OPERATION), ok(DONE)])
    client = memory.client()
    begun = client.begin(Vertex.refresh("ecdsa", "K", room_uuid="R"), seconds=600)
    assert begun.operation_id == "O"
    assert client.wait_for_operation("O").result == {"a": 1}
    assert memory.requests[0].headers["Prefer"] == "respond-async, wait=600, expires-in=600"
    assert pauses == [vertex_module.POLL]


def test_failed_and_late_operations_raise() -> None:
    with pytest.raises(VertexError, match="B is missing"):
        Memory([ok(LOST)]).client().wait_for_operation("O")
    with pytest.raises(TimeoutError, match="operation O"):
        Memory([ok(OPERATION)]).client().wait_for_operation("O", timeout=-1)
    with pytest.raises(TimeoutError, match="operation O"):
        asyncio.run(Memory([ok(OPERATION)]).async_client().wait_for_operation("O", timeout=-1))


@pytest.mark.parametrize("url", ["ftp://a", "a.example", "https://u:p@a.example", "https://a.example?x=1", "https://"])
def test_bad_urls_are_refused(url: str) -> None:
    with pytest.raises(ValueError, match="URL"):
        Access(url)


def test_tokens_are_not_sent_unencrypted() -> None:
    with pytest.raises(ValueError, match=r"unencrypted: use https"):
        Vertex("http://vertex.example", API_KEY)
    for local in ("http://127.0.0.1:8000", "http://[::1]:8000", "http://localhost"):
        assert Vertex(local, API_KEY).url == local
    assert Vertex("http://vertex.example", API_KEY, allow_http=True).asynchronous().access.allow_http


def test_asynchronous_client_keeps_a_transport_that_serves_both(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delattr(httpx.AsyncHTTPTransport, "handle_async_request")  # so that a failure reaches no network
    memory = Memory([KEY])
    asyncio.run(memory.client().asynchronous().send(READS))
    assert [request.url.path for request in memory.requests] == ["/keys/K"]


def test_asynchronous_client_refuses_a_transport_that_it_cannot_use() -> None:
    with pytest.raises(TypeError, match="can't use your blocking transport"):
        Vertex(URL, API_KEY, transport=httpx.HTTPTransport()).asynchronous()


def test_tokens_are_never_printed(pauses: list[float]) -> None:
    memory = Memory([REFUSED])
    client = memory.client(retries=3)
    shown = [repr(client), repr(client.access), repr(client.asynchronous())]
    shown += [repr(memory.requests), repr(VOTES), repr(NewApiKey("u", API_KEY))]
    shown += [repr(PrivateKey(API_KEY)), repr(Backup(ADMIN_TOKEN, "plaintext"))]
    for call in (READS, VOTES):
        try:
            client.send(call)
        except VertexError:
            shown.append(traceback.format_exc())
    shown.append(json.dumps([str(request.url) for request in memory.requests]))
    assert len(memory.requests) == 8
    assert [text for text in shown if API_KEY in text or ADMIN_TOKEN in text] == []


def test_the_exchange_does_no_io() -> None:
    steps = exchange(Access(URL, API_KEY), READS)
    request = next(steps)
    assert isinstance(request, httpx.Request)
    with pytest.raises(StopIteration) as stopped:
        steps.send(KEY)
    assert stopped.value.value.key_id == "k"


def test_unknown_value_of_a_newer_vertex_is_kept() -> None:
    backup = read(Backup)({"export_type": "threshold", "key_share": "00"})
    assert backup.export_type == "threshold"
