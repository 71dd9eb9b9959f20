"""Tests of the notes above a decision: a refused answer, the end of a request, and what a change loses."""

from collections.abc import Callable
from datetime import timedelta
from typing import Any

import pytest
from django.test import Client
from django.urls import reverse
from django.utils import timezone

from audit.models import Decision, Deletion
from console.pages.decisions import decision_url
from console.pages.plans import progress_url
from keys.models import Policy
from keys.policies.builtin import KINDS
from peers.letters.plan_kinds import End
from peers.models import Plan
from reshare.models import MovedKey
from tests.audit.console import PASSWORD
from tests.console import cases
from tests.console.at_a import confirm, decision_page, filled, operator
from tests.console.pages import buttons, visible
from tests.peers.plans.scene import JUDGING, Scene, scene

pytestmark = pytest.mark.long

__all__ = ["operator", "scene"]
OVER, OLD_SHARES, LEFT_OUT = "Nothing is left to decide", "vertex's old shares are then erased", "is left out of"


def test_outcome_of_an_answer_stands_above_the_page(operator: Client, scene: Scene) -> None:
    plan = scene.waiting("move", "joining", passed_on=JUDGING)
    answer = filled(operator.get(decision_page(plan))) | {"decision": "confirm", "reason": "ok", "password": PASSWORD}
    for lacking, cause in (("reason", "Enter a reason."), ("password", "Enter your password.")):
        above, _, page = visible(operator.post(decision_page(plan), answer | {lacking: ""}), "body").partition(" asks ")
        assert f"Nothing was decided. {cause}" in above
        assert "Your reason (required)" in page
    assert "reshare is approved" in confirm(operator, plan).partition(" asked ")[0]
    later = visible(operator.get(decision_page(plan)))
    assert f"{OVER}: this vertex has approved it." in later.partition("Facts")[0]
    assert OLD_SHARES not in later


def ended_by_b(code: str) -> Callable[[Scene, Plan], object]:
    return lambda scene, plan: scene.deliver("b", End(plan.id, 0, scene.cause("b", code)))


ENDS: dict[str, tuple[Any, Any, Callable[[Scene, Plan], object], str]] = {
    "cancelled": ("move", "joining", ended_by_b("cancelled"), "it was cancelled at b"),
    "rejected elsewhere": ("key", "joining", ended_by_b("rejected"), "the operators of b rejected"),
    "went on": ("move", "leaving", ended_by_b("went_on"), "b has gone on without this vertex"),
    "expired": (
        "move",
        "initiator",
        lambda scene, plan: Plan.objects.filter(id=plan.id).update(deadline=timezone.now() - timedelta(days=1)),
        "the request did not finish in time",
    ),
}


def test_ended_request_shows_its_last_decision_and_the_reason(operator: Client, scene: Scene) -> None:
    for name, (kind, role, end, reason) in ENDS.items():
        plan = scene.waiting(kind, role)
        stored = reverse("admin:audit_decision_change", args=[scene.decision(plan).pk])
        end(scene, plan)
        scene.step(plan)
        for answer in map(operator.get, (decision_page(plan), stored)):
            top, _, rest = visible(answer).partition("Facts")
            assert f"{OVER}: {reason}" in top, name
            assert (" asked to " in top, "Needed to sign" in top + rest, OLD_SHARES in top) == (True, True, False), name
            assert f'href="{progress_url(plan)}">See its progress' in answer.content.decode()
            assert ("Nobody has decided" in rest, buttons(answer)) == (True, set())


def test_replaced_decision_links_to_the_open_one(operator: Client, scene: Scene) -> None:
    plan = scene.waiting("move", "joining")
    first = scene.decision(plan)
    operator.post(f"{decision_page(plan)}?terms", {"callers": "b", "callers_sign_anything": "on"})
    html = operator.get(reverse("admin:audit_decision_change", args=[first.pk])).content.decode()
    assert (f'href="{decision_page(plan)}">' in html, OVER in html, OLD_SHARES in html) == (True, False, False)


def test_move_with_rooms_names_old_shares_only_where_there_are_some(operator: Client) -> None:
    cases.learn_peers()
    url = decision_url("move", cases.move([cases.new_key()]).subject)
    assert OLD_SHARES in visible(operator.get(url))
    MovedKey.objects.update(facts=MovedKey.objects.get().facts | {"gid": ""})
    text = visible(operator.get(url))
    assert (OLD_SHARES in text, "check its fingerprint" in text) == (False, True)


def test_deletion_of_a_refresh_is_named_and_announced(operator: Client) -> None:
    waits = "1 old share is waiting"
    assert waits not in visible(operator.get("/console/audit/decision/"))
    deletion = cases.ready_deletion(cases.reshare(cases.new_key(), "abg"))
    assert waits in visible(operator.get("/console/audit/decision/"))
    page = f"/console/audit/deletion/{deletion.pk}/change/"
    assert visible(operator.get(page), "h1").startswith("This is a refresh")
    Deletion.objects.update(state="aborted", aborted_at=timezone.now())
    assert "This is a refresh, so no vertex leaves or joins. The old share" in visible(operator.get(page), "h1")
    assert waits not in visible(operator.get("/console/audit/decision/"))


LOST = [
    "The rule “Old rule” is removed. This no longer applies: Each key may send at most 0.66 ETH a day",
    "New permission: exports may bypass",
    "New permission: old shares",
    "b can no longer ask",
    "d will be able to",
]


@pytest.mark.parametrize("holder", ["key", "user"])
def test_change_of_policy_warns_of_what_is_lost(operator: Client, scene: Scene, holder: str) -> None:
    old, same = cases.policy("Old"), cases.policy("Same")
    new = cases.policy("New", kind="ethereum", parameters=KINDS["ethereum"].validated({"chain_ids": [1]}))
    Policy.objects.update(callers=["b", "c"])
    Policy.objects.filter(id=new.id).update(callers=["c", "d"], allows=["export"], confirms_deletion=True)
    plan = scene.waiting("move", "staying", policy=old)
    key = MovedKey.objects.get().share
    assert key is not None
    key.user.default_policy = old
    key.user.save()
    subject = key.pk if holder == "key" else key.user_id
    expected = [each for each in LOST if holder == "key" or "old shares" not in each]

    def pages(policy: Policy) -> list[str]:
        Decision.objects.filter(subject=str(subject)).delete()
        cases.asked(f"policy_of_{holder}", subject, policy_id=str(policy.id))
        attach = operator.get(reverse(f"admin:keys_policy_of_{holder}", args=[subject]), {"policy": str(policy.pk)})
        decision = operator.get(decision_url(f"policy_of_{holder}", str(subject)))
        return [
            visible(attach).partition(" Now ")[0],
            visible(decision).partition("What changes")[0],
        ]

    for top in pages(new):
        assert [each for each in LOST if each in top] == expected
        assert (LEFT_OUT in top, "Only Ethereum" in top) == (True, False)
    scene.reject(plan)
    for top in pages(same):
        assert not any(each in top for each in (" is removed.", "New permission", " ask for", LEFT_OUT))
