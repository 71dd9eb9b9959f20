"""Tests that a page which can't show a whole list says how much it leaves out."""

import re

import pytest
from django.urls import reverse

from audit.models import Deletion
from audit.services import OperatorAnswer, decide
from console.pages import overview
from tests.audit.conftest import no_signal_receivers  # noqa: F401
from tests.audit.console import client_of
from tests.audit.shown import ready_deletion
from tests.console.pages import visible

pytestmark = pytest.mark.usefixtures("operators", "production")


@pytest.fixture(autouse=True)
def short_lists(monkeypatch):
    monkeypatch.setattr(overview, "_SHOWN", 3)
    monkeypatch.setattr(overview, "_own_health", list)


def offered(who):
    """Return the overview's text, and the pages on which it asks this operator to decide."""
    page = client_of(who).get("/console/")
    return visible(page), re.findall(r'href="([^"]+)" aria-label="Review', page.text)


def propose(deletions, who):
    for deletion in deletions:
        decide(kind="deletion", subject=str(deletion.pk), answer=OperatorAnswer(f"operator:{who}", "why"))


def test_overview_counts_all_decisions_and_offers_the_unanswered_ones():
    deletions = [ready_deletion(party=bytes([number]) * 32) for number in range(5)]
    urls = [reverse("admin:audit_deletion_change", args=[deletion.pk]) for deletion in deletions]
    text, links = offered("operator")
    assert "Needs a decision (5)" in text
    assert "2 more old shares are not shown here. 5 decisions needed" in text
    assert links == urls[:3]

    propose(deletions[:3], "operator")
    text, links = offered("operator")
    assert ("5 decisions needed" in text, "not shown" in text, links) == (True, False, urls[3:])

    Deletion.objects.filter(pk=deletions[4].pk).delete()
    propose(deletions[3:4], "approver")
    text, _ = offered("approver")
    assert "1 more proposal is not shown here. 4 decisions needed" in text
    page = client_of("operator").get("/console/")
    assert urls[3] in page.text, "the operator's own older proposals hid another operator's"
