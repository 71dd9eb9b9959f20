"""An HTTP server that receives webhooks in tests. It records all requests and answers with the statuses that a test
sets.
"""

import base64
import hmac
import threading
from collections.abc import Callable
from dataclasses import dataclass, field
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer


@dataclass
class ReceivedRequest:
    """A request that the server has received."""

    path: str
    headers: dict[str, str]
    body: bytes


@dataclass
class Receiver:
    """An HTTP server that answers with each status of `answers` in turn, and then repeats the last one.

    The status 0 means that it does not answer.
    """

    answers: list[int] = field(default_factory=lambda: [200])
    requests: list[ReceivedRequest] = field(default_factory=list)
    redirect_to: str = ""
    headers: dict[str, str] = field(default_factory=dict)
    before_answer: Callable[[], None] = lambda: None

    def __post_init__(self) -> None:
        self._ended = threading.Event()
        self.server = ThreadingHTTPServer(("127.0.0.1", 0), _handler(self, self._ended))
        self._thread = threading.Thread(target=self.server.serve_forever, kwargs={"poll_interval": 0.01})
        self._thread.start()

    @property
    def host(self) -> str:
        return f"127.0.0.1:{self.server.server_port}"

    @property
    def url(self) -> str:
        return f"http://{self.host}/hooks"

    def close(self) -> None:
        self._ended.set()
        self.server.shutdown()
        self.server.server_close()
        self._thread.join()


def _handler(receiver: Receiver, ended: threading.Event) -> type[BaseHTTPRequestHandler]:
    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            body = self.rfile.read(int(self.headers["content-length"]))
            receiver.requests.append(
                ReceivedRequest(self.path, {name.lower(): value for name, value in self.headers.items()}, body)
            )
            receiver.before_answer()
            status = receiver.answers.pop(0) if len(receiver.answers) > 1 else receiver.answers[0]
            if not status:
                ended.wait(30)
                return
            self.send_response_only(status)
            for name, value in receiver.headers.items():
                self.send_header(name, value)
            if 300 <= status < 400:
                self.send_header("Location", receiver.redirect_to)
            self.send_header("Content-Length", "0")
            self.end_headers()

        def log_message(self, format: str, *args: object) -> None:
            """Suppress the access log."""

    return Handler


def signature_is_valid(request: ReceivedRequest, secret: str) -> bool:
    """Verify a webhook's signature as the Standard Webhooks specification says, without the code under test."""
    key = base64.b64decode(secret.partition("_")[2], validate=True)
    content = f"{request.headers['webhook-id']}.{request.headers['webhook-timestamp']}.{request.body.decode()}"
    mac = hmac.digest(key, content.encode(), "sha256")
    signatures = [each.split(",", 1) for each in request.headers["webhook-signature"].split(" ")]
    return any(version == "v1" and base64.b64decode(text) == mac for version, text in signatures)
