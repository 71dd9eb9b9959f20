"""Tests of what each vertex shows after its operators have voted. VERTEX_PICTURES=<directory> keeps screenshots."""

import os
from contextlib import closing
from pathlib import Path
from types import SimpleNamespace

import pytest

from cluster.cluster import Cluster
from cluster.embedded import EmbeddedServers
from cluster.peers import introduce
from tests.browser.axe import violations
from tests.browser.console import signed_in
from tests.browser.widths import misfits
from tests.reshare.history.pages import counts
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

# The votes in their order, the final state, and the numbers of confirmations, votes against and erased shares.
STORIES = {
    "all-confirm": ({"a": "Confirm", "b": "Confirm", "c": "Confirm"}, "clean", (3, 0, 3)),
    "outvoted": ({"c": "Reject", "a": "Confirm", "b": "Confirm"}, "clean", (2, 1, 3)),
    "two-reject": ({"a": "Confirm", "b": "Reject", "c": "Reject"}, "aborted", (1, 2, 0)),
}


@pytest.fixture(scope="module")
def vertices(tmp_path_factory):
    with (
        closing(EmbeddedServers(tmpfs=True)) as servers,
        Cluster(4, tmp_path_factory.mktemp("votes"), servers=servers, say=print) as cluster,
    ):
        introduce(cluster)
        yield {vertex.name: vertex for vertex in cluster.vertices}


def reshare_at(party):
    [line] = party.user.ok("GET /reshares")["results"]
    return party.user.ok(f"GET /reshares/{line['reshare_id']}")


def replace_c_by_d(a, b, c, d, **fields):
    approve_reshare([a, b, c], [a, b, d], 2)
    name = room(a, 4)

    def call(party):
        role = "departing" if party is c else "new" if party is d else "existing"
        return party.user.ok(f"POST /ecdsa/reshare/{role}-party", reshare_body(party, [a, b, d], 2, name) | fields)

    responses = parallel_map([a, d, b, c], call)
    until(lambda: [reshare_at(party)["stored"] for party in (a, b, c)], [3, 3, 3])
    return renewed([a, d], [response["key_id"] for response in responses[:2]])


@pytest.mark.parametrize("story", STORIES)
def test_every_vertex_shows_the_real_votes(browser, vertices, story):
    votes, state, numbers = STORIES[story]
    parties = {name: new_party(vertex.url, vertex.admin_token) for name, vertex in vertices.items()}
    old = list(parties.values())[:3]
    keygen(old, 2)
    # With the default of two, the third holder would follow before its operator could confirm.
    new = replace_c_by_d(*parties.values(), deletions_required=3 if story == "all-confirm" else 2)
    pages = {name: signed_in(browser, vertex) for name, vertex in vertices.items()}
    pictures = Path(folder) if (folder := os.environ.get("VERTEX_PICTURES")) else None

    def open_page(name, kind):
        reshare_id = reshare_at(parties[name])["reshare_id"]
        pages[name].goto(f"{vertices[name].url}/console/reshare/reshare/{reshare_id}/change/")
        if kind == "deletion":
            pages[name].get_by_role("link", name="vertex's old share").click()
        return pages[name]

    for name, vote in votes.items():
        until(lambda name=name: open_page(name, "deletion").locator("button[value=confirm]").count(), 1)
        page = pages[name]
        assert list(misfits(page, pictures, f"{story}-{name}-before")) == []
        page.fill("textarea[name=reason]", "As agreed" if vote == "Confirm" else "We did not agree")
        page.fill("input[name=password]", vertices[name].admin_password)
        page.get_by_role("button", name=vote).click()
        until(lambda name=name: any(x["here"] and x["vote"] for x in reshare_at(parties[name])["parties"]), True)

    until(lambda: {reshare_at(party)["state"] for party in parties.values()}, {state})
    until(lambda: sorted(reshare_at(parties["c"])["party_names"].values()), list(vertices))
    for name in vertices:
        for kind in ("reshare", "deletion") if name in votes else ("reshare",):
            page = open_page(name, kind)
            assert counts(SimpleNamespace(text=page.content())) == numbers, (name, kind)
            assert list(misfits(page, pictures, f"{story}-{name}-{kind}")) == []
            assert name != "c" or list(violations(page)) == []
        pages[name].close()
    sign(new if state == "clean" else old[:2])
