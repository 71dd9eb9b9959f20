"""Tests that operators can't copy a new custodian's fingerprint from anything that the asking vertex has written."""

from uuid import UUID

import pytest
from django.urls import reverse
from django.utils import timezone
from msgspec.structs import replace

from audit.models import Decision, Event
from node.notices.decisions import waiting_decisions
from peers.letters.plan_kinds import Cause
from peers.models import Custodian
from tests.console.at_a import decision_page, operator, progress_text, progress_url
from tests.peers.kits.made import Run, brought, content, public, real_key, with_new_custodians
from tests.peers.kits.test_new_custodians import ANN, BOB, EVE, approve
from vertex.kits.custodians import fingerprint

__all__ = ["operator"]
pytestmark = pytest.mark.long
DIGITS = ANN["fingerprint"].replace("-", "")
REASON = "As read out on our call: " + ", ".join("{name} {fingerprint}".format(**each) for each in (ANN, BOB, EVE))


def test_no_page_mail_or_response_has_the_requests_words_before_the_approval(scene, operator, admin):
    held, unknown = scene.key(name="Treasury").stated, scene.key().stated
    keys = [replace(held, name=ANN["fingerprint"]), replace(unknown, name=DIGITS, public_key=f"02{DIGITS * 2}")]
    plan = scene.asked(with_new_custodians(scene, reason=REASON, keys=keys, absent_names={"": DIGITS}))
    lists = ["index", *(f"{model}_changelist" for model in ("peers_plan", "audit_decision", "audit_event"))]
    urls = [decision_page(plan), progress_url(plan), *(reverse(f"admin:{name}") for name in lists)]
    [notice] = waiting_decisions(timezone.now())
    shown = {url: operator.get(url, follow=True).text for url in urls} | {
        "mail": notice.text(),
        "API": admin.call("GET /decisions").text,
        "events": str(list(Event.objects.values("data"))),
    }
    assert [place for place, text in shown.items() if DIGITS in text.replace("-", "")] == []
    assert all("Treasury" in shown[place] for place in (*urls[:2], "mail", "API"))
    assert approve(admin, scene, plan, ANN, BOB, EVE)["state"] == "taken"
    assert REASON in progress_text(operator, plan)


def named(scene, *names):
    return {"custodians": [replace(each, name=name) for each, name in zip(brought(scene), names, strict=True)]}


def after_request(scene, **changes):
    scene.asked(scene.content("move", "abc", "abd", **changes))
    return {}


QUOTING = {
    "halves in two names": lambda scene: named(scene, f"ann.{DIGITS[:16]}", f"then.{DIGITS[16:]}", "eve"),
    "all but one digit in a name": lambda scene: named(scene, DIGITS[:31].upper(), "bob", "eve"),
    "the request's id": lambda scene: {"id": UUID(DIGITS)},
    "the name that a key has here": lambda scene: {"made": scene.key(name=" and ".join(DIGITS.partition(DIGITS[16:])))},
    "another request's reason": lambda scene: after_request(scene, reason=REASON),
    "another request's key": lambda scene: after_request(scene, keys=[scene.key(name=" ".join(DIGITS))]),
}


@pytest.mark.parametrize("case", QUOTING)
def test_request_ends_if_text_that_stays_visible_quotes_a_fingerprint(scene, case):
    plan = scene.asked(with_new_custodians(scene, **QUOTING[case](scene)))
    assert not Decision.objects.filter(kind="kit").exists()
    assert "new custodian's fingerprint" in scene.state(plan).stop.text


@pytest.mark.parametrize(("number", "is_shown"), [(1, True), (4, False)])
def test_refusal_has_the_whole_fingerprint_only_of_an_enrolled_custodian(scene, number, is_shown):
    refusal = scene.state(scene.asked(content(scene))).worded(Cause(scene.ids["b"], "custodian", public(number).hex()))
    assert (fingerprint(public(number)) in refusal.text) == is_shown


def test_earlier_kit_does_not_show_the_fingerprint_of_a_custodian_who_is_new_here(scene):
    made = real_key(scene)
    scene.approve(first := scene.asked(content(scene, made)))
    Run(scene, first).release().finish()
    scene.step(first)
    Custodian.objects.filter(key=public(1)).delete()  # as at a vertex that has joined since
    [key] = scene.decision(scene.asked(with_new_custodians(scene, made))).statement["keys"]
    assert key["kits"][0]["custodians"] == ["ann", BOB["fingerprint"], EVE["fingerprint"]]
