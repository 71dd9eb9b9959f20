"""Tests of connections whose clients are slow. The limits are lower than in production."""

import re
import socket
import threading
from collections.abc import Iterator
from contextlib import ExitStack, suppress
from typing import Any

import pytest
import uvicorn

from server import connections
from server.connections import LARGE, Connection, Waits

SHORT = 0.2  # seconds for a request, an answer or an idle connection, in the tests of these limits
HUNG = 60
GET = b"GET / HTTP/1.1\r\nHost: x\r\n\r\n"
POST = b"POST / HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n"
CHUNKED = b"POST / HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n"
LONG = GET.replace(b"/", b"/long", 1)
PIECE, PIECES = b"x" * 100_000, 200  # too long for the sockets' buffers, so the server must wait for the client
UPGRADE = b"Connection: upgrade\r\nUpgrade: h2c\r\n\r\n"
EARLY = b"POST /early HTTP/1.1\r\nHost: x\r\nConnection: close\r\nContent-Length: %d\r\n\r\n"


async def application(scope: Any, receive: Any, send: Any) -> None:
    """Answer a request, after reading its body unless the path is /early. The answer to /long is long.

    The answer repeats the header X-Forwarded-For."""
    while scope["path"] != "/early" and (await receive()).get("more_body"):
        pass
    echoed = [(name, value) for name, value in scope["headers"] if name == b"x-forwarded-for"]
    await send({"type": "http.response.start", "status": 200, "headers": echoed})
    for _ in range(PIECES if scope["path"] == "/long" else 0):
        await send({"type": "http.response.body", "body": PIECE, "more_body": True})
    await send({"type": "http.response.body"})


@pytest.fixture
def limit() -> float:
    return 3600


@pytest.fixture
def address(monkeypatch: pytest.MonkeyPatch, limit: float) -> Iterator[tuple[str, int]]:
    """The address of a server that waits for at most ten clients, and for at most three with long bodies."""
    for name in ("REQUEST_TIMEOUT", "ANSWER_TIMEOUT"):
        monkeypatch.setattr(connections, name, limit)
    monkeypatch.setattr(Connection, "waits", Waits(10))
    monkeypatch.setattr(Connection, "large", Waits(3))
    config = uvicorn.Config(application, http=Connection, lifespan="off", timeout_keep_alive=limit, log_config=None)
    server = uvicorn.Server(config)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        thread = threading.Thread(target=server.run, kwargs={"sockets": [listener]})
        thread.start()
        yield listener.getsockname()
        server.should_exit = True
        thread.join()


def is_open(connection: socket.socket, seconds: float = 0.1) -> bool:
    """Return whether the connection stays open and silent for these seconds. Ignore the data that the server sends."""
    connection.settimeout(seconds)
    try:
        while connection.recv(1 << 20):
            pass
    except TimeoutError:
        return True
    except ConnectionResetError:
        pass
    return False


@pytest.mark.parametrize("limit", [SHORT])
@pytest.mark.parametrize("sent", [b"", GET[:9], POST, POST + PIECE, LONG, GET], ids=lambda sent: str(sent[:5]))
def test_connection_of_a_slow_client_is_closed(
    address: tuple[str, int], sent: bytes, monkeypatch: pytest.MonkeyPatch
) -> None:
    closed, lost = threading.Event(), Connection.connection_lost
    monkeypatch.setattr(Connection, "connection_lost", lambda self, error: (lost(self, error), closed.set()))
    with socket.create_connection(address) as connection:
        with suppress(ConnectionError):
            connection.sendall(sent)
        assert closed.wait(HUNG)


@pytest.mark.parametrize("limit", [SHORT])
def test_client_that_goes_on_slowly_gets_no_more_time(address: tuple[str, int]) -> None:
    sent = 0
    with socket.create_connection(address) as connection, suppress(ConnectionError):
        connection.sendall(GET[:-2] + b"X: ")
        while sent < 1000 and is_open(connection, SHORT / 4):
            sent += connection.send(b"x")
    assert sent < 1000


def read_to_end(connection: socket.socket) -> bytes:
    return b"".join(iter(lambda: connection.recv(1000), b""))


