"""Tests of a policy's schedule of refreshes and of the grant `confirms_refresh`: who may change them."""

import pytest

from audit import services as audit
from audit.models import Decision
from keys.models import KeyShare, Policy
from keys.policies import editing
from keys.policies.content import content_of
from tests.api import error_of
from tests.keys.policed import bind, decide_waiting_call, key, rule

__all__ = ["key"]
BASE = "POST /admin/policies"


@pytest.fixture
def ann(new_operator, settings):
    settings.VERTEX_TWO_PERSON = True
    new_operator("ben", "approver")
    return new_operator("ann", "operator")[1]


def listed(api):
    [policy] = api.call("GET /admin/policies/list-all-policies").json()["policies"]
    return policy["refresh_every_days"], policy["confirms_refresh"]


def test_fewer_refreshes_and_the_grant_need_two_operators(ann, key):
    bind(key)
    steps = [(30, None, 200), (7, None, 200), (8, None, 202), (8, True, 202), (5, None, 200), (5, False, 200)]
    for days, grant, status in [*steps, (None, None, 202)]:
        before, body = listed(ann), {"policy_id": str(key.policy_id), "refresh_every_days": days}
        body |= {} if grant is None else {"confirms_refresh": grant}
        assert ann.call(f"{BASE}/set-refresh-schedule", body).status_code == status
        if status == 202:
            assert listed(ann) == before
            decide_waiting_call(True, "operator:ben")
        assert listed(ann) == (days, before[1] if grant is None else grant)


def test_one_operator_attaches_a_schedule_only_without_the_grant(ann, key):
    made = ann.call(f"{BASE}/create-policy", {"name": "p", "refresh_every_days": 7, "confirms_refresh": True}).json()
    attach = f"{BASE}/attach-policy-to-key", made | {"key_id": str(key.id)}
    assert ann.call(*attach).status_code == 202
    ann.call(f"{BASE}/remove-grants-from-policy", made)
    assert (ann.call(*attach).status_code, listed(ann)) == (200, (7, False))


def test_wrong_or_missing_days_are_refused_by_name(db, admin):
    named = {"policy_id": str(Policy.objects.create(name="p", refresh_every_days=7).id)}
    for fields in [{}, *({"refresh_every_days": each} for each in (0, -1, 3651, 1.5, "7", "", True))]:
        answer = admin.call(f"{BASE}/set-refresh-schedule", named | fields)
        assert (error_of(answer)[1], "refresh_every_days" in answer.json()["err_msg"]) == ("bad_request_params", True)
    assert listed(admin) == (7, False)


def test_policy_without_a_schedule_keeps_its_hashed_content(db):
    released = {"name": "p", "confirms_deletion": False, "allows": [], "rules": []}
    assert content_of(Policy.objects.create(name="p")) == released


@pytest.mark.parametrize("stated", [1, 2], ids=["before the refresh", "by 0.2.0 after it"])
def test_proposal_about_a_policy_outlasts_a_refresh(ann, key, stated):
    bind(key, held := rule("operator_approval"))
    proposal = editing.policy_rule_remove(policy_id=key.policy_id, rule_id=held.id, actor="operator:ann")
    KeyShare.objects.create(user=key.user, identity=key.identity, policy=key.policy, state="erased")
    statement = proposal.statement | {"keys": stated}
    Decision.objects.update(statement=statement, statement_hash=audit.statement_hash(statement))
    assert decide_waiting_call(True, "operator:ben").state == "taken"
