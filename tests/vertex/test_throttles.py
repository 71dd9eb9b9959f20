"""Tests of the limits on calls with one token, and on wrong tokens from one address. Redis counts both."""

import socket
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from typing import Any
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.http import HttpResponse
from django.test import RequestFactory
from rest_framework.request import Request

from cluster.cluster import COMMON_SETTINGS, PRODUCTION
from tests.api import Api, error_of
from tests.servers import DEFAULTS
from vertex import liveness, throttles
from vertex.rates import Rate, rate
from vertex.throttles import TooManyPasswords, address_of, password_attempt, take_calls
from vertex.variables import SETTINGS

pytestmark = pytest.mark.django_db
TOO_MANY = (429, "too_many_requests")


@pytest.fixture(autouse=True)
def low_limits(settings: Any) -> None:
    settings.VERTEX_RATE = settings.VERTEX_GUESS_RATE = Rate(3, 3600)


@pytest.fixture
def without_redis(settings: Any) -> None:
    """Set the address of a Redis server that does not exist."""
    settings.REDIS_URL = "redis://127.0.0.1:1"


@pytest.mark.parametrize(
    ("text", "expected"),
    [("", None), ("600/min", Rate(600, 60)), ("1/s", Rate(1, 1)), ("5/hour", Rate(5, 3600)), ("9/day", Rate(9, 86400))],
)
def test_valid_rates_are_parsed(text: str, expected: Rate | None) -> None:
    assert rate(text) == expected


@pytest.mark.parametrize("text", ["0/min", "-1/s", "1", "1/", "/s", "1/week", "1.5/s", "1/M", "1e3/s", "٣/s"])
def test_invalid_rates_are_refused(text: str) -> None:
    with pytest.raises(ValueError, match="rate"):
        rate(text)


def test_each_token_has_its_own_limit(alice: Api, bob: Api, new_operator: Callable[..., Any]) -> None:
    _, operator = new_operator("olga", "operator")
    for caller in (alice, bob, operator):
        assert [caller.call("GET /keys").status_code for _ in range(3)] == [200] * 3
        answer = caller.call("GET /keys")
        assert error_of(answer) == TOO_MANY
        assert 1100 < int(answer["Retry-After"]) <= 1200  # with 3 calls an hour, the next one is allowed after 1200 s


def test_two_api_keys_of_a_user_have_separate_limits(admin: Api, alice: Api) -> None:
    assert alice.user is not None
    other = Api(admin.call(f"GET /admin/generate-api-key?user_id={alice.user.id}").json()["api_key"])
    for _ in range(4):
        alice.call("GET /keys")
    assert other.call("GET /keys").status_code == 200