def test_client_can_send_its_whole_body_after_an_early_answer(address: tuple[str, int]) -> None:
    with socket.create_connection(address, timeout=30) as connection:
        connection.sendall(EARLY % (10 * len(PIECE)))
        assert read_to_end(connection).startswith(b"HTTP/1.1 200")
        for _ in range(10):
            connection.sendall(PIECE)


@pytest.mark.parametrize("limit", [SHORT])
def test_endless_body_after_an_early_answer_is_cut_off(address: tuple[str, int]) -> None:
    def send_for_ever(connection: socket.socket) -> None:
        connection.sendall(EARLY % 10**15)
        while True:
            connection.sendall(PIECE)

    with socket.create_connection(address, timeout=HUNG) as connection, pytest.raises(ConnectionError):
        send_for_ever(connection)


def test_newest_clients_are_served_if_too_many_are_slow(address: tuple[str, int]) -> None:
    with ExitStack() as stack:
        slow = [stack.enter_context(socket.create_connection(address)) for _ in range(10)]
        for connection in slow:
            connection.sendall(GET[:9])
        assert is_open(slow[0])
        for _ in range(3):
            with socket.create_connection(address) as quick:
                quick.sendall(GET)
                assert quick.recv(100).startswith(b"HTTP/1.1 200")
        assert [is_open(slow[0], HUNG), is_open(slow[-1])] == [False, True]


def test_few_clients_may_have_sent_long_bodies_that_are_not_complete(address: tuple[str, int]) -> None:
    with ExitStack() as stack:
        slow = [stack.enter_context(socket.create_connection(address)) for _ in range(4)]
        for connection in slow:
            connection.sendall(POST + PIECE)
            assert is_open(connection)
        assert not is_open(slow[0], HUNG)


def test_endless_header_is_refused(address: tuple[str, int]) -> None:
    with socket.create_connection(address) as connection:
        connection.sendall(GET[:-2] + b"X: " + b"x" * 2 * LARGE)
        assert not is_open(connection, HUNG)


@pytest.mark.parametrize("start", [b"0\r\nX: ", b"1;"], ids=["trailer", "chunk extension"])
def test_endless_line_between_chunks_is_refused(address: tuple[str, int], start: bytes) -> None:
    with socket.create_connection(address) as connection, pytest.raises(ConnectionError):
        connection.sendall(CHUNKED + start + PIECE * PIECES)


def test_trailer_does_not_count_as_a_header(address: tuple[str, int]) -> None:
    with socket.create_connection(address) as connection:
        connection.sendall(CHUNKED[:-2] + b"X-Forwarded-For: proxy\r\n\r\n0\r\nX-Forwarded-For: forged\r\n\r\n")
        assert re.findall(rb"x-forwarded-for: (\w+)", connection.recv(1000)) == [b"proxy"]


@pytest.mark.parametrize("limit", [3])  # the test reads until the idle connection is closed
@pytest.mark.parametrize(("body", "status"), [(b"", b"200"), (GET, b"400")], ids=["without body", "with body"])
def test_upgrade_is_ignored_and_its_body_is_not_run_as_a_request(
    address: tuple[str, int], body: bytes, status: bytes
) -> None:
    with socket.create_connection(address) as connection:
        connection.sendall(POST[:-2].replace(b"1000000", b"%d" % len(body)) + UPGRADE + body)
        assert re.findall(rb"HTTP/1.1 (\d+)", read_to_end(connection)) == [status]


def test_head_request_gets_an_answer_without_body(address: tuple[str, int]) -> None:
    with socket.create_connection(address) as connection:
        connection.sendall(GET.replace(b"GET", b"HEAD"))
        assert connection.recv(1000).startswith(b"HTTP/1.1 200")


def test_client_that_asks_before_it_sends_the_body_is_told_to_go_on(address: tuple[str, int]) -> None:
    with socket.create_connection(address) as connection:
        connection.sendall(POST[:-2].replace(b"1000000", b"3") + b"Expect: 100-continue\r\n\r\n")
        assert connection.recv(1000) == b"HTTP/1.1 100 Continue\r\n\r\n"
        connection.sendall(b"abc")
        answer = connection.recv(1000)
        assert answer.startswith(b"HTTP/1.1 200")
        assert answer.endswith(b"\r\n0\r\n\r\n"), "the head and the body must arrive together"
