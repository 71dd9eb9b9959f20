"""A proxy in front of a real Vault. It records the requests, and makes failures that Vault can't be made to show."""

import json
import threading
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from http.client import HTTPConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import urlsplit

from cluster.vault import Vault

Reply = tuple[int, dict[str, Any] | None]
NOTHING: Reply = (404, {"errors": []})


def refusal(status: int, text: str) -> Reply:
    return status, {"errors": [text]}


class Fault:
    """Faults that prevent the answer to a request."""

    LOST = "lost"  # the connection ends before Vault has carried out the request
    UNANSWERED = "unanswered"  # Vault has carried out the request, but the answer is lost
    HANGS = "hangs"  # no answer, and the connection stays open


class VaultProxy:
    """An HTTP server that passes requests on to `real`.

    `fault` gets each request, such as `GET vertex-kv/config`. It may return a Fault, or a reply instead of Vault's.
    """

    def __init__(self, real: Vault) -> None:
        self.real = real
        self.requests: list[str] = []
        self.bodies: list[bytes] = []
        self.fault: Callable[[str], str | Reply | None] = lambda request: None
        self._stopping = threading.Event()
        proxy = self

        class Handler(BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"
            disable_nagle_algorithm = True

            def handle(self) -> None:
                with closing(HTTPConnection(urlsplit(real.url).netloc, timeout=60)) as self.upstream:
                    super().handle()

            def _serve(self) -> None:
                proxy._serve(self)

            do_GET = do_POST = do_DELETE = _serve

            def log_message(self, *args: Any) -> None:
                pass

        class Server(ThreadingHTTPServer):
            daemon_threads = True
            request_queue_size = 128

        self._http = Server(("127.0.0.1", 0), Handler)
        self.url = f"http://127.0.0.1:{self._http.server_port}"
        threading.Thread(target=self._http.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True).start()

    def close(self) -> None:
        self._stopping.set()
        self._http.shutdown()
        self._http.server_close()

    def listed(self, path: str) -> list[str]:
        """Return what Vault lists at this path."""
        return self.real.root.request("LIST", path).json().get("data", {}).get("keys", [])

    def data(self, path: str) -> dict[str, Any] | None:
        """Return what Vault has at this path, or None."""
        return self.real.root.get(path).json().get("data")

    @contextmanager
    def half_deleted(self) -> Iterator[None]:
        """Leave the secrets that the block writes as an interrupted deletion does: with metadata, and without data."""
        before = set(self.real.data.glob("**/versions/**/_*"))
        yield
        for file in set(self.real.data.glob("**/versions/**/_*")) - before:
            file.unlink()
        self.real.post("sys/seal")  # empties Vault's cache
        self.real.unseal()

    def _serve(self, handler: Any) -> None:
        raw = handler.rfile.read(int(handler.headers.get("Content-Length") or 0))
        request = f"{handler.command} {urlsplit(handler.path).path.removeprefix('/v1/')}"
        self.requests.append(request)
        self.bodies.append(raw)
        fault = self.fault(request)
        status, content = 0, b""
        if isinstance(fault, tuple):
            status, content = fault[0], b"" if fault[1] is None else json.dumps(fault[1]).encode()
        elif fault in (None, Fault.UNANSWERED):
            headers = {name: value for name, value in handler.headers.items() if name.startswith("X-Vault")}
            handler.upstream.request(handler.command, handler.path, raw, headers)
            response = handler.upstream.getresponse()
            status, content = response.status, response.read()
        if isinstance(fault, str):
            if fault == Fault.HANGS:
                self._stopping.wait(30)
            handler.close_connection = True
            return
        handler.send_response(status)
        handler.send_header("Content-Length", str(len(content)))
        handler.end_headers()
        handler.wfile.write(content)
