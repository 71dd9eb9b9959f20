"""Tests that a key's schedule of refreshes outlasts a change of its quorum."""

import pytest

from keys.models import KeyShare, Policy
from keys.policies.content import schedule_of
from keys.policies.received_rules import received_rules_attach
from peers.plans.access import Grant
from peers.plans.decisions import terms_set
from peers.plans.grants import access_of
from tests.peers.plans.callers import approved, complete, granting
from tests.peers.plans.scene import JUDGING

pytestmark = pytest.mark.check

MONTHLY = {"refresh_every_days": 30}
UNATTENDED = MONTHLY | {"confirms_refresh": True}
# The statements of b, c and the leaver d, and the joiner's schedule. None stands for no statement.
JOINED = {
    "only the leaver has a schedule": ([(None, True), (None, True), (30, True)], UNATTENDED),
    "one holder asks its operators": ([(30, True), (90, False), (None, True)], MONTHLY),
    "one holder states nothing": ([(30, True), None, (30, True)], MONTHLY),
    "no holder has a schedule": ([(None, True)] * 3, {}),
}


def joining(scene, stated):
    for name, each in zip("bcd", stated, strict=True):
        scene.others[name].states = each and (lambda _, x=each: Grant(refresh_days=x[0], confirms_refresh=x[1]))
    return scene.waiting("move", "joining", passed_on=JUDGING)


@pytest.mark.parametrize(("stated", "schedule"), JOINED.values(), ids=JOINED)
def test_joiner_gets_the_schedule_that_its_operators_have_read(scene, stated, schedule):
    plan = joining(scene, stated)
    shown = scene.approve(plan).statement["terms"].get("schedules")
    assert shown == ([{"keys": 1, "confirms_refresh": False} | schedule] if schedule else None)
    assert schedule_of(KeyShare.objects.get().policy) == schedule


@pytest.mark.parametrize(("take_rules", "schedule"), [(True, MONTHLY), (False, {})])
def test_chosen_policy_gets_no_grant_from_peers(scene, take_rules, schedule):
    plan, own = joining(scene, [(30, True)] * 3), Policy.objects.create(name="own")
    terms_set(subject=str(plan.id), actor="admin", policy_id=own.id, take_rules=take_rules)
    scene.approve(plan)
    assert schedule_of(KeyShare.objects.get().policy) == schedule


def test_vertex_that_stays_states_its_schedule_and_keeps_it_in_a_copied_policy(scene):
    policy = granting("b", "c", **UNATTENDED)
    scene.key(policy=policy)
    state = scene.state(plan := approved(scene, policy))
    assert access_of(state, state.keys[0]).schedule([state.own]) == (30, True)
    copy = complete(plan).policy
    assert (copy != policy, schedule_of(copy)) == (True, UNATTENDED)


def test_one_operator_cannot_end_a_schedule_by_attaching_received_rules(scene):
    share = scene.key(policy=granting(**MONTHLY), received_policies=JUDGING).share
    assert schedule_of(received_rules_attach(key_id=share.id, actor="admin")) == MONTHLY
