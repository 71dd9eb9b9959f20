"""Tests that a plan with a vertex of an unsupported release ends before operators are asked, and names that vertex."""

import pytest

from audit.models import Decision
from keys.models import Operation
from peers.letters.plan_kinds import Ask, End, Position
from peers.models import Plan
from peers.plans import grants, requests


def test_driver_refuses_a_vertex_without_own_deadlines(scene):
    plan = requests.key_request(scene.caller("ecdsa.keygen"), scheme="ecdsa", parties=list("abc"), threshold=2, name="")
    scene.step(plan)
    scene.unsupported = {"c"}
    scene.report(plan, "bc")
    result = Operation.objects.get().result
    assert (result["err_type"], "upgrade c" in result["err_msg"]) == ("bad_request_params", True)
    assert (plan.opened_at, plan.ended_at is not None) == (None, True)
    assert {name for name, letter in scene.sent if isinstance(letter, End)} == {"b", "c"}


def test_vertex_that_has_not_stored_the_plan_yet_is_not_refused(scene):
    plan = requests.key_request(scene.caller("ecdsa.keygen"), scheme="ecdsa", parties=list("abc"), threshold=2, name="")
    scene.step(plan)
    scene.unsupported = {"c"}  # no release sets `own_deadlines` in this answer
    scene.deliver("c", Position(plan.id, "unknown"))
    assert scene.state(plan).stop is None


@pytest.mark.parametrize("named", "bc", ids=["the driver", "a vertex that it lists"])
def test_other_vertex_refuses(scene, named):
    content = scene.content("key", "", "abc")
    scene.deliver("b", scene.question(content))
    scene.unsupported = {named}
    [(_, position)] = scene.deliver("b", scene.opening(content))
    assert (position.stage, position.cause.code, position.cause.about) == ("refused", "unsupported", scene.ids[named])
    assert f"upgrade {named}" in scene.state(Plan.objects.get()).stop.text
    assert not Decision.objects.exists()


def test_own_letters_have_the_fields_that_peers_require(scene):
    scene.waiting("key", "initiator")
    assert {tuple(letter.equal_deadlines) for _, letter in scene.sent if isinstance(letter, Ask)} == {()}
    state = scene.state(scene.waiting("key", "joining"))
    assert {letter.own_deadlines for _, letter in scene.sent if isinstance(letter, Position)} == {True}
    assert grants.access_of(state, state.keys[0]).stated[state.own].knows_signed_by
