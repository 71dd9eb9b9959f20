"""Tests that operators learn, before they approve a quorum change, that an older release needs equal deadlines."""

import re

import pytest

from console.pages.decisions import decision_url
from peers.plans import requests
from tests.audit.console import client_of
from tests.console import cases

pytestmark = pytest.mark.usefixtures("operators")


def warned_of(plan_id):
    """Return the vertices that the decision's page names as older."""
    page = client_of("approver").get(decision_url("move", str(plan_id))).content.decode()
    assert 'id="decide"' in page
    found = re.search(r"older release at (.*?), this reshare fails .* VERTEX_VOTE_BY=604800", page)
    return found[1] if found else None


def test_driver_warns_its_operators_and_tells_the_other_vertices(scene):
    caller = scene.caller()
    [plan], _ = requests.replacement_request(caller, shares=[scene.key().share], leaving="c", joining="d", every=False)
    scene.step(plan)
    scene.report(plan, "d", own_deadlines=False)
    scene.report(plan, "bc")
    assert warned_of(plan.id) == "d"
    opening = {name: letter.equal_deadlines for name, letter in scene.sent if letter.open}
    assert opening == dict.fromkeys("bcd", scene.vertices("d"))

    scene.report(plan, "d", "approval")  # it has upgraded
    assert warned_of(plan.id) is None


@pytest.mark.parametrize(("stated", "named"), [("", None), ("cd", "c and d"), (None, "b")])
def test_other_vertices_warn_as_the_driver_says(scene, stated, named):
    content = scene.content("move", "abc", "abd")
    scene.deliver("b", scene.question(content))
    older = None if stated is None else scene.vertices(stated)
    [(_, position)] = scene.deliver("b", scene.opening(content, equal_deadlines=older))
    assert (warned_of(content.id), position.own_deadlines) == (named, True)


def test_move_in_a_room_warns_where_a_deadline_is_not_the_default(settings, tmp_path):
    settings.VERTEX_KEYSTORE = str(tmp_path / "keystore")
    cases.learn_peers()
    url = decision_url("move", cases.move([cases.new_key()]).subject)
    assert 'id="deadlines"' not in client_of("approver").get(url).text
    settings.VERTEX_VOTE_BY = 86_400
    assert "VERTEX_VOTE_BY=86400" in client_of("approver").get(url).text
