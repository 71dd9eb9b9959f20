"""Tests of readiness, metrics and `doctor` at a vertex with several relays."""

import json
import ssl
from contextlib import ExitStack, suppress
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from io import StringIO
from itertools import starmap, zip_longest
from threading import Event, Thread
from types import SimpleNamespace

import pytest
from django.core.management import call_command

from cluster.ports import reserve_port
from deploy.credentials import self_signed
from deploy.questions import RelayAccess
from deploy.vertex_relays import CERTIFICATES, secrets_of
from keys.sessions import relays
from keys.sessions.inboxes import address_at
from node import clock_check, doctor, health, relay_check
from relay.client import RelayUnavailable
from tests.api import Api
from tests.peers.made import channel_between, new_keys, new_peer
from tests.scraped import Scraped
from vertex.outbound import relay_authorities, relay_trust


def error(status, err_type, message=""):
    return status, {"err_type": err_type, "err_msg": message}


WORKS = {
    "/health/live": (200, {}),
    "/health/ready": (200, {}),
    "/version": (200, {"relay_api_version": 2}),
    "/relay/exchanges": error(405, "method_not_allowed"),
    "/relay/letterboxes/find": error(404, "not_found"),
}
# The answers of a relay that differ from `WORKS`, and a part of its fault.
FAULTS = {
    "away": (None, "Connection refused"),
    "full": ({"/health/ready": error(503, "not_ready", "Redis is full")}, "Redis is full"),
    "key was removed": ({"/relay/exchanges": error(401, "access_denied")}, "not recognise"),
    "too old": ({"/version": (200, {"relay_api_version": 1})}, "too old"),
    "another program": ({"/health/ready": error(404, "not_found")}, "not point to a relay"),
    "a proxy's page": ({"/health/ready": (502, "<html>")}, "status 502"),
}


class Answers(BaseHTTPRequestHandler):
    def do_GET(self):
        self.server.requests.append((self.path, self.headers["Authorization"]))
        self.rfile.read(int(self.headers["Content-Length"] or 0))
        self.server.may_answer.wait()
        status, body = self.server.answers.get(self.path, error(404, "room_not_found"))
        content = json.dumps(body).encode()
        with suppress(OSError):
            self.send_response(status)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

    do_POST = do_GET


@pytest.fixture
def use(settings, monkeypatch):
    """A function that gives the vertex a relay for each set of answers, and returns them. None stands for no server."""
    monkeypatch.setattr(health, "CHECKS", {"relay": health.CHECKS["relay"]})

    def start(answers, tls=None):
        if answers is None:
            return SimpleNamespace(name=f"127.0.0.1:{reserve_port()}")
        server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", 0), Answers))
        server.name, server.answers, server.requests = f"127.0.0.1:{server.server_port}", WORKS | answers, []
        server.socket = tls.wrap_socket(server.socket, server_side=True) if tls else server.socket
        server.may_answer = Event()
        server.may_answer.set()
        Thread(target=server.serve_forever, args=[0.01]).start()
        stack.callback(server.shutdown)
        stack.callback(server.may_answer.set)
        return server

    def use_relays(*answers, tls=()):
        first, *further = servers = list(starmap(start, zip_longest(answers, tls)))
        settings.VERTEX_RELAY_URL = f"{'https' if tls else 'http'}://{first.name}"
        settings.VERTEX_RELAY_API_KEY = f"key at {first.name}"
        settings.VERTEX_RELAY_ALLOWED = {each.name: f"key at {each.name}" for each in further}
        return servers

    with ExitStack() as stack:
        for cached in (relays.relay, relay_check._probe_of, relay_authorities, relay_trust):
            cached.cache_clear()
            stack.callback(cached.cache_clear)
        yield use_relays


@pytest.mark.parametrize("place", [0, 1], ids=["default", "further"])
@pytest.mark.parametrize(("answers", "what"), FAULTS.values(), ids=FAULTS)
def test_one_working_relay_keeps_the_vertex_ready_and_doctor_names_the_other(use, answers, what, place):
    broken = use(*([{}, answers] if place else [answers, {}]))[place]
    assert health.Readiness().failing() == []
    [fault] = doctor.CHECKS["relay"]()
    assert fault.what.startswith(f"{broken.name}: ")
    assert what in fault.what
    assert ("VERTEX_RELAY_ALLOWED" in fault.mend) == (place == 1 and what != "too old")


@pytest.mark.parametrize("answers", [answers for answers, _ in FAULTS.values()], ids=FAULTS)
def test_vertex_is_not_ready_if_no_relay_works(use, answers):
    use(answers, None)
    assert health.Readiness().failing() == ["relay"]
    assert len(list(doctor.CHECKS["relay"]())) == 2


def test_each_relay_gets_only_its_own_key(use):
    servers = use({}, {})
    assert list(doctor.CHECKS["relay"]()) == []
    assert [{key for _, key in each.requests} for each in servers] == [{f"key at {each.name}"} for each in servers]


