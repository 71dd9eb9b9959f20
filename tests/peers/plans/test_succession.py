"""Tests that a joining peer takes a leaving one's place among the callers of the moved keys, and of no others."""

from typing import Any

import pytest

from keys.models import ApiUser, Policy
from peers.models import Peer
from peers.plans.decisions import PlannedMove
from tests.peers.plans.callers import approved, callers, complete, granting
from tests.peers.plans.scene import Role, Scene

pytestmark = pytest.mark.long


@pytest.mark.parametrize(
    ("role", "before", "leaving", "joining"),
    [
        ("staying", "bc", ["c"], ["d"]),
        ("staying", "b", [], []),
        ("staying", "cd", ["c"], []),
        ("leaving", "bc", [], []),
    ],
)
def test_decision_states_the_change_of_callers(
    scene: Scene, role: Role, before: str, leaving: list[str], joining: list[str]
) -> None:
    plan = scene.waiting("move", role, policy=granting(*before))
    shown = scene.decision(plan).statement["plan"]["callers"]
    assert shown == {"leaving": leaving, "joining": joining, "sign_anything": False}


def test_two_operators_confirm_the_waiver_that_the_joiner_gets(scene: Scene, settings: Any) -> None:
    plan = scene.waiting("move", "staying", policy=granting("c", callers_sign_anything=True))
    settings.VERTEX_TWO_PERSON = True
    question = PlannedMove().question(str(plan.id), {})
    assert question.statement["plan"]["callers"]["sign_anything"]
    assert question.condition.startswith("confirm that d can have anything signed")


def test_waiver_that_came_after_the_approval_is_not_handed_over(scene: Scene) -> None:
    plan = approved(scene, granting("b", "c"))
    Policy.objects.update(callers_sign_anything=True)
    assert callers(complete(plan)) == "b"


def test_policy_of_only_these_keys_is_changed_and_keeps_the_leaver_until_the_last_has_moved(scene: Scene) -> None:
    policy = granting("b", "c")
    plan = approved(scene, policy, keys=2)
    assert Policy.objects.get().callers == ["b", "c"]
    assert callers(complete(plan, 0)) == "bcd"
    assert (callers(complete(plan, 1)), Policy.objects.get()) == ("bd", policy)


def test_policy_of_further_keys_is_copied_once(scene: Scene) -> None:
    policy = granting("b", "c", allows=["export"])
    other, plan = scene.key("acd", policy=policy), approved(scene, policy, keys=2)
    first, second = complete(plan, 0), complete(plan, 1)
    assert (callers(first), callers(other.share), second.policy) == ("bd", "bc", first.policy)
    assert first.policy is not None
    assert (list(first.policy.rules.all()), first.policy.allows) == (list(policy.rules.all()), ["export"])


def test_default_policy_stays_and_the_key_gets_its_rules_and_its_waiver(scene: Scene) -> None:
    ApiUser.objects.filter(id=scene.user.id).update(default_policy=granting("c", callers_sign_anything=True))
    other, share = scene.key("acd"), complete(approved(scene, None))
    assert share.policy is not None
    assert (share.policy.callers, share.policy.callers_sign_anything, callers(other.share)) == (["d"], True, "c")


def test_grant_that_did_not_count_gives_the_joiner_nothing(scene: Scene) -> None:
    share = complete(approved(scene, Policy.objects.create(name="no rule", callers=["c"])))
    assert (callers(share), Policy.objects.get().callers) == ("", ["c"])


def test_grant_that_was_removed_after_the_approval_is_not_handed_over(scene: Scene) -> None:
    plan = approved(scene, granting("b", "c"))
    Policy.objects.update(callers=["b"])
    assert callers(complete(plan)) == "b"


def test_grant_that_operators_have_not_read_is_not_handed_over(scene: Scene) -> None:
    plan = approved(scene, granting("b"))
    Policy.objects.update(callers=["b", "c"])
    assert callers(complete(plan)) == "bc"


def test_other_vertex_under_the_joiners_name_gets_nothing(scene: Scene) -> None:
    plan = approved(scene, granting("b", "c"))
    Peer.objects.filter(name="d").delete()
    Peer.objects.filter(name="e").update(name="d")
    assert callers(complete(plan)) == "b"
