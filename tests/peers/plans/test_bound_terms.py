"""Tests that what operators read about a plan's terms is what happens."""

import pytest
from coincurve import PrivateKey
from msgspec.structs import replace

from keys import users
from keys.models import ApiKey, ApiUser, KeyShare, Rule
from peers.plans import requests
from peers.plans.content import KeyInPlan
from peers.plans.decisions import NewKey, terms_set
from peers.plans.terms import Terms
from tests.keys.policed import passes, policy_of, rule
from tests.keys.policies.daily_limits import LIMITED, coins
from tests.keys.policies.messages import CHAIN_CODE
from tests.peers.plans.callers import granting
from tests.peers.plans.scene import JUDGING
from vertex.errors import ApiError

pytestmark = pytest.mark.long


@pytest.mark.parametrize("kind", ["key", "move"])
@pytest.mark.parametrize("owner_exists", [False, True])
def test_api_key_for_the_owner_voids_the_first_answer(scene, kind, owner_exists):
    owner = ApiUser.objects.create(name="b") if owner_exists else None
    plan = scene.waiting(kind, "joining", passed_on=JUDGING)
    if owner:
        users.api_key_create(user_id=owner.id, actor="admin")
    else:
        users.user_create(name="b", owner=None, actor="admin")
    with pytest.raises(ApiError, match="changed since you"):
        scene.approve(plan)
    scene.step(plan)
    assert list(scene.decision(plan).statement["terms"]["api_keys_of_owner"].values()) == ["admin"]


def test_owner_that_another_plan_has_created_voids_no_answer(scene):
    first, second = (scene.waiting("key", "joining") for _ in range(2))
    scene.approve(first)
    assert scene.approve(second).state == "taken"


@pytest.mark.parametrize("kind", ["key", "move"])
def test_user_with_an_api_key_becomes_the_owner_only_if_operators_choose_it(scene, kind):
    planted, _ = users.user_create(name="b", owner=None, actor="admin")
    plan = scene.waiting(kind, "joining", passed_on=JUDGING)
    with pytest.raises(ApiError, match="b has API keys"):
        scene.approve(plan)
    assert not KeyShare.objects.exists()
    terms_set(subject=str(plan.id), actor="admin", user_id=planted.id)
    scene.approve(plan)
    assert KeyShare.objects.get().user == planted


def test_callers_and_waiver_of_the_owners_policy_are_shown_and_cannot_be_denied(scene):
    ApiUser.objects.create(name="b", default_policy=granting("b", callers_sign_anything=True))
    plan = scene.waiting("key", "joining")
    question = NewKey().question(str(plan.id), {})
    shown = [question.statement["terms"][name] for name in ("callers", "callers_sign_anything", "keys_without_callers")]
    assert shown == [["b"], True, 0]
    assert question.condition.startswith("confirm that b can have anything signed")
    with pytest.raises(ApiError, match="default policy lets b ask anyway"):
        terms_set(subject=str(plan.id), actor="admin", callers=[])


@pytest.mark.parametrize("change", ["policy", "owner", "rule"])
def test_initiator_cannot_approve_other_rules_than_its_peers_were_offered(scene, change):
    lax, strict = (policy_of(rule("message_prefix", each, prefixes=[each]), name=each) for each in ("00", "0000"))
    asked = {"scheme": "ecdsa", "parties": "abc", "threshold": 2, "terms": Terms(policy_id=lax.id)}
    plan = scene.checked(requests.key_request(requests.Requester("admin"), **asked))
    terms_set(subject=str(plan.id), actor="admin", user_id=scene.user.id)  # this owner brings no rules
    owner = ApiUser.objects.create(name="strict", default_policy=strict)
    if change == "rule":
        lax.rules.add(strict.rules.get())
    changes = {"policy": {"policy_id": strict.id}, "owner": {"user_id": owner.id}, "rule": {}}
    with pytest.raises(ApiError, match="other rules"):
        terms_set(subject=str(plan.id), actor="admin", **changes[change])


