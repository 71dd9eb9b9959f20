"""The client of a chain's node, against a server that answers well, badly or not at all."""

import gc
import gzip
import json
import logging
import multiprocessing
import socket
import threading
from base64 import b64encode
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from node import doctor
from tests.keys.authority import Authority
from tests.wallets.nodes import Asked, ScriptedNode, scripted_node
from wallets.ethereum import connections
from wallets.ethereum.node import MAX_DATA, MAX_DEPTH, MAX_MESSAGE, Node, NodeRefused, NodeUnavailable, node_of

pytestmark = pytest.mark.long

LONG = 60  # seconds that never pass
SHORT = 0.1
BASIC = b64encode(b"treasury:p@ss/word").decode()
SECRETS = ("treasury", "p@ss/word", "p%40ss%2Fword", "pathkey0123", "querykey456", "k7", BASIC, "127.0.0.1")


@pytest.fixture
def server(monkeypatch: pytest.MonkeyPatch) -> Iterator[ScriptedNode]:
    monkeypatch.setattr(connections._process, "_pools", {})  # an earlier server may have had the same port
    with scripted_node() as running:
        yield running


@pytest.fixture
def node(server: ScriptedNode) -> Node:
    return Node(1, server.url.replace("//", "//treasury:p%40ss%2Fword@") + "/v3/pathkey0123?key=querykey456&t=k7")


def result(node: Node, *params: Any, seconds: float = LONG) -> Any:
    return node.ask("eth_call", *params, seconds=seconds).answer()


def test_node_is_that_of_the_settings(settings: Any) -> None:
    settings.VERTEX_ETHEREUM_NODES = {1: "https://node.example/key"}
    assert (node_of(1), node_of(2)) == (Node(1, "https://node.example/key"), None)


