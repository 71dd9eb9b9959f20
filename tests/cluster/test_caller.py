"""A test of the benchmarks' client."""

from contextlib import closing
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

from cluster import caller


class PortOfClient(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        self.send_response(200)
        self.send_header("Content-Length", "5")
        self.end_headers()
        self.wfile.write(b"%5d" % self.client_address[1])


def test_connection_is_kept_until_a_vertex_would_close_it(monkeypatch):
    with ThreadingHTTPServer(("127.0.0.1", 0), PortOfClient) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        with closing(caller.Caller(f"http://127.0.0.1:{server.server_port}", "token")) as client:
            first, second = client.get("/"), client.get("/")
            monkeypatch.setattr(caller, "UNUSED", -1, raising=False)
            third = client.get("/")
        server.shutdown()
    assert first == second != third
