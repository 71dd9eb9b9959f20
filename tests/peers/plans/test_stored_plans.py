"""Tests of stored plans that have no statements about callers, and whose open decision has fewer facts."""

import pytest

from audit import services as audit
from audit.models import Decision
from keys.models import ApiUser, KeyShare
from peers.models import Plan
from tests.peers.plans.scene import JUDGING

pytestmark = pytest.mark.check

# The default terms as such a decision shows them.
SHOWN = {
    "owner": "b",
    "policy": None,
    "default_policy": None,
    "take_rules": True,
    "callers": ["b", "c"],
    "keys_without_callers": 0,
    "callers_sign_anything": False,
    "keys_a_day": 0,
    "problems": [],
}


@pytest.mark.parametrize(("kind", "callers"), [("key", ["b", "c"]), ("move", ["b"])])
def test_both_operators_must_approve_the_present_facts(scene, settings, new_operator, kind, callers):
    for name in ("olga", "paul"):
        new_operator(name, "approver")
    ApiUser.objects.create(name="b", owner=new_operator("pia", "operator")[0])  # the stored decision doesn't show pia
    plan = scene.waiting(kind, "joining", passed_on=JUDGING)
    settings.VERTEX_TWO_PERSON = True
    stored = scene.approve(plan, "operator:olga")
    Plan.objects.update(callers={}, positions={scene.ids["b"]: {"stage": "approval", "equal_deadlines": True}})
    if kind == "key":  # a move's forecast is among its stored facts
        del stored.statement["plan"]["outlook"]
    stored.statement["terms"] = SHOWN
    stored.statement_hash = audit.statement_hash(stored.statement)
    stored.save()

    scene.step(plan)
    new = scene.approve(plan, "operator:paul")
    assert (Decision.objects.get(id=stored.id).state, new.state) == ("void", "proposed")
    assert (new.statement["terms"]["callers"], "operator_of_owner" in new.statement["terms"]) == (callers, True)
    assert scene.approve(plan, "operator:olga").state == "taken"
    assert sorted(KeyShare.objects.get(planned__plan=plan).policy.callers) == callers
