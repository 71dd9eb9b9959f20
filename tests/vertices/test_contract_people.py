"""Tests of the routes for users and their API keys at a running vertex."""

import re
from uuid import uuid4

import pytest

from cluster.cluster import Cluster
from tests.vertices.contract import Route, open_routes, routes
from tests.vertices.outside import Caller, Party

NOBODY = "3b7c2a52-0d5c-4b5e-9a3c-6c8f5d1c2e11"


@pytest.fixture(scope="module")
def admin(cluster: Cluster) -> Caller:
    return Caller(cluster.vertices[0].url, cluster.vertices[0].admin_token)


def test_user_names_are_unique(admin: Caller) -> None:
    name = f"payments {uuid4()}"
    assert set(admin.ok(f"GET /admin/create-user?name={name}")) == {"api_key", "user_id"}
    for word in ("name", "label"):
        assert admin.refused(f"GET /admin/create-user?{word}={name}") == "user_name_already_exists"
    assert admin.ok(f"GET /admin/create-user?label={name}s")["user_id"]
    for query in ("name=a&label=b", "name=" + "x" * 201):
        assert admin.refused(f"GET /admin/create-user?{query}") == "bad_request_params"


def test_api_keys_of_a_user_are_revoked_one_by_one(admin: Caller) -> None:
    made = admin.ok("GET /admin/create-user")
    user_id, first = made["user_id"], made["api_key"]
    second = admin.ok(f"GET /admin/generate-api-key?user_id={user_id}")["api_key"]
    third = admin.ok(f"GET /admin/generate-api-key?user_id={user_id}")["api_key"]
    callers = {token: Caller(admin.url, token) for token in (first, second, third)}
    assert [caller.call("GET /keys").status for caller in callers.values()] == [200] * 3

    # A call may send its fields in the body, as Sodot's clients do, or in the query.
    revoke = "DELETE /admin/revoke-api-key"
    assert admin.refused(revoke, {"api_key": first, "user_id": NOBODY}) == "api_key_not_found"
    assert admin.ok(revoke, {"api_key": first, "user_id": user_id}) == {}
    assert admin.ok(f"{revoke}?api_key={second}&user_id={user_id}") == {}
    assert [caller.call("GET /keys").status for caller in callers.values()] == [401, 401, 200]
    for token in (first, second, "nothing_at_all"):
        assert admin.refused(revoke, {"api_key": token, "user_id": user_id}) == "api_key_not_found"

    assert admin.ok("DELETE /admin/delete-user", {"user_id": user_id}) == {}
    assert callers[third].call("GET /keys").error == (401, "access_denied")


def test_user_with_keys_can_not_be_deleted(admin: Caller, unused: list[Party]) -> None:
    party = unused[0]
    assert admin.refused("DELETE /admin/delete-user", {"user_id": party.user_id}) == "user_has_associated_keys"
    lines = admin.ok(f"GET /admin/list-all-user-keys?user_id={party.user_id}")["keys"]
    [line] = [line for line in lines if line["key_id"] == party.key_id]
    assert line["state"] == "created"
    assert line in admin.ok("GET /admin/list-all-system-keys")["keys_by_user"][party.user_id]


def call_of(route: Route) -> str:
    """Return a call of this route that contains an unknown id."""
    return f"{route.method} {re.sub(r'{[^}]*}', NOBODY, route.path)}"


VOTES = ("confirm-deletion", "abort", "supersede", "carry", "agree", "discard", "lift-bans", "approve", "reject")


def needs_admin(route: Route) -> bool:
    first, last = route.path.split("/")[1], route.path.rpartition("/")[2]
    return first in ("admin", "audit", "metrics") or last in (*VOTES, "backup")


def test_admin_routes_refuse_users(unused: list[Party]) -> None:
    admin_routes = [route for route in routes() if needs_admin(route)]
    assert len(admin_routes) > 15
    for route in admin_routes:
        assert unused[0].user.call(call_of(route)).error == (400, "you_have_to_be_admin"), route


def test_every_route_except_the_open_ones_needs_a_token(unused: list[Party]) -> None:
    callers = [Caller(unused[0].user.url, token) for token in (None, "nonsense")]
    closed = [route for route in routes() if route not in open_routes()]
    assert len(closed) > 55
    for route in closed:
        for caller in callers:
            answer = caller.call(call_of(route))
            assert answer.error == (401, "access_denied"), route
            assert answer.headers["Cache-Control"] == "no-store", route
