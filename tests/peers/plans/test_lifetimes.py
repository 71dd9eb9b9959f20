"""Tests of what ends a request that waits for operators, and of the routine events that it survives."""

from datetime import datetime, timedelta
from typing import Any

import pytest
from django.db import transaction

from keys.calls.caller import check_caller
from keys.models import Operation
from keys.users import operations_ended_by_revoking
from peers.models import Plan, SigningRequest
from peers.signing.queries import requests_with_revoked_tokens
from tests.api import Api, error_of
from tests.peers.plans.scene import Scene
from vertex.errors import ApiError

MOVE = {"from": "c", "to": "d"}
KEYGEN = {"parties": ["a", "b", "c"], "threshold": 2}
DAY, WEEK = 86_400, 7 * 86_400
# Who revokes which API key, in turn, and whether a request of `second` goes on. Each key has made the next one.
REVOCATIONS = {
    "a rotation": ([("third", "second")], True),
    "two rotations": ([("third", "second"), ("fourth", "third")], True),
    "an operator": ([("admin", "second")], False),
    "an operator revokes its maker": ([("admin", "first")], False),
    "itself": ([("second", "second")], False),
    "its maker": ([("first", "second")], False),
    "a rotation of its maker to another key": ([("fourth", "first")], False),
    "an operator revokes its replacement": ([("third", "second"), ("admin", "third")], False),
    "an operator revokes its maker later": ([("third", "second"), ("admin", "first")], False),
    "an operator revokes the second replacement": (
        [("third", "second"), ("fourth", "third"), ("admin", "fourth")],
        False,
    ),
}
# The headers, and the seconds for which they let a move and a signature wait.
PREFERENCES: dict[str, tuple[dict[str, str], int, int]] = {
    "async": ({"prefer": "respond-async"}, WEEK, DAY),
    "async with a wait": ({"prefer": "respond-async, wait=10"}, WEEK, DAY),
    "a lifetime": ({"prefer": "respond-async, expires-in=600"}, 600, 600),
    "a lifetime and a wait": ({"prefer": "respond-async, wait=10, expires-in=600"}, 600, 600),
    "a lifetime above the limit": ({"prefer": "respond-async, expires-in=9999999"}, WEEK, DAY),
}


def made_with(api: Api, **fields: Any) -> Api:
    return Api(api.call("POST /api-keys", fields).json()["api_key"], api.user)


def public_part(api: Api) -> str:
    return str(api.token).partition("_")[0]


def revoke(by: Api, api: Api) -> Any:
    if by.user is None:
        return by.call("DELETE /admin/revoke-api-key", {"api_key": public_part(api)})
    return by.call(f"DELETE /api-keys/{public_part(api)}")


def ask_to_sign(scene: Scene, api: Api, **headers: str) -> Any:
    body = {"key_id": str(scene.key(user=api.user).share.id), "msg": "11" * 32, "hash_algo": "none"}
    return api.call("POST /ecdsa/sign", body, **headers)


def shown(api: Api, accepted: Any) -> Any:
    assert accepted.status_code == 202, accepted.json()
    return api.call(f"GET /operations/{accepted.json()['operation_id']}").json()


def lifetime(api: Api, accepted: Any) -> float:
    operation = shown(api, accepted)
    return (
        datetime.fromisoformat(operation["deadline"]) - datetime.fromisoformat(operation["created_at"])
    ).total_seconds()


def may_take_effect(operation: Operation) -> bool:
    try:
        with transaction.atomic():
            check_caller(operation)
    except ApiError:
        return False
    return True


@pytest.mark.parametrize(("revocations", "goes_on"), REVOCATIONS.values(), ids=REVOCATIONS)
def test_only_a_rotation_keeps_the_requests_of_a_revoked_key(
    scene: Scene, alice: Api, admin: Api, revocations: list[tuple[str, str]], goes_on: bool
) -> None:
    keys = {"admin": admin, "first": alice}
    for maker, name in (("first", "second"), ("second", "third"), ("third", "fourth")):
        keys[name] = made_with(keys[maker])
    scene.key(user=alice.user)
    move = keys["second"].call("POST /moves", MOVE)
    signature = ask_to_sign(scene, keys["second"], prefer="respond-async")
    plan = scene.checked(Plan.objects.get())
    answers = []
    for by, revoked in revocations:
        announced = [str(each) for each in operations_ended_by_revoking([public_part(keys[revoked])])]
        answers.append(revoke(keys[by], keys[revoked]).json())
        assert by != "admin" or answers[-1]["ended_operations"] == announced
    operations = [accepted.json()["operation_id"] for accepted in (move, signature)]
    assert error_of(keys["second"].call("GET /keys")) == (401, "access_denied")
    scene.step(plan)
    assert shown(admin, move)["state"] == ("pending" if goes_on else "failed")
    assert answers[-1] == {"kept_operations" if goes_on else "ended_operations": operations}
    SigningRequest.objects.update(due_at=plan.deadline)  # as if it waited for operators
    assert (requests_with_revoked_tokens() == []) == goes_on
    assert may_take_effect(Operation.objects.get(id=operations[1])) == goes_on


