"""Tests of the door of `web`, with the ASGI application in the test's process."""

import asyncio
import json
import threading
import time
from base64 import b64encode
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from dataclasses import dataclass, field
from functools import partial, wraps
from uuid import uuid4

import pytest
from django.db import connection
from django.utils import timezone

from keys import users
from keys.models import ApiKey
from keys.views import authentication, base
from vertex import asgi, door
from vertex.postgres.pool import Pool
from wallets.signing import Asker

pytestmark = pytest.mark.django_db(transaction=True)
PLACES, LANE, STRANGERS_LANE, QUEUED = 6, 2, 1, 3  # one caller gets 4 places
SIGN = "POST /ed25519/sign", {"key_id": str(uuid4()), "msg": "00"}
ETHEREUM = "POST /wallets/ethereum/1", [{"jsonrpc": "2.0", "id": 7, "method": "eth_chainId"}]
TRANSIT = "PUT /wallets/transit/v1/transit/sign/unknown", {"input": "AA=="}
READ = "GET /keys", None


@dataclass
class Answer:
    status: int = 0
    headers: dict = field(default_factory=dict)
    body: bytes = b""

    @property
    def json(self):
        return json.loads(self.body)

    @property
    def error(self):
        return self.status, self.json["err_type"]


class Web:
    """The application with small limits. A request with the header `Hold` stays in its thread until `go_on`."""

    def __init__(self):
        self.door, self.go_on = door.Door(door.waiting_places), threading.Event()
        self.held, self.connections, self.checked = [], [], []

    def send(self, route, body, gone=None, **headers):
        """Begin a request, and return the task that has its answer. The client leaves when `gone` is set."""
        method, path = route.split()
        given = {"content-type": "application/json"} | {name.replace("_", "-"): text for name, text in headers.items()}
        scope = {"method": method, "raw_path": path.encode(), "query_string": b"", "http_version": "1.1"}
        scope |= {"scheme": "http", "server": ("localhost", 80), "client": ("127.0.0.1", 1)}
        scope["headers"] = [(name.encode(), text.encode()) for name, text in given.items()]
        events = [{"type": "http.request", "body": json.dumps(body).encode() if body else b"", "more_body": False}]
        answer = Answer()

        async def receive():
            if events:
                return events.pop()
            await (gone or asyncio.Event()).wait()
            return {"type": "http.disconnect"}

        async def send(event):
            answer.status = event.get("status", answer.status)
            answer.headers |= {name.decode(): text.decode() for name, text in event.get("headers", ())}
            answer.body += event.get("body", b"")

        async def ask():
            await asgi.application(scope, receive, send)
            return answer

        return asyncio.create_task(ask())

    async def hold(self, number, token):
        """Return the tasks of requests that have threads, and don't end before `go_on`."""
        expected = len(self.held) + number
        tasks = [self.send(*READ, authorization=token, hold="1") for _ in range(number)]
        await until(lambda: len(self.held) == expected)
        return tasks

    def queued(self):
        return {name: lane.queued for name, lane in self.door._lanes.items() if lane.queued}


async def until(holds):
    while not holds():
        await asyncio.sleep(0.002)


def in_loop(test):
    """Run a test in an event loop, in which it can't use the database itself."""

    async def limited(**fixtures):
        try:
            await asyncio.wait_for(test(**fixtures), 30)
        finally:
            fixtures["web"].go_on.set()

    return wraps(test)(lambda **fixtures: asyncio.run(limited(**fixtures)))


@pytest.fixture
def web(monkeypatch):
    made, take, principal_of = Web(), Pool.take, authentication.principal_of

    def hold(view, request):
        if "HTTP_HOLD" in request.META:
            made.held.append(request)
            connection.close()
            made.go_on.wait(60)

    def check(token):
        made.checked.append(token)
        if token == "slow":
            made.held.append(token)
            made.go_on.wait(60)
        return principal_of(token)

    monkeypatch.setattr(door.waiting_places, "_free", PLACES)
    for name, value in {"LANE": LANE, "STRANGERS_LANE": STRANGERS_LANE, "MAX_QUEUED": QUEUED}.items():
        monkeypatch.setattr(door, name, value)
    monkeypatch.setattr(base, "check_request", hold)
    monkeypatch.setattr(authentication, "principal_of", check)
    monkeypatch.setattr(Pool, "take", lambda *given: made.connections.append(None) or take(*given))
    monkeypatch.setattr(asgi, "_door", made.door)
    with ThreadPoolExecutor(2 * LANE + STRANGERS_LANE) as threads:
        monkeypatch.setattr(asgi, "_threads", threads)
        yield made
    assert (made.door._lanes, door.waiting_places._free) == ({}, PLACES)


