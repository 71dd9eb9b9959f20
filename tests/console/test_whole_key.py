"""Tests that the console shows a key as one thing, and tells operators what a change does to its signing."""

from datetime import timedelta

import pytest
from django.utils import timezone

from console.pages.policy_pages import page_url
from keys.models import KeyShare
from peers.models import PeerParty, Plan
from peers.plans.access import Grant
from reshare.models import MovedKey, Reshare
from tests.console.at_a import confirm, decision_page, filled, operator
from tests.console.pages import buttons, visible
from tests.console.test_plan_decisions import unfolded
from tests.keys.policed import passes, policy_of, rule
from tests.keys.policies.daily_limits import coins
from tests.peers.plans.scene import scene
from tests.peers.test_generations import Changing

pytestmark = pytest.mark.long

__all__ = ["operator", "scene"]
ETHER, KEYS = 10**18, "/console/keys/keyshare/"


def ten_a_day():
    return policy_of(rule("ethereum", chain_ids=[1], max_value_per_day=str(10 * ETHER)), name="ten")


def rows(operator, **query):
    return [each.id for each in operator.get(KEYS, query).context["cl"].result_list]


def test_key_has_one_row_and_one_page_in_each_phase_of_a_reshare(scene, operator, alice):
    key = Changing(scene, alice)
    key.store()
    assert rows(operator) == [key.old.id]
    for share, state in ((key.old, "superseded"), (key.new, "active")):
        key.set(share, state)
        assert rows(operator) == rows(operator, q=key.old.id) == [key.new.id]
    old, new = (visible(operator.get(page_url(each))) for each in (key.old, key.new))
    assert old == new
    assert "generation 2: 2 of a (this vertex), b, d active" in new
    assert "generation 1: 2 of a (this vertex), b, c superseded" in new


def test_key_that_was_left_and_joined_again_has_one_row_but_a_second_import_has_its_own(scene, operator):
    left = scene.key(state="superseded").share
    assert "no longer holds the key" in visible(operator.get(page_url(left)))
    held = [scene.key(public_key=left.public_key).share.id for _ in range(2)]
    assert rows(operator) == held[::-1]


@pytest.mark.parametrize(("b", "c", "warns"), [("a", "b", False), ("", None, False), ("", "b", True)])
def test_page_shows_the_statements_and_warns_if_no_quorum_signs_for_this_vertex(scene, operator, b, c, warns):
    key = scene.key()
    for name, callers in {"b": b, "c": c}.items():
        if callers is not None:
            PeerParty.objects.filter(peer__name=name).update(callers=scene.vertices(callers), stated_at=timezone.now())
    text = visible(operator.get(page_url(key.share)))
    assert f"b {b or 'no peer'} its statement of" in text
    assert f"{'not known whether' if c is None else 'these statements,'} b can get a signature without" in text
    assert "no peer can" not in text
    assert ("can't get signatures" in text) == warns


@pytest.mark.parametrize(("days_ago", "former", "total"), [(0, 0, 20), (0, 1, 25), (1, 1, 15)])
def test_page_shows_the_total_of_all_of_todays_holders_and_what_is_left(scene, operator, days_ago, former, total):
    scene.others["b"].states = lambda plan: Grant(former=former)
    scene.waiting("move", "joining")
    share = scene.key(policy=ten_a_day()).share
    assert passes(share, **coins(9 * ETHER))
    quorums = {"old_parties": [*share.parties[:2], "00" * 32], "new_parties": share.parties, "new_threshold": 2}
    joined = {"role": "joining", "moved": MovedKey.objects.get(), "completed_at": timezone.now() - timedelta(days_ago)}
    Reshare.objects.create(user=share.user, identity=share.identity, new_share=share, **quorums, **joined)
    text = visible(operator.get(page_url(share)))
    assert f"All holders together, with equal limits: {total} ETH" in text
    assert "Spent today Left today ETH on Ethereum (chain 1) 10 ETH 9 ETH 1 ETH" in text


def test_decision_names_the_new_caller_and_the_days_total(scene, operator):
    scene.signs_for(b="a", c="a", d=None)
    text = unfolded(operator, scene.waiting("move", "initiator", policy=ten_a_day()))
    assert "Afterwards b could get payments signed without you" in text
    assert "not known whose requests d" in text
    assert (
        "if each signs up to 10 ETH on Ethereum (chain 1) 15 ETH 15 ETH, but 20 ETH on the day of the reshare" in text
    )


def test_initiator_reads_before_any_erasure_that_the_joiner_will_not_sign(scene, operator):
    assert "d won't accept" in unfolded(operator, scene.waiting("move", "initiator"))


@pytest.mark.parametrize("kind", ["key", "move"])
def test_operators_must_choose_where_the_defaults_sign_for_nobody(scene, operator, kind):
    plan = scene.waiting(kind, "joining")
    page = operator.get(decision_page(plan))
    assert (buttons(page), "may_ask" in page.text, "may_ask" in filled(page)) == ({"confirm", "reject"}, True, False)
    assert "Nothing was decided. Choose who may ask" in confirm(operator, plan)
    assert "This vertex has no policy yet" in confirm(operator, plan, may_ask="peers")
    assert "The password is incorrect" in confirm(operator, plan, may_ask="nobody", password="wrong")
    assert (scene.state(plan).plan.terms, scene.decision(plan).state) == ({}, "proposed")
    confirm(operator, plan, may_ask="nobody")
    assert scene.state(plan).plan.terms == {"callers": []}
    scene.step(plan)
    assert KeyShare.objects.get().policy is None


def test_new_key_proposes_the_initiator_alone(scene, operator):
    chosen = {
        "name": "k",
        "scheme": "ecdsa",
        "parties": ["b", "c"],
        "user_id": scene.user.id,
        "policy_id": ten_a_day().id,
    }
    operator.post(f"{KEYS}add/", filled(operator.get(f"{KEYS}add/")) | chosen)
    plan = scene.checked(Plan.objects.get())
    statement = scene.decision(plan).statement
    assert (statement["plan"]["proposed_callers"], statement["terms"]["callers"]) == (["a"], [])
    assert "key will be created" in confirm(operator, plan)
