"""Tests of rules for every API route: the form of errors, request ids, no caching, limits, and trailing slashes."""

import json
import re
from typing import Any
from unittest.mock import Mock

import pytest
from django.test import Client

from keys.views.keys import KeyListView
from tests.api import Api, error_of
from vertex.errors import ApiError

ROOM = "POST /create-room"


@pytest.mark.parametrize(
    ("route", "status", "err_type"),
    [
        ("GET /no/such/route", 404, "not_found"),
        ("GET /", 404, "not_found"),
        ("POST /admin/", 404, "not_found"),
        ("GET /admin/no-such-route", 404, "not_found"),
        ("GET /rsa/create", 404, "not_found"),
        ("POST /bip340/derive-pubkey", 404, "not_found"),
        ("GET /ECDSA/create", 404, "not_found"),
        ("GET /ecdsa/sign", 405, "method_not_allowed"),
        ("PUT /keys", 405, "method_not_allowed"),
        ("PATCH /operations/x", 405, "method_not_allowed"),
        ("OPTIONS /ecdsa/create", 405, "method_not_allowed"),
        ("TRACE /keys", 405, "method_not_allowed"),
        ("GET /operations/not-a-uuid", 404, "not_found"),
        ("GET /operations/00000000-0000-4000-8000-000000000000", 404, "not_found"),
    ],
)
def test_unknown_routes_and_methods_get_the_right_error(alice: Api, route: str, status: int, err_type: str) -> None:
    response = alice.call(route)
    assert error_of(response) == (status, err_type)
    assert response["Content-Type"] == "application/json"


def test_only_browsers_are_redirected_from_the_root_to_the_console(client: Client) -> None:
    browser = client.get("/", headers={"accept": "text/html,application/xhtml+xml,*/*;q=0.8"})
    assert (browser.status_code, browser["Location"]) == (302, "/console/")
    assert client.get("/", headers={"accept": "*/*"}).status_code == 404


@pytest.mark.parametrize("path", ["/admin", "/admin/", "/admin/login/"])
def test_usual_address_of_the_django_admin_redirects_to_the_console(client: Client, path: str) -> None:
    response = client.get(path)
    assert (response.status_code, response.get("Location")) == (302, "/console/")


def test_head_request_creates_nothing(alice: Api) -> None:
    assert alice.call("HEAD /ecdsa/create").status_code == 405


@pytest.mark.parametrize("path", ["/keys", "/keys/", "/keys//"])
def test_paths_work_with_and_without_a_trailing_slash(alice: Api, path: str) -> None:
    assert alice.call(f"GET {path}").status_code == 200


@pytest.mark.parametrize(
    "raw",
    [
        b"",
        b"{",
        b"null",
        b"[]",
        b'"text"',
        b"1",
        b'{"room_size": NaN}',
        b'{"room_size": Infinity}',
        b'{"room_size": 1e999}',
        b'{"room_size": ' + b"9" * 5000 + b"}",
        b'{"room_size": 2, "x": "\\u0000"}',
        b'{"room_size": 2, "x": "\\ud800"}',
        b'{"room_size": 2, "x": "\\ud800 and on"}',
        b'{"room_size": 2, "x": "\xff"}',
        b'{"room_size": 2} trailing',
        b"[" * 100_000,
        b'{"a":' * 50_000 + b"1" + b"}" * 50_000,
        b'{"room_size": 3, "room_size": 2}',
        b'{"room_size": 2, "x": [{"a": {"b": 1, "\\u0062": 2}}]}',
        b'{"room_size": 2, "x": ' + b"[" * 32 + b"]" * 32 + b"}",
        b'{"room_size": 2, "x": ' + b'{"a":' * 32 + b"1" + b"}" * 33,
        b'{"x": ' + b"[" * 5000 + b"]" * 5000 + b"}",
        b"room_size=2",
    ],
    ids=lambda raw: repr(raw[:24]),
)
def test_body_that_is_not_a_strict_json_object_is_refused(alice: Api, raw: bytes) -> None:
    assert error_of(alice.call(ROOM, raw=raw)) == (400, "bad_request_params")


@pytest.mark.parametrize(
    "content_type", ["text/plain", "application/x-www-form-urlencoded", "multipart/form-data", "a"]
)
def test_other_media_types_are_refused(alice: Api, content_type: str) -> None:
    response = alice.call(ROOM, raw=b'{"room_size": 2}', content_type=content_type)
    assert error_of(response) == (415, "bad_request_params")


@pytest.mark.parametrize("accept", ["text/html", "application/xml", "nonsense"])
def test_answers_are_json_whatever_the_accept_header_says(alice: Api, accept: str) -> None:
    response = alice.call("GET /keys", accept=accept)
    assert (response.status_code, response["Content-Type"]) == (200, "application/json")


def test_body_above_the_limit_is_refused(alice: Api, settings: Any) -> None:
    settings.VERTEX_MAX_BODY = 100
    body = b'{"room_size": 2, "x": "' + b"x" * 100 + b'"}'
    assert error_of(alice.call(ROOM, raw=body)) == (413, "bad_request_params")


@pytest.mark.parametrize("length", ["-1", "x", "1e3", "٣"])
def test_invalid_content_length_is_refused(alice: Api, length: str) -> None:
    assert error_of(alice.call("GET /keys", content_length=length)) == (400, "bad_request_params")


def test_answers_are_not_cached_and_have_a_request_id(alice: Api, anonymous: Api) -> None:
    for caller, route in [
        (alice, "GET /keys"),
        (anonymous, "GET /keys"),
        (anonymous, "GET /x"),
        (anonymous, "GET /console/"),
    ]:
        response = caller.call(route)
        assert response["Cache-Control"] == "no-store"
        assert re.fullmatch("[0-9a-f]{32}", response["X-Request-Id"])


@pytest.mark.parametrize(
    ("request_id", "kept"), [("abc-1.2_3", True), ("", False), ("x" * 65, False), ("a b", False), ('"}', False)]
)
def test_only_a_valid_request_id_of_the_caller_is_kept(alice: Api, request_id: str, kept: bool) -> None:
    assert (alice.call("GET /keys", x_request_id=request_id)["X-Request-Id"] == request_id) is kept


def test_internal_error_does_not_reveal_its_message(alice: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(KeyListView, "get", Mock(side_effect=RuntimeError("password=hunter2")))
    response = alice.call("GET /keys")
    assert error_of(response) == (500, "internal_problem")
    assert b"hunter2" not in response.content


def test_busy_vertex_answers_with_retry_after(alice: Api, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(KeyListView, "get", Mock(side_effect=ApiError("not_ready", "busy", retry_after=9)))
    response = alice.call("GET /keys")
    assert error_of(response) == (503, "not_ready")
    assert response["Retry-After"] == "9"


def test_unknown_console_pages_are_html_and_other_paths_json(anonymous: Api, db: None) -> None:
    response = anonymous.call("GET /console/no/such/page")
    assert response["Content-Type"].startswith("text/html") or response.status_code == 302
    assert json.loads(anonymous.call("GET /consolex").content)["err_type"] == "not_found"
