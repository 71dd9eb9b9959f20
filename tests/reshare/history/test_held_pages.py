"""The console shows each new holder's last proof, and what operators can do about a held reshare."""

import re
from datetime import timedelta

import pytest
from django.urls import reverse

from audit.models import Deletion, Event
from console.pages.decisions import decision_url
from console.toolkit.wording.events import names_for, sentence
from keys import clock
from keys.accounts.sessions import REFRESH
from keys.models import Stop
from mpc.identity import decode_keygen_id
from reshare.models import Reshare
from reshare.possession import reports
from reshare.possession.messages import Report, ShareState
from reshare.services.reconcile import reconcile
from tests.console.pages import buttons, in_sight, visible
from tests.decided import confirm_as_policy
from tests.reshare.console import submit_decision
from tests.reshare.history.pages import counts, deletion_url, element, plain, reshare_url, situation
from tests.reshare.history.scenes import deal_and_name
from tests.reshare.ledger.checkpoints import shared_beginning
from tests.reshare.possession.scene import age, lose_new_share, old_states, row_at
from tests.reshare.requests import existing_request, new_quorum, request_fields

pytestmark = pytest.mark.long


@shared_beginning
def deal_after_backup(sites):
    sites.generate("ab")
    sites.back_up("a")
    return deal_and_name(sites)


@pytest.fixture
def rows(sites):
    """A pending reshare of a 2-of-2 key from a and b to a and d. The old share of a has a backup."""
    return deal_after_backup(sites)


def url():
    return deletion_url(Deletion.objects.get(own=True))


def look(sites, name="a", address=url):
    """Return a page as its automatic update fetches it."""
    return sites.console(name).get(address(), headers={REFRESH: "1"})


def proofs(sites, page):
    found = re.findall(r'data-holder="(\w+)".*?"New share">(.*?)</td>', page.text, re.DOTALL)
    return {sites.owners[decode_keygen_id(party)]: plain(cell) for party, cell in found}


def hold(sites):
    """Let a confirm on the page while d is offline. Return the page that follows the confirmation."""
    age(sites)
    sites.down.add("d")
    page = submit_decision(sites.console("a"), url(), acknowledged="on")
    sites.run()
    age(sites, timedelta(seconds=20))
    sites.run()
    return page


@pytest.mark.check
def test_only_opening_the_page_asks_for_the_proofs_that_allow_destroying_copies(sites, rows):
    age(sites, timedelta(hours=3))
    page = look(sites)
    assert proofs(sites, page)["d"] == "unknown proof expired; doesn't block"
    assert "d 3 hours ago" in element(page, 'id="ages"', "p")
    assert not Reshare.objects.get().wants_proofs

    page = sites.console("a").get(url())
    assert proofs(sites, page)["d"].startswith("unknown being asked")
    assert element(page, 'id="copies"', "p").startswith("Don't destroy these copies yet")
    updated = set(re.findall(r'id="([\w-]+)"[^>]* data-refresh', page.text))
    assert updated == {"head", "holders", "reject-warning", "consequence", "orders", "progress"}  # no field

    sites.become("d")
    Stop.objects.create(id=1, stopped_by="admin", reason="", stopped_at=clock.now())
    sites.run()
    page = look(sites)
    assert proofs(sites, page)["d"].startswith("proved Its vertex is stopped")
    assert element(page, 'id="copies"', "p").startswith("Destroy these copies")


@pytest.mark.check
def test_held_confirmation_is_no_vote_and_can_be_rejected(sites, rows):
    assert "Confirmed: this page shows" in hold(sites).text
    for page in (look(sites, address=lambda: reshare_url(Reshare.objects.get())), look(sites)):
        assert proofs(sites, page)["d"].startswith("unknown silent since ")
        for text in ("Waiting for d, silent since", "Nothing has been erased", "continues by itself", "votes to abort"):
            assert text in situation(page)
        assert counts(page) == (0, 0, 0)
    assert buttons(page) == {"reject"}
    assert re.search("Waive.*supersede.*rejecting withdraws it", element(page, 'id="options"', "details"))
    overview = visible(page.client.get("/console/"))
    assert "Waiting for d, silent since" in overview

    submit_decision(page.client, url(), decision="reject")
    sites.down.clear()
    sites.run()
    assert (counts(look(sites)), old_states(sites, rows, "ab")) == ((0, 1, 0), ["retiring"] * 2)


@pytest.mark.check
def test_waiver_page_names_the_holder_and_the_risk(sites, rows):
    hold(sites)
    client, waiver = sites.console("a"), decision_url("waive", str(rows["a"]))
    assert f'href="{waiver}"' in client.get(url()).text
    page = client.get(waiver)
    assert visible(page, "h1").endswith("without a proof from d?")
    assert "Only 1 of the 2 new holders would pass without a waiver" in visible(page)
    submit_decision(client, waiver, acknowledged="on")
    assert "waived" in proofs(sites, look(sites))["d"]
    sites.run()
    assert old_states(sites, rows, "ab") == ["erased"] * 2