@pytest.fixture
def second_token(alice):
    return users.api_key_create(user_id=alice.user.id, actor="admin")[1]


def fill_places(stack, *callers):
    for caller in callers:
        stack.enter_context(door.waiting_places.take(caller))


def basic(token, name="any"):
    return "Basic " + b64encode(f"{name}:{token}".encode()).decode()


# Each way to send a token, with a route that takes it, and the status of its refusal.
WAYS = {
    "plain": (SIGN, lambda token: {"authorization": token}, 429),
    "bearer": (SIGN, lambda token: {"authorization": f"Bearer {token}"}, 429),
    "beside another header": (SIGN, lambda token: {"authorization": token, "x_vault_token": uuid4().hex}, 429),
    "basic, with changing names": (ETHEREUM, lambda token: {"authorization": basic(token, uuid4().hex)}, 200),
    "vault": (TRANSIT, lambda token: {"x_vault_token": token, "authorization": uuid4().hex}, 429),
}


@pytest.mark.parametrize("way", WAYS)
@in_loop
async def test_burst_is_refused_as_busy_without_the_database(web, alice, bob, second_token, way):
    call, headers, status = WAYS[way]
    usual = await web.send(*call, **headers(alice.token))
    await web.send(*READ, authorization=second_token)
    with ExitStack() as stack:
        fill_places(stack, *[f"user:{alice.user.id}"] * 4)
        web.connections.clear()
        for token in (alice.token, second_token):
            refused = await web.send(*call, x_request_id="mine", **headers(token))
            assert (refused.status, refused.headers["Retry-After"]) == (status, "1")
            assert (refused.headers["X-Request-Id"], int(refused.headers["Content-Length"])) == (
                "mine",
                len(refused.body),
            )
            error = refused.json[0]["error"]["data"] if call is ETHEREUM else refused.json
            assert (error["err_type"], "busy" in error["err_msg"]) == ("too_many_requests", True)
            assert ("errors" in error) == (call is TRANSIT)
            assert call is not ETHEREUM or refused.json[0]["id"] == 7
        if call is ETHEREUM:
            keyed = await web.send(*call, idempotency_key="k", **headers(alice.token))
            assert keyed.json[0]["error"]["message"].endswith("the whole array with the same Idempotency-Key")
        assert web.connections == []
        other = await web.send(*call, **headers(bob.token))
        assert (other.status, other.json) == (usual.status, usual.json)


@in_loop
async def test_calls_that_do_not_wait_pass_while_all_places_are_taken(web, alice):
    usual = await web.send(*SIGN, authorization=alice.token)
    with ExitStack() as stack:
        fill_places(stack, *"abcdef")
        refused = await web.send(*SIGN, authorization=alice.token)
        assert (refused.error, refused.headers["Retry-After"]) == ((503, "not_ready"), "2")
        assert "busy" in refused.json["err_msg"]
        keyed = await web.send(*SIGN, authorization=alice.token, idempotency_key="k")
        assert "same Idempotency-Key" in keyed.json["err_msg"]
        assert (await web.send(*SIGN, authorization=alice.token, prefer="respond-async")).error == usual.error
        assert (await web.send(*READ, authorization=alice.token)).status == 200


@in_loop
async def test_one_users_requests_queue_and_are_then_refused_while_others_pass(web, alice, bob, second_token):
    await web.send(*READ, authorization=second_token)
    tasks = await web.hold(LANE, alice.token)
    tasks += [web.send(*READ, authorization=second_token) for _ in range(QUEUED)]
    await until(lambda: web.queued() == {f"user:{alice.user.id}": QUEUED})
    assert (await web.send(*READ, authorization=alice.token)).error == (429, "too_many_requests")
    assert (await web.send(*READ, authorization=bob.token)).status == 200
    web.go_on.set()
    assert {answer.status for answer in await asyncio.gather(*tasks)} == {200}


@in_loop
async def test_probes_and_console_are_answered_while_the_api_has_no_thread(web, alice, bob):
    tasks = await web.hold(LANE, alice.token) + await web.hold(LANE, bob.token) + await web.hold(1, "slow")
    for path in ("/health/live", "/console/login/", "/static/console/icon.svg"):
        assert (await web.send(f"GET {path}", None)).status == 200
    web.go_on.set()
    await asyncio.gather(*tasks)


