"""An HTTP server on loopback that answers as a test tells it to, in the place of a chain's node."""

import json
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any


@dataclass
class Asked:
    """A request that has arrived, and the means to answer it."""

    handler: BaseHTTPRequestHandler
    call: dict[str, Any]

    def send(self, body: bytes, status: int = 200, **headers: str) -> None:
        """Answer with this body, in which `$ID` stands for the request's id."""
        if b"$ID" in body:
            body = body.replace(b"$ID", str(self.call["id"]).encode())
        lines = "".join(f"{name}: {value}\r\n" for name, value in {"Content-Length": len(body), **headers}.items())
        self.handler.wfile.write(f"HTTP/1.1 {status} X\r\n{lines}\r\n".encode() + body)

    def answer(self, status: int = 200, **fields: Any) -> None:
        """Answer with a JSON-RPC object."""
        self.send(json.dumps({"jsonrpc": "2.0", "id": self.call["id"], **fields}).encode(), status)

    def close(self) -> None:
        """Close the connection."""
        self.handler.close_connection = True


class ScriptedNode(ThreadingHTTPServer):
    """The server. `script` answers each request; at first it returns the parameters."""

    request_queue_size = 256

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), _Handler)
        self.script: Callable[[Asked], object] = lambda asked: asked.answer(result=asked.call["params"])
        self.asked: list[Asked] = []
        self.released = threading.Event()
        self.url = f"http://127.0.0.1:{self.server_port}"

    def server_bind(self) -> None:
        """Bind without looking up the host's name."""
        self.socket.bind(self.server_address)
        self.server_port = self.socket.getsockname()[1]

    def hang(self, asked: Asked) -> None:
        """Answer only when `released` is set."""
        self.released.wait()
        asked.answer(result="late")


class _Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    server: ScriptedNode
    disable_nagle_algorithm = True

    def handle(self) -> None:
        with suppress(OSError, json.JSONDecodeError):  # the client has given up
            super().handle()

    def do_POST(self) -> None:
        asked = Asked(self, json.loads(self.rfile.read(int(self.headers["Content-Length"]))))
        self.server.asked.append(asked)
        self.server.script(asked)


@contextmanager
def scripted_node() -> Iterator[ScriptedNode]:
    """Run a server for the time of a block."""
    with ScriptedNode() as server:
        threading.Thread(target=server.serve_forever, args=(0.005,), daemon=True).start()
        try:
            yield server
        finally:
            server.released.set()
            server.shutdown()
            for asked in server.asked:
                with suppress(OSError):
                    asked.handler.connection.shutdown(socket.SHUT_RDWR)
