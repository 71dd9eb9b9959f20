"""Tests of changes to a joiner's policy while a move still has keys that haven't started."""

from uuid import uuid4

import pytest

from audit.services.decisions import FactsChanged
from keys.models import KeyShare, Policy
from keys.policies import editing, schedules
from keys.policies.changes import is_used, promised_keys
from peers.letters.plan_kinds import AttemptRoom, Start
from peers.models import Plan
from peers.plans import pacing
from tests.keys.policed import decide_waiting_call, rule
from tests.peers.plans.scene import JUDGING
from vertex.errors import ApiError

pytestmark = pytest.mark.check

ANN = "operator:ann"
TIGHTENINGS = {
    "rule added": lambda policy: editing.policy_rule_add(
        policy_id=policy.id, rule_id=rule("message_prefix", prefixes=["00"]).id, actor=ANN
    ),
    "grants removed": lambda policy: editing.grants_remove(policy_id=policy.id, actor=ANN),
    "schedule set": lambda policy: schedules.schedule_set(policy_id=policy.id, refresh_every_days=30, actor=ANN),
}


@pytest.fixture
def plan(scene, monkeypatch):
    """An approved move of five keys that this vertex joins. It has made the parties of the first two."""
    monkeypatch.setattr(pacing, "BATCH", 2)
    scene.approve(plan := scene.waiting("move", "joining", keys=5, passed_on=JUDGING))
    assert KeyShare.objects.count() == 2
    return plan


@pytest.fixture
def promised(plan):
    """The policy of the last key, which no share has yet. Keys get separate policies if their rules differ."""
    rules = [rule("message_prefix", prefixes=["00"]).id, rule("allowed_actions", actions=["sign"]).id]
    policy = editing.policy_create(name="last", rules=rules, refresh_every_days=30, actor="admin")
    plan.keys.filter(index=4).update(policy=policy)
    return policy


def reach_the_last_key(scene, plan):
    [(_, position)] = scene.deliver("b", Start(plan.id, 0, [AttemptRoom(4, uuid4(), {})]))
    return position


@pytest.mark.parametrize("change", TIGHTENINGS)
def test_remaining_keys_get_the_edited_policy(scene, plan, change):
    TIGHTENINGS[change](policy := Policy.objects.get())
    assert reach_the_last_key(scene, plan).left_out == {}
    assert [share.policy for share in KeyShare.objects.all()] == [policy] * 5


def test_one_operator_cannot_loosen_or_delete_a_promised_policy(promised, settings, new_operator):
    settings.VERTEX_TWO_PERSON = True
    new_operator("ann", "approver")
    decisions = [
        editing.policy_rule_remove(policy_id=promised.id, rule_id=promised.rules.first().id, actor=ANN),
        schedules.schedule_set(policy_id=promised.id, refresh_every_days=None, actor=ANN),
    ]
    assert [decision and (decision.state, decision.statement["keys"]) for decision in decisions] == [
        ("proposed", 1)
    ] * 2
    with pytest.raises(ApiError) as refusal:
        editing.policy_delete(policy_id=promised.id, actor=ANN)
    assert refusal.value.err_type == "policy_in_use_by_keys"
    promised.refresh_from_db()
    assert (promised.rules.count(), promised.refresh_every_days) == (2, 30)


def test_decision_is_approved_if_the_number_of_shares_equals_that_of_keys(plan, promised, settings, new_operator):
    settings.VERTEX_TWO_PERSON = True
    for name in ("ann", "ben"):
        new_operator(name, "approver")
    share = KeyShare.objects.first()
    for state in ("erased", "discarded"):
        KeyShare.objects.create(user=share.user, identity=share.identity, policy=promised, state=state)
    proposal = schedules.schedule_set(policy_id=promised.id, refresh_every_days=None, actor=ANN)
    assert proposal.statement["keys"] == 2
    assert decide_waiting_call(True, "operator:ben").state == "taken"


def test_new_promise_changes_the_facts_of_a_pending_decision(plan, promised, settings, new_operator):
    settings.VERTEX_TWO_PERSON = True
    for name in ("ann", "ben"):
        new_operator(name, "approver")
    KeyShare.objects.filter(id=KeyShare.objects.first().id).update(policy=promised)
    plan.keys.filter(index=4).update(policy=None)
    schedules.schedule_set(policy_id=promised.id, refresh_every_days=None, actor=ANN)
    plan.keys.filter(index=4).update(policy=promised)
    with pytest.raises(FactsChanged):
        decide_waiting_call(True, "operator:ben")


def test_promise_ends_with_the_move(plan, promised):
    assert is_used(promised)
    Plan.objects.update(ended_at=plan.created_at)
    assert not is_used(promised)
    editing.policy_delete(policy_id=promised.id, actor=ANN)
    assert not Policy.objects.filter(name="last").exists()


def test_policy_stays_promised_to_a_key_whose_party_is_used_up(plan):
    plan.keys.filter(share=None).update(policy=None)
    assert promised_keys(policy := Policy.objects.get()) == 0
    KeyShare.objects.filter(id=plan.keys.get(index=0).share_id).update(state="discarded")
    assert promised_keys(policy) == 1


def test_no_key_is_made_if_an_older_process_loosened_the_policy_before_the_first(scene, admin):
    plan = scene.waiting("move", "joining", passed_on=JUDGING)
    admin.call(f"POST /decisions/{scene.decision(plan).id}/approve", {})
    Policy.objects.get().rules.clear()
    assert [key.stage for key in scene.step(plan).keys] == ["left_out"]
    assert not KeyShare.objects.exists()


def test_key_is_left_out_if_an_older_process_deleted_its_policy(scene, plan, promised):
    promised.delete()
    assert list(reach_the_last_key(scene, plan).left_out) == [4]
    assert not KeyShare.objects.filter(policy=None).exists()
