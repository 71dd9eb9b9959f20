"""Tests of standing approvals: what they cover, and what ends them."""

from collections.abc import Callable
from datetime import timedelta
from typing import Any
from uuid import uuid4

import pytest
from django.utils import timezone
from msgspec.structs import replace

from audit.models import Decision
from keys.models import ApiUser, KeyShare, Policy
from peers.models import Peer, Plan, StandingApproval
from peers.plans.content import KeyInPlan
from peers.plans.decisions import terms_set
from peers.services.accepting import peer_accept
from peers.services.removing import peer_remove
from tests.api import Api, error_of
from tests.peers.made import new_keys
from tests.peers.plans.others import Other
from tests.peers.plans.scene import JUDGING, Scene

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("standing")]


def grant(scene: Scene, plan: Plan, keys_a_day: int) -> None:
    terms_set(subject=str(plan.id), actor="admin", keys_a_day=keys_a_day, user_id=scene.user.id)
    scene.approve(plan)


@pytest.fixture
def standing(scene: Scene) -> StandingApproval:
    """The approval of two keys a day, 2 of a, b and c, that b asks for. One of them is made."""
    grant(scene, scene.waiting("key", "joining", passed_on=JUDGING), 2)
    return StandingApproval.objects.get()


def is_covered(scene: Scene, new: str = "abc", by: str = "b", **changes: Any) -> bool:
    plan = scene.asked(replace(scene.content("key", "", new, by=by), **changes))
    assert Decision.objects.filter(subject=str(plan.id)).exists() == (plan.approved_at is None)
    return plan.approved_at is not None


def test_only_the_same_peer_scheme_parties_and_threshold_are_covered(scene: Scene) -> None:
    covered = {
        "other initiator": is_covered(scene, by="c"),
        "other scheme": is_covered(scene, keys=[KeyInPlan("bip340")]),
        "other threshold": is_covered(scene, new_threshold=3),
        "other party": is_covered(scene, "abd"),
        "further party": is_covered(scene, "abcd"),
        "fewer parties": is_covered(scene, "ab"),
        "move to the same quorum": scene.waiting("move", "joining").move.state == "approved",
        "the same": is_covered(scene),
    }
    assert [case for case in covered if covered[case]] == ["the same"]


def test_covered_key_gets_the_approved_terms_whatever_is_passed_on(scene: Scene, standing: StandingApproval) -> None:
    scene.waiting("key", "joining", passed_on=[])
    assert standing.policy is not None
    assert [(share.user, share.policy) for share in KeyShare.objects.all()] == [(scene.user, standing.policy)] * 2


def test_key_over_the_limit_waits_for_operators_or_for_the_next_day(scene: Scene, admin: Api) -> None:
    assert is_covered(scene)
    waiting = scene.waiting("key", "joining")
    [line] = admin.call("GET /standing-approvals").json()["results"]
    assert (line["peer"], line["parties"], line["keys_today"], line["in_force"]) == ("b", ["a", "b", "c"], 2, True)
    assert scene.step(waiting).plan.approved_at is None
    Plan.objects.exclude(approved_at=None).update(approved_at=timezone.now() - timedelta(hours=25))
    assert scene.step(waiting).plan.approved_at is not None
    assert Decision.objects.get(subject=str(waiting.id)).state == "void"


def test_rejected_key_is_not_approved_later(scene: Scene) -> None:
    StandingApproval.objects.update(keys_a_day=1)
    plan = scene.waiting("key", "joining")
    StandingApproval.objects.update(keys_a_day=9)
    scene.reject(plan)
    assert (plan.approved_at, KeyShare.objects.count()) == (None, 1)


def new_card(scene: Scene, name: str) -> None:
    keys = new_keys()
    peer_accept(name=name, card=keys.card(name), replace=True, actor="admin")
    scene.others[name] = Other(Peer.objects.get(name=name), keys)
    scene.ids[name] = scene.others[name].id


def accepted_again(scene: Scene) -> None:
    peer_remove(name="b", actor="admin")
    scene.others["b"].peer = Other.accepted("b", scene.others["b"].keys).peer


ENDS: dict[str, Callable[[Scene], object]] = {
    "rule removed": lambda scene: Policy.objects.get().rules.clear(),
    "caller added": lambda scene: Policy.objects.update(callers=["b", "c", "d"]),
    "policy deleted": lambda scene: (KeyShare.objects.update(policy=None), Policy.objects.get().delete()),
    "owner deleted": lambda scene: (KeyShare.objects.all().delete(), ApiUser.objects.get().delete()),
    "initiator's card replaced": lambda scene: new_card(scene, "b"),
    "other party's card replaced": lambda scene: new_card(scene, "c"),
    "initiator removed and accepted again": accepted_again,
}


@pytest.mark.parametrize("change", ENDS)
def test_change_of_what_operators_have_read_ends_the_cover(scene: Scene, admin: Api, change: str) -> None:
    ENDS[change](scene)
    assert not is_covered(scene)
    assert not any(line["in_force"] for line in admin.call("GET /standing-approvals").json()["results"])


def test_later_standing_approval_replaces_the_earlier_one(scene: Scene) -> None:
    assert is_covered(scene)
    grant(scene, scene.waiting("key", "joining"), 7)
    assert StandingApproval.objects.get().keys_a_day == 7


def test_one_operator_ends_it(
    scene: Scene, standing: StandingApproval, alice: Api, new_operator: Any, settings: Any
) -> None:
    settings.VERTEX_TWO_PERSON = True
    route, viewer, operator = (
        "DELETE /standing-approvals/",
        new_operator("vi", "viewer"),
        new_operator("op", "operator"),
    )
    assert {error_of(api.call(f"{route}{standing.id}"))[1] for api in (alice, viewer[1])} == {"you_have_to_be_admin"}
    assert {error_of(operator[1].call(f"{route}{other}"))[1] for other in (uuid4(), "x")} == {"not_found"}
    assert operator[1].call(f"{route}{standing.id}").json() == {}
    assert not is_covered(scene)
