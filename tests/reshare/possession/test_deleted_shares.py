"""The report that a user has deleted an old share while new ones are parked."""

import pytest
from django.db.models.functions import Now

from peers import missing_shares
from reshare.models import Reshare, ShareReport
from reshare.possession import messages
from reshare.services.receive_receipts import bundle_of
from tests.decided import abort

pytestmark = pytest.mark.check


def test_deletion_is_reported_in_letters_but_not_among_the_receipts(sites, monkeypatch):
    sites.generate("abc")
    rows = sites.deal("abd")
    sites.vote(rows, "a")
    sites.vote(rows, "bc", abort)
    sites.delete_share("b")
    sites.become("b")
    sent = {}
    monkeypatch.setattr(missing_shares, "send_if_possible", lambda peer, letter: sent.update({peer: letter}))
    ShareReport.objects.exclude(due_at=None).update(due_at=Now())
    missing_shares.missing_shares_task()
    assert [messages.parse(report).state for report in sent["d"].share_reports] == ["erased"]
    # A holder on 0.7.0 would refuse all receipts that come with such a report.
    assert not any(map(messages.parse, bundle_of(Reshare.objects.get().rid).receipts))
