"""The overview has one row for each key that needs attention, which names the company that blocks it."""

import re
from datetime import timedelta

import pytest

from keys.sessions import lateness
from reshare.models import Reshare
from tests.console.pages import in_sight
from tests.reshare.ledger.checkpoints import pending_reshare
from tests.reshare.possession.scene import age, lose_new_share

pytestmark = pytest.mark.long


@pytest.fixture
def rows(sites):
    """A pending reshare from a, b and c to a, b and d."""
    rows = pending_reshare(sites, "abc", "abd")
    sites.become("a")
    sites._learn_parties()
    return rows


def overview(sites, name="a"):
    """Return the text in sight, in which the key must appear exactly once."""
    text = in_sight(sites.console(name).get("/console/"))
    assert text.count(Reshare.objects.earliest("created_at").key_title) == 1, text
    return text


def test_pending_deletion_has_only_its_decision(sites, rows):
    text = overview(sites)
    assert re.search(r"Needs a decision \(1\).*Waiting for 2 of a \(this vertex\), b and c to confirm.*Review", text)
    assert "Unfinished reshares" not in text
    assert re.search("Unfinished reshares .* Waiting for 2 of .* to confirm", overview(sites, "d"))


def test_held_confirmation_names_the_silent_holder_and_not_one_that_was_late_earlier(sites, rows):
    late = sites.at("b").identity
    age(sites)
    sites.down.add("d")
    sites.vote(rows, "a")
    age(sites, timedelta(seconds=20))
    sites.run()
    sites.become("a")
    lateness.record_missing(late)
    text = overview(sites)
    assert re.search(
        r"Waiting for d, silent since .* UTC\. Nothing has been erased here\. Call the operators of d", text
    )
    assert "Other holdersnot responding: d" in text
    assert "a new holder" not in text.lower()
    assert text.index("Health") < text.index("was missing")


def test_decision_names_the_holder_that_has_lost_its_new_share(sites, rows):
    lose_new_share(sites, rows, "d")
    sites.run()
    assert re.search("Needs a decision .* The new share at d is lost", overview(sites))


def test_two_unfinished_reshares_of_a_key_share_its_row(sites):
    sites.generate("abc")
    sites.down.add("c")
    sites.reshare("abd", confirming="ab")
    sites.deal("ab")
    assert re.search("to confirm.* to erase the old share|to erase the old share.* to confirm", overview(sites))
