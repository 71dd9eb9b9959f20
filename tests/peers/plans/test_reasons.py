"""Tests of a request's reason, on its way from the API or the console to the peers' pages and the report."""

import pytest
from django.urls import reverse
from django.utils import timezone

from audit.services.decisions import REQUEST_REASON
from node.notices.decisions import waiting_decisions
from peers.models import Plan
from peers.plans.content import parse
from tests.console.at_a import decision_page, error_at, filled, operator, progress_text
from tests.console.pages import visible
from tests.peers.kits import made as kits
from tests.peers.plans.scene import scene

pytestmark = pytest.mark.long
__all__ = ["operator", "scene"]
REASON = "<b>Vertrag</b> endet".ljust(200, "é")
REFUSED = [REASON + "x", "two\nlines", "turned \u202e around"]
BODIES = {
    "/ecdsa/keygen": lambda key_id: {"parties": ["a", "b", "c"], "threshold": 2},
    "/ecdsa/refresh": lambda key_id: {"key_id": key_id},
    "/ecdsa/reshare": lambda key_id: {"key_id": key_id, "parties": ["a", "b", "d"], "new_threshold": 2},
    "/moves": lambda key_id: {"from": "c", "to": "d"},
    "/kits": lambda key_id: {"key_ids": [key_id]},
}


@pytest.mark.parametrize("route", BODIES)
def test_each_route_signs_a_short_printable_reason_into_its_request(scene, alice, operator, route):
    kits.enrol(scene)
    body = BODIES[route](str(scene.key(user=alice.user).share.id))
    for reason in (*REFUSED, 5):
        assert alice.call(f"POST {route}", body | {"reason": reason}).json()["err_msg"].startswith("reason: ")
    assert alice.call(f"POST {route}", body | {"reason": REASON}, Prefer="respond-async").status_code == 202
    assert parse(Plan.objects.get().text).reason == REASON
    assert f"given by a (not checked) {REASON}" in progress_text(operator, Plan.objects.get())


def test_form_keeps_a_refused_reason_and_sends_a_valid_one(scene, operator):
    url = reverse("admin:keys_keyshare_quorum", args=[scene.key().share.id])
    form = filled(operator.get(url)) | {"parties": ["a", "b", "d"]}
    for reason in REFUSED:
        answer = operator.post(url, form | {"reason": reason})
        assert (bool(error_at(answer, "reason")), filled(answer)["reason"]) == (True, [reason])
    operator.post(url, form | {"reason": REASON})
    assert parse(Plan.objects.get().text).reason == REASON


CONTENTS = {
    "key": lambda scene, reason: scene.content("key", "", "abc", reason=reason),
    "move": lambda scene, reason: scene.content("move", "abc", "abd", reason=reason),
    "kit": lambda scene, reason: kits.content(scene, reason=reason),
}


@pytest.mark.parametrize("kind", CONTENTS)
def test_peer_shows_the_reason_as_text_below_the_warnings_and_mails_none(scene, operator, kind):
    plan = scene.asked(CONTENTS[kind](scene, REASON))
    assert scene.decision(plan).statement[REQUEST_REASON] == {"given_by": "b", "text": REASON}
    _, below = visible(operator.get(decision_page(plan))).split(f"given by b (not checked) {REASON}")
    assert "Caution" not in below
    [notice] = waiting_decisions(timezone.now())
    assert ("by “b”" in notice.text(), "Vertrag" in notice.text()) == (True, False)


def test_report_has_the_reason_as_a_claim(scene, operator):
    scene.approve(scene.asked(CONTENTS["move"](scene, "c ends] its contract")))
    answer = operator.get(reverse("admin:report"), {"key_id": scene.user.shares.get().id})
    assert "[b]: [c ends) its contract]" in visible(answer)


@pytest.mark.parametrize("reason", REFUSED)
def test_peer_refuses_a_request_with_a_long_or_unprintable_reason(scene, reason):
    [(_, answer)] = scene.deliver("b", scene.question(CONTENTS["move"](scene, reason)))
    assert (answer.cause.code, Plan.objects.count()) == ("invalid", 0)


def test_upgrade_adds_no_reason_to_a_decision_that_is_open(scene):
    content = CONTENTS["move"](scene, REASON)
    scene.deliver("b", scene.question(content))
    Plan.objects.update(reason="")  # a plan that was stored without this copy
    scene.deliver("b", scene.opening(content))
    assert REQUEST_REASON not in scene.decision(Plan.objects.get()).statement
