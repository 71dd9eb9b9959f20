"""Tests that a refresh through one vertex is judged, counted and shown as its asker's."""

import pytest
from django.utils.html import strip_tags

from audit.models import Decision
from console.toolkit.wording.summaries import Case, readings_of
from keys.models import RuleRequest
from keys.policies import external
from keys.policies.check import Permit, policy_check
from peers.plans import storing
from peers.plans.requests import Requester, refresh_request
from tests.keys.policed import decide_waiting_call, policy_of, rule
from vertex.errors import ApiError


@pytest.fixture
def held(scene, new_operator):
    new_operator("ann", "approver")
    return scene.key(policy=policy_of(rule("operator_approval")))


def ask(scene, key, asker):
    if asker.startswith("peer:"):
        return scene.asked(scene.content("refresh", "abc", "abc", [key], by=asker[5:]))
    caller = scene.caller("ecdsa.refresh") if asker == "user" else Requester(asker)
    return scene.checked(refresh_request(caller, share=key.share))


def test_each_asker_is_named_in_a_decision_of_its_own(scene, held):
    askers = {
        "user": "The API user treasury",
        "peer:b": "The peer b",
        "peer:c": "The peer c",
        "operator:ann": "The operator ann",
    }
    for asker, words in ({"system": "This vertex"} | askers).items():
        plan = ask(scene, held, asker)
        decision = Decision.objects.get(id=plan.decision, asked_by=plan.asked_by)
        assert strip_tags(readings_of([Case.of(decision)])[0].heading).startswith(f"{words} asks to refresh")
        assert decision.statement.get("asked_by") == (None if asker == "user" else asker)


def test_approver_cannot_approve_its_own_refresh(scene, held, new_operator, settings):
    new_operator("ben", "approver")
    settings.VERTEX_TWO_PERSON = True
    plan = ask(scene, held, "operator:ann")
    with pytest.raises(ApiError, match="your request"):
        decide_waiting_call(True, "operator:ann")
    decide_waiting_call(True, "operator:ben")
    assert scene.step(plan).plan.approved_at is not None


def test_rule_server_learns_the_peer_also_from_a_stored_permit(scene):
    share = scene.key().share
    stored = policy_check(share=share, action="refresh", fields={}, asker="peer:b").to_data()
    claims = external._claims(RuleRequest(), Permit.from_data(share, stored).call, dry_run=False)
    assert (claims["peer"], claims["asked_by"]) == ("b", "peer:b")


def test_peer_uses_up_only_its_own_refreshes_of_a_day(scene, monkeypatch):
    monkeypatch.setattr(storing, "MAX_REFRESHES", 1)
    key = scene.key()
    refusals = [scene.state(ask(scene, key, each)).keys[0].refusal for each in ("peer:b", "peer:b", "peer:c", "user")]
    assert [each and each.cause.code for each in refusals] == [None, "busy", None, None]