@pytest.mark.parametrize("last", [2, 1], ids=["an unknown certificate", "another relay's certificate"])
def test_each_relay_is_trusted_only_with_the_certificate_that_init_has_stored_for_it(use, settings, tmp_path, last):
    pairs = [self_signed("127.0.0.1", 1) for _ in range(3)]
    contexts = [ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER) for _ in pairs]
    for pair, context in zip(pairs, contexts, strict=True):
        (tmp_path / "pair").write_text("".join(pair))
        context.load_cert_chain(tmp_path / "pair")
    servers = use({}, {}, {}, tls=[*contexts[:2], contexts[last]])
    known = [RelayAccess(f"https://{servers[number].name}", "key", pairs[number][0]) for number in (0, 1)]
    (tmp_path / "trusted").write_text(secrets_of(known)[CERTIFICATES])
    settings.VERTEX_RELAY_CA = str(tmp_path / "trusted")
    [fault] = doctor.CHECKS["relay"]()
    assert fault.what.startswith(f"{servers[2].name}: the relay is not responding: SSL certificate")
    assert [clock_check._relay_time(url) is not None for url in relays.urls()] == [True, True, False]


def test_probes_do_not_wait_for_a_hanging_relay_and_call_it_only_once(use, monkeypatch):
    monkeypatch.setattr(relay_check, "PATIENCE", 1000)
    hanging, _ = use({}, {})
    hanging.may_answer.clear()
    relays.relay(f"http://{hanging.name}")._transport._timeout = 1000
    run = relay_check._probe_of(f"http://{hanging.name}").start()
    assert [health.Readiness().failing() for _ in range(3)] == [[]] * 3
    assert not run.future.done()
    assert len(hanging.requests) <= 1


def test_relay_that_hangs_counts_as_down(use, monkeypatch):
    monkeypatch.setattr(relay_check, "PATIENCE", 0.01)
    [hanging] = use({})
    hanging.may_answer.clear()
    assert health.Readiness().failing() == ["relay"]
    assert ["in time" in fault.what for fault in doctor.CHECKS["relay"]()] == [True]


def test_metrics_show_each_relays_state_and_errors(use, db, settings, monkeypatch):
    monkeypatch.setattr(health, "readiness", health.Readiness())
    settings.VERTEX_METRICS_TOKEN = "scraper"
    servers = use(None, {})
    with pytest.raises(RelayUnavailable):
        relays.relay(relays.resolve(None)).create_room(2)
    found = Scraped(Api("Bearer scraper").call("GET /metrics").content.decode())
    assert found("vertex_ready", check="relay") == 1
    assert [found("vertex_relay_up", relay=each.name) for each in servers] == [0, 1]
    assert [found("vertex_relay_call_errors_total", relay=each.name) for each in servers] == [1, 0]


def test_each_relays_clock_is_read(use, db):
    first, _, third = use({}, None, {})
    assert list(clock_check.read_offsets())[3:] == [f"the relay {first.name}", f"the relay {third.name}"]


def test_doctor_names_the_peers_that_a_relay_does_not_reach(use, db, monkeypatch):
    own, peers = new_keys(), {name: new_keys() for name in "bc"}
    ways = {new_peer(name, keys).name: channel_between(keys, own) for name, keys in peers.items()}
    monkeypatch.setattr("peers.letters.sending.own_keys", lambda: own)
    monkeypatch.setattr(doctor, "CHECKS", {"peers": doctor.CHECKS["peers"]})
    complete, partial, older, _ = use({}, {}, {}, None)
    derived = [address_at(f"http://{complete.name}", way.inbound_secret) for way in ways.values()]
    for server, known in ((complete, derived), (partial, [ways["b"].inbound])):
        server.answers["/relay/letterboxes/find"] = 200, {"letterboxes": known}
    call_command("doctor", stdout=(printed := StringIO()))
    first, *lines, last = map(str.strip, printed.getvalue().splitlines())
    assert (first, len(lines), last) == ("peers: warning", 3, "nothing is wrong here, but read the warning")
    assert lines[0].startswith(f"c can't be reached through {partial.name}: ")
    assert f"block messages to b at {partial.name}: " in lines[1]
    assert lines[2].startswith(f"{older.name} does not show")


def test_doctor_lists_the_relays_if_there_are_several(use, monkeypatch):
    monkeypatch.setattr(relay_check, "DISTANT", 1000)
    use({})
    assert doctor.ADVICE["relay"]() == ""
    use({}, {})
    first, second = map(relays.name_of, relays.urls())
    assert doctor.ADVICE["relay"]() == f"Checked {first} (the default), {second}."


@pytest.mark.parametrize(
    ("sysctl", "round_trip", "is_advised"),
    [("1", 0.24, True), ("0", 0.24, False), ("1", 0.001, False), ("", 0.24, True)],
)
def test_doctor_says_what_slow_start_costs_with_a_distant_relay(monkeypatch, tmp_path, sysctl, round_trip, is_advised):
    monkeypatch.setattr(relay_check, "SLOW_START", tmp_path / "sysctl")
    if sysctl:
        relay_check.SLOW_START.write_text(f"{sysctl}\n")
    monkeypatch.setattr(relays, "relay", lambda url: SimpleNamespace(ping=lambda: None, round_trip=round_trip))
    assert ("adds up to 480 ms" in doctor.ADVICE["relay"]()) == is_advised
