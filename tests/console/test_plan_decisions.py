"""Tests of the decisions about requests through one vertex: their sentences, their terms, and standing approvals."""

from typing import Any
from unittest.mock import ANY

import pytest
from django.test import Client
from pytest_django import Settings

from audit.models import Decision
from keys.models import ApiUser, KeyShare, Policy
from peers.models import Peer, Plan, StandingApproval
from peers.plans import facts, offer
from peers.plans.content import parse
from tests.audit.console import client_of
from tests.console.at_a import confirm, decision_page, error_at, filled, operator, progress_text
from tests.console.cases import policy
from tests.console.pages import buttons, visible
from tests.keys.callers import TWO_OF_THREE
from tests.peers.plans.scene import JUDGING, UNUSABLE, Scene, scene

pytestmark = pytest.mark.long

__all__ = ["operator", "scene"]
RULE, NO_RULES = "Rule ask", "No rule limits what is signed"
CLOSED, UNLIMITED = "won't accept signing requests from any peer", "limits what your API user can"
QUORUM = "with the quorum 2 of a (this vertex), b, c"


def unfolded(client: Client, plan: Plan) -> str:
    return visible(client.get(decision_page(plan))).partition("Ids and hashes")[0]


def set_terms(client: Client, plan: Plan, **changes: Any) -> Any:
    url = f"{decision_page(plan)}?terms"
    return client.post(url, filled(client.get(url)) | changes, follow=True)


SENTENCES = {
    ("key", "joining"): (f"The peer b asks to make the ECDSA key “new wallet” {QUORUM}.", "can't be taken back."),
    ("key", "initiator"): (f"The admin token asks to make the ECDSA key “new wallet” {QUORUM}.", "gets a share"),
    ("move", "initiator"): (
        "The API user treasury asks to change the quorum of 2 keys: c leaves and d joins.",
        "You stay, and get a new share of these keys. The old shares are erased",
    ),
    ("move", "leaving"): (
        "The peer b asks to change the quorum of 2 keys: a (this vertex) leaves and d joins.",
        "You will no longer sign with these keys, or have a say in payments. Your shares are erased, which can't be "
        "undone.",
    ),
    ("move", "joining"): (
        "The peer b asks to change the quorum of 2 keys: d leaves and a (this vertex) joins.",
        "You get a share of these keys, and others will rely on you to sign. The old shares are erased, which can't "
        "be undone.",
    ),
}


@pytest.mark.parametrize(("kind", "role"), SENTENCES)
def test_decision_begins_with_what_it_means_here(operator: Client, scene: Scene, kind: Any, role: Any) -> None:
    plan = scene.waiting(kind, role, keys=2, passed_on=JUDGING)
    (heading, final), text = SENTENCES[kind, role], unfolded(operator, plan)
    assert text.startswith(f"Decision {heading}")
    assert final in text.partition(f"Deadline: {plan.deadline.day} {plan.deadline:%b %Y}")[0]
    assert all(f"{key.name} {key.public_key}" in text for key in parse(plan.text).keys if key.public_key)
    assert not any(each in text for each in (str(plan.id), scene.decision(plan).statement["plan"]["digest"]))
    assert ("Change the settings" in text) == (kind == "key" or role == "joining")
    assert heading in visible(operator.get("/console/"))
    confirm(operator, plan, may_ask="nobody")
    assert unfolded(operator, plan).startswith(f"Decision {heading.replace(' asks ', ' asked ')}")


def test_open_move_warns_of_a_key_whose_policy_was_replaced(operator, scene):
    plan = scene.waiting("move", "leaving", keys=2, passed_on=JUDGING)
    assert "will be left out" not in unfolded(operator, plan)
    KeyShare.objects.filter(id=plan.move.keys.first().share_id).update(policy=policy("another"))
    assert "1 key will be left out" in unfolded(operator, plan)
    assert not plan.move.keys.exclude(refused="").exists()


WARNINGS = {
    "lower threshold": (("abc", "abd", 3, 2, ""), "Fewer must agree: 2 holders will be able to sign, instead of 3"),
    "no spare share": (("abc", "abd", 2, 3, ""), "All 3 holders must"),
    "joiners alone": (("abc", "ade", 2, 2, ""), "The joining companies"),
    "absent leaver": (("abc", "abd", 2, 2, "c"), "Absent: c."),
}