def test_valid_caller_gets_no_401_for_the_request_of_a_revoked_key(scene: Scene, alice: Api, admin: Api) -> None:
    scene.key(user=alice.user)
    revoked = made_with(alice)
    move = revoked.call("POST /moves", MOVE, idempotency_key="k")
    plan = scene.checked(Plan.objects.get())
    revoke(admin, revoked)
    scene.step(plan)
    retried, operation = alice.call("POST /moves", MOVE, idempotency_key="k"), shown(alice, move)
    assert (retried.status_code, retried.json()["err_type"]) == (400, "executor_result")
    assert (retried.json()["err_code"], retried.json()["retry_key"]) == ("api_key_revoked", "new")
    assert (operation["status"], operation["error"]) == (400, retried.json())


def test_no_deadline_is_later_than_the_expiry_of_the_api_key(scene: Scene, alice: Api) -> None:
    scene.key(user=alice.user)
    made = alice.call("POST /api-keys", {"expires_in": 600}).json()
    api, expiry = Api(made["api_key"], alice.user), datetime.fromisoformat(made["expires_at"])
    requests = [
        api.call("POST /moves", MOVE),
        api.call("POST /ecdsa/keygen", KEYGEN, prefer="respond-async"),
        ask_to_sign(scene, api, prefer="respond-async"),
    ]
    deadlines = [datetime.fromisoformat(shown(api, accepted)["deadline"]) for accepted in requests]
    assert all(expiry - timedelta(seconds=1) < deadline <= expiry for deadline in deadlines), deadlines
    assert all(abs(plan.deadline - expiry) <= timedelta(seconds=1) for plan in Plan.objects.all())


def test_second_revocation_says_when_the_key_was_revoked(alice: Api, bob: Api, admin: Api) -> None:
    newer = made_with(alice)
    assert revoke(newer, alice).json() == {}
    for by in (newer, admin):
        again = revoke(by, alice)
        assert error_of(again) == (400, "api_key_not_found")
        assert "was already revoked" in again.json()["err_msg"]
        assert f"replaced by {public_part(newer)}" in again.json()["err_msg"]
    assert revoke(bob, alice).json()["err_msg"] == "there is no such API key"


@pytest.mark.parametrize(("headers", "of_move", "of_signature"), PREFERENCES.values(), ids=PREFERENCES)
def test_only_a_lifetime_shortens_a_request_that_waits_for_operators(
    scene: Scene, alice: Api, headers: dict[str, str], of_move: int, of_signature: int
) -> None:
    scene.key(user=alice.user)
    assert lifetime(alice, alice.call("POST /moves", MOVE, **headers)) == pytest.approx(of_move, abs=60)
    assert lifetime(alice, alice.call("POST /ecdsa/keygen", KEYGEN, **headers)) == pytest.approx(of_move, abs=60)
    assert lifetime(alice, ask_to_sign(scene, alice, **headers)) == pytest.approx(of_signature, abs=60)
    refresh = alice.call("POST /ecdsa/refresh", {"key_id": str(scene.key(user=alice.user).share.id)}, **headers)
    assert lifetime(alice, refresh) == pytest.approx(of_signature, abs=60)


def test_wait_leaves_operators_their_week_for_a_reshare(scene: Scene, alice: Api) -> None:
    body = {"key_id": str(scene.key(user=alice.user).share.id), "parties": ["a", "b", "d"], "new_threshold": 2}
    assert lifetime(alice, alice.call("POST /ecdsa/reshare", body, prefer="wait=25")) == pytest.approx(WEEK, abs=60)
