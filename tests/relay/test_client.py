"""Tests of the relay's client with relays that are unreachable or slow, or that send invalid answers."""

import gzip
import os
import sys
import threading
import time
from collections.abc import Callable, Iterator
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import msgspec
import pytest

from relay import client, connection, transport
from relay.client import Letter, Message, News, Relay, RelayRefused, RelayUnavailable

ROOM = "3f2b8a10-0d5e-4c7a-9b1f-6e8d7c5b4a39"
ME, OTHER = "a1" * 32, "b2" * 32
CURSOR = "0123456789abcdef:1-1"


class FakeRelay(ThreadingHTTPServer):
    """A server that drops the first `hang_ups` requests, and answers all others with `status` and `body`.

    If `pause` (seconds) is set, it sends each byte of the body after such a pause. `clients` has the port of the client
    for each answer, so requests on the same connection have the same port.
    """

    daemon_threads = True

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Answers)
        self.status, self.body, self.requests, self.hang_ups, self.pause = 200, b"", 0, 0, 0.0
        self.clients: list[int] = []

    def answers_with(self, status: int, body: bytes) -> Relay:
        self.status, self.body = status, body
        return Relay(f"http://127.0.0.1:{self.server_address[1]}", "key")


class Answers(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: FakeRelay

    def do_POST(self) -> None:
        self.server.requests += 1
        self.rfile.read(int(self.headers.get("content-length", 0)))
        if self.server.requests <= self.server.hang_ups:
            self.close_connection = True
            return
        self.send_response(self.server.status)
        self.send_header("content-length", str(len(self.server.body)))
        self.end_headers()
        self.server.clients.append(self.client_address[1])
        if not self.server.pause:
            self.wfile.write(self.server.body)
            return
        try:
            for byte in self.server.body:
                time.sleep(self.server.pause)
                self.wfile.write(bytes([byte]))
        except OSError:  # the client has closed the connection
            self.close_connection = True

    do_GET = do_PUT = do_POST

    def log_message(self, *_: object) -> None:
        """Suppress the access log."""


@pytest.fixture
def fake_relay() -> Iterator[FakeRelay]:
    # A new server can get an earlier one's port. A kept connection would then still lead to the earlier one's thread.
    connection.idle_connections.cache_clear()
    with FakeRelay() as server:
        thread = threading.Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
        thread.start()
        yield server
        server.shutdown()
        thread.join()


@pytest.fixture
def few_repeats(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(transport, "REPEAT_FOR", 2 * transport.REPEAT_EVERY)


def exchange(relay: Relay) -> object:
    return relay.exchange(ROOM, party=ME)


def create(relay: Relay) -> object:
    return relay.create_room(2)


def join(relay: Relay) -> object:
    until = int(time.time()) + 60
    return relay.join(ROOM, party=ME, inbox=ME, kind="sign", until=until, min_size=1, max_size=9)


def inbox(relay: Relay) -> object:
    return relay.inbox(ME)


def exchanged(*messages: list[object], **other: object) -> bytes:
    return msgspec.msgpack.encode({"messages": messages, "cursor": CURSOR, "refused": None} | other)


def joined(**other: object) -> bytes:
    good = {"full": True, "room_size": 2, "joined": 2, "refused": None, "filled": 7}
    return msgspec.json.encode(good | other)


GOOD = ["s", 1, OTHER, ME, b"x"]


@pytest.mark.parametrize(
    ("call", "body"),
    [
        (exchange, b""),
        (exchange, b"\xc1"),
        (exchange, b"\x91" * 5000),
        (exchange, exchanged(GOOD[:4])),
        (exchange, exchanged(["s", -1, OTHER, ME, b"x"])),
        (exchange, exchanged(["s", 1, "zz" * 32, ME, b"x"])),
        (exchange, exchanged(["s", 1, OTHER[:-2], ME, b"x"])),
        (exchange, exchanged(["s", 1, OTHER, "me", b"x"])),
        (exchange, exchanged(["s", 1, OTHER, ME, "text"])),
        (exchange, exchanged(cursor="x" * 1000)),
        (exchange, exchanged(cursor=None)),
        (exchange, exchanged(refused="<script>")),
        (create, b"{}"),
        (create, b'{"room_uuid":"../../console"}'),
        (create, b"[" * 100_000),
        (create, b'{"room_uuid":"\xff"}'),
        (join, joined(full="yes")),
        (join, joined(room_size=0)),
        (join, joined(filled="first")),
        (join, joined(refused="x" * 100)),
        (inbox, b'{"news":[{"room":"x","event":"full"}],"cursor":"","epoch":"e"}'),
        (inbox, b'{"news":[{"room":"%s","event":"boom"}],"cursor":"","epoch":"e"}' % ROOM.encode()),
    ],
)
def test_invalid_answer_makes_the_relay_unavailable(
    fake_relay: FakeRelay, call: Callable[[Relay], object], body: bytes
) -> None:
    with pytest.raises(RelayUnavailable, match="invalid response"):
        call(fake_relay.answers_with(200, body))


def test_valid_answer_is_parsed(fake_relay: FakeRelay) -> None:
    assert exchange(fake_relay.answers_with(200, exchanged(GOOD))) == client.Exchanged((Message(*GOOD),), CURSOR, None)
    assert join(fake_relay.answers_with(200, joined())) == client.Joined(True, 2, 2, None, 7)


@pytest.mark.parametrize(
    ("status", "body", "expected"),
    [
        (404, b'{"err_msg":"gone","err_type":"room_not_found"}', ("room_not_found", "gone")),
        (401, b'{"err_msg":"no","err_type":"access_denied"}', ("access_denied", "no")),
        (409, b'{"err_msg":"%s","err_type":"room_full"}' % (b"x" * 9999), ("room_full", "x" * 500)),
        (409, b'{"err_msg":"no","err_type":"Room Full"}', None),
        (404, b"<html>not a relay</html>", None),
        (429, b'{"err_msg":"later","err_type":"too_many_requests"}', None),
        (503, b'{"err_msg":"later","err_type":"not_ready"}', None),
        (500, b"", None),
        (302, b"", None),
    ],
)
@pytest.mark.usefixtures("few_repeats")
def test_only_valid_relay_errors_are_refusals(
    fake_relay: FakeRelay, status: int, body: bytes, expected: tuple[str, str] | None
) -> None:
    with pytest.raises(RelayRefused if expected else RelayUnavailable) as raised:
        create(fake_relay.answers_with(status, body))
    if isinstance(raised.value, RelayRefused):
        assert (raised.value.err_type, raised.value.message) == expected


def test_too_long_answer_is_refused(fake_relay: FakeRelay, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connection, "MAX_ANSWER", 1000)
    with pytest.raises(RelayUnavailable, match="too large"):
        exchange(fake_relay.answers_with(200, exchanged(["s", 1, OTHER, ME, bytes(1000)])))


@pytest.mark.parametrize(
    ("pause", "timeout", "total", "reason"),
    [(0.1, 5.0, 0.5, "in time"), (3.0, 0.5, 60.0, "no data")],
    ids=["slow", "stalled"],
)
def test_slow_answer_is_refused_and_its_connection_is_closed(
    fake_relay: FakeRelay, monkeypatch: pytest.MonkeyPatch, pause: float, timeout: float, total: float, reason: str
) -> None:
    monkeypatch.setattr(connection, "TOTAL_TIMEOUT", total)
    fake_relay.answers_with(200, exchanged(GOOD))
    relay = Relay(f"http://127.0.0.1:{fake_relay.server_address[1]}", "key", timeout=timeout)
    assert exchange(relay)
    fake_relay.pause = pause
    with pytest.raises(RelayUnavailable, match=reason):
        exchange(relay)
    fake_relay.pause = 0
    assert exchange(relay)
    first, interrupted, last = fake_relay.clients
    assert first == interrupted != last


def test_silent_connection_discards_all_unused_ones(fake_relay: FakeRelay) -> None:
    url = f"http://127.0.0.1:{fake_relay.server_address[1]}"
    fake_relay.body, fake_relay.pause = exchanged(GOOD), 3.0
    idle = connection.idle_connections(url, None)
    idle += [connection.Connection(url, None) for _ in range(20)]
    with pytest.raises(RelayUnavailable, match="no data"):
        exchange(Relay(url, "key", timeout=0.1))
    assert idle == []


def test_ping_keeps_two_connections_open_and_calls_stay_on_the_one_that_has_sent_much(fake_relay: FakeRelay) -> None:
    relay = fake_relay.answers_with(200, exchanged(GOOD))
    relay.exchange(ROOM, party=ME, messages=[Message("s", 2, ME, OTHER, bytes(44_000))])
    for _ in range(2):
        relay.ping()
        exchange(relay)
    used, spare, *_ = fake_relay.clients
    assert (spare != used, fake_relay.clients) == (True, [used, *[spare, used, used] * 2])
    with pytest.raises(RelayUnavailable):
        fake_relay.answers_with(503, b"").ping()


@pytest.mark.parametrize(("sent", "received"), [(30_000, 30_000), (44_000, 0)])
def test_connection_with_the_widest_windows_stays_first_after_a_parallel_call(fake_relay, sent, received):
    def call(sent, received):
        fake_relay.body = b" " * received + b"{}"
        relay.call("POST", "/", msgspec.json.Decoder(), body=bytes(sent))

    url = f"http://127.0.0.1:{fake_relay.server_address[1]}"
    relay = transport.Transport(url, "key", timeout=5, trust=None, on_failure=pytest.fail)
    idle = connection.idle_connections(url, None)
    call(44_000, 44_000)
    busy = idle.pop()
    call(sent, received)
    idle.append(busy)
    relay.ping()
    call(0, 0)
    widest, other, *_, last = fake_relay.clients
    assert last == widest != other


def test_other_threads_can_take_connections_while_one_is_put_back(fake_relay):
    def switch_threads(frame, event, _):
        if event == "call" and frame.f_back.f_code.co_name == "_send" and idle:
            idle.pop()

    relay = fake_relay.answers_with(200, exchanged(GOOD))
    url = f"http://127.0.0.1:{fake_relay.server_address[1]}"
    idle = connection.idle_connections(url, None)
    idle += [connection.Connection(url, None) for _ in range(16)]
    sys.setprofile(switch_threads)
    try:
        exchange(relay)
    finally:
        sys.setprofile(None)
    assert idle[-1].window > 0


def test_forked_process_uses_a_connection_of_its_own(fake_relay: FakeRelay) -> None:
    relay = fake_relay.answers_with(200, exchanged(GOOD))
    for _ in range(2):
        exchange(relay)
    if not (child := os.fork()):
        try:
            exchange(relay)
            exchange(relay)
        finally:
            os._exit(0)
    os.waitpid(child, 0)
    exchange(relay)
    before, again, forked, forked_again, after = fake_relay.clients
    assert before == again
    assert forked == forked_again
    assert len({before, forked, after}) == 3


def test_proxy_of_the_environment_is_used_unless_the_host_is_exempt(
    fake_relay: FakeRelay, monkeypatch: pytest.MonkeyPatch
) -> None:
    fake_relay.answers_with(200, exchanged(GOOD))
    monkeypatch.setenv("http_proxy", f"http://127.0.0.1:{fake_relay.server_address[1]}")
    monkeypatch.setenv("no_proxy", "exempt.invalid")
    monkeypatch.setattr(transport, "REPEAT_FOR", 0)
    assert exchange(Relay("http://relay.invalid", "key"))
    with pytest.raises(RelayUnavailable, match="resolve"):
        exchange(Relay("http://exempt.invalid", "key"))


def test_compressed_answer_is_not_decompressed(fake_relay: FakeRelay) -> None:
    with pytest.raises(RelayUnavailable, match="invalid response"):
        exchange(fake_relay.answers_with(200, gzip.compress(exchanged(GOOD))))


@pytest.mark.parametrize("character", ["\n", "\r", "\0", "\x7f", "ä"])
def test_api_key_that_headers_can_not_contain_is_refused_and_not_quoted(fake_relay: FakeRelay, character: str) -> None:
    relay = Relay(f"http://127.0.0.1:{fake_relay.server_address[1]}", f"secret{character}X: y")
    with pytest.raises(RelayUnavailable, match="VERTEX_RELAY_API_KEY") as raised:
        exchange(relay)
    assert "secret" not in str(raised.value)
    assert fake_relay.requests == 0


@pytest.mark.parametrize("hang_ups", [1, 3])
def test_request_is_repeated_after_a_broken_connection(fake_relay: FakeRelay, hang_ups: int) -> None:
    relay = fake_relay.answers_with(200, exchanged(GOOD))
    fake_relay.hang_ups = hang_ups
    assert exchange(relay)
    assert fake_relay.requests == hang_ups + 1


@pytest.mark.parametrize("status", [502, 503, 504])
def test_request_is_repeated_while_a_relay_behind_a_proxy_restarts(
    fake_relay: FakeRelay, status: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    relay = fake_relay.answers_with(status, b"<html>Bad Gateway</html>")
    monkeypatch.setattr(
        time, "sleep", lambda _: fake_relay.answers_with(200, exchanged(GOOD))
    )  # the relay is available again after the client's pause
    assert exchange(relay)
    assert fake_relay.requests == 3


@pytest.mark.usefixtures("few_repeats")
def test_client_gives_up_if_the_connection_breaks_again_and_again(fake_relay: FakeRelay) -> None:
    relay = fake_relay.answers_with(200, exchanged(GOOD))
    fake_relay.hang_ups = 1000
    with pytest.raises(RelayUnavailable, match="Empty reply"):
        exchange(relay)
    assert 2 <= fake_relay.requests <= 3 + transport.REPEAT_FOR / transport.REPEAT_EVERY


def test_error_of_a_proxy_is_reported_with_its_status(fake_relay: FakeRelay) -> None:
    with pytest.raises(RelayUnavailable, match="invalid response with status 413"):
        exchange(fake_relay.answers_with(413, b"<html>Request Entity Too Large</html>"))


@pytest.mark.parametrize(
    ("url", "reason"),
    [("http://127.0.0.1:1", "Connection refused"), ("http://no-such-host.invalid", "Could not resolve host")],
)
def test_reason_of_an_outage_is_in_each_error_but_logged_once(
    url: str, reason: str, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(transport, "REPEAT_FOR", 0.2)
    relay = Relay(url, "key")
    for _ in range(3):
        with pytest.raises(RelayUnavailable, match=reason):
            exchange(relay)
    [line] = caplog.messages
    assert line.startswith(f"{url}: the relay is not responding: ")


def test_relay_that_fails_only_some_calls_is_logged_once(
    fake_relay: FakeRelay, caplog: pytest.LogCaptureFixture, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(transport, "REPEAT_FOR", 0.0)
    monkeypatch.setattr(transport, "RECOVERED_AFTER", 3600.0)
    relay = fake_relay.answers_with(200, b"")
    for _ in range(3):
        fake_relay.answers_with(429, b'{"err_msg": "the memory is full", "err_type": "too_many_requests"}')
        with pytest.raises(RelayUnavailable):
            create(relay)
        fake_relay.answers_with(200, exchanged(GOOD))
        exchange(relay)
    monkeypatch.setattr(transport, "RECOVERED_AFTER", 0.0)
    exchange(relay)
    assert [line.rpartition(": ")[2] for line in caplog.messages] == ["the memory is full", "the relay answers again"]


@pytest.mark.parametrize("url", ["http://127.0.0.1:1", "http://", "no url", "http://[:::1", "ftp://x"])
def test_unreachable_or_invalid_address_makes_the_relay_unavailable(url: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(transport, "REPEAT_FOR", 0.0)
    relay = Relay(url, "key")
    for call in (create, exchange, inbox):
        with pytest.raises(RelayUnavailable):
            call(relay)


def post_letter(relay: Relay) -> object:
    return relay.post_letters([Letter(OTHER, b"x", 60)])


def put_letterbox(relay: Relay) -> None:
    relay.put_letterboxes(ME, [OTHER])


@pytest.mark.parametrize("results", [[], [None, None], ["No Type"]], ids=["too few", "too many", "invalid"])
def test_invalid_results_of_letters_are_refused(fake_relay: FakeRelay, results: list[str | None]) -> None:
    with pytest.raises(RelayUnavailable):
        post_letter(fake_relay.answers_with(200, msgspec.msgpack.encode(results)))


@pytest.mark.parametrize("event", ["letter", "message"])
def test_news_without_its_letterbox_or_room_is_refused(fake_relay: FakeRelay, event: str) -> None:
    body = msgspec.json.encode({"news": [{"event": event}], "cursor": CURSOR, "epoch": ""})
    with pytest.raises(RelayUnavailable):
        inbox(fake_relay.answers_with(200, body))


def test_client_passes_on_a_letter_of_any_size(fake_relay: FakeRelay) -> None:
    news = tuple(News(event="letter", letterbox=OTHER, letter=bytes(size)) for size in (0, client.MAX_LETTER + 1))
    body = msgspec.json.encode({"news": news, "cursor": f"{CURSOR}/7", "epoch": ""})
    assert fake_relay.answers_with(200, body).inbox(ME).news == news


def test_letters_share_requests(fake_relay: FakeRelay) -> None:
    relay = fake_relay.answers_with(200, msgspec.msgpack.encode([None] * client.MAX_LETTERS))
    assert relay.post_letters([]) == []
    relay.post_letters([Letter(OTHER, b"x", 60)] * (2 * client.MAX_LETTERS))
    assert fake_relay.requests == 2


def test_registration_does_not_wait_for_a_restart(fake_relay: FakeRelay) -> None:
    with pytest.raises(RelayUnavailable):
        put_letterbox(fake_relay.answers_with(502, b""))
    assert fake_relay.requests == 2