def joined(scene, name="payroll", by="b"):
    plan = scene.asked(replace(scene.content("key", "", "abc", by=by), keys=[KeyInPlan("ecdsa", name)]))
    scene.approve(plan)
    return KeyShare.objects.get(planned__plan=plan)


def test_name_from_a_peer_hides_no_other_key_of_the_owner(scene):
    first, second, of_another_owner = joined(scene), joined(scene, "Payroll"), joined(scene, by="c")
    assert [first.name, second.name, of_another_owner.name] == ["payroll", f"Payroll ({second.id.hex[:8]})", "payroll"]
    first, second = joined(scene, "Lo\u0308hne"), joined(scene, "L\u00d6HNE")
    assert [first.name, second.name] == ["Lo\u0308hne", f"L\u00d6HNE ({second.id.hex[:8]})"]


def test_name_from_a_peer_hides_no_other_key_by_a_joiner(scene):
    first, second = joined(scene, "\u0639\u0644\u06cc"), joined(scene, "\u0639\u0644\u06cc\u200c")
    assert second.name == f"{first.name}\u200c ({second.id.hex[:8]})"


def test_name_that_is_cut_inside_an_emoji_stays_valid_for_the_next_plan(scene):
    _, second = (joined(scene, "x" * 187 + "\U0001f469\u200d\U0001f4bb") for _ in range(2))
    assert second.name == f"{'x' * 187}\U0001f469 ({second.id.hex[:8]})"


def test_name_that_grows_when_composed_fits_into_the_name_of_its_policy(scene):
    passed_on = {"name": "r", "kind": "message_prefix", "parameters": {"prefixes": ["00"]}}
    scene.others["b"].policies = [{"name": "p", "rules": [passed_on]}]
    assert joined(scene, "\u0958" * 100).policy.name.startswith("\u0915\u093c" * 50 + " from b")


def test_limit_for_all_keys_stays_one_across_plans_but_not_across_companies(scene):
    common = rule("transfers", assets=LIMITED, daily_limit_of="policy")
    for other in scene.others.values():
        other.policies = [{"name": "p", "rules": [{"name": "r", "kind": common.kind, "parameters": common.parameters}]}]
    keys = [joined(scene, by=by) for by in "bbc"]
    for key in keys:
        key.public_key, key.chain_code = PrivateKey().public_key.format(), CHAIN_CODE
    assert [passes(key, **coins(60)) for key in keys] == [True, False, True]
    rules = Rule.objects.count()
    scene.approve(scene.asked(scene.content("move", "bde", "abd", by="d")))
    assert Rule.objects.count() == rules, "b passes the same rule on"
    scene.approve(scene.asked(scene.content("key", "", "ae", by="e")))
    assert Rule.objects.count() == rules + 1, "a former co-signer must not reach b's count"


def test_owner_that_appears_while_the_approval_is_recorded_gets_no_key(scene, monkeypatch):
    plan, carry_out = scene.waiting("key", "joining"), NewKey.carry_out

    def with_new_user(kind, decision):
        ApiKey.objects.create(user=ApiUser.objects.create(name="b"), public_id="0" * 16, issued_to="admin")
        carry_out(kind, decision)

    monkeypatch.setattr(NewKey, "carry_out", with_new_user)
    with pytest.raises(ApiError, match="changed since you"):
        scene.approve(plan)


def test_keys_of_one_move_get_different_names_and_a_returning_key_keeps_its_own(scene):
    keys = [scene.key("bcd", name="payroll") for _ in range(2)]
    owner, public_key = ApiUser.objects.create(name="b"), bytes.fromhex(keys[0].stated.public_key)
    scene.key(user=owner, name="payroll", public_key=public_key, state="superseded")
    scene.approve(scene.asked(scene.content("move", "bcd", "abc", keys)))
    first, second = KeyShare.objects.filter(state="created").order_by("planned__index")
    assert (first.name, second.name) == ("payroll", f"payroll ({second.id.hex[:8]})")
