"""A lost old share holds aborts and discards, raises an alarm, and shows on the pages. `test_aborts` has silence."""

from datetime import timedelta

import pytest

from keys.shares.identities import identity_open
from keystore import keystore
from mpc.identity import encode_keygen_id
from peers import missing_shares
from peers.letters.kinds import WhichParties
from reshare.engine.missing_shares import check_share
from reshare.ledger.losses import LOST
from reshare.models import Reshare, ShareReport
from reshare.possession import messages
from reshare.possession.messages import ShareState
from reshare.possession.old_quorum import old_quorum_now
from reshare.selectors import reshare_detail
from reshare.services.receive_receipts import bundle_of, receive
from tests.decided import abort, decide
from tests.reshare.history.pages import deletion_url, element, plain, reshare_url
from tests.reshare.ledger.checkpoints import pending_reshare
from tests.reshare.possession.matrix import signs, stored_shares
from tests.reshare.possession.scene import (
    aborters,
    age,
    deletion_at,
    new_states,
    offered,
    old_key_file,
    pass_deadline,
    row_at,
)
from vertex.errors import ApiError

pytestmark = pytest.mark.check


@pytest.fixture
def rows(sites):
    """A pending reshare of a 2-of-2 key from a and b to 2 of a, b and d."""
    return pending_reshare(sites, "ab", "abd")


def remove(path):
    path.unlink()


def damage(path):
    path.write_bytes(path.read_bytes()[:-1])


def can_sign(sites, rows):
    row = row_at(sites, rows, "a")
    return signs(stored_shares(sites)[row.new_gid], row.public_key)


@pytest.mark.parametrize("lose", [remove, damage])
def test_deadline_keeps_the_new_shares_and_a_confirmation_saves_the_key(sites, rows, lose):
    lose(old_key_file(sites, rows, "b"))
    pass_deadline(sites)
    assert (aborters(sites, "d"), new_states(sites, rows)) == (set(), ["quarantined"] * 3)
    for name in "abd":
        detail = reshare_detail(row_at(sites, rows, name))
        losses = [(loss["keygen_id"], loss["cause"]) for loss in detail["old_losses"]]
        assert losses == [(encode_keygen_id(party), "missing") for party, x in sites.owners.items() if x == "b"]
        assert (detail["old_quorum_short"], "old_shares_lost" in detail["alarms"]) == (True, True)
        assert (detail["ways_on"]["supersede"]["open"], "supersede" in offered(sites, rows, name)) == (False, False)
    sites.vote(rows, "a")
    assert can_sign(sites, rows)


@pytest.mark.parametrize("lose", [remove, damage])
def test_rejections_wait_and_the_pages_say_why(sites, rows, lose):
    lose(old_key_file(sites, rows, "b"))
    sites.vote(rows, "b", abort)
    browser = sites.console("a")
    sites._learn_parties()
    page = browser.get(deletion_url(deletion_at(sites, rows, "a")))
    assert "b reports that its old share is missing" in element(page, 'id="old-losses"', "div")
    assert "a rejection waits" in element(page, 'id="reject-warning"', "p")
    sites.vote(rows, "a", abort)
    assert (aborters(sites, "d"), new_states(sites, rows)) == (set(), ["quarantined"] * 3)
    assert [reshare_detail(row_at(sites, rows, name))["held"] for name in "ab"] == ["rejection"] * 2
    page = sites.console("d").get(reshare_url(row_at(sites, rows, "d")))
    assert "the key depends on the new shares" in element(page, 'id="old-losses"', "div")


def test_repaired_share_lets_the_abort_continue(sites, rows):
    path = old_key_file(sites, rows, "b")
    content = path.read_bytes()
    damage(path)
    sites.vote(rows, "b", abort)
    sites.vote(rows, "a", abort)
    age(sites)
    path.write_bytes(content)
    sites.run()
    assert new_states(sites, rows) == ["discarded"] * 3


def test_loss_of_a_spare_old_share_holds_only_its_own_holders_vote(sites):
    rows = pending_reshare(sites, "abc", "abd")
    remove(old_key_file(sites, rows, "c"))
    sites.run()
    assert [row_at(sites, rows, name).alarms for name in "abcd"] == [[]] * 4
    assert [len(old_quorum_now(row_at(sites, rows, name)).losses) for name in "abcd"] == [1] * 4
    pass_deadline(sites)
    assert (aborters(sites, "d"), new_states(sites, rows)) == ({"a", "b"}, ["parked"] * 3)
    assert decide("discard", row_at(sites, rows, "d").id, "admin")
    sites.run()
    assert new_states(sites, rows, "d") == ["discarded"]


def test_holder_that_is_recorded_as_lost_holds_a_rejection(sites, rows):
    sites.down.add("b")
    sites.become("a")
    sites._learn_parties()
    assert decide(LOST.name, "holder:b", "admin", acknowledged=True)
    sites.vote(rows, "a", abort)
    assert (aborters(sites, "a"), deletion_at(sites, rows, "a").held) == (set(), "rejection")


def test_loss_after_the_votes_keeps_the_parked_shares_even_against_an_order(sites):
    rows = pending_reshare(sites, "abc", "abd")
    sites.vote(rows, "c")
    sites.vote(rows, "ab", abort)
    assert decide("discard", row_at(sites, rows, "d").id, "admin")
    sites.down.add("d")
    for name in "ab":
        remove(old_key_file(sites, rows, name))
    sites.run()
    sites.down.clear()
    sites.run()
    assert (new_states(sites, rows), row_at(sites, rows, "d").alarms) == (["parked"] * 3, ["old_shares_lost"])
    with pytest.raises(ApiError, match="too few old shares"):
        decide("discard", row_at(sites, rows, "a").id, "admin")
    assert decide("override", row_at(sites, rows, "d").id, "admin", acknowledged=True)
    sites.run()
    assert new_states(sites, rows) == ["parked", "parked", "discarded"]


