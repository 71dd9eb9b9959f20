"""Tests of the pages that enrol custodians, ask for recovery kits, and hand them out."""

import pytest
from django.urls import reverse

from console.pages.ledger import download_urls
from peers.models import Custodian, Plan
from peers.plans.content import parse
from tests.audit.console import PASSWORD, client_of
from tests.console.at_a import confirm, decision_page, error_at, filled, operator, progress_text
from tests.console.pages import visible
from tests.peers.kits.made import Run, content, enrol, enrolment, public, real_key, with_new_custodians
from tests.peers.plans.scene import scene
from vertex.kits.custodians import fingerprint, public_text
from vertex.kits.files import KIT, blocks_in

__all__ = ["operator", "scene"]
pytestmark = pytest.mark.long


def test_two_operators_enrol_a_custodian_and_one_removes_it(operator, settings):
    settings.VERTEX_TWO_PERSON = True
    url, viewer = reverse("admin:peers_custodian_add"), client_of("viewer")
    assert "vertex kit show" in error_at(operator.post(url, {"challenge": "", "public_key": "x"}), "public_key")
    body = enrolment(1, operator.post(url, {"challenge": "", "public_key": public_text(public(1))}).content.decode())
    assert "is incorrect" in error_at(operator.post(url, body | {"code": "1"}), "code")
    assert viewer.post(url, body).status_code == 403
    decision = operator.post(url, body | {"owner": "(outside)"}).url
    for person in (operator, client_of("approver")):
        assert not Custodian.objects.exists()
        shown = person.get(decision)
        assert body["fingerprint"] in visible(shown)
        answer = {"decision": "confirm", "reason": "called", "password": PASSWORD, "acknowledged": "on"}
        person.post(decision, filled(shown) | answer)
    assert "safe1, outside all companies" in visible(viewer.get(reverse("admin:peers_custodian_changelist")))
    page = reverse("admin:peers_custodian_change", args=[Custodian.objects.get().id])
    assert body["public_key"] in visible(operator.get(page))
    assert viewer.post(page, {"change": "remove"}).status_code == 403
    operator.post(page, {"change": "remove"})
    assert not Custodian.objects.exists()


def test_first_operator_types_new_fingerprints_and_both_confirm_the_owners(operator, scene, settings):
    settings.VERTEX_TWO_PERSON = True
    url, names = decision_page(scene.asked(with_new_custodians(scene))), ("ann", "bob", "eve")
    typed = {f"{name}-fingerprint": fingerprint(public(number)) for number, name in enumerate(names, 1)}
    ticked, shown = {f"{name}-owner": "on" for name in names}, operator.get(url)
    assert typed["bob-fingerprint"] not in shown.content.decode()
    answer = filled(shown) | {"decision": "confirm", "reason": "called", "password": PASSWORD}
    for field, value, error in [
        ("bob-fingerprint", "", "Ask bob to read"),
        ("bob-fingerprint", typed["ann-fingerprint"], "no custodian bob"),
        ("bob-owner", "", "Confirm this"),
    ]:
        refused = operator.post(url, answer | typed | ticked | {field: value})
        assert error in visible(refused)
        assert typed["eve-fingerprint"] in refused.content.decode()
    operator.post(url, answer | typed | ticked)
    approver = client_of("approver")
    assert typed["bob-fingerprint"] in approver.post(url, answer).content.decode()
    assert not Custodian.objects.exists()
    approver.post(url, answer | ticked)
    assert Custodian.objects.count() == 3


def test_form_brings_custodians(operator, scene):
    scene.key()
    url, keys = reverse("admin:keys_keyshare_kit"), [public_text(public(number)) for number in (1, 2)]
    form = filled(operator.get(url))
    for line, error in ((f"ann {keys[0]}", "Line 1 is incomplete"), (f"ann z {keys[0]}", "there is no peer")):
        assert error in error_at(operator.post(url, form | {"new_custodians": line}), "new_custodians")
    operator.post(
        url, form | {"new_custodians": f"ann, B, Public key:  {keys[0]}\r\nFingerprint: 12\r\n\r\nnotary - {keys[1]}"}
    )
    stated = parse(Plan.objects.get().text).custodians
    assert [(custodian.name, custodian.owner) for custodian in stated] == [("ann", scene.ids["b"]), ("notary", None)]


def test_form_asks_for_the_keys_that_the_list_has_found(operator, scene):
    enrol(scene)
    for name, quorum in (("cold one", "abc"), ("hot", "abc"), ("cold two", "abd")):
        scene.key(quorum, name=name)
    url = reverse("admin:keys_keyshare_kit") + "?q=cold"
    assert url in operator.get(reverse("admin:keys_keyshare_changelist") + "?q=cold").content.decode()
    form = filled(operator.get(url))
    assert "use the exception" in visible(operator.post(url, form | {"custodians": "safe1", "threshold": "1"}))
    assert "no custodian of d is enrolled" in visible(operator.post(url, form, follow=True))
    assert [key.name for key in parse(Plan.objects.get().text).keys] == ["cold one"]
    assert client_of("viewer").get(url).status_code == 403


def test_decision_shows_the_cost_and_earlier_kits_and_operators_download_the_file(operator, scene):
    made = real_key(scene, name="<i>cold</i>")
    confirm(client_of("approver"), plan := scene.asked(content(scene, made)))
    run = Run(scene, plan).release()
    assert download_urls([run.header.id.hex()]) == {}
    page = reverse("admin:keys_keyshare_change", args=[made.share.id])
    for part in ("this kit's file", f"{fingerprint(public(3))} (safe3)"):
        assert part in visible(operator.get(page))
    data, [url] = run.finish(), download_urls([run.header.id.hex()]).values()
    assert "this kit's file" not in visible(client_of("viewer").get(page))
    assert [url in each.get(page).content.decode() for each in (operator, client_of("viewer"))] == [True, False]
    for each in (url, reverse("admin:kits_download", args=[plan.id])):
        assert list(blocks_in(operator.get(each).getvalue().decode(), KIT, "it")) == [data]
        assert client_of("viewer").get(each).status_code == 403
    for text in (progress_text(operator, plan), visible(operator.get(reverse("admin:peers_custodian_changelist")))):
        assert "run a drill" in text
        assert "Download" in text
    second = scene.asked(content(scene, made, kit_threshold=1, few_owners=True))
    text = visible(operator.get(decision_page(second)))
    for part in (
        "<i>cold</i>",
        "for 1 of 3 custodians",
        "without any vertex, policy or approval",
        "1 owner alone",
        "doesn't revoke the earlier kit",
        "owned by c",
        fingerprint(public(3)),
    ):
        assert part in text
