"""Tests of the decisions with terms that were open, with their first answer, during an upgrade."""

import pytest

from audit import services as audit
from audit.models import Decision
from console.summaries.plans import new_key_summary, planned_move_summary
from console.toolkit.wording.summaries import Case
from keys import users
from keys.models import ApiUser, KeyShare
from peers.models import Peer, Plan
from peers.plans.decisions import terms_set
from tests.peers.plans.callers import granting
from tests.peers.plans.scene import JUDGING

pytestmark = pytest.mark.long

# The default terms as 0.2.0 has shown them.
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


def owner_with_api_key():
    users.user_create(name="b", owner=None, actor="admin")


@pytest.fixture
def stored(scene, settings, new_operator):
    """A function that returns a plan and its decision as 0.2.0 has stored them, after olga's answer."""

    def store(kind, chosen=None, **shown):
        for name in ("olga", "paul"):
            new_operator(name, "approver")
        plan = scene.waiting(kind, "joining", passed_on=JUDGING)
        terms_set(subject=str(plan.id), actor="admin", **chosen or {})
        settings.VERTEX_TWO_PERSON = True
        decision = scene.approve(plan, "operator:olga")
        Plan.objects.update(callers={})
        if kind == "key":  # a move's forecast is among its stored facts
            del decision.statement["plan"]["outlook"]
        decision.statement["terms"] = SHOWN | {"default_policy": decision.statement["terms"]["default_policy"]} | shown
        decision.statement_hash = audit.statement_hash(decision.statement)
        decision.save()
        return plan, decision

    return store


# The kind, what happens before the request, the chosen terms, and the differences from `SHOWN`.
KEPT = {
    "default callers of a move": ("move", None, {}, {}),
    "chosen caller": ("move", None, {"callers": ["c"]}, {"callers": ["c"]}),
    "no callers": ("key", None, {"callers": []}, {"callers": []}),
    "waiver": ("move", None, {"callers_sign_anything": True}, {"callers_sign_anything": True}),
    "owner of a new key has an API key": ("key", owner_with_api_key, {}, {}),
    "owner of a moved key has an API key": ("move", owner_with_api_key, {}, {}),
    "capitals first": (
        "key",
        lambda: Peer.objects.filter(name="e").update(name="E"),
        {"callers": ["b", "E"]},
        {"callers": ["E", "b"]},
    ),
    "asked again by 0.3.0": ("move", None, {}, {"callers": ["b"], "new_callers": ["a", "b"]}),
}


@pytest.mark.parametrize("case", KEPT)
def test_second_answer_decides_with_the_terms_that_the_first_operator_saw(scene, stored, case):
    kind, before, chosen, shown = KEPT[case]
    if before:
        before()
    plan, old = stored(kind, chosen, **shown)
    scene.step(plan)
    taken = scene.approve(plan, "operator:paul")
    assert (taken.id, taken.state, taken.proposed_by) == (old.id, "taken", "operator:olga")
    assert sorted(KeyShare.objects.get(planned__plan=plan).policy.callers) == (SHOWN | shown)["callers"]


@pytest.mark.parametrize("change", ["API key", "other owner", "owner's policy"])
def test_changed_facts_need_both_answers_again_and_keep_the_callers(scene, stored, change):
    plan, old = stored("move")
    if change == "API key":
        owner_with_api_key()
    elif change == "other owner":
        terms_set(subject=str(plan.id), actor="operator:paul", user_id=scene.user.id)
    else:
        ApiUser.objects.create(name="b", default_policy=granting("b"))
    scene.step(plan)
    new = scene.approve(plan, "operator:paul")
    assert (Decision.objects.get(id=old.id).state, new.state) == ("void", "proposed")
    assert new.statement["terms"]["callers"] == ["b", "c"]
    assert scene.approve(plan, "operator:olga").state == "taken"


def test_first_answer_covers_no_caller_that_it_did_not_list(scene, stored):
    ApiUser.objects.create(name="b", default_policy=granting("c", callers_sign_anything=True))
    plan, _ = stored("move", callers=["b"])
    scene.step(plan)
    assert (scene.decision(plan).proposed_by, scene.decision(plan).statement["terms"]["callers"]) == (None, ["b", "c"])


@pytest.mark.parametrize(("kind", "summary"), [("key", new_key_summary), ("move", planned_move_summary)])
def test_second_operator_learns_of_api_keys_that_the_statement_lacks(stored, kind, summary):
    owner_with_api_key()
    _, old = stored(kind)
    [advice] = summary(Case(old.kind, old.subject, old.statement, loaded={"content": None, "paused": False})).advice
    assert "has API keys" in advice.text
