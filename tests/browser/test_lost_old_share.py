"""A deadline on real vertices after an old share was lost. VERTEX_PICTURES=<directory> keeps pictures."""

from contextlib import closing

import psycopg
import pytest
from playwright.sync_api import expect

from cluster.cluster import Cluster
from cluster.embedded import EmbeddedServers
from cluster.peers import introduce
from tests.browser.axe import violations
from tests.browser.test_lost_joiner import PICTURES, decide, deletion_page, newest, old_states, party_at
from tests.browser.widths import misfits
from tests.vertices.outside import keygen, reshared, sign, until


@pytest.fixture
def cluster(tmp_path):
    deadlines = {"VERTEX_STORE_BY": "30", "VERTEX_VOTE_BY": "30"}
    with (
        closing(EmbeddedServers(tmpfs=True)) as servers,
        Cluster(3, tmp_path, servers=servers, settings=deadlines, say=print) as started,
    ):
        introduce(started)
        yield started


def add_third_holder(a, b, joiner):
    new = reshared([a, b], 2, [joiner])
    until(lambda: [newest(party)["stored"] for party in new], [3] * 3)
    return new


def test_deadline_destroys_no_new_share_and_confirming_saves_the_key(browser, cluster):
    a, b, c = map(party_at, cluster.vertices)
    keygen([a, b], 2)
    new = add_third_holder(a, b, c)
    with psycopg.connect(cluster.vertex("b").database_url) as database:
        [(data_key,)] = database.execute("SELECT data_key FROM keys_keyshare WHERE id = %s", [b.key_id])
    (cluster.vertex("b").keystore / "keys" / data_key).unlink()

    until(lambda: [newest(party)["alarms"] for party in (a, b, c)], [["hung", "old_shares_lost"]] * 3)
    assert [party["vote"] for party in newest(c)["parties"]] == [None] * 3
    assert old_states(*new) == ["quarantined"] * 3
    page = deletion_page(browser, cluster.vertex("a"), a)
    expect(page.locator("#old-losses")).to_contain_text("b reports that its old share is missing")
    assert (list(misfits(page, PICTURES, "old-share-lost")), list(violations(page))) == ([], [])

    decide(page, cluster.vertex("a"), "Reject")
    until(lambda: newest(a)["held"], "rejection")
    page.reload()
    assert list(misfits(page, PICTURES, "old-share-lost-rejected")) == []
    decide(page, cluster.vertex("a"), "Confirm")
    until(lambda: old_states(*new), ["active"] * 3)
    sign(new[1:])
    page.close()
