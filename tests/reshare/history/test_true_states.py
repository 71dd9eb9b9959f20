"""Every page agrees on where a reshare stands. The key is 2 of a, b and c, where c leaves and d joins."""

from datetime import timedelta

import pytest
from django.db.models import F

from audit.models import Decision, Event
from keys.accounts.sessions import REFRESH
from keys.models import Receipt
from reshare.models import Reshare
from reshare.status.observing import situation_of
from tests.console.pages import visible
from tests.decided import abort, confirm
from tests.reshare.history.pages import deletion_url, element, reshare_url, situation
from tests.reshare.history.scenes import deal_and_name
from tests.reshare.ledger.checkpoints import shared_beginning
from tests.reshare.possession.scene import age, deletion_at, row_at
from vertex.errors import ApiError

pytestmark = pytest.mark.long
LISTS = ("/console/", "/console/changes/")


@shared_beginning
def replace_c(sites):
    sites.generate("abc")
    return deal_and_name(sites, "abc", "abd")


@pytest.fixture
def rows(sites):
    return replace_c(sites)


def look(sites, name, url):
    """Return a page as its automatic update fetches it, which asks for no proofs."""
    return sites.visitor(name).get(url, headers={REFRESH: "1"})


def note(sites, rows, name):
    return situation(look(sites, name, reshare_url(row_at(sites, rows, name))))


@pytest.mark.check
def test_all_holders_name_the_joiner_that_holds_the_confirmations(sites, rows):
    sites.down.add("d")
    sites.vote(rows, "ac")
    age(sites, timedelta(seconds=20))
    sites.run()
    for name in "abc":
        for text in (note(sites, rows, name), *(visible(look(sites, name, url)) for url in LISTS)):
            assert ("Waiting for d, silent since" in text, "to confirm" in text) == (True, False), (name, text)
    assert "Confirmations at a and c are held" in note(sites, rows, "b")
    sites.down.clear()
    sites.run()
    assert situation_of(row_at(sites, rows, "b")).phase == "finished"


def test_list_names_the_same_silent_joiner_as_the_overview(sites, rows):
    sites.down.add("d")
    age(sites)
    sites.vote(rows, "ac")
    age(sites, timedelta(seconds=20))
    sites.run()
    for url in LISTS:
        assert "Waiting for d, silent since" in visible(look(sites, "a", url)), url


def test_holder_that_answers_late_is_no_longer_blamed(sites, rows):
    sites.down.add("d")
    sites.vote(rows, "a")
    age(sites, timedelta(seconds=20))
    sites.down.clear()
    sites.run()
    age(sites, timedelta(seconds=20))
    assert note(sites, rows, "c") == "Waiting for b or c to confirm."


def test_vertex_without_a_worker_says_that_its_page_may_be_outdated(sites, rows, monkeypatch):
    def no_worker():
        raise ApiError("not_ready", "this vertex has no worker running")

    url = reshare_url(row_at(sites, rows, "d"))
    assert element(look(sites, "d", url), 'id="cut-off"', "p") == ""
    monkeypatch.setattr("vertex.liveness.require_worker", no_worker)
    assert "no worker" in element(look(sites, "d", url), 'id="cut-off"', "p")


def test_page_does_not_wait_for_the_confirmation_of_a_vertex_that_has_just_rejected(sites, rows):
    abort(row_at(sites, rows, "a"))
    assert note(sites, rows, "a").startswith("Your rejection counts as soon as")


def test_wait_for_erasures_begins_with_the_last_confirmation(sites, rows):
    sites.vote(rows, "ac")
    row = row_at(sites, rows, "b")
    Receipt.objects.filter(kind__in=("DELETED", "COMPLETED")).delete()
    Receipt.objects.filter(kind="STORED").update(received_at=F("received_at") - timedelta(hours=1))
    Reshare.objects.update(state="voting", committed_at=None, completed_at=None, clean_at=None, ended_at=None)
    found = situation_of(Reshare.objects.get(id=row.id))
    assert (found.phase, found.since) == (
        "erasing",
        Receipt.objects.filter(kind="CONFIRMED").order_by("id")[1].received_at,
    )


def test_aborted_reshare_can_not_be_confirmed_or_proposed(sites, rows, settings):
    sites.vote(rows, "ab", how=abort)
    for name, two_people in (("a", False), ("c", False), ("c", True)):
        row, settings.VERTEX_TWO_PERSON = row_at(sites, rows, name), two_people
        before = Event.objects.count(), Decision.objects.count()
        with pytest.raises(ApiError, match="aborted") as refusal:
            confirm(row)
        assert (refusal.value.err_type, row.state) == ("already_voted", "aborted")
        assert (Event.objects.count(), Decision.objects.count()) == before


def test_page_of_an_abort_follows_the_destruction_of_the_new_shares(sites, rows):
    sites.down.add("d")
    sites.vote(rows, "abc", how=abort)
    assert "The new share at d is set aside" in note(sites, rows, "a")
    sites.down.clear()
    sites.run()
    sites.write_letters()
    for url in (reshare_url(row_at(sites, rows, "a")), deletion_url(deletion_at(sites, rows, "a"))):
        page = look(sites, "a", url)
        assert situation(page) == "This reshare was aborted."
        assert element(page, 'id="counts"', "div").startswith("New shares destroyed3 of 3")
