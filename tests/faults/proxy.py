"""A faulty proxy between one vertex and the relay. It can lose, delay, repeat, reorder and corrupt messages.

The same seed gives the same disturbances, but not the same timing.
"""

import http.client
import random
import threading
import time
from collections.abc import Callable
from dataclasses import dataclass, replace
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any

import msgspec

from relay.wire import Exchanged, RoomAnswer, RoomExchanges

HOP = frozenset({"connection", "keep-alive", "transfer-encoding", "content-length", "host"})
TIMEOUT = 30.0  # seconds; longer than the relay lets a request wait


@dataclass(frozen=True, slots=True)
class Disturbance:
    """The probability (0 to 1) of each disturbance of a call. `partition` makes every call fail.

    If `rooms` is not empty, only calls about rooms whose ids begin with it are disturbed. With `letters`, only calls
    about no room are, such as those that post and fetch letters.
    """

    lose_request: float = 0.0
    lose_answer: float = 0.0
    repeat: float = 0.0
    corrupt: float = 0.0
    reorder: float = 0.0
    delay: float = 0.0  # the longest delay in seconds, random for each call, so that calls can overtake each other
    partition: bool = False
    rooms: str = ""
    letters: bool = False


HONEST = Disturbance()


class Proxy:
    """A proxy between a vertex and the relay, which listens on a loopback port from `start` to `stop`. `disturbance`
    may be changed at any time. `target_port` returns the relay's port for the path of a request.
    """

    def __init__(self, target_port: Callable[[str], int], seed: int) -> None:
        self._target = target_port
        self._random = random.Random(seed)
        self._lock = threading.Lock()
        self.disturbance = HONEST
        self.struck = 0  # number of disturbed calls
        self._server = _Server(("127.0.0.1", 0), _handler(self))
        self._thread = threading.Thread(target=self._server.serve_forever, args=(0.2,), daemon=True)

    @property
    def url(self) -> str:
        return f"http://127.0.0.1:{self._server.server_address[1]}"

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        self._server.shutdown()
        self._server.server_close()

    def draw(self, rooms: list[str]) -> Disturbance:
        """Decide at random how a call about these rooms is disturbed.

        Return 1 (yes) or 0 (no) for each disturbance, and the delay in seconds.
        """
        wanted = self.disturbance
        is_meant = not rooms if wanted.letters else any(room.startswith(wanted.rooms) for room in rooms)
        if wanted == HONEST or not is_meant:
            return HONEST
        with self._lock:
            drawn = {
                name: float(self._random.random() < getattr(wanted, name))
                for name in ("lose_request", "lose_answer", "repeat", "corrupt", "reorder")
            }
            drawn["delay"] = self._random.random() * wanted.delay
            if wanted.partition or any(drawn.values()):
                self.struck += 1
        return replace(HONEST, partition=wanted.partition, rooms=wanted.rooms, **drawn)

    def forward(self, method: str, path: str, headers: dict[str, str], body: bytes) -> tuple[int, str, bytes]:
        """Forward a request to the relay, and return the status, content type and body of the relay's answer."""
        connection = http.client.HTTPConnection("127.0.0.1", self._target(path), timeout=TIMEOUT)
        try:
            connection.request(method, path, body=body, headers=headers)
            response = connection.getresponse()
            return response.status, response.getheader("Content-Type") or "", response.read()
        finally:
            connection.close()

    def altered(self, answer: bytes, rooms: list[str], drawn: Disturbance) -> bytes:
        """Return the relay's answer. Reorder its messages or flip one bit if `drawn` contains these disturbances."""
        try:
            found = msgspec.msgpack.decode(answer, type=Exchanged | list[RoomAnswer])
        except msgspec.MsgspecError:
            return answer
        if isinstance(found, Exchanged):
            return msgspec.msgpack.encode(self._altered(found, drawn))
        for index, room in enumerate(rooms):
            if found[index].exchanged and room.startswith(drawn.rooms):
                found[index] = RoomAnswer(self._altered(found[index].exchanged, drawn))
        return msgspec.msgpack.encode(found)

    def _altered(self, exchanged: Exchanged, drawn: Disturbance) -> Exchanged:
        messages = list(exchanged.messages)
        with self._lock:
            if drawn.reorder:
                self._random.shuffle(messages)
            if drawn.corrupt and messages:
                place = self._random.randrange(len(messages))
                bad = bytearray(messages[place].body)
                if bad:
                    bad[self._random.randrange(len(bad))] ^= 1 << self._random.randrange(8)
                messages[place] = msgspec.structs.replace(messages[place], body=bytes(bad))
        return msgspec.structs.replace(exchanged, messages=tuple(messages))


def _rooms_of(path: str, body: bytes) -> list[str]:
    """Return the ids of the rooms that a request is about."""
    if path.startswith("/relay/exchanges") and body:  # the probe of readiness sends none
        return [each.room for each in msgspec.msgpack.decode(body, type=RoomExchanges)]
    return path.split("/")[3:4] if path.startswith("/relay/rooms/") else []


class _Server(ThreadingHTTPServer):
    daemon_threads = True
    request_queue_size = 128

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Ignore broken connections, because this server breaks them on purpose."""


def _handler(proxy: Proxy) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"
        disable_nagle_algorithm = True

        def log_message(self, format: str, *args: Any) -> None:
            """Suppress the access log, because paths contain secret room ids."""

        def _any(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length") or 0))
            rooms = _rooms_of(self.path, body)
            drawn = proxy.draw(rooms)
            headers = {name: value for name, value in self.headers.items() if name.lower() not in HOP}
            time.sleep(drawn.delay)
            if drawn.partition or drawn.lose_request:
                self._hang_up()
                return
            try:
                if drawn.repeat:
                    proxy.forward(self.command, self.path, headers, body)
                status, kind, answer = proxy.forward(self.command, self.path, headers, body)
            except (OSError, http.client.HTTPException):
                self._hang_up()
                return
            if drawn.lose_answer or proxy.disturbance.partition:
                self._hang_up()
                return
            if status == 200 and "msgpack" in kind and (drawn.corrupt or drawn.reorder):
                answer = proxy.altered(answer, rooms, drawn)
            self.send_response(status)
            self.send_header("Content-Type", kind)
            self.send_header("Content-Length", str(len(answer)))
            self.end_headers()
            self.wfile.write(answer)

        def _hang_up(self) -> None:
            self.close_connection = True

        do_GET = do_POST = do_PUT = _any

    return Handler
