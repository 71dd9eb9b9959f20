"""Giving up the new shares needs fresh proofs from t old holders, or an override that ends with its cause."""

from datetime import timedelta

import pytest
from django.db.models.functions import Now

from console.pages.ledger import all_alarms
from keys.models import ProtocolSession, Receipt
from keys.shares.identities import identity_open
from keystore import keystore
from relay.client import RelayUnavailable
from reshare.engine import inbox, pacing
from reshare.engine.executor import advance
from reshare.ledger.losses import LOST
from reshare.models import ProofChallenge, Reshare
from reshare.orders import rescue
from reshare.orders.waivers import request_proofs
from reshare.possession import messages
from reshare.possession.messages import Challenge, Report, ShareState
from reshare.possession.old_quorum import old_quorum_now
from reshare.possession.topics import topics_of
from reshare.services.reconcile import reconcile
from reshare.status.observing import situation_of
from tests.decided import abort, confirm, decide
from tests.reshare.history.pages import deletion_url, element
from tests.reshare.ledger.checkpoints import pending_reshare, shared_beginning
from tests.reshare.possession.moves import deal_move, generate_keys, places
from tests.reshare.possession.scene import (
    aborters,
    age,
    deletion_at,
    lose_new_share,
    new_states,
    offered,
    old_key_file,
    old_states,
    pass_deadline,
    row_at,
)

pytestmark = pytest.mark.check


def time_out(sites, rooms=1):
    age(sites, timedelta(seconds=20))
    sites.run(rooms)


@shared_beginning
def rejection_held_for_b(sites):
    """A 3-of-3 key of a, b and c, whose reshare a has rejected while b is silent."""
    sites.generate("abc", 3)
    rows = sites.deal("acd")
    sites.down.add("b")
    sites.vote(rows, "a", abort)
    time_out(sites)
    return rows


def test_two_rejections_clean_up_without_the_third_holders_operators(sites):
    rows = pending_reshare(sites, "abc", "abd")
    sites.vote(rows, "ab", abort)
    assert (aborters(sites, "d"), new_states(sites, rows)) == (set("abc"), ["discarded"] * 3)
    for name in "abcd":
        row = row_at(sites, rows, name)
        assert (row.alarms, all_alarms(), bool(row.ended_at)) == ([], [], True), name
        assert not ProtocolSession.objects.filter(finished_at=None).exists(), name


def test_alarm_about_shares_that_stay_parked_names_the_key_and_leads_to_the_discard(sites):
    rows = pending_reshare(sites, "abc", "abd")
    sites.vote(rows, "c")
    sites.vote(rows, "ab", abort)
    row = row_at(sites, rows, "a")
    sites._learn_parties()
    [alarm] = all_alarms()
    assert (row.key_title in alarm.title, "“c” has not voted" in alarm.advice) == (True, True)
    assert (str(row.id) in alarm.url, row.ended_at) == (True, None)
    for name in "abd":
        assert decide("discard", row_at(sites, rows, name).id, "admin")
    sites.run()
    assert [bool(row_at(sites, rows, name).ended_at) for name in "abcd"] == [True] * 4


def test_rejection_waits_for_a_silent_holder_and_the_page_names_it(sites):
    rows = rejection_held_for_b(sites)
    row = row_at(sites, rows, "a")
    assert (row.alarms, situation_of(row).phase, aborters(sites, "a")) == (
        ["holder_silent"],
        "old_holder_silent",
        set(),
    )
    sites._learn_parties()
    page = sites.console("a").get(deletion_url(deletion_at(sites, rows, "a")))
    warning = element(page, 'id="old-losses"', "div")
    assert ("no response from b" in warning, "Give up the new shares anyway" in warning) == (True, True)
    sites.down.clear()
    sites.run()
    assert aborters(sites, "a") == {"a"}


@pytest.mark.parametrize("cause", ["deadline", "rejection"])
def test_failing_relay_holds_the_vote_to_abort(sites, cause):
    rows = pending_reshare(sites, "abc", "abd")
    sites.vertex.relay.down = RelayUnavailable("down")
    pass_deadline(sites) if cause == "deadline" else sites.vote(rows, "b", abort)
    assert aborters(sites, "b") == set()


