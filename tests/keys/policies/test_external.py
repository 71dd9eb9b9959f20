"""Tests of rules that ask an external server, which may also fail or answer incorrectly."""

import json
import threading
import time
from collections.abc import Callable, Iterator
from dataclasses import replace
from datetime import timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import jwt
import pytest
from cryptography.hazmat.primitives import hashes, hmac
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from django.utils import timezone
from jwt.utils import base64url_encode

from keys import vertex_identity
from keys.models import ApiUser, KeyShare, PartyIdentity, Rule, RuleRequest
from keys.policies import external
from keys.policies.external import NoServerApproval, ask_server, check_key, delete_old_questions
from keys.policies.request import GuardedCall
from tests.keys.conftest import NameServer
from vertex.celery import app
from vertex.errors import ApiError
from vertex.waiting_places import WaitingPlaces

pytestmark = pytest.mark.check

OURS, OTHER = ec.generate_private_key(ec.SECP256R1()), ec.generate_private_key(ec.SECP256R1())
RSA = rsa.generate_private_key(public_exponent=65537, key_size=2048)
Claims = dict[str, Any]
Answer = Callable[[Claims], bytes]


def pem(key: Any) -> str:
    text: bytes = key.public_key().public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo)
    return text.decode()


class Server(ThreadingHTTPServer):
    """A rule server that responds with `answer`.

    `received`: the claims of all requests that the vertex has signed.
    """

    daemon_threads = True
    answer: Answer
    status = 200
    vertex_key = ""
    ahead = 0  # seconds by which its clock is ahead

    def __init__(self) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.received: list[Claims] = []
        self.test_ended = threading.Event()
        self.answers_slowly = False


class Handler(BaseHTTPRequestHandler):
    server: Server

    def log_message(self, *args: Any) -> None:
        pass

    def date_time_string(self, timestamp: float | None = None) -> str:
        return super().date_time_string(time.time() + self.server.ahead)

    def do_POST(self) -> None:
        token = self.rfile.read(int(self.headers["Content-Length"]))
        unchecked = {"verify_exp": False, "verify_iat": False}
        key = jwt.Key.load(self.server.vertex_key, "ES256")
        self.server.received.append(claims := jwt.decode(token, key, options=unchecked))
        in_time = claims["iat"] - 10 <= time.time() + self.server.ahead < claims["exp"]
        self.send_response(self.server.status if in_time else 401)
        if self.server.status == 302:
            self.send_header("Location", "/elsewhere")
        self.end_headers()
        try:
            while self.server.answers_slowly and not self.server.test_ended.wait(0.05):
                self.wfile.write(b"a")
                self.wfile.flush()
            self.wfile.write(self.server.answer(self.server.received[-1]))
        except OSError:
            pass


@pytest.fixture
def server(call: GuardedCall, settings: Any) -> Iterator[Server]:
    made = Server()
    settings.VERTEX_RULE_HOSTS = [f"127.0.0.1:{made.server_port}", "127.0.0.1:1", "rules.test"]
    made.vertex_key = vertex_identity.public_pem() or ""
    thread = threading.Thread(target=made.serve_forever, kwargs={"poll_interval": 0.01}, daemon=True)
    thread.start()
    yield made
    made.test_ended.set()
    made.shutdown()
    made.server_close()
    thread.join()


@pytest.fixture
def call(transactional_db: None, tmp_path: Path, settings: Any, monkeypatch: pytest.MonkeyPatch) -> GuardedCall:
    """Return a signing call. Requests to the rule server are signed immediately, without a worker."""
    settings.VERTEX_KEYSTORE = str(tmp_path / "keystore")
    settings.VERTEX_RULE_TIMEOUT = 20.0
    vertex_identity.ensure_node()

    def run(name: str, args: list[str], queue: str) -> None:
        assert (name, queue) == ("keys.rule_question", "sign")
        external.question_task(*args)

    monkeypatch.setattr(app, "send_task", run)
    user = ApiUser.objects.create(name="alice")
    identity = PartyIdentity.objects.create(public=b"\7" * 32)
    key = KeyShare.objects.create(user=user, identity=identity, scheme="ed25519")
    return GuardedCall.from_fields(
        key, "sign", {"msg": b"\0\xff", "derivation_path": (0, 1), "tweak": None, "extra_data": b"\1"}
    )


def rule(server: Server, key: Any = OURS, algorithm: str = "ES256") -> Rule:
    parameters = {"url": f"http://127.0.0.1:{server.server_port}/decide", "pubkey": pem(key), "jwt_alg": algorithm}
    return Rule.objects.create(name="server", kind=Rule.EXTERNAL, parameters=parameters)