@pytest.mark.check
def test_lost_share_is_never_shown_as_stored_and_the_page_says_how_to_start_again(sites, rows):
    lose_new_share(sites, rows, "d")
    sites.run()
    page = look(sites)
    assert proofs(sites, page)["d"] == "lost share missing; blocks"
    assert "New shares stored 1 of 2" in visible(page)
    assert element(page, 'id="copies"', "p").startswith("Don't destroy these copies yet")
    assert re.search("at d is lost.*all old holders should reject.*calls “create” again", situation(page))
    assert "Waive" not in visible(page)


def test_page_about_a_lost_share_says_which_rejection_aborts_the_reshare(sites):
    sites.generate("abc")
    rows = deal_and_name(sites, "abc", "abd")
    lose_new_share(sites, rows, "d")
    sites.run()
    assert situation(page := look(sites)).startswith("The new share at d is lost")
    assert element(page, 'id="reject-warning"', "p").startswith("Rejecting is no veto")
    submit_decision(sites.console("a"), url(), decision="reject")
    sites.run()
    assert element(look(sites, "b"), 'id="reject-warning"', "p").startswith("Rejecting aborts")


@pytest.mark.check
def test_warning_to_record_a_silent_old_holder_before_rejecting_is_not_folded_away(sites):
    sites.generate("ab")
    deal_and_name(sites, new="abd")
    assert "record it as lost" not in in_sight(look(sites))
    age(sites)
    sites.down.add("b")
    sites.console("a").get(url())
    sites.run()
    age(sites, timedelta(seconds=20))
    assert re.search("record it as lost.*Reject", in_sight(look(sites)))


def test_held_erasure_has_no_deadline_and_cannot_be_rejected(sites):
    sites.generate("abc")
    rows = deal_and_name(sites, "abc")
    sites.vote(rows, "b")
    sites.down = set("abd")
    sites.vote(rows, "c", confirm_as_policy)
    age(sites)
    sites.down = {"d"}
    sites.run()
    page = look(sites, "b")
    assert situation(page).startswith("Enough holders have confirmed, but erasing waits for d")
    assert ("votes to abort" in situation(page), buttons(page)) == (False, set())


def test_page_of_a_reshare_whose_room_is_not_full_links_to_its_cancellation(sites):
    sites.generate("ab")
    parties = [sites.at("b"), sites.at("a")]
    row = existing_request(**request_fields(sites.vertex, parties[1], sites.vertex.room(2)), **new_quorum(parties, 2))
    page = look(sites, address=lambda: reshare_url(row))
    assert situation(page).startswith("Waiting for the other holders to join the room")
    assert 'value="cancel"' in page.client.get(re.search(r'href="([^"]+)">Cancel the request', page.text)[1]).text


def test_key_page_names_the_holder_whose_present_share_is_missing(sites):
    sites.generate("abc")
    rows = deal_and_name(sites, "abc", "abd")
    sites.vote(rows, "ab")
    sites.become("a")
    sites._learn_parties()
    lose_new_share(sites, rows, "d")
    reconcile()
    sites.run_tasks()
    client = sites.console("d")
    assert "missing" in visible(client.get(reverse("admin:keys_keyshare_changelist")), "tbody")

    party = sites.at("d").identity
    share = row_at(sites, rows, "a").new_share
    reports.store(Report(party, bytes(share.gid), 2**62, ShareState.MISSING), None)
    client = sites.console("a")
    text = visible(client.get(reverse("admin:keys_keyshare_change", args=[share.pk])))
    assert "Share missing: d." in text
    assert "1 of its 3 vertices has a missing share." in text
    assert "has lost 1 vertex" in visible(client.get("/console/"))
    event = Event.objects.get(action="holder.share_missing")
    assert plain(sentence(event, names_for([event]))) == f"d reported that its share of {share.title} is missing"


def test_cancelled_request_is_not_called_failed(sites):
    sites.generate("ab")
    parties = [sites.at("b"), sites.at("a")]
    row = existing_request(**request_fields(sites.vertex, parties[1], sites.vertex.room(2)), **new_quorum(parties, 2))
    client = sites.console("a")
    client.post(reverse("admin:keys_protocolsession_change", args=[row.session_id]), {"change": "cancel"})
    for address in (reshare_url(row), "/console/changes/", "/console/reshare/reshare/"):
        text = visible(client.get(address)).partition("Newest first")[2] or visible(client.get(address))
        assert ("cancelled" in text, "failed" in text, "executor_result" in text) == (True, False, False), address
