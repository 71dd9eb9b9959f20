"""A finished reshare's page, API, timeline and CSV file show who waived whose proof, and why."""

from datetime import timedelta

import pytest
from django.utils import timezone

from audit.models import Decision, Deletion
from keys import retention
from reshare.selectors import reshare_detail
from tests.console.pages import visible
from tests.decided import decide
from tests.reshare.ledger.checkpoints import pending_reshare
from tests.reshare.possession.moves import hold_move
from tests.reshare.possession.scene import age, row_at

pytestmark = [pytest.mark.long, pytest.mark.django_db(transaction=True)]
REASON = "d has checked its <b>disk</b>"


def test_finished_reshare_shows_its_waiver(sites):
    rows = pending_reshare(sites, "ab", "abd")
    sites.down.add("d")
    age(sites)
    sites.vote(rows, "a")
    age(sites, timedelta(seconds=20))
    assert decide("waive", row_at(sites, rows, "a").id, "admin", acknowledged=True, reason=REASON)
    sites.run()
    row, joiner = row_at(sites, rows, "a"), sites.at("d").keygen_id
    browser = sites.visitor("a")
    assert row.completed_at is not None
    assert not retention._decisions(timezone.now() + timedelta(days=4000)).filter(kind="waive").exists()

    detail = reshare_detail(row, with_reasons=True)
    [waiver] = detail["waivers"]
    assert (waiver["keygen_id"], waiver["status"], waiver["decision"]["reason"]) == (joiner, "silent", REASON)
    assert reshare_detail(row)["waivers"][0]["decision"]["reason"] is None
    assert [entry["keygen_id"] for entry in detail["timeline"] if entry["step"] == "waived"] == [joiner]
    deletion = Deletion.objects.get(own=True)
    for path in (f"reshare/reshare/{row.id}", f"audit/deletion/{deletion.id}"):
        text = visible(browser.get(f"/console/{path}/change/"))
        assert ("The proof of d (silent) was waived" in text, REASON in text) == (True, True)
    assert f"{joiner} (silent); admin: {REASON}" in browser.get("/console/audit/deletion/csv/").getvalue().decode()

    Decision.objects.filter(kind="waive").delete()  # as earlier releases did after a while
    assert [(each["keygen_id"], each["decision"]) for each in reshare_detail(row)["waivers"]] == [(joiner, None)]


def test_each_key_of_a_move_shows_the_waiver_that_was_decided_about_one(sites):
    keys = hold_move(sites, 2)
    assert decide("waive", row_at(sites, keys[0], "a").id, "admin", acknowledged=True, reason=REASON)
    for rows in keys:
        [waiver] = reshare_detail(row_at(sites, rows, "a"), with_reasons=True)["waivers"]
        assert waiver["decision"]["reason"] == REASON