def verdict(claims: Claims, **changed: Any) -> Claims:
    fields = {"request_id": claims["request_id"], "verdict": "approve", "exp": int(time.time()) + 60, **changed}
    return {name: value for name, value in fields.items() if value is not None}


def signed(key: Any = OURS, algorithm: str = "ES256", **changed: Any) -> Answer:
    return lambda claims: jwt.encode(verdict(claims, **changed), jwt.Key.load(key, algorithm)).encode()


def signed_with_the_public_key(claims: Claims) -> bytes:
    """Return a JWT that is signed with HS256. The secret is the rule server's public key (PEM), so anyone who knows
    this key can make such a token. It must be refused.
    """
    parts = [json.dumps(part).encode() for part in ({"alg": "HS256", "typ": "JWT"}, verdict(claims))]
    text = b".".join(map(base64url_encode, parts))
    mac = hmac.HMAC(pem(OURS).encode(), hashes.SHA256())
    mac.update(text)
    return text + b"." + base64url_encode(mac.finalize())


def unsigned(claims: Claims) -> bytes:
    return jwt.encode(verdict(claims), None, algorithm="none").encode()


def broken(claims: Claims) -> bytes:
    token = bytearray(signed()(claims))
    token[-10] ^= 1
    return bytes(token)


def with_lone_surrogate(claims: Claims) -> bytes:
    body = b'{"request_id":"\\ud800","verdict":"approve","exp":%d}' % (int(time.time()) + 60)
    return jwt.api_jws.encode(body, jwt.Key.load(OURS, "ES256")).encode()


@pytest.mark.parametrize(("key", "algorithm"), [(OURS, "ES256"), (RSA, "RS256")])
def test_signed_approval_of_the_server_is_accepted(call: GuardedCall, server: Server, key: Any, algorithm: str) -> None:
    server.answer = signed(key, algorithm)
    ask_server(rule(server, key, algorithm), call)
    (claims,) = server.received
    assert claims["request"] == {"msg": "00ff", "derivation_path": [0, 1]}
    sent = {name: claims[name] for name in ("action", "extra_data", "dry_run", "key_id", "user_id")}
    ids = {"key_id": str(call.share.id), "user_id": str(call.share.user_id)}
    assert sent == {"action": "sign", "extra_data": "01", "dry_run": False, **ids}
    assert claims["exp"] - claims["iat"] == external.LIFE
    assert not RuleRequest.objects.exists(), "the question is deleted after its first answer"


@pytest.mark.parametrize("ahead", [-300, 300])
def test_clock_of_the_server_may_be_minutes_off(call: GuardedCall, server: Server, ahead: int) -> None:
    made, now = rule(server), int(time.time())
    server.ahead, server.answer = ahead, signed(iat=now + ahead, exp=now + ahead + 100)
    assert abs(ask_server(made, call) - (now + 100 + external.LEEWAY)) < 30, "the approval lasts as long as stated"
    server.answer = signed(exp=now - 300 - 60)
    with pytest.raises(NoServerApproval, match="too old"):
        ask_server(made, call)
    server.ahead = 3 * ahead
    with pytest.raises(NoServerApproval, match=r"its clock and this vertex's differ by \d+ seconds, but at most 600"):
        ask_server(made, call)


REFUSED: dict[str, Answer] = {
    "denied": signed(verdict="deny"),
    "verdict is not text": signed(verdict=True),
    "no verdict": signed(verdict=None),
    "another key": signed(OTHER),
    "wrong signature": broken,
    "HS256 with the public key as secret": signed_with_the_public_key,
    "unsigned": unsigned,
    "RS256 instead of ES256": signed(RSA, "RS256"),
    "answer to another question": signed(request_id="3b7c2a52-0d5c-4b5e-9a3c-6c8f5d1c2e11"),
    "no request id": signed(request_id=None),
    "request id is not text": signed(request_id=[1]),
    "lone surrogate": with_lone_surrogate,
    "expired": signed(exp=int(time.time()) - 60),
    "no expiry": signed(exp=None),
    "not a JWT": lambda claims: b"approve",
    "empty": lambda claims: b"",
    "too long": lambda claims: signed()(claims) + b" " * external.MAX_ANSWER,
    "claims are a list": lambda claims: jwt.api_jws.encode(b"[]", jwt.Key.load(OURS, "ES256")).encode(),
}


@pytest.mark.parametrize("name", REFUSED)
def test_any_answer_but_a_signed_approval_is_refused(call: GuardedCall, server: Server, name: str) -> None:
    server.answer = REFUSED[name]
    with pytest.raises(NoServerApproval):
        ask_server(rule(server), call)
    assert len(server.received) == 1
    assert not RuleRequest.objects.exists(), "the question is deleted"


