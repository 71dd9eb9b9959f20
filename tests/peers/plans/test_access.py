"""Tests of who gets signatures after a plan, and of the decisions that name them."""

import pytest
from msgspec.structs import replace

from audit.models import Decision
from keys.models import ApiUser, KeyShare, Policy
from peers.models import PeerParty, Plan
from peers.plans import grants, requests
from peers.plans.access import Grant
from peers.plans.content import parse
from peers.plans.decisions import terms_set
from tests.peers.plans.callers import callers, complete, granting
from tests.peers.plans.others import numbers
from tests.peers.plans.scene import JUDGING
from vertex.errors import ApiError

pytestmark = pytest.mark.long


def joining(scene, by="b", absent="", opening=None, **content):
    """Return the statement of the decision by which this vertex replaces d in a key of b, c and d."""
    for other in scene.others.values():
        other.policies = JUDGING
    plan = scene.content("move", "bcd", "abc", by=by, **content)
    scene.deliver(by, scene.question(plan, by, absent=scene.vertices(absent)))
    scene.deliver(by, scene.opening(plan, absent, **opening or {}))
    return Decision.objects.get().statement


# The callers that b, c and d state, and this vertex's default. b is the initiator.
DEFAULTS = {
    "only one could ask": (("", "b", "b"), "b"),
    "all could ask": (("cd", "bd", "bc"), "bc"),
    "one holder objects": (("c", "b", "b"), "b"),
    "the initiator's own word": (("bc", "", "c"), "c"),
    "a holder without a statement is not heard": (("c", "b", None), "bc"),
    "only the caller itself has made a statement": ((None, "bc", None), "b"),
    "no statements": ((None, None, None), "b"),
}


@pytest.mark.parametrize("case", DEFAULTS)
def test_joiner_signs_by_default_for_those_that_all_other_holders_grant(scene, case):
    stated, wanted = DEFAULTS[case]
    scene.signs_for(**dict(zip("bcd", stated, strict=True)))
    assert joining(scene)["terms"]["callers"] == list(wanted)
    scene.approve(Plan.objects.get())
    assert callers(KeyShare.objects.get()) == wanted


def test_driver_that_drops_the_statements_does_not_become_a_caller(scene):
    scene.signs_for(b="c", c="", d="c")
    assert joining(scene, opening={"callers": {}})["terms"]["callers"] == ["c"]


def test_absent_holder_counts_with_its_last_statement_as_the_others_report_it(scene):
    def reporting(last):
        everybody, reported = scene.vertices("bcd"), scene.vertices(last)
        return lambda plan: Grant(
            numbers(plan, everybody), reports={plan.members.index(scene.ids["d"]): numbers(plan, reported)}
        )

    scene.others["b"].states, scene.others["c"].states = reporting("bc"), reporting("c")
    assert joining(scene, absent="d")["terms"]["callers"] == ["c"]


def test_statement_has_the_callers_and_the_leavers_last_statement(scene):
    key = scene.key(policy=granting("c", "e"))
    PeerParty.objects.update(callers=scene.vertices("a"))
    state = scene.state(scene.asked(scene.content("move", "abc", "abd", [key]), absent="c"))
    a, c, d = (state.content.members.index(scene.ids[name]) for name in "acd")
    stated = grants.access_of(state, state.keys[0]).stated[state.own]
    assert stated == Grant([c], adds=[d], reports={c: [a]}, judges=True, threshold=2, rules=stated.rules)


@pytest.mark.parametrize("fault", ["another signer", "another plan", "changed"])
def test_forged_statement_opens_no_decision(scene, fault):
    plan, d = scene.content("move", "abc", "abd"), scene.others["d"]
    forged = {
        "another signer": scene.others["b"].callers(plan),
        "another plan": d.callers(replace(plan, new_threshold=3)),
        "changed": replace(d.callers(plan), text=grants.encode([Grant([0])])),
    }
    scene.deliver("b", scene.question(plan))
    [(_, answer)] = scene.deliver("b", scene.opening(plan, callers={d.id: forged[fault]}))
    assert (answer.cause.code, Decision.objects.count()) == ("invalid", 0)


# This vertex grants nobody. The quorums, the peers' statements, and who newly gets signatures without this vertex.
NEW_CALLERS = {
    "replacement": ("abc", 2, "abd", 2, {"b": "a", "c": "a"}, ""),
    "joiner without a statement": ("abc", 2, "abd", 2, {"b": "a", "c": "a", "d": None}, "b"),
    "joiner whose owner grants a peer": ("abc", 2, "abd", 2, {"b": "a", "c": "a", "d": "b"}, "b"),
    "joiner that a policy names already": ("abc", 2, "abd", 2, {"b": "ad", "c": "a"}, "d"),
    "lower threshold": ("abc", 3, "abc", 2, {"b": "a", "c": "ab"}, "b"),
    "holder without a statement": ("abc", 3, "abc", 2, {"b": None, "c": "a"}, "c"),
    "holders without a statement, same threshold": ("abcd", 2, "abc", 2, dict.fromkeys("bcd"), ""),
}