def test_move_has_only_the_warnings_that_apply(operator: Client, scene: Scene) -> None:
    for name, ((old, new, old_threshold, threshold, absent), warning) in WARNINGS.items():
        content = scene.content("move", old, new, [scene.key(old, old_threshold)], new_threshold=threshold)
        text = unfolded(operator, scene.asked(content, absent))
        assert [each for _, each in WARNINGS.values() if each in text] == [warning], name
        assert f"{NO_RULES}: 1 key." in text
        assert "Policies no rules" in text


def test_move_shows_rules_and_the_change_of_callers(operator: Client, scene: Scene) -> None:
    Policy.objects.filter(id=policy("Limits").id).update(callers=["b", "c"])
    text = unfolded(operator, scene.waiting("move", "staying", policy=Policy.objects.get()))
    assert "May c ask you to sign? yes no May d ask you to sign? no yes" in text
    assert "0.66 ETH" in text
    assert not any(each in text for each in (NO_RULES, "anything signed"))
    Policy.objects.update(callers_sign_anything=True)
    text = unfolded(operator, scene.waiting("move", "staying", policy=Policy.objects.get()))
    assert "Danger: d can get anything signed" in text


def test_joiner_marks_absent_vertices_as_reported(operator: Client, scene: Scene) -> None:
    plan = scene.asked(scene.content("move", "bcd", "abc"), absent="d")
    assert "Absent, as b reports: d." in unfolded(operator, plan)
    assert "Absent, as b reports: d." in progress_text(operator, plan)


TERMS: dict[str, tuple[Any, dict[str, Any], list[str], list[str]]] = {
    "passed on": (
        JUDGING,
        {},
        ["(they apply here)", RULE, "may ask for signatures b and c"],
        [NO_RULES, UNLIMITED, CLOSED],
    ),
    "nothing passed on": ((), {}, [CLOSED, "tick the peers", UNLIMITED, "signatures none"], [NO_RULES]),
    "declined": (JUDGING, {"take_rules": ""}, ["won't apply here", UNLIMITED, CLOSED], ["they apply here"]),
    "waiver": (
        (),
        {"callers_sign_anything": "on", "callers": "b"},
        ["Danger: b can get anything", NO_RULES],
        [CLOSED],
    ),
    "no callers": (JUDGING, {"no_callers": "on"}, ["signatures none"], ["signatures b"]),
}


@pytest.mark.parametrize("kind", ["key", "move"])
def test_decision_states_the_effect_of_its_terms(operator: Client, scene: Scene, kind: Any) -> None:
    for name, (passed_on, changes, shown, lacking) in TERMS.items():
        plan = scene.waiting(kind, "joining", passed_on=passed_on)
        text = visible(set_terms(operator, plan, **changes))
        assert [each for each in (*shown, *lacking) if each in text] == shown, name


def test_terms_with_a_problem_have_no_button_until_they_are_changed(operator: Client, scene: Scene) -> None:
    plan, limits = scene.waiting("move", "joining", passed_on=UNUSABLE), policy("Limits")
    answer = operator.get(decision_page(plan))
    assert "These settings can't be approved: this vertex can't use a rule that is passed on" in visible(answer)
    assert buttons(answer) == {"reject"}
    assert buttons(set_terms(operator, plan, policy_id=limits.pk, take_rules="")) == {"confirm", "reject"}
    assert "reshare is approved" in confirm(operator, plan)


def test_page_with_the_form_for_terms_can_not_approve(operator: Client, scene: Scene) -> None:
    plan = scene.waiting("key", "joining")
    refused = set_terms(operator, plan, callers="b", keys_a_day="3")
    assert "tick the permission to sign anything" in error_at(refused, "callers")
    assert filled(refused) == {"take_rules": ["on"], "callers": ["b"], "keys_a_day": ["3"], "shown": ANY}
    assert buttons(refused) == buttons(operator.get(f"{decision_page(plan)}?terms")) == set()
    assert scene.state(plan).plan.terms == {}


