"""Tests that the client sends one request id to all vertices of a call, and shows it in its errors."""

import asyncio
from typing import Any

import httpx
import pytest
from vertex_client import AsyncQuorum, AsyncVertex, QuorumError, Vertex, VertexError
from vertex_client.cli.failures import error_console, failure_data, print_failures


def broken_vertex(sent: list[str], kind: Any = Vertex) -> Any:
    def answer(request: httpx.Request) -> httpx.Response:
        sent.append(request.headers["X-Request-Id"])
        raise httpx.ReadError("broken")

    return kind("http://127.0.0.1", "key", transport=httpx.MockTransport(answer), retries=0)


def test_error_without_an_answer_shows_the_id(capsys: pytest.CaptureFixture[str]) -> None:
    sent: list[str] = []
    with pytest.raises(VertexError) as caught:
        broken_vertex(sent).key("K")
    error = caught.value
    assert (error.__notes__, failure_data(error)["request_id"]) == ([f"request id: {sent[0]}"], sent[0])
    print_failures(error_console(), {"a": error}, as_json=False)
    assert f"(request id {sent[0]})" in capsys.readouterr().err


def test_all_vertices_of_a_call_get_one_id_and_the_next_call_another() -> None:
    sent: list[str] = []
    quorum = AsyncQuorum({name: broken_vertex(sent, AsyncVertex) for name in "ab"})
    for _ in range(2):
        with pytest.raises(QuorumError) as caught:
            asyncio.run(quorum.create("ecdsa"))
    assert sent[0] == sent[1] != sent[2] == sent[3]
    assert caught.value.__notes__ == [f"request id: {sent[3]}"]
