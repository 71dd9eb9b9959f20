"""Tests of a party that goes on at a new vertex, which has another event log."""

import pytest

from audit.models import Event
from keys.receipts.audit_heads import compare_heads
from keystore import keystore
from reshare.models import Reshare

pytestmark = pytest.mark.check


def test_restore_at_a_new_vertex_is_recorded_and_accuses_nobody(sites):
    sites.generate("ab")
    sites.restore_share("b", sites.back_up("b"))
    sites.write_letters()
    for _ in range(2):
        sites.reshare("ab", confirming="a")
    party = sites.at("b").keygen_id
    for name, expected in (("a", [("audit.log_replaced", party)]), ("b", [])):
        sites.become(name)
        compare_heads()
        assert list(Event.objects.filter(action__startswith="audit.").values_list("action", "subject")) == expected


@pytest.mark.parametrize("is_newest_first", [False, True])
def test_database_from_two_generations_ago_can_vote_again(sites, monkeypatch, is_newest_first):
    sites.generate("ab")
    copy = sites.copy_database("a")
    sites.reshare("ab", confirming="a")
    rows = sites.deal("ad")
    sites.become("a")
    pending, journal = Reshare.objects.get(id=rows["a"]), keystore().journal
    listed = journal.list

    def is_later(name):
        return name.endswith(pending.new_gid.hex()) != is_newest_first

    monkeypatch.setattr(journal, "list", lambda prefix: sorted(listed(prefix), key=is_later))
    sites.restore_database("a", copy)
    assert Reshare.objects.get(rid=pending.rid).old_share_id == pending.old_share_id