def test_answers_about_earlier_terms_do_not_count(operator: Client, scene: Scene, settings: Settings) -> None:
    settings.VERTEX_TWO_PERSON = True
    plan, approver = scene.waiting("key", "joining", passed_on=JUDGING), client_of("approver")
    user = ApiUser.objects.create(name="payments")
    assert "Proposed" in confirm(operator, plan)
    earlier = approver.get(decision_page(plan))
    assert "Owner the API user payments" in visible(set_terms(operator, plan, user_id=user.pk))
    assert "Nothing was decided: the facts" in confirm(approver, plan, earlier)
    assert "Proposed" in confirm(approver, plan)
    assert not Decision.objects.filter(state=Decision.State.TAKEN).exists()
    confirm(operator, plan)
    assert scene.state(plan).plan.owner == user


def test_terms_are_refused_where_there_are_none_and_for_viewers(operator: Client, scene: Scene) -> None:
    staying, joining = scene.waiting("move", "staying"), scene.waiting("move", "joining")
    answer = operator.post(f"{decision_page(staying)}?terms", {"no_callers": "on"}, follow=True)
    assert "no settings to choose" in visible(answer, "body")
    assert client_of("viewer").post(f"{decision_page(joining)}?terms", {"no_callers": "on"}).status_code == 403
    assert list(Plan.objects.values_list("terms", flat=True)) == [{}, {}]


def test_standing_approval_is_explained_listed_and_ended(operator: Client, scene: Scene) -> None:
    plan = scene.waiting("key", "joining", passed_on=JUDGING)
    assert "not a whole number" in error_at(set_terms(operator, plan, keys_a_day="1.000"), "keys_a_day")
    text = visible(set_terms(operator, plan, keys_a_day="5"))
    assert f"{QUORUM}, and up to 5 keys like it a day." in text
    assert "Limits apply per key" in text
    confirm(operator, plan)

    page, other = (f"/console/peers/peer/{Peer.objects.get(name=name).pk}/change/" for name in "bc")
    end = {"change": "end_standing", "standing": StandingApproval.objects.get().pk}
    assert f"5 ECDSA keys a day {QUORUM} Owner: b." in visible(client_of("viewer").get(page))
    assert client_of("viewer").post(page, end).status_code == 403
    assert "approval no longer exists" in visible(operator.post(other, end, follow=True), "body")
    assert "Standing approvals" not in visible(operator.post(page, end, follow=True))
    assert not StandingApproval.objects.exists()


def test_terms_offer_only_the_new_quorum_as_callers(operator: Client, scene: Scene) -> None:
    html = operator.get(f"{decision_page(scene.waiting('move', 'joining'))}?terms").content.decode()
    assert [name for name in "abcde" if f'name="callers" value="{name}"' in html] == ["b", "c"]


def test_policies_with_equal_rules_are_shown_once(operator: Client, scene: Scene) -> None:
    for name, actions in {"b": ["sign"], "c": ["sign"], "d": ["sign", "reshare"]}.items():
        rule = {"name": f"ask {name}", "kind": "operator_approval", "parameters": {"actions": actions}}
        scene.others[name].policies = [{"name": f"of {name}", "rules": [rule]}]
    text = unfolded(operator, scene.asked(scene.content("move", "bcd", "abc")))
    assert (text.count(RULE), f"{RULE} d" in text, text.count("The same rules are in")) == (2, True, 1)
    assert all(f"of {name}" in text for name in "bcd")


def test_keys_without_rules_come_first_and_have_no_callers(
    operator: Client, scene: Scene, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(facts, "passed_on", lambda state: [list(JUDGING), []])
    monkeypatch.setattr(offer, "passed_on", facts.passed_on)
    text = unfolded(operator, plan := scene.waiting("move", "joining", keys=2))
    assert f"{CLOSED}: 1 of 2 keys." in text
    assert "signatures b and c, but only with 1 of 2 keys" in text
    assert text.index("Keys without rules 1: wallet 2") < text.index(RULE)
    confirm(operator, plan, may_ask="nobody")
    assert [each.statement["terms"]["callers"] for each in Decision.objects.filter(state="taken")] == [["b", "c"]]
    assert "The other keys keep the callers on this page" in text


@pytest.mark.parametrize("others", [[], JUDGING])
def test_joiner_is_warned_if_only_signed_by_judges_messages(operator, scene, others):
    passed = {"name": "signed", "rules": [{"name": "callers", "kind": "signed_by", "parameters": TWO_OF_THREE}]}
    text = unfolded(operator, scene.waiting("move", "joining", passed_on=[passed, *others]))
    assert ("can get anything signed" in text.partition("Rule callers")[0]) == (not others)