@pytest.mark.parametrize("status", [201, 302, 403, 500])
def test_any_status_but_200_is_refused(call: GuardedCall, server: Server, status: int) -> None:
    server.status, server.answer = status, signed()
    with pytest.raises(NoServerApproval, match=str(status)):
        ask_server(rule(server), call)
    assert len(server.received) == 1, "no redirect is followed"


def test_timeout_includes_an_answer_that_arrives_slowly(call: GuardedCall, server: Server, settings: Any) -> None:
    server.answer, server.answers_slowly = signed(), True
    made = rule(server)
    settings.VERTEX_RULE_TIMEOUT = 1.0
    with pytest.raises(NoServerApproval, match="did not respond"):
        ask_server(made, call)


def test_timeout_includes_the_look_up_of_the_servers_name(
    call: GuardedCall, server: Server, settings: Any, name_server: NameServer
) -> None:
    # A DNS look-up can't be cancelled. So the call must fail at its timeout, while the look-up still runs.
    made = rule(server)
    made.parameters["url"] = "https://rules.test/decide"
    settings.VERTEX_RULE_TIMEOUT = 1.0
    with pytest.raises(NoServerApproval, match="did not respond"):
        ask_server(made, call)
    assert name_server.requested_names == ["rules.test"]
    assert not name_server.look_up_ended.is_set()


def test_call_is_refused_if_the_server_is_unreachable(call: GuardedCall, server: Server) -> None:
    made = rule(server)
    made.parameters["url"] = "http://127.0.0.1:1/"
    with pytest.raises(NoServerApproval, match="did not respond"):
        ask_server(made, call)


def test_calls_that_wait_for_one_server_leave_places_for_others(
    call: GuardedCall, server: Server, monkeypatch: pytest.MonkeyPatch
) -> None:
    server.answer = signed()
    made, places = rule(server), WaitingPlaces(3)
    monkeypatch.setattr(external, "_places", places)
    with places.take(made.parameters["url"]), places.take(made.parameters["url"]):
        with pytest.raises(NoServerApproval, match="too many calls"):
            ask_server(made, call)
        made.parameters["url"] += "/other"
        ask_server(made, call)
    assert len(server.received) == 1


def test_server_is_not_asked_once_the_settings_no_longer_name_its_host(
    call: GuardedCall, server: Server, settings: Any
) -> None:
    server.answer = signed()
    made = rule(server)
    ask_server(made, call)
    settings.VERTEX_RULE_HOSTS = ["127.0.0.1"]
    with pytest.raises(NoServerApproval, match="VERTEX_RULE_HOSTS"):
        ask_server(made, call)
    assert len(server.received) == 1


def test_call_is_refused_if_no_worker_signs_the_question(
    call: GuardedCall, server: Server, settings: Any, monkeypatch: Any
) -> None:
    monkeypatch.setattr(app, "send_task", lambda *args, **options: None)
    settings.VERTEX_RULE_TIMEOUT = 0.1
    with pytest.raises(ApiError, match="no worker") as refused:
        ask_server(rule(server), call)
    assert (refused.value.err_type, server.received) == ("not_ready", [])


@pytest.mark.parametrize(
    ("key", "algorithm"),
    [
        (OURS, "RS256"),
        (RSA, "ES256"),
        (ec.generate_private_key(ec.SECP384R1()), "ES256"),
        (rsa.generate_private_key(public_exponent=65537, key_size=1024), "RS256"),
    ],
    ids=["P-256 for RS256", "RSA for ES256", "P-384 for ES256", "RSA with 1024 bits"],
)
def test_key_that_does_not_fit_the_algorithm_is_refused(key: Any, algorithm: str) -> None:
    with pytest.raises(ValueError, match="not a key for"):
        check_key(pem(key), algorithm)


def test_old_questions_are_deleted(call: GuardedCall, server: Server) -> None:
    made = rule(server)
    old, new = (RuleRequest.objects.create(rule=made, claims={}) for _ in range(2))
    RuleRequest.objects.filter(id=old.id).update(created_at=timezone.now() - external.KEPT - timedelta(minutes=1))
    delete_old_questions()
    assert RuleRequest.objects.get().id == new.id


def test_server_learns_the_peer_that_asks(call: GuardedCall, server: Server) -> None:
    server.answer, asking = signed(), rule(server)
    for peer in ("", "b"):
        ask_server(asking, replace(call, peer=peer))
    assert [claims.get("peer") for claims in server.received] == [None, "b"]