def test_abort_voids_the_proofs_for_the_vote(sites):
    rows = pending_reshare(sites, "ab", "abd")
    sites.vote(rows, "a", abort)
    abort(row_at(sites, rows, "b"))
    for name in "ba":  # b asks, and a answers
        sites.down = set("abd") - {name}
        sites.run()
    sites.down = {"a"}
    sites.run()
    assert (aborters(sites, "b"), new_states(sites, rows, "bd")) == ({"a", "b"}, ["parked"] * 2)


def test_second_rejection_voids_the_proofs_for_the_first(sites):
    rows = rejection_held_for_b(sites)
    sites.down.add("c")
    sites.vote(rows, "a")
    sites.vote(rows, "a", abort)
    sites.down.remove("b")
    sites.run()
    assert aborters(sites, "a") == set()


def test_proofs_from_opening_a_page_permit_no_confirmation(sites):
    rows = pending_reshare(sites, "ab", "abd")
    sites.become("a")
    request_proofs(Reshare.objects.all())
    sites.run()
    sites.down.add("d")
    sites.vote(rows, "a")
    assert (deletion_at(sites, rows, "a").held, old_states(sites, rows, "ab")) == ("confirmation", ["retiring"] * 2)


def test_holder_that_has_deleted_its_share_answers_that_it_has_none(sites):
    rows = pending_reshare(sites, "abc", "abd")
    sites.vote(rows, "c")
    sites.vote(rows, "ab", abort)
    sites.delete_share("c")
    sites.down.add("b")
    assert decide("discard", row_at(sites, rows, "d").id, "admin")
    sites.run()
    losses = [(sites.owners[each.party], each.loss) for each in old_quorum_now(row_at(sites, rows, "d")).losses]
    assert (losses, new_states(sites, rows, "d")) == ([("c", "erased")], ["parked"])


def test_holder_answers_by_letter_without_knowing_the_attempt(sites):
    sites.generate("abc")
    sites.write_letters()
    sites.down.add("c")
    rows = sites.deal("abd")
    sites.down = {"b", "d"}
    ProtocolSession.objects.filter(id=row_at(sites, rows, "a").session_id).update(finished_at=Now())
    Receipt.objects.filter(kind="STORED", subject=row_at(sites, rows, "a").rid).delete()  # so no letter tells of it
    sites.vote(rows, "a", abort)
    sites.write_letters()
    sites.run()
    assert aborters(sites, "a") == {"a"}
    sites.become("c")
    assert not Reshare.objects.exists()


def respond_and_fall_silent(sites, rows):
    sites.down.remove("b")
    sites.run()
    sites.down.add("b")


def record_another_as_lost(sites, rows):
    sites.become("a")
    sites._learn_parties()
    assert decide(LOST.name, "holder:c", "admin", acknowledged=True)


def restart(sites, rows):
    sites.become("a")
    reconcile()


def wait_a_day(sites, rows):
    age(sites, timedelta(days=1))


@pytest.mark.parametrize("end", [None, respond_and_fall_silent, record_another_as_lost, restart, wait_a_day])
def test_override_asks_first_and_ends_with_its_cause(sites, end):
    rows = rejection_held_for_b(sites)
    sites.down.add("c")
    assert decide("override", row_at(sites, rows, "a").id, "admin", acknowledged=True)
    sites.run()
    assert aborters(sites, "a") == set(), "c has not answered since the override"
    if end is not None:
        end(sites, rows)
    sites.down.remove("c")
    sites.run()
    if end is respond_and_fall_silent:  # its answer counts, but no longer the override
        assert row_at(sites, rows, "a").override is None
    else:
        assert (aborters(sites, "a"), bool(row_at(sites, rows, "a").override)) == ({"a"} if not end else set(), not end)


def test_holder_that_is_recorded_as_lost_cannot_end_the_override(sites):
    rows = rejection_held_for_b(sites)
    sites.become("a")
    sites._learn_parties()
    assert decide(LOST.name, "holder:b", "admin", acknowledged=True)
    assert decide("override", row_at(sites, rows, "a").id, "admin", acknowledged=True)
    report = sign_as(sites, rows, "b", lambda party, gid: Report(party, gid, 5, ShareState.READY))
    inbox.receive(topics_of(row_at(sites, rows, "a")), report, messages.parse(report))
    sites.run()
    assert aborters(sites, "a") == {"a"}


