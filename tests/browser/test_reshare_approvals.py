"""Operators approve a reshare in advance, and revoke that. VERTEX_PICTURES=<directory> keeps screenshots."""

import os
from contextlib import closing
from pathlib import Path

import pytest
from playwright.sync_api import expect

from cluster.cluster import PRODUCTION, Cluster
from cluster.embedded import EmbeddedServers
from tests.browser.axe import violations
from tests.browser.console import review_reshare, signed_in
from tests.browser.widths import misfits
from tests.vertices.operators import approval_at
from tests.vertices.outside import keygen, new_party, reshare_body, reshared, room

PICTURES = Path(folder) if (folder := os.environ.get("VERTEX_PICTURES")) else None


@pytest.fixture
def cluster(tmp_path):
    with (
        closing(EmbeddedServers(tmpfs=True)) as servers,
        Cluster(3, tmp_path, servers=servers, settings=PRODUCTION, say=print) as started,
    ):
        yield started


def look(page, name):
    assert (list(misfits(page, PICTURES, f"approve-reshare-{name}")), list(violations(page))) == ([], [])


def answer(page, button, password):
    page.fill("textarea[name=reason]", "c has confirmed its keygen id by phone")
    page.fill("input[name=password]", password)
    page.locator("#decide").get_by_role("button", name=button).click()


def test_two_operators_approve_in_advance_and_one_revokes(browser, cluster):
    vertex = cluster.vertex("a")
    a, b, c = (new_party(each.url, each.admin_token, "ed25519") for each in cluster.vertices)
    keygen([a, b], 2)
    first, second = signed_in(browser, vertex), signed_in(browser, vertex, approver=True)
    key_page = f"{vertex.url}/console/keys/keyshare/{a.key_id}/change/"

    def refusal():
        body = reshare_body(a, [a, b, c], 2, room(a, 3))
        return a.user.call("POST /ed25519/reshare/existing-party", body).body

    def propose():
        first.goto(key_page)
        review_reshare(first, c.keygen_id)
        look(first, "decision")
        answer(first, "Approve", vertex.admin_password)
        expect(first.get_by_text("Proposed: another operator")).to_be_visible()

    def approve():
        second.goto(f"{vertex.url}/console/")
        second.locator("[aria-labelledby=decide-now] a.vx-button").click()
        answer(second, "Approve", vertex.approver_password)
        expect(second.locator("#consequence")).to_contain_text("approved until")

    first.goto(key_page)
    review_reshare(first, c.keygen_id[:-1])
    expect(first.get_by_role("alert")).to_contain_text("not a keygen_id")
    expect(first.locator("#field-keygen_ids .vx-hint")).to_contain_text(f"Id of a (this vertex): {a.keygen_id}")
    look(first, "form")

    propose()
    assert refusal()["err_code"] == "approval_required", "one operator is not enough"
    approve()
    look(second, "approved")

    first.goto(key_page)
    look(first, "key")
    first.locator("[aria-labelledby=waiting] .vx-line", has_text="not been used yet").get_by_role("link").click()
    answer(first, "Reject", vertex.admin_password)
    expect(first.locator("#decision")).to_contain_text("rejected")
    look(first, "revoked")
    assert "rejected" in refusal()["err_msg"]
    first.goto(key_page)
    expect(first.get_by_text("No pending requests")).to_be_visible()

    propose()
    approve()
    approval_at(cluster)([b], [a, b, c], 2)
    new = reshared([a, b], 2, [c], approve=lambda *_: None)
    assert [party.key["state"] for party in new] == ["quarantined"] * 3
