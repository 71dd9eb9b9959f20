"""Tests of a vertex that replaces its own party, and so has a departing and a joining one in the same reshare."""

from functools import partial
from uuid import UUID

import pytest

from audit.models import Deletion
from keys.models import KeyShare
from keys.selectors import share_of_user
from keys.validation.key_ids import PublicKey
from reshare.models import Reshare
from tests.decided import abort, confirm
from tests.reshare.history.pages import deletion_url
from tests.reshare.ledger.sites import databases, sites
from tests.reshare.requests import departing_request, existing_request, joining_request, new_quorum, request_fields

__all__ = ["databases", "sites"]
pytestmark = pytest.mark.check


def replace_own_party(sites, monkeypatch, first):
    """Let c leave a 2-of-3 key and join it again. The id of its row with the role `first` sorts first."""
    sites.generate("abc")
    a, b, old, new = *map(sites.at, "abc"), sites.new_party("c")
    room, quorum, rows = sites.vertex.room(4), new_quorum([a, b, new]), {}
    for role, party, ask in (
        ("a", a, existing_request),
        ("b", b, existing_request),
        ("departing", old, departing_request),
        ("joining", new, joining_request),
    ):
        sites.become(party.name)
        row_id = UUID(int=0 if role == first else len(rows) + 1)
        with monkeypatch.context() as patch:
            patch.setattr("reshare.services.start_reshare.Reshare", partial(Reshare, id=row_id))
            rows[role] = ask(**request_fields(sites.vertex, party, room), **quorum).id
    sites.run()
    sites.become("c")
    return rows


def post(admin, action):
    response = admin.call(f"POST /reshares/{Reshare.objects.first().attempt}/{action}", {"reason": "agreed"})
    assert response.status_code == 200, response.json()


@pytest.mark.parametrize(("action", "decision"), [("confirm-deletion", "confirmed"), ("abort", "rejected")])
def test_vote_by_rid_uses_the_party_with_the_old_share(sites, monkeypatch, admin, action, decision):
    replace_own_party(sites, monkeypatch, first="joining")
    post(admin, action)
    assert Deletion.objects.get(own=True).decision == decision


def test_discard_by_rid_uses_the_party_with_the_new_share(sites, monkeypatch, admin):
    rows = replace_own_party(sites, monkeypatch, first="departing")
    confirm(Reshare.objects.get(id=rows["departing"]))  # so that the abort is not unanimous
    sites.run()
    sites.vote(rows, "ab", abort)
    sites.become("c")
    post(admin, "discard")
    sites.run()
    sites.become("c")
    assert sorted(KeyShare.objects.values_list("state", flat=True)) == ["active", "discarded"]


def test_public_key_selects_the_old_share_and_the_page_knows_of_the_new_one(sites, monkeypatch):
    old = Reshare.objects.get(id=replace_own_party(sites, monkeypatch, first="joining")["departing"]).old_share
    assert share_of_user(user=old.user, key_id=PublicKey(bytes(old.public_key))) == old
    page = sites.console("c").get(deletion_url(Deletion.objects.get(own=True))).text
    assert ("you get none" in page, "You get no new share" in page) == (False, False)
