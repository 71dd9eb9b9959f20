"""Tests of how long the client retries a call while its vertex is down or busy."""

import asyncio
import json
import socket

import httpx
import pytest
from typer.testing import CliRunner
from vertex_client import AsyncQuorum, StillPending, ToSign, Vertex, VertexError
from vertex_client.cli.app import app

from tests.client.vertices import URL, Memory, accepted, key_share, ok, refusal

REFUSED = httpx.ConnectError("nobody listens")
UNREADY = refusal(503, "not_ready", Retry_After="5")
SIGNED = ok({"signature": "ab"})
SIGN = Vertex.sign("ed25519", ToSign("K", b"m"))
IN_A_ROOM = ToSign("K", b"m", room_uuid="R")
THREE = [0.2, 0.4, 0.8]

OUTAGES = {
    "no connection": REFUSED,
    "no answer of the name server": httpx.ConnectError(f"[Errno {socket.EAI_AGAIN}] Temporary failure"),
    "a proxy that stops during the handshake": httpx.ConnectError("[SSL: UNEXPECTED_EOF_WHILE_READING] EOF"),
    "broken connections": httpx.ReadError("reset"),
    "not ready": UNREADY,
    "busy": refusal(429, "too_many_requests", Retry_After="1"),
    "a proxy's page": httpx.Response(502, text="<html>"),
}


@pytest.mark.parametrize("failure", OUTAGES.values(), ids=OUTAGES)
@pytest.mark.parametrize("kind", ["blocking", "asynchronous"])
def test_call_outlasts_an_outage_unchanged_and_warns_once(failure, kind, pauses, caplog):
    memory = Memory(lambda _: failure if sum(pauses) < 80 else SIGNED)
    signed = memory.client().send(SIGN) if kind == "blocking" else asyncio.run(memory.async_client().send(SIGN))
    assert signed.signature == "ab"
    assert len({(request.headers["Idempotency-Key"], request.content) for request in memory.requests}) == 1
    [warning] = [record.message for record in caplog.records if record.name == "vertex_client"]
    assert warning.startswith(f"POST /ed25519/sign at {URL}: ")


# For each case: the client's options, the call, the vertex's only answer, and the pauses before the client gives up.
LIMITS = {
    "by default": ({}, SIGN, REFUSED, [*THREE, 1.6, *[2] * 43]),
    "Retry-After": ({}, SIGN, UNREADY, [5] * 18),
    "Retry-After of 0": ({"retry_for": 4}, SIGN, refusal(503, "not_ready", Retry_After="0"), [0, 0, 0, 1.6, 2]),
    "Retry-After beyond the deadline": ({"retry_for": 200}, SIGN, refusal(429, "rate", Retry_After="600"), [30] * 3),
    "a short timeout": ({"timeout": 20}, SIGN, UNREADY, [5] * 4),
    "no timeout": ({"timeout": float("inf")}, SIGN, UNREADY, [5] * 18),
    "retries": ({"retries": 6}, SIGN, REFUSED, [*THREE, 1.6, 3.2, 6.4]),
    "no retries": ({"retries": 0}, SIGN, UNREADY, []),
    "retry_for": ({"retry_for": "5min"}, SIGN, UNREADY, [5] * 60),
    "retries and retry_for": ({"retries": 0, "retry_for": 10}, SIGN, UNREADY, [5] * 2),
    "a room": ({}, Vertex.sign("ed25519", IN_A_ROOM), UNREADY, [5] * 6),
    "a batch with rooms": ({}, Vertex.batch_sign("ed25519", [IN_A_ROOM]), UNREADY, [5] * 6),
    "a vote that may have been cast": ({}, Vertex.abort("I"), UNREADY, []),
    "an unknown host": ({}, SIGN, httpx.ConnectError(f"[Errno {socket.EAI_NONAME}] Name not known"), THREE),
    "a port without https": ({}, SIGN, httpx.ConnectError("[SSL: WRONG_VERSION_NUMBER] wrong"), THREE),
    "an untrusted certificate": ({}, SIGN, httpx.ConnectError("[SSL: CERTIFICATE_VERIFY_FAILED] failed"), []),
}


@pytest.mark.parametrize(("options", "call", "answer", "expected"), LIMITS.values(), ids=LIMITS)
def test_retries_end(options, call, answer, expected, pauses):
    with pytest.raises(VertexError):
        Memory([answer]).client(**options).send(call)
    assert pauses == expected


WAITS = {
    "wait_for": lambda vertex: vertex.wait_for(SIGN, seconds=600, timeout=20),
    "wait_for_operation": lambda vertex: vertex.wait_for_operation("O", timeout=20),
    "watch": lambda vertex: list(vertex.watch("O", timeout=20)),
    "watch_move": lambda vertex: list(vertex.watch_move("M", timeout=20)),
}


@pytest.mark.parametrize("wait", WAITS.values(), ids=WAITS)
def test_retries_end_with_the_timeout_of_a_wait(wait, pauses):
    memory = Memory(lambda request: accepted() if request.method == "POST" else REFUSED)
    with pytest.raises((StillPending, VertexError)):
        wait(memory.client())
    assert 18 <= sum(pauses) <= 20 + sum(THREE)


def test_quorum_does_not_wait_for_a_vertex_that_it_can_do_without(pauses):
    up, down = Memory([ok({"results": [key_share()], "next": None})]), Memory([REFUSED])
    key = asyncio.run(AsyncQuorum({"a": up.async_client(), "b": down.async_client()}).find("0211"))
    assert (list(key.unanswered), pauses) == (["b"], THREE)


# For each case: a line of the configuration, the options, the seconds of all pauses, and whether the wait is printed.
COMMANDS = {
    "by default": ("", [], 90, True),
    "retries": ("retries = 1", [], 5, False),
    "retry_for": ('retry_for = "2min"', [], 120, True),
    "the option replaces the configuration": ('retry_for = "2min"', ["--retry-for", "0"], 15, False),
    "JSON": ("", ["--json"], 90, False),
}


@pytest.mark.parametrize(("line", "options", "seconds", "printed"), COMMANDS.values(), ids=COMMANDS)
def test_command_says_why_it_waits(line, options, seconds, printed, pauses, tmp_path, monkeypatch):
    memory = Memory([UNREADY])
    monkeypatch.setattr(httpx.HTTPTransport, "handle_request", lambda _, request: memory(request))
    (tmp_path / "config").write_text(f'[vertices.a]\nurl = "http://127.0.0.1"\n{line}')
    ran = CliRunner().invoke(app, ["--config", str(tmp_path / "config"), *options, "card"], catch_exceptions=False)
    assert (ran.exit_code, sum(pauses)) == (1, seconds)
    assert ran.stderr.count("status 503 (it is not_ready). Retrying for up to") == printed
    if "--json" in options:
        assert json.loads(ran.stderr)["failures"]
