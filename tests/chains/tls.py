"""A proxy that ends TLS in front of a vertex, because solana-keychain refuses plain HTTP."""

from collections.abc import Iterator
from contextlib import contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import httpx

from tests.keys.authority import Authority
from tests.vertices.outside import TIMEOUT


@contextmanager
def tls_proxy(url: str, authority: Authority) -> Iterator[str]:
    """Pass requests on to a URL on this machine, with a certificate of `authority`. Yield the proxy's URL."""

    class Forwarding(BaseHTTPRequestHandler):
        def forward(self) -> None:
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            answer = vertex.request(self.command, self.path, headers=self.headers.items(), content=body)
            self.send_response(answer.status_code)
            self.send_header("Content-Type", answer.headers["Content-Type"])
            self.send_header("Content-Length", str(len(answer.content)))
            self.end_headers()
            self.wfile.write(answer.content)

        do_GET = do_POST = forward

    with (
        httpx.Client(base_url=url, timeout=TIMEOUT, limits=httpx.Limits(max_keepalive_connections=0)) as vertex,
        ThreadingHTTPServer(("127.0.0.1", 0), Forwarding) as server,
    ):
        authority.secure(server)
        Thread(target=server.serve_forever, args=[0.05], daemon=True).start()
        try:
            yield f"https://127.0.0.1:{server.server_port}"
        finally:
            server.shutdown()