@pytest.mark.parametrize("case", NEW_CALLERS)
def test_decision_names_who_newly_gets_signatures_without_this_vertex(scene, case):
    old, old_t, new, new_t, stated, wanted = NEW_CALLERS[case]
    scene.signs_for(**stated)
    plan = scene.asked(scene.content("move", old, new, [scene.key(old, old_t)], new_threshold=new_t))
    assert scene.decision(plan).statement["plan"]["outlook"]["new_without_this_vertex"] == list(wanted)


# c is a caller here. The new quorum, the proposal, whether the policy has the waiver, and the callers afterwards.
SUCCESSIONS = {
    "one for one": ("abd", None, False, "d"),
    "two for one": ("abde", None, True, ""),
    "one for two": ("ad", None, False, ""),
    "one more": ("abcd", None, False, "c"),
    "one more, proposed": ("abcd", "abd", False, "cd"),
    "proposed, but only the waiver would let it": ("abcd", "ad", True, "c"),
    "one for one, but not proposed": ("abd", "a", False, ""),
}


@pytest.mark.parametrize("case", SUCCESSIONS)
def test_joiner_becomes_a_caller_only_if_it_replaces_one_or_is_proposed(scene, case):
    new, proposed, waiver, wanted = SUCCESSIONS[case]
    key = scene.key(policy=granting("c", callers_sign_anything=waiver))
    plan = scene.asked(scene.content("move", "abc", new, [key], callers=proposed and scene.vertices(proposed)))
    scene.approve(plan)
    assert callers(complete(plan)) == wanted


def test_key_is_left_out_if_a_stated_caller_has_lost_its_grant(scene):
    plan = scene.waiting("move", "staying", policy=granting("b", "c"))
    Policy.objects.update(callers=["b"])
    assert scene.step(plan).keys[0].refusal is None, "the leaver's grant is not passed on"
    Policy.objects.update(callers=[])
    assert "its callers have changed" in scene.step(plan).keys[0].refusal.text


@pytest.mark.parametrize(("proposed", "wanted"), [(None, ["b", "c"]), ("b", ["b"]), ("", [])])
def test_new_key_has_the_proposed_callers_or_else_all_parties(scene, proposed, wanted):
    scene.others["b"].policies = JUDGING
    plan = scene.asked(scene.content("key", "", "abc", callers=None if proposed is None else scene.vertices(proposed)))
    assert scene.decision(plan).statement["terms"]["callers"] == wanted


@pytest.mark.parametrize("route", ["/ecdsa/keygen", "/ecdsa/reshare", "/moves"])
def test_each_route_passes_its_proposal_on(scene, alice, route):
    key_id = str(scene.key(user=alice.user).share.id)
    body = {
        "/ecdsa/keygen": {"parties": list("abd"), "threshold": 2},
        "/ecdsa/reshare": {"key_id": key_id, "parties": list("abd"), "new_threshold": 2},
        "/moves": {"from": "c", "to": "d"},
    }
    assert alice.call(f"POST {route}", body[route] | {"callers": ["A", "d"]}, prefer="respond-async").status_code == 202
    assert parse(Plan.objects.get().text).callers == scene.vertices("ad")


@pytest.mark.parametrize(
    ("new", "proposed", "error"),
    [("abd", "c", "c will not hold"), ("abd", "x", "no peer"), ("ab", "a", "no vertex is joining")],
)
def test_proposal_without_effect_is_refused(scene, new, proposed, error):
    with pytest.raises(ApiError, match=f"callers: .*{error}"):
        requests.reshare_request(
            scene.caller(), share=scene.key().share, parties=new, new_threshold=2, callers=proposed
        )


def test_joiner_states_the_callers_of_its_default_owner(scene):
    ApiUser.objects.create(name="b", default_policy=granting("c"))
    state = scene.state(scene.waiting("move", "joining"))
    stated = grants.access_of(state, state.keys[0]).stated[state.own]
    assert stated.callers == numbers(state.content, scene.vertices("c"))


def test_initiator_cannot_silence_a_holder_by_leaving_its_name_out(scene):
    key = scene.key(policy=granting("b"))
    PeerParty.objects.update(callers=scene.vertices("a"))
    state = scene.state(scene.asked(scene.content("move", "ab", "abd", [key])))
    assert grants.access_of(state, state.keys[0]).default_callers == {state.own}


def test_standing_approval_is_stated_and_callers_beyond_the_proposal_are_named(scene):
    first = scene.waiting("key", "joining", passed_on=JUDGING)
    terms_set(subject=str(first.id), actor="admin", keys_a_day=1)
    scene.approve(first)
    scene.signs_for(b="c")
    state = scene.state(plan := scene.asked(scene.content("key", "", "abc", callers=scene.vertices("b"))))
    assert grants.access_of(state, state.keys[0]).signs_afterwards(state.own, scene.ids["c"])
    assert scene.decision(plan).statement["plan"]["outlook"]["new_without_this_vertex"] == ["c"]
