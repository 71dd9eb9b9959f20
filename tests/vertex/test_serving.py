"""Tests of the `web` process over a real socket: limits, slow clients, its log, and its shutdown."""

import json
import os
import socket
import struct
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from http.client import HTTPResponse
from pathlib import Path

import pytest

from cluster.process import Child, base_env, python, spawn

pytestmark = pytest.mark.long

CHECKOUT = Path(__file__).resolve().parent.parent.parent
LIMIT = 100_000  # largest body in bytes
PROBE = b"GET /health/live HTTP/1.1\r\nHost: localhost\r\n\r\n"
LARGE_FILE = PROBE.replace(b"/health/live", b"/static/drf_spectacular_sidecar/swagger-ui-dist/swagger-ui-bundle.js")


@pytest.fixture(scope="module")
def log(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("serving") / "web.log"


@contextmanager
def web(log: Path) -> Iterator[tuple[tuple[str, int], Child]]:
    """Run the `web` process, and yield its address and process. The tests need no PostgreSQL or Redis."""
    env = base_env() | {
        "DATABASE_URL": "postgresql://nobody@127.0.0.1:1/none",
        "REDIS_URL": "redis://127.0.0.1:1/0",
        "VERTEX_SECRET_KEY": os.environ["VERTEX_SECRET_KEY"],
        "VERTEX_INSECURE_HTTP": "1",
        "VERTEX_MAX_BODY": str(LIMIT),
    }
    with socket.create_server(("127.0.0.1", 0)) as listener:
        argv = python("-m", "vertex", "web", "--fd", str(listener.fileno()))
        child = spawn("web", argv, log=log, env=env, cwd=CHECKOUT, pass_fds=[listener.fileno()])
        address = listener.getsockname()
    yield address, child
    child.terminate()
    child.wait(20)


@pytest.fixture(scope="module")
def address(log: Path) -> Iterator[tuple[str, int]]:
    with web(log) as (address, _):
        yield address


def answer_to(connection: socket.socket, request: bytes) -> tuple[int, str | None]:
    """Send a request and read the whole answer. Return the answer's status and its header `Connection`."""
    connection.sendall(request)
    response = HTTPResponse(connection)
    response.begin()
    response.read()
    return response.status, response.getheader("Connection")


def post(length: int, *headers: bytes) -> bytes:
    return (
        b"POST /create-room HTTP/1.1\r\nHost: localhost\r\n"
        + b"".join(line + b"\r\n" for line in headers)
        + (b"Content-Type: application/json\r\nContent-Length: %d\r\n\r\n" % length)
    )


def chunked(length: int) -> bytes:
    """Return a request whose header doesn't tell the length of its body."""
    return (
        b"POST /create-room HTTP/1.1\r\nHost: localhost\r\nTransfer-Encoding: chunked\r\n\r\n"
        + (b"%x\r\n" % length)
        + b"x" * length
        + b"\r\n0\r\n\r\n"
    )


CASES = {
    "over the limit": (post(LIMIT + 1) + b"x" * (LIMIT + 1), 413),
    "over the limit, not sent": (post(10**17), 413),
    "a huge content length": (post(10**30), 400),
    "a content length with many zeros": (post(2).replace(b": 2", b": " + b"0" * 5000 + b"2") + b"{}", 401),
    "within the limit": (post(LIMIT) + b"x" * LIMIT, 401),
    "no body": (PROBE, 200),
    "unknown length": (chunked(5), 401),
    "unknown length over the limit": (chunked(LIMIT + 1), 413),
    "no HTTP": (b"\x16\x03\x01\r\n\r\n", 400),
}


@pytest.mark.parametrize("case", CASES)
def test_each_request_gets_an_answer_of_the_api(address: tuple[str, int], case: str) -> None:
    request, status = CASES[case]
    with socket.create_connection(address, timeout=60) as connection:
        connection.sendall(request)
        response = HTTPResponse(connection)
        response.begin()
        answer = json.loads(response.read())
    assert response.status == status
    assert status == 200 or answer["err_type"] in ("bad_request_params", "access_denied")


def test_connection_stays_open_after_an_answer(address: tuple[str, int]) -> None:
    with socket.create_connection(address, timeout=60) as connection:
        for request, status in [(PROBE, 200), CASES["over the limit"], CASES["within the limit"], (PROBE, 200)]:
            assert answer_to(connection, request) == (status, None)


@pytest.mark.parametrize("request_", [PROBE[:-2], post(1000) + b"x" * 9, LARGE_FILE], ids=["header", "body", "answer"])
def test_slow_clients_hold_no_thread(address: tuple[str, int], request_: bytes) -> None:
    """Open more connections than `web` has threads. Their clients send half a request, or don't read their answer."""
    with ExitStack() as stack:
        for _ in range(100):
            stack.enter_context(socket.create_connection(address)).sendall(request_)
        for _ in range(5):
            with socket.create_connection(address, timeout=15) as connection:
                assert answer_to(connection, PROBE)[0] == 200


@pytest.mark.parametrize("sent", [PROBE, PROBE * 2, PROBE.replace(b"GET", b"HEAD") * 2], ids=["one", "two", "HEAD"])
@pytest.mark.parametrize("reset", [False, True], ids=["closes", "resets"])
def test_client_that_leaves_at_once_causes_no_traceback(
    address: tuple[str, int], log: Path, sent: bytes, reset: bool
) -> None:
    logged = len(log.read_text())
    for _ in range(20):
        with socket.create_connection(address) as connection:
            connection.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", reset, 0))
            connection.sendall(sent)
    with socket.create_connection(address, timeout=60) as connection:
        assert [answer_to(connection, PROBE)[0] for _ in range(20)] == [200] * 20
    assert "Traceback" not in log.read_text()[logged:]


def test_ending_process_does_not_wait_for_a_client_that_it_has_refused(tmp_path: Path) -> None:
    with web(tmp_path / "web.log") as (address, child), socket.create_connection(address) as idle:
        assert answer_to(idle, post(LIMIT + 1))[0] == 413
        idle.sendall(b"x" * (LIMIT + 1))
        time.sleep(0.2)
        child.terminate()
        idle.settimeout(25)  # the process would wait for 30 s
        assert idle.recv(1) == b""


def test_server_logs_json(address: tuple[str, int], log: Path) -> None:
    [line] = [line for line in log.read_text().splitlines() if "Started server" in line]
    assert json.loads(line)["logger"] == "uvicorn.error"


def test_ending_process_refuses_new_calls_and_finishes_current_ones(tmp_path: Path) -> None:
    with web(tmp_path / "web.log") as (address, child), socket.create_connection(address) as begun:
        assert answer_to(begun, PROBE)[0] == 200
        begun.sendall(PROBE[:20])
        child.terminate()
        for _ in range(150):
            try:
                socket.create_connection(address).close()
            except ConnectionRefusedError:
                break
            time.sleep(0.1)
        else:
            pytest.fail("the ending process still accepts new connections")
        assert child.running
        assert answer_to(begun, PROBE[20:]) == (200, "close")
