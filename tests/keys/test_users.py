"""Tests of API users and their keys over REST."""

from collections.abc import Callable
from contextlib import nullcontext
from typing import Any

import pytest
from django.db import connection, transaction
from django.test.utils import CaptureQueriesContext

from audit import services as audit
from audit.models import Event
from keys.accounts.queries import lock_api_keys_of
from keys.calls.caller import check_caller
from keys.models import ApiKey, ApiUser, Operation
from keys.retention import delete_expired
from keys.users import api_key_create, api_key_revoke, user_delete
from tests.api import Api, error_of, row_counts
from tests.keys.factories import new_key
from tests.life import start_blocked
from vertex.errors import ApiError

UNKNOWN_USER = "00000000-0000-4000-8000-000000000000"


def last_event() -> tuple[str, str, str]:
    event = Event.objects.latest("seq")
    return event.action, event.actor, event.subject


def test_create_user_gives_a_key_that_works(admin: Api, db: None) -> None:
    answer = admin.call("GET /admin/create-user?name=ETH%20Custody").json()
    assert set(answer) == {"api_key", "user_id"}
    assert ApiUser.objects.get(id=answer["user_id"]).name == "ETH Custody"
    assert last_event() == ("user.created", "admin", answer["user_id"])
    assert Api(answer["api_key"]).call("GET /keys").status_code == 200
    assert answer["api_key"] not in str(Event.objects.latest("seq").data)


def test_user_name_may_be_given_as_label_or_omitted(admin: Api, db: None) -> None:
    labelled = admin.call("GET /admin/create-user?label=x").json()
    assert ApiUser.objects.get(id=labelled["user_id"]).name == "x"
    nameless = [admin.call("GET /admin/create-user").json()["user_id"] for _ in range(2)]
    assert ApiUser.objects.filter(id__in=nameless).count() == 2


def test_an_operator_owns_the_users_that_it_makes(new_operator: Callable[..., Any]) -> None:
    operator, api = new_operator("olga", "operator")
    answer = api.call("GET /admin/create-user?name=x").json()
    assert ApiUser.objects.get(id=answer["user_id"]).owner == operator
    assert last_event() == ("user.created", "operator:olga", answer["user_id"])


def test_names_are_unique_and_bounded(admin: Api, alice: Api) -> None:
    before = row_counts()
    for query, err_type in [
        ("name=alice", "user_name_already_exists"),
        ("name=a&label=b", "bad_request_params"),
        (f"name={'x' * 201}", "bad_request_params"),
        ("name=", "bad_request_params"),
        ("name=a%00b", "bad_request_params"),
    ]:
        assert error_of(admin.call(f"GET /admin/create-user?{query}")) == (400, err_type), query
    assert row_counts() == before


def test_api_keys_of_a_user_are_revoked_separately(admin: Api, alice: Api) -> None:
    assert alice.user is not None
    answer = admin.call(f"GET /admin/generate-api-key?user_id={alice.user.id}").json()
    assert answer["user_id"] == str(alice.user.id)
    second = Api(answer["api_key"])
    assert second.call("GET /keys").status_code == 200
    assert last_event()[0] == "api_key.created"

    revoked = admin.call("DELETE /admin/revoke-api-key", {"api_key": alice.token, "user_id": str(alice.user.id)})
    assert (revoked.status_code, revoked.json()) == (200, {})
    assert last_event()[0] == "api_key.revoked"
    assert error_of(alice.call("GET /keys")) == (401, "access_denied")
    assert second.call("GET /keys").status_code == 200
    public_id = answer["api_key"].partition("_")[0]
    assert admin.call(f"DELETE /admin/revoke-api-key/?api_key={public_id}").status_code == 200
    assert error_of(second.call("GET /keys")) == (401, "access_denied")


def test_unknown_api_key_cannot_be_revoked(admin: Api, alice: Api, bob: Api) -> None:
    assert alice.token is not None
    assert bob.user is not None
    before = row_counts()
    for fields, err_type in [
        ({"api_key": "0123456789abcdef_x"}, "api_key_not_found"),
        ({"api_key": alice.token + "x"}, "api_key_not_found"),
        ({"api_key": alice.token, "user_id": str(bob.user.id)}, "api_key_not_found"),
        ({"api_key": 1}, "bad_request_params"),
        ({"api_key": [alice.token]}, "bad_request_params"),
        ({}, "bad_request_params"),
    ]:
        assert error_of(admin.call("DELETE /admin/revoke-api-key", fields)) == (400, err_type), fields
    assert row_counts() == before
    assert ApiKey.objects.filter(revoked_at=None).count() == 2


def test_user_can_be_deleted_unless_it_has_keys(admin: Api, alice: Api, bob: Api) -> None:
    assert alice.user is not None
    assert bob.user is not None
    new_key(bob)
    assert admin.call(f"DELETE /admin/delete-user?user_id={alice.user.id}").json() == {}
    assert last_event() == ("user.deleted", "admin", str(alice.user.id))
    assert error_of(alice.call("GET /keys")) == (401, "access_denied")
    before = row_counts()
    for user_id, err_type in [(bob.user.id, "user_has_associated_keys"), (alice.user.id, "user_id_not_exists")]:
        assert error_of(admin.call("DELETE /admin/delete-user", {"user_id": str(user_id)})) == (400, err_type)
    assert row_counts() == before


