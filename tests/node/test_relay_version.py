"""Tests that probes and `doctor` recognise a relay that is too old."""

import json
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread

import pytest

from node import doctor, health

# What each relay answers to `GET /version`, and to `GET /relay/exchanges` with the API key.
RELAYS = {
    "too old": ((200, {"relay_api_version": 1}), 405),
    "today's": ((200, {"relay_api_version": 2}), 405),
    "a later one": ((200, {"relay_api_version": 3}), 404),
    "behind a proxy's page": ((200, "welcome"), 405),
}


class Answers(BaseHTTPRequestHandler):
    def do_GET(self):
        version, exchanges = RELAYS[self.server.release]
        known = self.headers["Authorization"] == "key"
        self.answer(
            *{"/health/ready": (200, {}), "/version": version}.get(self.path, (exchanges if known else 401, {}))
        )

    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.answer(404, {"err_type": "room_not_found", "err_msg": ""})

    def answer(self, status, body):
        self.send_response(status)
        self.end_headers()
        self.wfile.write(json.dumps(body).encode())


@pytest.fixture
def server(settings, monkeypatch):
    with ThreadingHTTPServer(("127.0.0.1", 0), Answers) as server:
        settings.VERTEX_RELAY_URL, settings.VERTEX_RELAY_API_KEY = f"http://127.0.0.1:{server.server_port}", "key"
        monkeypatch.setattr(health, "CHECKS", {"relay": health.CHECKS["relay"]})
        monkeypatch.setattr(health, "readiness", health.Readiness())
        Thread(target=server.serve_forever, args=[0.01]).start()
        yield server
        server.shutdown()


def test_vertex_is_not_ready_with_a_relay_of_a_lower_api_version(server, anonymous):
    server.release = "too old"
    assert anonymous.call("GET /health/ready").json()["err_msg"] == "not ready: relay (too old: upgrade it)"
    [fault] = doctor.CHECKS["relay"]()
    assert all(part in fault.what for part in ("too old", "version 1", "needs 2"))
    assert "upgrade" in fault.mend


@pytest.mark.parametrize("release", [name for name in RELAYS if name != "too old"])
def test_other_relays_are_not_called_too_old(server, release):
    server.release = release
    assert health.readiness.failing() == []
    assert list(doctor.CHECKS["relay"]()) == []