@pytest.mark.parametrize("setting", ["VERTEX_ADMIN_TOKEN", "VERTEX_METRICS_TOKEN"])
@in_loop
async def test_token_of_the_settings_passes_a_full_strangers_lane(web, settings, setting):
    setattr(settings, setting, uuid4().hex)
    scrape = partial(web.send, "GET /metrics", None, authorization=f"Bearer {getattr(settings, setting)}")
    await scrape()
    [slow] = await web.hold(1, "slow")
    assert (await scrape()).status == 200
    web.go_on.set()
    await slow


@in_loop
async def test_flood_from_one_address_delays_a_new_token_from_another_by_one_request(web, bob, settings):
    settings.VERTEX_PROXIES = 1
    flood = await web.hold(1, "slow")
    flood += [web.send(*READ, authorization=f"wrong{number}", x_forwarded_for="192.0.2.1") for number in range(5)]
    never_seen = web.send(*READ, authorization=bob.token, x_forwarded_for="192.0.2.2")
    await until(lambda: web.queued() == {door.STRANGERS: 6})
    web.go_on.set()
    await asyncio.gather(never_seen, *flood)
    assert web.checked[:3] == ["slow", "wrong0", bob.token]


@in_loop
async def test_flood_of_wrong_tokens_keeps_no_valid_token_out(web, alice, bob):
    await web.send(*SIGN, authorization=alice.token)
    forged = [f"{user.token.partition('_')[0]}_{uuid4().hex}" for user in (alice, bob) for _ in range(2 * QUEUED)]
    flood = await web.hold(1, "slow") + [web.send(*SIGN, authorization=token) for token in forged]
    never_seen = web.send(*READ, authorization=bob.token)
    await until(lambda: web.queued() == {door.STRANGERS: len(forged) + 1})
    assert door.waiting_places._free == PLACES
    assert (await web.send(*READ, authorization=alice.token)).status == 200
    web.go_on.set()
    assert (await never_seen).status == 200
    assert {answer.status for answer in await asyncio.gather(*flood)} <= {401, 429}


@in_loop
async def test_queued_request_is_dropped_when_its_client_leaves_and_refused_when_its_time_is_over(web, monkeypatch):
    [slow], gone = await web.hold(1, "slow"), asyncio.Event()
    left = web.send(*READ, gone, authorization="left")
    await until(web.queued)
    gone.set()
    assert ((await left).status, web.queued()) == (0, {})
    monkeypatch.setattr(door, "PATIENCE", 0.01)
    late = await web.send(*READ, authorization="late")
    assert (late.error, "busy" in late.json["err_msg"]) == ((503, "not_ready"), True)
    web.go_on.set()
    await slow
    assert web.checked == ["slow"]


@in_loop
async def test_first_burst_of_a_token_leaves_the_strangers_lane_once_the_token_is_accepted(web, alice):
    tasks = [web.send(*READ, authorization=alice.token, hold="1") for _ in range(LANE + QUEUED)]
    await until(lambda: web.queued() == {f"user:{alice.user.id}": QUEUED})
    assert (await web.send(*READ, authorization="unknown")).status == 401
    web.go_on.set()
    assert {answer.status for answer in await asyncio.gather(*tasks)} == {200}


@pytest.mark.parametrize("change", ["revoked_at", "expires_at"])
def test_remembered_token_gets_no_access_once_it_is_invalid_and_is_forgotten(web, alice, change):
    async def read():
        return (await web.send(*READ, authorization=alice.token)).status, len(web.door._callers)

    assert asyncio.run(read()) == (200, 1)
    ApiKey.objects.update(**{change: timezone.now()})
    assert asyncio.run(read()) == (401, 0)


@in_loop
async def test_door_forgets_the_token_that_was_unused_longest(web, alice, bob, second_token, monkeypatch):
    monkeypatch.setattr(door, "MAX_KNOWN", 2)
    for token in (bob.token, alice.token, bob.token, second_token):
        await web.send(*READ, authorization=token)
    assert list(web.door._callers.values()) == [f"user:{bob.user.id}", f"user:{alice.user.id}"]


def test_wallets_deadlines_include_the_wait_at_the_door():
    ticket = door.Ticket(None, None, None, None, "", loop=None, arrived=time.monotonic() - 5)
    with door.admitted(ticket):
        asker = Asker(None, "", None)
    assert asker.signs_for < asker.left <= door.PATIENCE - 5
    assert door.PATIENCE < door.CLIENT_TIMEOUT