def test_request_has_the_urls_credentials_and_uses_no_proxy(
    server: ScriptedNode, node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    with scripted_node() as proxy:
        monkeypatch.setenv("HTTP_PROXY", proxy.url)
        monkeypatch.setenv("NO_PROXY", "")
        assert result(node, {"to": "0x1"}, "latest") == [{"to": "0x1"}, "latest"]
    [asked] = server.asked
    assert (asked.call["jsonrpc"], asked.call["method"]) == ("2.0", "eth_call")
    assert asked.handler.path == "/v3/pathkey0123?key=querykey456&t=k7"
    assert asked.handler.headers["Authorization"] == f"Basic {BASIC}"


RESULTS = {
    "null": None,
    "brackets and quotes in text": ['\\"' + "[" * 100, "\\", "{" * 100, ""],
    "deepest": json.loads("[" * (MAX_DEPTH - 1) + "]" * (MAX_DEPTH - 1)),
    "long": "0x" + "ab" * 500_000,
}


@pytest.mark.parametrize("value", RESULTS.values(), ids=RESULTS)
def test_result_is_returned_unchanged(server: ScriptedNode, node: Node, value: Any) -> None:
    server.script = lambda asked: asked.answer(result=value, error=None)
    question = node.ask("eth_call", seconds=LONG)
    assert question.answer() == value == question.answer()


@pytest.mark.parametrize(("text", "number"), [("0x0", 0), ("0x00fF", 255), ("0x" + "f" * 64, 2**256 - 1)])
def test_quantity_is_read(server: ScriptedNode, node: Node, text: str, number: int) -> None:
    server.script = lambda asked: asked.answer(result=text)
    assert node.ask("eth_gasPrice", seconds=LONG).number() == number


@pytest.mark.parametrize("value", [None, 5, True, "5", "0x", "-0x1", "0x1_0", "0x1\n", "0x1" + "0" * 64, ["0x1"]])
def test_other_result_is_no_number(server: ScriptedNode, node: Node, value: Any) -> None:
    server.script = lambda asked: asked.answer(result=value)
    with pytest.raises(NodeUnavailable, match="not a number"):
        node.ask("eth_gasPrice", seconds=LONG).number()


ERROR = {"code": -32000, "message": "nonce too low", "data": "0x08c379a0"}
GOOD = b'{"id": $ID, "result": 1}'
INVALID = "invalid JSON-RPC"
UNUSABLE: dict[str, tuple[Callable[[Asked], object], str]] = {
    "closed connection": (Asked.close, "closed the connection"),
    "half an answer": (lambda a: (a.send(GOOD, **{"Content-Length": "99"}), a.close()), "closed the connection"),
    "no HTTP": (lambda a: a.handler.wfile.write(b"pathkey0123\r\n\r\n"), "closed the connection"),
    "page of a gateway": (lambda a: a.send(b"<h1>pathkey0123</h1>", 502), "HTTP status 502"),
    "result with status 500": (lambda a: a.send(GOOD, 500), "HTTP status 500"),
    "redirect": (lambda a: a.send(b"", 307, Location=a.handler.path), "HTTP status 307"),
    "error in a redirect": (lambda a: a.answer(302, error=ERROR), "HTTP status 302"),
    "no JSON": (lambda a: a.send(b"ok"), INVALID),
    "no UTF-8": (lambda a: a.send(b'{"id": $ID, "result": "\xff"}'), INVALID),
    "compressed": (lambda a: a.send(gzip.compress(GOOD), **{"Content-Encoding": "gzip"}), INVALID),
    "array": (lambda a: a.send(b"[%s]" % GOOD), INVALID),
    "no result": (lambda a: a.answer(), INVALID),
    "error as text": (lambda a: a.answer(result=1, error="no"), INVALID),
    "code as text": (lambda a: a.answer(error=ERROR | {"code": "3"}), INVALID),
    "error of another request": (lambda a: a.answer(id=-1, error=ERROR), INVALID),
    "result of another request": (lambda a: a.answer(id=-1, result=1), "different request"),
    "result without id": (lambda a: a.answer(id=None, result=1), "different request"),
    "one level too deep": (lambda a: a.answer(result=[RESULTS["deepest"]]), INVALID),
    "very deep": (lambda a: a.send(b'{"result": ' + b"[" * 500_000), INVALID),
    "too long": (lambda a: a.answer(result="0" * connections.MAX_ANSWER), "10 MiB"),
}


@pytest.mark.parametrize(("script", "words"), UNUSABLE.values(), ids=UNUSABLE)
def test_unusable_answer_is_named_and_not_repeated(
    server: ScriptedNode, node: Node, script: Callable[[Asked], object], words: str, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG)
    good, server.script = server.script, script
    question = node.ask("eth_call", seconds=LONG)
    with pytest.raises(NodeUnavailable, match=f"^the node of chain 1 .*{words}") as caught:
        question.answer()
    assert len(server.asked) == 1
    shown = f"{caught.value!r} {caught.value.__context__!r} {caplog.text} {node!r} {question!r}"
    assert not [secret for secret in SECRETS if secret in shown]
    server.script = good
    assert result(node, 2) == [2]


def refusal(server: ScriptedNode, node: Node, status: int = 200, **fields: Any) -> NodeRefused:
    server.script = lambda asked: asked.answer(status, **fields)
    with pytest.raises(NodeRefused) as caught:
        result(node)
    return caught.value


@pytest.mark.parametrize("more", [{}, {"status": 400}, {"status": 500}, {"status": 401, "id": None}, {"result": None}])
def test_error_of_the_node_is_a_refusal(server: ScriptedNode, node: Node, more: dict[str, Any]) -> None:
    refused = refusal(server, node, error=ERROR, **more)
    assert {"code": refused.code, "message": refused.message, "data": refused.data} == ERROR


@pytest.mark.parametrize(("status", "code"), [(429, -32000), (503, -32000), (200, 429), (200, -32005)])
def test_rate_limit_is_no_refusal(server: ScriptedNode, node: Node, status: int, code: int) -> None:
    server.script = lambda asked: asked.answer(status, id=None, error=ERROR | {"code": code})
    with pytest.raises(NodeUnavailable, match="throttling"):
        node.ask("eth_chainId", seconds=60).answer()


@pytest.mark.parametrize("cause", ["exceeds block gas limit", "cap exceeded"])
def test_besu_rejects_too_much_gas_with_the_rate_limit_code(server: ScriptedNode, node: Node, cause: str) -> None:
    assert refusal(server, node, error={"code": -32005, "message": f"Transaction gas limit {cause}"}).code == -32005


def test_refusal_is_bounded_and_printable(server: ScriptedNode, node: Node) -> None:
    refused = refusal(server, node, error={"code": 3, "message": "a\n\0\u202e" + "b" * 999, "data": "0" * MAX_DATA})
    assert (refused.message, refused.data) == ("a   ".ljust(MAX_MESSAGE, "b"), None)


def test_refusal_repeats_no_part_of_the_url(server: ScriptedNode, node: Node) -> None:
    text = f"nonce too low at {node.url}: {', '.join(SECRETS)}, PATHKEY0123"
    refused = refusal(server, node, error={"code": 3, "message": text, "data": {text: [text]}})
    assert refused.message.startswith("nonce too low at <hidden>: <hidden>")
    assert not [secret for secret in SECRETS if secret.lower() in f"{refused!r} {refused.data}".lower()]


def test_deadline_holds_for_an_answer_that_never_ends(server: ScriptedNode, node: Node) -> None:
    closed = threading.Event()

    def drip(asked: Asked) -> None:
        try:
            asked.send(b"", **{"Content-Length": "1000000"})
            while not server.released.wait(0.01):
                asked.handler.wfile.write(b" ")
        finally:
            closed.set()

    server.script = drip
    with pytest.raises(NodeUnavailable, match="did not respond"):
        result(node, seconds=0.5)
    assert closed.wait(LONG)


def test_question_without_time_is_not_sent(server: ScriptedNode, node: Node) -> None:
    result(node)
    with pytest.raises(NodeUnavailable, match="did not respond"):
        result(node, "late", seconds=0)
    result(node)
    assert [asked.call["params"] for asked in server.asked] == [[], []]


def test_connection_is_kept_and_replaced_once_if_it_was_closed(server: ScriptedNode, node: Node) -> None:
    good = server.script
    result(node, 1)
    kept = server.asked[0].handler
    server.script = lambda asked: asked.close() if asked.handler is kept else good(asked)
    assert result(node, 2) == [2]
    server.script = Asked.close
    with pytest.raises(NodeUnavailable, match="closed the connection"):
        result(node, 3)
    assert [asked.call["params"] for asked in server.asked] == [[1], [2], [2], [3], [3]]


def test_many_threads_get_their_own_answers(server: ScriptedNode, node: Node) -> None:
    with ThreadPoolExecutor(100) as threads:
        assert list(threads.map(lambda n: result(node, n), range(200))) == [[n] for n in range(200)]
    assert len({asked.handler for asked in server.asked}) <= connections.CONNECTIONS
    assert sum(thread.name == "chain-nodes" for thread in threading.enumerate()) == 1


def test_silent_node_gets_a_bounded_number_of_requests_and_blocks_no_other(
    server: ScriptedNode, node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connections, "CONNECTIONS", 2)
    monkeypatch.setattr(connections, "MAX_REQUESTS", 5)
    server.script = server.hang
    waiting = [node.ask("eth_call", seconds=LONG) for _ in range(5)]
    with pytest.raises(NodeUnavailable, match="many earlier requests"):
        result(node)
    with scripted_node() as other:
        assert result(Node(2, other.url), 1) == [1]
    server.released.set()
    assert [*(each.answer() for each in waiting), result(node)] == ["late"] * 6
    assert len({asked.handler for asked in server.asked}) <= 2


def test_hanging_name_blocks_no_other(server: ScriptedNode, monkeypatch: pytest.MonkeyPatch) -> None:
    real, hanging = socket.getaddrinfo, []

    def look_up(host: Any, *args: Any) -> Any:
        if host != b"hangs.invalid":
            return real("127.0.0.1", *args)
        hanging.append(host)
        server.released.wait()
        raise socket.gaierror

    monkeypatch.setattr(socket, "getaddrinfo", look_up)
    waiting = [Node(2, "http://hangs.invalid").ask("eth_call", seconds=LONG) for _ in range(connections.CONNECTIONS)]
    assert result(Node(1, f"http://localhost:{server.server_port}"), 1) == [1]
    assert len(hanging) <= 1
    server.released.set()
    for question in waiting:
        with pytest.raises(NodeUnavailable, match="can't be reached"):
            question.answer()


def test_long_answers_are_bounded_together_until_they_are_dropped(
    server: ScriptedNode, node: Node, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(connections, "MAX_HELD", 300_000)
    text = "0" * 200_000
    held = node.ask("eth_call", text, seconds=LONG)
    assert held.answer() == [text]
    with pytest.raises(NodeUnavailable, match="too many large"):
        result(node, text)
    assert result(node, "short") == ["short"]
    del held
    assert result(node, text) == [text]


def test_forgotten_question_logs_nothing_and_frees_its_connection(
    server: ScriptedNode, node: Node, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    monkeypatch.setattr(connections, "CONNECTIONS", 1)
    good = server.script
    scripts = {"hang": server.hang, "close": Asked.close}
    server.script = lambda asked: scripts.get(asked.call["method"], good)(asked)
    node.ask("hang", seconds=SHORT)
    node.ask("close", seconds=LONG)
    assert result(node, 1) == [1]
    gc.collect()
    assert not caplog.records


def test_forked_process_has_a_thread_and_connections_of_its_own(server: ScriptedNode, node: Node) -> None:
    result(node, "parent")
    child = multiprocessing.get_context("fork").Process(target=result, args=(node, "child"), kwargs={"seconds": 20})
    child.start()
    child.join()
    assert (child.exitcode, result(node, "parent")) == (0, ["parent"])
    first, forked, last = (asked.handler for asked in server.asked)
    assert first is last is not forked


DIAGNOSES: dict[str, tuple[Callable[[Asked], object], str | None]] = {
    "right chain": (lambda a: a.answer(result="0x1"), None),
    "another chain": (lambda a: a.answer(result="0x2105"), "chain 1 serves chain 8453"),
    "wrong key": (lambda a: a.answer(401, error={"code": 1, "message": "bad key pathkey0123"}), "bad key <hidden>"),
    "no answer": (Asked.close, "closed the connection"),
}


@pytest.mark.parametrize(("script", "words"), DIAGNOSES.values(), ids=DIAGNOSES)
@pytest.mark.django_db
def test_doctor_asks_each_node_for_its_chain(
    server: ScriptedNode, node: Node, settings: Any, script: Callable[[Asked], object], words: str | None
) -> None:
    settings.VERTEX_ETHEREUM_NODES, server.script = {1: node.url}, script
    faults = list(doctor.CHECKS["chains"]())
    assert [words in fault.what for fault in faults] == [True] if words else not faults
    assert not [secret for secret in SECRETS if secret in str(faults)]


@pytest.mark.django_db
def test_certificate_needs_the_private_authority(
    server: ScriptedNode, node: Node, settings: Any, tmp_path: Path
) -> None:
    company = Authority(tmp_path)
    company.secure(server)
    settings.VERTEX_ETHEREUM_NODES = {1: node.url.replace("http:", "https:")}
    server.script = lambda asked: asked.answer(result="0x1")
    [fault] = doctor.CHECKS["chains"]()
    assert "VERTEX_PRIVATE_CA" in fault.what
    settings.VERTEX_PRIVATE_CA = str(company.file)
    assert not list(doctor.CHECKS["chains"]())