def test_throttled_call_does_nothing(alice: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    for _ in range(3):
        alice.call("GET /keys")
    monkeypatch.setattr("keys.calls.performing.perform", None)
    assert error_of(alice.call("GET /ecdsa/create")) == TOO_MANY


def test_admin_token_has_no_limit(admin: Api, alice: Api) -> None:
    assert {admin.call("GET /keys").status_code for _ in range(9)} == {200}


def test_calls_are_not_limited_without_a_configured_rate(alice: Api, settings: Any) -> None:
    settings.VERTEX_RATE = None
    assert {alice.call("GET /keys").status_code for _ in range(9)} == {200}


def test_address_with_wrong_tokens_is_throttled(alice: Api, admin: Api) -> None:
    wrong = Api("0" * 64)
    assert [wrong.call("GET /keys").status_code for _ in range(3)] == [401] * 3
    answer = wrong.call("GET /keys")
    assert error_of(answer) == TOO_MANY
    assert int(answer["Retry-After"]) > 1000
    # Valid tokens still work, because their owners may share the address with an attacker.
    assert [caller.call("GET /keys").status_code for caller in (admin, alice)] == [200] * 2


@pytest.mark.parametrize("token", [None, "", "Bearer "])
def test_missing_token_does_not_count_as_wrong(admin: Api, token: str | None) -> None:
    assert [Api(token).call("GET /keys").status_code for _ in range(5)] == [401] * 5
    assert admin.call("GET /keys").status_code == 200


@pytest.mark.parametrize(
    ("proxies", "forwarded", "seen"),
    [
        (0, None, "192.0.2.1"),
        (0, "198.51.100.7", "192.0.2.1"),
        (1, "198.51.100.7", "198.51.100.7"),
        (1, "203.0.113.9, 198.51.100.7", "198.51.100.7"),
        (2, "203.0.113.9, 198.51.100.7", "203.0.113.9"),
        (2, "198.51.100.7", "198.51.100.7"),
        (1, None, "192.0.2.1"),
        (1, "2001:db8:1:2:3:4:5:6", "2001:0db8:0001:0002"),
        (1, "2001:db8:1:2::", "2001:0db8:0001:0002"),
        (1, "198.51.100.7:50123", "198.51.100.7"),
        (1, "[2001:db8:1:2::7]:50123", "2001:0db8:0001:0002"),
        (1, "[2001:db8:1:2::7]", "2001:0db8:0001:0002"),
        (1, "2001:db8:1:2:3:4:5:6:50123", "2001:0db8:0001:0002"),
        (1, "2001:db8:1:2::7:50123", "2001:0db8:0001:0002"),
        (1, "::ffff:198.51.100.7", "198.51.100.7"),
        (1, "[::ffff:198.51.100.7]:443", "198.51.100.7"),
        (1, "::ffff:198.51.100.7:50123", "198.51.100.7"),
        (1, "fe80::1%eth0", "fe80:0000:0000:0000"),
        (1, "unknown:50123", "unknown:50123"),
        (1, "x" * 500, "x" * 64),
    ],
)
def test_address_of_a_caller_is_found_behind_proxies(
    settings: Any, proxies: int, forwarded: str | None, seen: str
) -> None:
    settings.VERTEX_PROXIES = proxies
    headers = {} if forwarded is None else {"HTTP_X_FORWARDED_FOR": forwarded}
    assert address_of(Request(RequestFactory().get("/", REMOTE_ADDR="192.0.2.1", **headers))) == seen


def test_calls_are_not_limited_if_redis_is_unavailable(without_redis: None, alice: Api) -> None:
    assert {alice.call("GET /keys").status_code for _ in range(5)} == {200}
    assert {Api("x" * 20).call("GET /keys").status_code for _ in range(5)} == {401}


def test_parallel_processes_share_one_limit(settings: Any) -> None:
    """Simulate parallel processes with threads. Redis counts the calls of threads and processes in the same way."""
    limit = Rate(20, 3600)
    with ThreadPoolExecutor(8) as pool:
        waits = list(pool.map(lambda _: take_calls("shared", limit), range(60)))
    assert sum(wait == 0 for wait in waits) == 20
    assert 0 < liveness.connection().pttl(f"{settings.VERTEX_NAME}:rate:20/3600:shared") <= 3_600_001


def test_passwords_that_are_still_being_checked_count_as_wrong(settings: Any) -> None:
    """Otherwise parallel requests could all pass the limit before the first of them is counted."""
    settings.VERTEX_PASSWORD_RATE, request = Rate(2, 3600), RequestFactory().get("/")
    for _ in range(2):
        with ExitStack() as running:
            for _ in range(2):
                running.enter_context(password_attempt(request, "olga")).is_wrong = False
            with pytest.raises(TooManyPasswords, match="30 minutes"), password_attempt(request, "olga"):
                pass


def test_without_redis_only_a_known_browser_may_try_passwords_and_only_within_the_limit(settings):
    settings.VERTEX_PASSWORD_RATE, settings.REDIS_URL = Rate(2, 3600), "unix:///nonexistent"
    unknown, known, response = RequestFactory().get("/"), RequestFactory().get("/"), HttpResponse()
    response.set_signed_cookie(throttles.KNOWN, f"{uuid4().hex}/olga", salt=throttles.KNOWN)
    known.COOKIES[throttles.KNOWN] = response.cookies[throttles.KNOWN].value
    for request, name in ((unknown, "olga"), (known, "paul")):
        with pytest.raises(TooManyPasswords, match="Redis"), password_attempt(request, name):
            pass
    for is_wrong in (False, False, False, True, True):
        with password_attempt(known, "olga") as attempt:
            attempt.is_wrong = is_wrong
    with pytest.raises(TooManyPasswords, match="Redis"), password_attempt(known, "olga"):
        pass


def test_limit_is_refilled_evenly(settings: Any) -> None:
    limit, half_an_hour = Rate(2, 3600), 1800
    assert [take_calls("filling", limit) for _ in range(2)] == [0, 0]
    assert 0 < take_calls("filling", limit) <= half_an_hour
    assert take_calls("filling", limit, calls=0) > 0
    # Let half an hour pass. The bucket contains the time at which it is full, in microseconds.
    liveness.connection().decrby(f"{settings.VERTEX_NAME}:rate:2/3600:filling", half_an_hour * 10**6)
    assert [take_calls("filling", limit) > 0 for _ in range(2)] == [False, True]


def test_silent_redis_lets_a_call_pass_after_a_short_time_limit(settings: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    send = Mock(wraps=throttles.redis_commands.send)
    monkeypatch.setattr(throttles.redis_commands, "send", send)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        settings.REDIS_URL = f"redis://127.0.0.1:{silent.getsockname()[1]}"
        assert take_calls("silent", Rate(1, 1)) == 0
    assert [call.kwargs for call in send.call_args_list] == [{"timeout": throttles.TIMEOUT}]


def test_clusters_and_tests_differ_from_production_only_in_the_two_person_rule() -> None:
    """A limit that is lifted for all tests hides the faults that operators would meet."""
    needed_on_loopback = {"VERTEX_NAME", "VERTEX_ALLOWED_HOSTS", "VERTEX_INSECURE_HTTP"}
    for given in (COMMON_SETTINGS, DEFAULTS):
        for name, text in (given | PRODUCTION).items():
            assert name in needed_on_loopback or SETTINGS[name].kind(text) == SETTINGS[name].default, name
