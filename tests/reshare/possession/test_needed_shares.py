"""The pages about a key never call it lost, or advise destroying new shares, while it depends on those shares."""

from pathlib import Path

import pytest
from django.db import connection
from django.test.utils import CaptureQueriesContext
from django.urls import reverse
from django.utils import timezone

from node.notices.alarms import Alarms
from reshare.models import ShareReport
from reshare.possession.needed_shares import needed_shares
from tests.console.pages import visible
from tests.decided import abort
from tests.reshare.history.pages import plain, reshare_url
from tests.reshare.ledger.checkpoints import pending_reshare
from tests.reshare.ledger.test_lost_old_holders import record, strand
from tests.reshare.ledger.test_rescue import park
from tests.reshare.possession.scene import lose_new_share, row_at
from tests.reshare.rescue import rescue

pytestmark = pytest.mark.long

OVERVIEW, OLD_SHARES = "/console/", "/console/audit/deletion/"
DEPENDS, LOST = "depends on the new shares", "and is lost"
DESTROY = ("An old quorum could", "old quorum could still", "Destroy the unused", "must destroy", "Have them erased")


def lose_old_share(sites, rows, name):
    (Path(sites.keystores[name]) / "keys" / row_at(sites, rows, name).old_share.data_key).unlink()
    sites.run()


def missing_while_voting(sites):
    sites.generate("ab")
    rows = sites.deal("abd")
    lose_old_share(sites, rows, "b")
    return rows


def key_page(sites, rows, name):
    row = row_at(sites, rows, name)
    return sites.console(name).get(reverse("admin:keys_keyshare_change", args=[row.old_share_id or row.new_share_id]))


def pages(sites, rows, name):
    return [key_page(sites, rows, name), *map(sites.console(name).get, (OVERVIEW, OLD_SHARES))]


@pytest.mark.check
@pytest.mark.parametrize("name", "ad")
def test_pages_say_to_keep_parked_shares_and_their_rescue_backups(sites, name):
    rows = park(sites)
    rescue(sites, name, rows[name])
    for page in pages(sites, rows, name):
        assert [advice for advice in DESTROY if advice in visible(page)] == []
        assert DEPENDS in visible(page)
        assert reshare_url(row_at(sites, rows, name)) in page.text
    notices = [notice.text() for notice in Alarms().notices(timezone.now()) if notice.alarm == "old_quorum"]
    assert ["Keep them" in text for text in notices] == [True]


def test_parked_shares_are_not_needed_while_enough_old_shares_remain(sites):
    rows = pending_reshare(sites, "abc", "ad")
    sites.down.add("c")
    sites.vote(rows, "ab", abort)
    record(sites, "vertex_lost", "c", at="a")
    text = visible(sites.console("a").get(OLD_SHARES))
    assert ("Destroy the unused share" in text, DEPENDS in text) == (True, False)


def test_needed_shares_take_a_fixed_number_of_queries(sites):
    counts = []
    for number in (1, 2):
        missing_while_voting(sites)
        sites.become("a")
        with CaptureQueriesContext(connection) as queries:
            assert len(needed_shares()) == number
        counts.append(len(queries))
    assert counts[0] == counts[1]


@pytest.mark.parametrize("scene", [missing_while_voting, strand, park])
def test_key_is_not_called_lost_while_enough_new_shares_exist(sites, scene):
    rows = scene(sites)
    for page in pages(sites, rows, "a")[:2]:
        assert (LOST in visible(page), DEPENDS in visible(page)) == (False, True)
        assert reshare_url(row_at(sites, rows, "a")) in page.text


def test_key_is_called_lost_if_too_few_new_shares_exist_too(sites):
    rows = strand(sites)
    lose_new_share(sites, rows, "d")
    sites.run()
    assert [LOST in visible(page) for page in pages(sites, rows, "a")[:2]] == [True, True]


def test_holder_of_the_missing_share_is_not_told_to_ask_for_a_reshare(sites):
    text = visible(key_page(sites, missing_while_voting(sites), "b"))
    assert ("Missing share" in text, "ask the other holders to reshare" in text) == (True, False)


def listed_states(sites, name):
    """Return the state that the list of old shares shows for each holder."""
    found = sites.console(name).get(OLD_SHARES).context["cl"]
    return {sites.owners[bytes(row.party)]: plain(found.model_admin.state_badge(row)) for row in found.result_list}


@pytest.mark.parametrize(("scene", "state"), [(missing_while_voting, "missing"), (strand, "lost with its vertex")])
def test_lost_old_share_is_not_listed_as_in_use(sites, scene, state):
    scene(sites)
    assert listed_states(sites, "a") == {"a": "pending still in use", "b": f"pending {state}"}


def test_rejection_is_not_listed_as_aborted_while_the_vote_is_open(sites):
    rows = pending_reshare(sites, "abc", "abd")
    abort(row_at(sites, rows, "a"))
    assert listed_states(sites, "a")["a"] == "rejection waiting still in use"
    sites.run()
    assert [listed_states(sites, name)["a"] for name in "ab"] == ["voted against still in use"] * 2


def test_rescue_backup_is_not_listed_as_a_backup_of_the_current_shares(sites):
    rows = strand(sites)
    rescue(sites, "a", rows["a"])
    text = visible(sites.console("a").get(OLD_SHARES))
    assert ("of the current shares" in text, "of the new shares" in text) == (False, True)
    assert "2 new shares are waiting" in text
    sites.vote(rows, "a")
    assert "of the current shares" in visible(sites.console("a").get(OLD_SHARES))


def test_overview_dates_a_missing_share_from_its_loss(sites):
    share = row_at(sites, missing_while_voting(sites), "b").old_share
    [item] = [item for item in sites.console("b").get(OVERVIEW).context["decisions"].items if "missing" in item.title]
    assert item.since == ShareReport.objects.get(gid=share.gid, state="missing").missing_at