def sign_as(sites, rows, name, message_of):
    row = row_at(sites, rows, name)
    return messages.sign(identity_open(row.identity), message_of(bytes(row.identity.public), bytes(row.gid)))


def test_challenge_of_another_party_causes_no_letter_at_once(sites):
    rows = rejection_held_for_b(sites)
    challenge = sign_as(sites, rows, "d", lambda party, gid: Challenge(party, gid, 1, 1, bytes(32)))
    row = row_at(sites, rows, "c")
    row.outside = row.old_parties
    sites.vertex.tasks.clear()
    assert inbox.receive(topics_of(row), challenge, messages.parse(challenge))
    assert sites.vertex.tasks == []


def test_move_paces_its_challenges_and_needs_one_override(sites, monkeypatch):
    monkeypatch.setattr(pacing, "AT_ONCE", 1)
    with places(0):
        dealt = deal_move(sites, generate_keys(sites, "ab", 2))
        sites.down.add("b")
        pass_deadline(sites, rooms=2)
        time_out(sites, 2)
        sites.become("a")
        assert sorted(ProofChallenge.objects.values_list("is_queued", flat=True)) == [False, True]
        asked = Reshare.objects.get(alarms__contains=["holder_silent"])
        assert decide("override", asked.id, "admin", acknowledged=True)
        sites.run(2)
        sites.become("a")
        assert Receipt.objects.filter(kind="ABORTED").count() == 1, "the second key must ask b first"
        time_out(sites, 2)
        sites.become("a")
        assert Receipt.objects.filter(kind="ABORTED").count() == len(dealt)


def test_waiver_leaves_another_keys_reshare_held(sites):
    dealt = []
    for _ in range(2):
        sites.generate("ab")
        dealt.append(sites.deal("ab"))
    sites.down.add("b")
    for rows in dealt:
        confirm(row_at(sites, rows, "a"))
    sites.run(3)
    time_out(sites, 3)
    assert decide("waive", row_at(sites, dealt[0], "a").id, "admin", acknowledged=True)
    sites.run(3)
    assert [old_states(sites, rows, "a") for rows in dealt] == [["erased"], ["retiring"]]


def test_restart_ends_a_waiver_because_a_restored_database_may_lack_the_response(sites):
    rows = pending_reshare(sites, "ab", "abd")
    sites.down.add("d")
    sites.become("a")
    request_proofs(Reshare.objects.all())
    sites.run()
    time_out(sites)
    assert decide("waive", row_at(sites, rows, "a").id, "admin", acknowledged=True)
    copy = sites.copy_database("a")
    sites.restore_database("a", copy)
    sites.vote(rows, "a")
    assert (old_states(sites, rows, "a"), "waive" in offered(sites, rows, "a")) == (["retiring"], True)


def test_lost_identity_key_does_not_keep_an_accepted_old_share(sites, monkeypatch):
    rows = pending_reshare(sites, "ab", "bd")
    copy = sites.copy_database("a")
    with monkeypatch.context() as patch:
        patch.setattr("reshare.engine.executor._has_share_to_store", lambda move, *_: move.transition.name != "erase")
        sites.vote(rows, "a")
    key = old_key_file(sites, rows, "a")
    assert (old_states(sites, rows, "a"), key.exists()) == (["superseded"], True)
    sites.load_database("a", copy)  # which lacks the vote, so that it must be signed again
    row = row_at(sites, rows, "a")
    keystore().keys.destroy(row.identity.data_key)
    advance(bytes(row.identity.public), bytes(row.gid))
    assert not key.exists()


def test_missing_new_share_is_not_offered_for_a_rescue(sites):
    rows = pending_reshare(sites, "ab", "abd")
    old_key_file(sites, rows, "b").unlink()
    lose_new_share(sites, rows, "d")
    sites.run()
    refusals = [rescue.refusal_of(row_at(sites, rows, name)) for name in "ad"]
    assert (refusals[0], "missing" in refusals[1]) == (None, True)
