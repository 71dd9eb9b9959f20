"""Tests of calls that must wait for an operator's approval: who may approve them, and how long an approval is valid."""

import json
from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone

from audit.models import Decision, Event, Refusal
from keys.models import ApiKey, CountedRequest, KeyShare
from keys.policies import approvals
from keys.policies.check import Denied, policy_check
from tests.api import Api, error_of
from tests.keys.policed import SIGN, UUID, bind, decide_waiting_call, passes, rule
from vertex.errors import ApiError


def set_decision_age(**by: int) -> None:
    Decision.objects.exclude(decided_at=None).update(decided_at=timezone.now() - timedelta(**by))


def states() -> list[str]:
    return list(Decision.objects.order_by("created_at").values_list("state", flat=True))


def test_refusal_has_the_approval_code_until_an_operator_rejects_the_call(key: KeyShare) -> None:
    def code() -> str | None:
        with pytest.raises(Denied) as refused:
            policy_check(share=key, action="sign", fields=SIGN)
        return refused.value.body.get("err_code")

    bind(key, rule("operator_approval"))
    assert [code(), code()] == ["approval_required"] * 2
    decide_waiting_call(approve=False)
    assert code() is None


def test_approval_lets_one_call_pass_once(key: KeyShare) -> None:
    bind(key, rule("operator_approval"))
    assert [passes(key, room_uuid=UUID), passes(key)] == [False, False]
    assert states() == ["proposed"], "a repeated call waits once, even if it names another room"
    decide_waiting_call(approve=True)
    assert not passes(key, msg=b"another"), "another call needs its own approval"
    assert passes(key)
    CountedRequest.objects.all().delete()  # as after 7 days
    assert not passes(key)
    events = Event.objects.filter(action__startswith="decision.").order_by("seq").values_list("action", "actor")
    user = f"user:{key.user_id}"
    assert list(events) == [
        ("decision.asked", user),
        ("decision.taken", "admin"),
        ("decision.asked", user),
        ("decision.used", user),
        ("decision.asked", user),
    ]


def test_an_approval_expires(key: KeyShare, settings: Any) -> None:
    bind(key, rule("operator_approval"))
    passes(key)
    decide_waiting_call(approve=True)
    set_decision_age(seconds=settings.VERTEX_APPROVAL_LIFE + 1)
    assert not passes(key)
    assert states() == ["taken", "proposed"]


def test_rejection_applies_to_every_spelling_of_a_call_until_it_expires(key: KeyShare, settings: Any) -> None:
    # After operators have rejected a signature, it must be refused however the call for it is written.
    bind(key, rule("operator_approval"))
    digest = bytes(range(32))
    assert not passes(key, msg=digest, hash_algo="none")
    decide_waiting_call(approve=False)
    for spelling in ({}, {"derivation_path": []}, {"derivation_path": None, "room_uuid": UUID}):
        assert not passes(key, msg=digest, hash_algo="none", **spelling)
    assert "rejected" in Refusal.objects.get(action="policy.denied").data["reason"]
    assert states() == ["rejected"]
    assert not passes(key, msg=digest, hash_algo="none", derivation_path=[1])
    assert states() == ["rejected", "proposed"], "another path is another signature"
    set_decision_age(seconds=settings.VERTEX_APPROVAL_LIFE + 1)
    assert not passes(key, msg=digest, hash_algo="none")
    assert states() == ["rejected", "proposed", "proposed"]


def test_number_of_waiting_calls_per_user_is_limited(key: KeyShare, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(approvals, "MAX_OPEN", 2)
    bind(key, rule("operator_approval"))
    assert not any(passes(key, msg=bytes([n])) for n in range(4))
    assert Decision.objects.count() == 2


def test_owner_and_api_key_holder_cannot_approve_their_own_call(
    key: KeyShare, alice: Api, admin: Api, new_operator: Any, settings: Any
) -> None:
    settings.VERTEX_TWO_PERSON = True
    bind(key, rule("operator_approval"))
    passes(key)
    owner, as_owner = new_operator("owner", "approver")
    new_operator("operator", "operator")
    new_operator("holder", "approver")
    _, as_approver = new_operator("approver", "approver")
    key.user.owner = owner
    key.user.save(update_fields=["owner"])
    handed_over = {"issued_to": "operator:holder", "revoked_at": timezone.now()}
    ApiKey.objects.create(public_id="0" * 16, digest=bytes(32), user=key.user, **handed_over)
    waiting = Decision.objects.get()
    route = f"POST /decisions/{waiting.id}/approve"
    assert error_of(alice.call(route, {})) == (400, "you_have_to_be_admin")
    assert error_of(admin.call(route, {})) == (400, "policy_validation_failed"), "the admin token doesn't name a person"
    assert error_of(as_owner.call(route, {})) == (400, "policy_validation_failed")
    stale = {"statement_hash": "00" * 32}
    assert error_of(as_approver.call(route, stale)) == (400, "bad_request_params")
    current = {"statement_hash": json.loads(as_approver.call("GET /decisions").content)["results"][0]["statement_hash"]}
    assert error_of(as_approver.call(route, current)) == (400, "policy_validation_failed"), "a token can't approve it"
    for actor in ("operator:owner", "operator:holder", "operator:operator", "operator:nobody"):
        with pytest.raises(ApiError, match=r"another operator|may not decide"):
            decide_waiting_call(approve=True, actor=actor)
    assert decide_waiting_call(approve=True, actor="operator:approver").state == "taken"
    assert error_of(as_approver.call(f"POST /decisions/{waiting.id}/reject", {})) == (400, "already_voted")
    assert error_of(as_approver.call(f"POST /decisions/{UUID}/reject", {})) == (404, "not_found")
    assert passes(key)


def test_users_see_only_their_own_waiting_calls(key: KeyShare, alice: Api, bob: Api) -> None:
    bind(key, rule("operator_approval"))
    passes(key)
    (seen,) = json.loads(alice.call("GET /decisions").content)["results"]
    assert (seen["kind"], seen["state"], seen["statement"]["action"]) == ("call", "proposed", "sign")
    assert seen["statement"]["request"] == {"msg": SIGN["msg"].hex(), "hash_algo": "sha256"}
    assert json.loads(alice.call(f"GET /decisions/{seen['decision_id']}").content) == seen
    assert json.loads(bob.call("GET /decisions").content)["results"] == []
    assert error_of(bob.call(f"GET /decisions/{seen['decision_id']}")) == (404, "not_found")


def test_approved_backup_is_only_for_the_api_key_that_requested_it(key: KeyShare) -> None:
    def backup(api_key: str) -> None:
        policy_check(share=key, action="backup", fields={"key_id": key.id}, operators=True, api_key=api_key)

    with pytest.raises(Denied, match="waits for operators"):
        backup("owner")
    assert Decision.objects.get().statement["api_key"] == "owner"
    decide_waiting_call(approve=True)
    with pytest.raises(Denied, match="waits for operators"):
        backup("thief")
    backup("owner")