def test_unknown_user_ids_are_refused(admin: Api, db: None) -> None:
    before = row_counts()
    for route in ("GET /admin/generate-api-key", "DELETE /admin/delete-user", "GET /admin/list-all-user-keys"):
        assert error_of(admin.call(f"{route}?user_id={UNKNOWN_USER}")) == (400, "user_id_not_exists")
        for user_id in ("", "x", "1", UNKNOWN_USER + "0"):
            assert error_of(admin.call(f"{route}?user_id={user_id}")) == (400, "bad_request_params")
        assert error_of(admin.call(route)) == (400, "bad_request_params")
    assert row_counts() == before


def test_admin_can_list_all_keys_and_those_of_a_user(admin: Api, alice: Api, bob: Api) -> None:
    assert alice.user is not None
    assert bob.user is not None
    key = new_key(alice)
    line = {"key_id": str(key.id), "key_type": "NotInititalizedYet", "state": "created", "public_key": None}
    with CaptureQueriesContext(connection) as queries:
        assert admin.call("GET /admin/list-all-system-keys").json() == {"keys_by_user": {str(alice.user.id): [line]}}
    assert not [query for query in queries if "sealed_share" in query["sql"]], "the list needs no sealed shares"
    for user, lines in ((alice.user, [line]), (bob.user, [])):
        assert admin.call(f"GET /admin/list-all-user-keys?user_id={user.id}").json() == {"keys": lines}


def test_revocation_of_several_api_keys_does_not_deadlock_with_a_signature(transactional_db: None) -> None:
    user = ApiUser.objects.create(name="alice")
    first, _ = api_key_create(user_id=user.id, actor="admin")
    second, _ = api_key_create(user_id=user.id, actor=f"user:{user.id}", caller=first.public_id)
    with transaction.atomic():
        check_caller(Operation(token=second.public_id))
        revocation = start_blocked(lambda: api_key_revoke(api_key=first.public_id, actor="admin"))
        audit.record(action="sign.released", actor="system", subject="", data={})
    revocation.result()
    assert not ApiKey.objects.filter(revoked_at=None).exists()


def test_revocation_that_waits_for_a_signature_leaves_its_user_unlocked(transactional_db: None) -> None:
    """The signature may wait for a peer's lock, whose holder needs the user: an approval of terms does."""
    user = ApiUser.objects.create(name="alice")
    key, _ = api_key_create(user_id=user.id, actor="admin")
    with transaction.atomic():
        check_caller(Operation(token=key.public_id))
        revocation = start_blocked(lambda: api_key_revoke(api_key=key.public_id, actor="admin"))
        unlocked = list(ApiUser.objects.select_for_update(no_key=True, skip_locked=True))
    revocation.result()
    assert unlocked == [user]


@pytest.mark.parametrize("first", ["creation", "revocation"])
def test_no_api_key_survives_that_a_thief_makes_during_the_revocation(transactional_db: None, first: str) -> None:
    user = ApiUser.objects.create(name="alice")
    stolen, _ = api_key_create(user_id=user.id, actor="admin")
    calls: dict[str, Callable[[], object]] = {
        "creation": lambda: api_key_create(user_id=user.id, actor=f"user:{user.id}", caller=stolen.public_id),
        "revocation": lambda: api_key_revoke(api_key=stolen.public_id, actor="admin"),
    }
    with transaction.atomic():
        calls.pop(first)()
        second = start_blocked(*calls.values())
    with nullcontext() if first == "creation" else pytest.raises(ApiError, match="was revoked"):
        second.result()
    assert not ApiKey.objects.filter(revoked_at=None).exists()


@pytest.mark.parametrize("deleted", ["an old API key", "the user"])
def test_deletion_waits_for_a_revocation_that_has_not_locked_its_rows_yet(transactional_db: None, deleted: str) -> None:
    user = ApiUser.objects.create(name="alice")
    first, _ = api_key_create(user_id=user.id, actor="admin")
    long_ago = first.created_at.replace(year=2000)
    old, _ = api_key_create(user_id=user.id, actor=f"user:{user.id}", caller=first.public_id, expires_at=long_ago)
    calls = {"an old API key": delete_expired, "the user": lambda: user_delete(user_id=user.id, actor="admin")}
    with transaction.atomic():
        lock_api_keys_of(user.id)
        deletion = start_blocked(calls[deleted])
        assert ApiKey.objects.filter(pk=old.pk).exists()
    deletion.result()
    assert not ApiKey.objects.filter(pk=old.pk).exists()


def test_nobody_alone_gets_an_api_key_for_a_user_that_has_no_keys_yet(admin, alice, new_operator, settings):
    settings.VERTEX_TWO_PERSON = True
    _, operator = new_operator("olga", "operator")
    for caller in (admin, operator, operator):
        response = caller.call(f"GET /admin/generate-api-key?user_id={alice.user.id}")
        assert error_of(response) == (400, "policy_validation_failed")
    assert alice.user.api_keys.count() == 1
