"""Tests of the HTTP rules that apply to every request to a running vertex."""

import pytest

from cluster.cluster import Cluster
from tests.vertices.outside import Caller, Party, new_user

REFUSED = (400, "bad_request_params")
MAX_BODY = 2_097_152  # the default limit for the size of a request body


@pytest.mark.parametrize(
    ("route", "error"),
    [
        ("GET /nothing", (404, "not_found")),
        ("GET /reshares/3b7c2a52-0d5c-4b5e-9a3c-6c8f5d1c2e11", (404, "not_found")),
        ("GET /reshares/" + "00" * 32, (404, "not_found")),
        ("GET /ecdsa/sign", (405, "method_not_allowed")),
    ],
)
def test_unknown_routes_and_methods_get_the_right_error(
    unused: list[Party], route: str, error: tuple[int, str]
) -> None:
    answer = unused[0].user.call(route)
    assert answer.error == error
    assert answer.headers["Cache-Control"] == "no-store"


def test_body_of_another_type_or_above_the_limit_is_refused(cluster: Cluster) -> None:
    # This test needs a client of its own, because the vertex closes the connection when it refuses a body without
    # reading it.
    user, _ = new_user(cluster.vertices[0].url, cluster.vertices[0].admin_token)
    for content_type in ("text/plain", "application/x-www-form-urlencoded", "multipart/form-data; boundary=x"):
        answer = user.call("POST /create-room", b"room_size=3", content_type=content_type)
        assert answer.error == (415, "bad_request_params")
    fits = b'{"room_size": 3}'.ljust(MAX_BODY)
    assert user.call("POST /create-room", fits, content_type="application/json").status == 200
    answer = user.call("POST /create-room", fits + b" ", content_type="application/json")
    assert answer.error == (413, "bad_request_params")


def test_open_routes_need_no_token(cluster: Cluster) -> None:
    anonymous = Caller(cluster.vertices[0].url, None)
    assert anonymous.ok("GET /health/live") == {"status": "live"}
    assert anonymous.ok("GET /health/started") == {"status": "started"}
    assert anonymous.ok("GET /health/ready") == {"status": "ready"}
    assert set(anonymous.ok("GET /version")) == {"version", "protocol_version", "relay_api_version"}
    assert anonymous.ok("GET /identity-pubkey").startswith("-----BEGIN PUBLIC KEY-----\n")
    schema = anonymous.ok("GET /schema")
    assert schema["openapi"].startswith("3.1")
    page = anonymous.ok("GET /docs")
    assert "swagger" in page.lower()
    assert not {part for part in page.split('"') if part.startswith(("http://", "https://", "//"))}, (
        "the page must not load files from other hosts"
    )
    assert anonymous.call("GET /metrics").error == (401, "access_denied")
    assert "vertex_alarms" in Caller(anonymous.url, cluster.vertices[0].admin_token).ok("GET /metrics")
