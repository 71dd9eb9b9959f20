"""Late confirmations on real vertices with a lost or offline joiner. VERTEX_PICTURES=<directory> keeps pictures."""

import os
import shutil
import time
from contextlib import closing
from pathlib import Path

import pytest
from playwright.sync_api import expect

from cluster.cluster import Cluster
from cluster.embedded import EmbeddedServers
from cluster.peers import introduce
from cluster.vertex import PROCESSES
from reshare.possession.status import FRESH
from tests.browser.axe import violations
from tests.browser.console import signed_in
from tests.browser.test_votes import reshare_at
from tests.browser.widths import misfits
from tests.vertices.outside import (
    approve_reshare,
    keygen,
    new_party,
    parallel_map,
    renewed,
    reshare_body,
    room,
    sign,
    until,
)

PICTURES = Path(folder) if (folder := os.environ.get("VERTEX_PICTURES")) else None


def party_at(vertex):
    return new_party(vertex.url, vertex.admin_token)


def replace_b(a, b, joiner):
    """Reshare a 2-of-2 key from a and b to a and the joiner, so that one confirmation erases both old shares."""
    approve_reshare([a, b], [a, joiner], 2)
    name = room(a, 3)

    def call(party):
        role = "existing" if party is a else "departing" if party is b else "new"
        return party.user.ok(f"POST /ecdsa/reshare/{role}-party", reshare_body(party, [a, joiner], 2, name))

    responses = parallel_map([a, joiner, b], call)
    until(lambda: [newest(party)["stored"] for party in (a, b)], [2, 2])
    return renewed([a, joiner], [response["key_id"] for response in responses[:2]])


def newest(party):
    return party.user.ok(f"GET /reshares/{party.user.ok('GET /reshares')['results'][-1]['reshare_id']}")


def old_states(*parties):
    return [party.user.ok(f"GET /keys/{party.key_id}")["state"] for party in parties]


@pytest.fixture(scope="module")
def scene(tmp_path_factory):
    """Two pending reshares whose proofs have really aged. One has c as its joiner, and the other d."""
    with (
        closing(EmbeddedServers(tmpfs=True)) as servers,
        Cluster(4, tmp_path_factory.mktemp("joiners"), servers=servers, say=print) as cluster,
    ):
        introduce(cluster)
        keys = {}
        for joiner in "cd":
            keygen(old := [party_at(cluster.vertex(name)) for name in "ab"], 2)
            keys[joiner] = old, replace_b(*old, party_at(cluster.vertex(joiner)))
            until(lambda old=old: len(reshare_at(old[0])["party_names"]), 3)
        time.sleep(FRESH.total_seconds())
        yield cluster, keys


def deletion_page(browser, vertex, party):
    page = signed_in(browser, vertex)
    page.goto(f"{vertex.url}/console/reshare/reshare/{newest(party)['reshare_id']}/change/")
    page.get_by_role("link", name="vertex's old share").first.click()
    return page


def decide(page, vertex, button):
    if page.locator("#options #decide").count():
        page.get_by_text("Other options").click()
    form = page.locator("form", has=page.get_by_role("button", name=button))
    form.locator("textarea[name=reason]").fill("As agreed")
    form.locator("input[name=password]").fill(vertex.admin_password)
    form.get_by_role("button", name=button).click()


def test_offline_joiner_delays_the_erasure_until_it_returns(browser, scene):
    cluster, keys = scene
    (a, b), new = keys["c"]
    cluster.vertex("c").stop()
    page = deletion_page(browser, cluster.vertex("a"), a)
    decide(page, cluster.vertex("a"), "Confirm")
    until(lambda: newest(a)["alarms"], ["holder_silent"])
    assert (newest(a)["held"], old_states(a, b)) == ("confirmation", ["retiring"] * 2)
    for process in PROCESSES:
        cluster.vertex("c").restart(process)
    cluster.wait_ready()
    until(lambda: [newest(party)["state"] for party in (a, b, new[1])], ["clean"] * 3)
    sign(new)
    page.close()


def test_wiped_joiner_erases_nothing_and_the_page_leads_to_a_new_reshare(browser, scene):
    cluster, keys = scene
    (a, b), _ = keys["d"]
    shutil.rmtree(cluster.vertex("d").keystore)
    page = deletion_page(browser, cluster.vertex("a"), a)
    assert list(misfits(page, PICTURES, "wiped-before")) == []
    decide(page, cluster.vertex("a"), "Confirm")
    expect(page.locator("#situation")).to_contain_text("Waiting for d, silent since")
    page.reload()
    assert list(misfits(page, PICTURES, "wiped-held")) == []
    assert list(violations(page)) == []
    assert old_states(a, b) == ["retiring"] * 2
    sign([a, b])

    decide(page, cluster.vertex("a"), "Reject")
    decide(other := deletion_page(browser, cluster.vertex("b"), b), cluster.vertex("b"), "Reject")
    until(lambda: old_states(a, b), ["active"] * 2)
    new = replace_b(a, b, party_at(cluster.vertex("c")))
    decide(last := deletion_page(browser, cluster.vertex("a"), a), cluster.vertex("a"), "Confirm")
    until(lambda: old_states(a, b, *new), ["erased", "erased", "active", "active"])
    sign(new)
    for each in (page, other, last):
        each.close()