def test_override_lets_the_abort_continue(sites, rows):
    assert "override" not in offered(sites, rows, "a")
    remove(old_key_file(sites, rows, "b"))
    pass_deadline(sites)
    with pytest.raises(ApiError, match="may be lost"):
        decide("override", row_at(sites, rows, "a").id, "admin")
    for name in "ab":
        assert decide("override", row_at(sites, rows, name).id, "admin", acknowledged=True)
    sites.run()
    assert new_states(sites, rows) == ["discarded", "discarded", "parked"]


def test_new_loss_voids_an_override(sites):
    sites.generate("abc", 3)
    rows = sites.deal("abd")
    remove(old_key_file(sites, rows, "b"))
    sites.run()
    assert decide("override", row_at(sites, rows, "a").id, "admin", acknowledged=True)
    remove(old_key_file(sites, rows, "c"))
    sites.run()
    sites.vote(rows, "a", abort)
    assert (aborters(sites, "a"), "override" in offered(sites, rows, "a")) == (set(), True)


def test_deadline_that_one_silent_holder_blocks_does_not_keep_challenging_the_others(sites):
    sites.generate("abc", 3)
    sites.deal("abc")
    sites.down.add("c")
    pass_deadline(sites)
    room = list(sites.vertex.relay.rooms.values())[-1]
    posted = len(room.slots)
    for name in "ab":  # only the proofs age, so that no retry is due
        sites.become(name)
        ShareReport.objects.update(is_expired=True)
    sites.run()
    assert len(room.slots) == posted


def test_holder_that_is_restored_at_a_new_vertex_withdraws_its_earlier_report(sites):
    sites.generate("ab")
    backup, share = sites.back_up("b"), sites.at("b").share
    keystore().keys.destroy(share.data_key)
    check_share(share.id)
    letter = WhichParties(None, {}, share_reports=list(ShareReport.objects.values_list("message", flat=True)))
    sites.become("a")
    missing_shares.receive(letter)
    sites.restore_share("b", backup)
    rows = sites.deal("abd")
    age(sites)
    sites.run()
    assert [old_quorum_now(row_at(sites, rows, name)).losses for name in "abd"] == [[]] * 3


def test_reports_that_take_no_effect_are_not_passed_on(sites):
    sites.generate("abc")
    leaver = sites.at("c").share
    identity = identity_open(leaver.identity)
    sites.down.add("c")
    sites.deal("abd")
    room, posted = list(sites.vertex.relay.rooms.values())[-1], set()
    for serial, state in enumerate([ShareState.MISSING, ShareState.READY] * 3):
        report = messages.sign(identity, messages.Report(identity.public, leaver.gid, serial, state))
        sites.become("a")
        missing_shares.receive(WhichParties(None, {}, share_reports=[report]))
        sites.run()
        posted.add(len(room.slots))
    assert len(posted) == 1


def test_deleted_and_erased_shares_count_as_gone(sites):
    sites.generate("abc")
    sites.delete_share("c")
    sites.holders = "ab"
    rows = sites.deal("abd")
    for source, target in ("ac", "ca"):
        sites.become(source)
        bundle = bundle_of(rid := Reshare.objects.get().rid)
        sites.become(target)
        receive(rid=rid, bundle=bundle, actor="admin")
        sites.run_tasks()
    sites.run()
    assert [(sites.owners[each.party], each.loss) for each in old_quorum_now(row_at(sites, rows, "d")).losses] == [
        ("c", "erased")
    ]
    sites.down.add("b")
    sites.vote(rows, "a")
    age(sites, timedelta(seconds=20))
    assert decide("waive", row_at(sites, rows, "a").id, "admin", acknowledged=True)
    sites.run()
    assert {sites.owners[party] for party in old_quorum_now(row_at(sites, rows, "d")).lost} == {"a", "c"}


@pytest.mark.long
def test_page_warns_of_no_loss_once_the_new_shares_are_destroyed(sites, rows):
    sites.vote(rows, "ab", abort)
    remove(old_key_file(sites, rows, "b"))
    sites.run()
    page = sites.console("a").get(reshare_url(row_at(sites, rows, "a")))
    assert element(page, 'id="old-losses"', "div") == ""


@pytest.mark.long
def test_page_offers_only_the_rescue_if_the_change_needs_a_dead_holder(sites, rows):
    sites.vote(rows, "a", abort)
    sites.down.add("b")
    browser = sites.console("a")
    sites._learn_parties()
    assert decide(LOST.name, "holder:b", "admin", acknowledged=True)
    sites.run()
    page = browser.get(deletion_url(deletion_at(sites, rows, "a")))
    warning = element(page, 'id="old-losses"', "div")
    assert ("can't complete without b" in warning, "Rescue" in warning, "Confirm" in warning) == (True, True, False)
    assert "Waive" not in page.text


@pytest.mark.long
def test_page_shows_which_new_shares_are_destroyed(sites, rows):
    sites.vote(rows, "ab", abort)
    page = sites.console("a").get(reshare_url(row_at(sites, rows, "a")))
    assert (page.text.count(">destroyed<"), "New shares destroyed3 of 3" in plain(page.text)) == (3, True)
