"""Tests that a reshare with an outdated peer ends before operators are asked, and says who must upgrade."""

import pytest
from django.urls import reverse

from audit.models import Decision
from peers.letters.plan_kinds import End
from peers.models import Plan
from peers.plans import grants, requests
from tests.audit.console import client_of
from tests.console.pages import visible

pytestmark = pytest.mark.usefixtures("operators")


def key_page(share):
    return visible(client_of("approver").get(reverse("admin:keys_keyshare_change", args=[share.id])))


def replace_c(scene, share):
    [plan], _ = requests.replacement_request(scene.caller(), shares=[share], leaving="c", joining="d", every=False)
    return scene.checked(plan)


def test_caller_and_key_page_name_all_outdated_peers_until_they_upgrade(scene):
    scene.outdated, share = "bd", scene.key().share
    plan = replace_c(scene, share)
    result = plan.operation.result
    assert result["err_code"] == "upgrade_required"
    assert "b and d must upgrade" in result["err_msg"]
    assert "b and d must upgrade" in key_page(share)
    assert {name for name, letter in scene.sent if isinstance(letter, End)} == set("bcd")
    assert (scene.joined, Decision.objects.filter(subject=str(plan.id)).exists()) == ({}, False)

    scene.outdated = ""
    assert scene.decision(replace_c(scene, share)).kind == "move"
    assert "must upgrade" not in key_page(share)


@pytest.mark.parametrize(("kind", "new"), [("move", "abd"), ("refresh", "abc")])
def test_reshare_that_an_outdated_peer_drives_is_refused(scene, kind, new):
    scene.outdated, key = "b", scene.key()
    content = scene.content(kind, "abc", new, [key])
    [(_, position)] = scene.deliver("b", scene.question(content))
    assert (position.stage, position.cause.code, position.cause.about) == ("refused", "upgrade", scene.ids["b"])
    assert Plan.objects.get().ended_at is not None
    assert "b must upgrade" in key_page(key.share)


@pytest.mark.parametrize("role", ["initiator", "joining"])
def test_outdated_peers_can_generate_a_key(scene, role):
    scene.outdated = "bc"
    assert scene.decision(scene.waiting("key", role)).state == Decision.State.PROPOSED


def test_party_of_a_new_key_states_that_it_knows_signed_requests(scene):
    state = scene.state(scene.waiting("key", "joining"))
    assert grants.access_of(state, state.keys[0]).stated[state.own].knows_signed_by


def test_outdated_leaver_can_be_absent(scene):
    scene.outdated = "c"
    plan = scene.asked(scene.content("move", "abc", "abd"), absent="c")
    assert scene.decision(plan).kind == "move"
