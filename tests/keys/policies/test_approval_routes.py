"""Tests of the routes `/approvals`, which are aliases of decisions."""

import json
import re
from datetime import timedelta
from typing import Any

import pytest
from django.utils import timezone

from audit.models import Decision, Event
from keys.models import ApiKey, CountedRequest, KeyShare, Rule
from keys.policies.check import Denied, policy_check
from tests.api import Api, error_of
from tests.keys.policed import SIGN, UUID, bind, decide_waiting_call, passes, rule


@pytest.fixture
def holding(key: KeyShare) -> Rule:
    made = rule("operator_approval")
    bind(key, made)
    return made


def listed(caller: Api) -> list[dict[str, Any]]:
    return json.loads(caller.call("GET /approvals").content)["results"]


def answer(caller: Api, word: str, **body: str) -> Any:
    return caller.call(f"POST /approvals/{listed(caller)[-1]['approval_id']}/{word}", body)


def test_refusal_names_the_approval_that_only_its_user_and_admins_see(
    key: KeyShare, holding: Rule, alice: Api, bob: Api, admin: Api
) -> None:
    with pytest.raises(Denied) as refused:
        policy_check(share=key, action="sign", fields=SIGN | {"room_uuid": UUID})
    [approval_id] = re.findall(r"it waits for an operator's approval (\S+); repeat the call", refused.value.message)
    [shown] = listed(alice)
    assert shown == {
        "approval_id": approval_id,
        "rule_id": str(holding.id),
        "key_id": str(key.id),
        "user_id": str(key.user_id),
        "action": "sign",
        "request": {"msg": "00ff", "hash_algo": "sha256", "room_uuid": UUID},
        "statement_hash": shown["statement_hash"],
        "state": "pending",
        "asked_at": shown["asked_at"],
        "decided_by": None,
        "decided_at": None,
    }
    assert (listed(admin), listed(bob)) == ([shown], [])


def test_approved_call_passes_once_and_each_step_has_its_event(key: KeyShare, holding: Rule, admin: Api) -> None:
    assert not passes(key)
    approved = json.loads(answer(admin, "approve", statement_hash=listed(admin)[0]["statement_hash"]).content)
    assert (approved["state"], approved["decided_by"]) == ("approved", "admin")
    assert error_of(answer(admin, "deny")) == (400, "already_voted")
    assert passes(key)
    CountedRequest.objects.all().delete()  # as after 7 days
    assert not passes(key)
    assert json.loads(answer(admin, "deny").content)["state"] == "denied"
    assert not passes(key)
    used, denied = listed(admin)
    assert (used["state"], denied["state"]) == ("used", "denied")
    events = Event.objects.filter(action__startswith="decision.").order_by("seq")
    user = f"user:{key.user_id}"
    assert [(each.action, each.actor, each.data["decision"]) for each in events] == [
        ("decision.asked", user, used["approval_id"]),
        ("decision.taken", "admin", used["approval_id"]),
        ("decision.used", user, used["approval_id"]),
        ("decision.asked", user, denied["approval_id"]),
        ("decision.rejected", "admin", denied["approval_id"]),
    ]
    facts = events.values_list("data", flat=True)
    about = {(data["key_id"], data["rule_id"], data["action"], len(data["request"])) for data in facts}
    assert about == {(str(key.id), str(holding.id), "sign", 64)}


@pytest.mark.parametrize("word", ["approve", "deny"])
def test_wrong_answer_decides_nothing(
    key: KeyShare, holding: Rule, alice: Api, admin: Api, new_operator: Any, word: str
) -> None:
    passes(key)
    _, operator = new_operator("operator", "operator")
    approver, reader = new_operator("approver", "approver")
    ApiKey.objects.filter(operator=approver).update(scope="read")
    for caller in (alice, operator):
        assert error_of(answer(caller, word)) == (400, "you_have_to_be_admin")
    assert error_of(answer(reader, word)) == (401, "access_denied")
    assert error_of(answer(admin, word, statement_hash="00" * 32)) == (400, "policy_validation_failed")
    for unknown in (UUID, "no-uuid"):
        assert error_of(admin.call(f"POST /approvals/{unknown}/{word}", {})) == (404, "not_found")
    Decision.objects.update(created_at=timezone.now() - timedelta(days=8))
    assert error_of(answer(admin, word)) == (400, "already_voted")
    assert [each.state for each in Decision.objects.all()] == ["proposed"]


def test_no_token_approves_where_two_people_decide(
    key: KeyShare, holding: Rule, admin: Api, new_operator: Any, settings: Any
) -> None:
    settings.VERTEX_TWO_PERSON = True
    passes(key)
    _, approver = new_operator("approver", "approver")
    for caller in (admin, approver):
        assert error_of(answer(caller, "approve")) == (400, "policy_validation_failed")
    assert not passes(key)
    assert json.loads(answer(approver, "deny").content)["state"] == "denied"


def test_held_export_still_needs_two_operators(key: KeyShare, holding: Rule, new_operator: Any, settings: Any) -> None:
    settings.VERTEX_TWO_PERSON = True
    (_, first), (_, second) = new_operator("first", "approver"), new_operator("second", "approver")
    with pytest.raises(Denied):
        policy_check(share=key, action="export", fields={}, operators=True)
    proposed = json.loads(answer(first, "approve").content)
    assert (proposed["action"], proposed["rule_id"], proposed["state"]) == ("export", str(holding.id), "pending")
    assert error_of(answer(second, "approve")) == (400, "policy_validation_failed")
    decide_waiting_call(approve=True, actor="operator:second")
    assert [each["state"] for each in listed(first)] == ["approved"]


def test_decision_that_no_rule_holds_is_no_approval(key: KeyShare, admin: Api) -> None:
    with pytest.raises(Denied) as refused:
        policy_check(share=key, action="export", fields={}, operators=True)
    assert listed(admin) == []
    assert error_of(admin.call(f"POST /approvals/{refused.value.decision_id}/approve", {})) == (404, "not_found")
    assert "rule_id" not in Event.objects.get(action="decision.asked").data


def test_stored_decision_with_only_the_name_of_its_rule_is_listed(
    key: KeyShare, holding: Rule, admin: Api, settings: Any
) -> None:
    passes(key)
    stored = Decision.objects.get()
    del stored.arguments["rule_id"], stored.arguments["room"]
    stored.save()
    assert json.loads(answer(admin, "approve").content)["rule_id"] == str(holding.id)
    Decision.objects.update(decided_at=timezone.now() - timedelta(seconds=settings.VERTEX_APPROVAL_LIFE + 1))
    holding.delete()
    [shown] = listed(admin)
    assert (shown["state"], shown["rule_id"]) == ("expired", "00000000-0000-0000-0000-000000000000")


def test_route_of_decisions_accepts_the_hash_of_an_approval_and_returns_the_approval(
    key: KeyShare, holding: Rule, admin: Api
) -> None:
    assert not passes(key)
    [shown] = listed(admin)
    route = f"POST /decisions/{shown['approval_id']}/approve"
    assert error_of(admin.call(route, {"statement_hash": "00" * 32})) == (400, "bad_request_params")
    taken = json.loads(admin.call(route, {"statement_hash": shown["statement_hash"]}).content)
    assert (taken["state"], taken["approval"]["state"]) == ("taken", "approved")
    assert [taken["approval"]] == listed(admin)
    assert passes(key)
