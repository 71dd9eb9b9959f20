"""Votes and erasures wait for fresh proofs from the new holders, and a held reshare always has a way out."""

from datetime import timedelta

import pytest
from django.db.models import F

from audit.models import Event
from keys import clock
from keys.models import KeyShare, Policy, Stop
from keystore import keystore
from reshare.engine import executor, step_runner
from reshare.ledger.losses import LOST
from reshare.models import Reshare, ShareReport
from reshare.orders.waivers import request_proofs
from reshare.possession import messages
from reshare.possession.status import holders_now
from reshare.services.receive_receipts import bundle_of, receive
from tests.decided import abort, confirm, decide
from tests.reshare.ledger.checkpoints import pending_reshare
from tests.reshare.possession.moves import deal_move, generate_keys
from tests.reshare.possession.scene import age, age_here, deletion_at, lose_new_share, old_states, row_at, statuses
from vertex.errors import ApiError

pytestmark = pytest.mark.check


@pytest.fixture
def rows(sites):
    """A pending reshare of a 2-of-2 key from a and b to a and d. One confirmation completes it."""
    return pending_reshare(sites, "ab", "ad")


def posted(sites, kind):
    """Return the challenges or reports in the newest room."""
    room = list(sites.vertex.relay.rooms.values())[-1]
    return [found for body in room.slots.values() if isinstance(found := messages.parse(body), kind)]


def hold(sites, rows):
    """Let a confirm while d is offline, and wait until d counts as not responding."""
    age(sites)
    sites.down.add("d")
    sites.vote(rows, "a")
    age(sites, timedelta(seconds=20))
    sites.run()
    assert (deletion_at(sites, rows, "a").held, old_states(sites, rows, "ab")) == ("confirmation", ["retiring"] * 2)


@pytest.mark.parametrize(("has_share", "old_state"), [(False, "retiring"), (True, "erased")])
def test_holder_whose_receipt_announces_no_proofs_must_prove_its_share(sites, monkeypatch, has_share, old_state):
    monkeypatch.setattr(step_runner, "ANNOUNCEMENT", "other")
    sites.generate("ab")
    rows = sites.deal("ad")
    age(sites)
    if not has_share:
        lose_new_share(sites, rows, "d")
        sites.down.add("d")
    sites.vote(rows, "a")
    assert old_states(sites, rows, "ab") == [old_state] * 2
    assert posted(sites, messages.Challenge)


def confirm_by_policy(sites):
    sites.generate("ab")
    sites.become("a")
    KeyShare.objects.update(policy=Policy.objects.create(name="unattended", confirms_deletion=True))
    return sites.deal("ad")


def confirm_by_move(sites):
    return deal_move(sites, generate_keys(sites, "ab", 1))[0]


@pytest.mark.parametrize("reshare", [confirm_by_policy, confirm_by_move])
def test_prompt_reshare_sends_no_challenge(sites, reshare):
    assert old_states(sites, reshare(sites), "ab") == ["erased"] * 2
    assert posted(sites, messages.Challenge | messages.Report) == []


def test_late_confirmation_asks_for_proofs_and_logs_those_that_permitted_each_step(sites, rows):
    age(sites)
    assert statuses(sites, rows, "a") == {"a": "silent", "d": "silent"}
    sites.vote(rows, "a")
    assert old_states(sites, rows, "ab") == ["erased"] * 2
    sites.become("a")
    for action in ("reshare.confirmed", "reshare.accept_confirmed"):
        assert [holder["status"] for holder in Event.objects.get(action=action).data["new_holders"]] == ["proved"] * 2


@pytest.mark.parametrize("loser", "ad")
def test_lost_new_share_holds_even_a_prompt_confirmation(sites, rows, loser):
    lose_new_share(sites, rows, loser)
    sites.run()
    sites.vote(rows, "ab")
    assert old_states(sites, rows, "ab") == ["retiring"] * 2
    for name in "abd":
        assert statuses(sites, rows, name)[loser] == "lost"
        assert row_at(sites, rows, name).alarms == ["share_missing"]
    sites.become("b")
    with pytest.raises(ApiError, match="too few new shares"):
        decide("waive", rows["b"], "admin", acknowledged=True)


def test_own_share_is_read_back_before_the_vote_even_if_its_key_file_exists(sites, rows):
    share = row_at(sites, rows, "a").new_share
    type(share).objects.filter(id=share.id).update(sealed_share=bytes(share.sealed_share)[:-1])
    sites.vote(rows, "a")
    assert (statuses(sites, rows, "b")["a"], old_states(sites, rows, "ab")) == ("lost", ["retiring"] * 2)


def test_holder_that_operators_recorded_as_lost_holds_the_vote(sites, rows):
    joiner = sites.at("d").keygen_id
    sites.become("a")
    assert decide(LOST.name, f"holder:{joiner}", "admin", acknowledged=True)
    sites.vote(rows, "a")
    assert (statuses(sites, rows, "a")["d"], old_states(sites, rows, "ab")) == ("lost", ["retiring"] * 2)


def test_offline_holder_delays_the_erasure_until_it_returns(sites, rows):
    hold(sites, rows)
    assert row_at(sites, rows, "a").alarms == ["holder_silent"]
    sites.down.clear()
    sites.run()
    assert old_states(sites, rows, "ab") == ["erased"] * 2
    assert (row_at(sites, rows, "a").alarms, deletion_at(sites, rows, "a").held) == ([], "")


def test_answer_to_an_old_challenge_proves_nothing_but_prompts_a_new_one(sites, rows, monkeypatch):
    with monkeypatch.context() as earlier:
        earlier.setattr("reshare.possession.reports.microseconds", lambda time: int(time.timestamp() - 600) * 10**6)
        hold(sites, rows)
    sites.become("a")
    ShareReport.objects.update(asked_since=F("asked_since") - timedelta(minutes=10))
    sites.down = {"a"}
    sites.run()
    lose_new_share(sites, rows, "d")
    sites.down = {"d"}
    sites.run()
    assert (len(posted(sites, messages.Challenge)), old_states(sites, rows, "ab")) == (2, ["retiring"] * 2)


def test_challenges_to_an_offline_holder_become_rare(sites, rows):
    hold(sites, rows)
    for _ in range(12):
        age(sites, timedelta(minutes=1))
        sites.run()
    assert 3 <= len(posted(sites, messages.Challenge)) <= 5


def test_rejection_withdraws_a_held_confirmation(sites, rows):
    hold(sites, rows)
    sites.vote(rows, "a", abort)
    sites.down.clear()
    sites.vote(rows, "b", abort)
    assert set(row_at(sites, rows, "a").orders) == {"abort"}
    assert old_states(sites, rows, "ab") == ["active"] * 2


def test_rejection_wins_against_a_worker_that_has_just_seen_the_proofs(sites, rows, monkeypatch):
    hold(sites, rows)
    sites.down.clear()

    def reject_first(snapshot, move, *arguments):
        if move.transition.name == "confirm":
            abort(Reshare.objects.get(id=rows["a"]))
        return step_runner.StepRunner(snapshot, move, *arguments)

    monkeypatch.setattr(executor, "StepRunner", reject_first)
    sites.run()
    assert (deletion_at(sites, rows, "a").state, old_states(sites, rows, "ab")) == ("aborted", ["retiring"] * 2)


def test_confirmation_that_became_a_vote_cannot_be_rejected(sites):
    rows = pending_reshare(sites, "abc", "abd")
    age(sites)
    sites.vote(rows, "a")
    with pytest.raises(ApiError, match="already decided"):
        abort(row_at(sites, rows, "a"))


def test_held_confirmation_aborts_at_its_deadline(sites, rows):
    hold(sites, rows)
    for name in "ab":
        sites.become(name)
        Reshare.objects.update(began_at=F("began_at") - timedelta(days=8))
    sites.run()
    assert (old_states(sites, rows, "ab"), deletion_at(sites, rows, "a").held) == (["active"] * 2, "")


def test_waiver_needs_the_statement_and_binds_only_its_vertex(sites, rows):
    hold(sites, rows)
    sites.become("a")
    with pytest.raises(ApiError, match="checked with these holders"):
        decide("waive", rows["a"], "admin")
    sites.vote(rows, "b")
    assert old_states(sites, rows, "ab") == ["retiring"] * 2
    sites.become("a")
    assert decide("waive", rows["a"], "admin", acknowledged=True)
    assert [holder.is_waived for holder in holders_now(row_at(sites, rows, "b"))] == [False] * 2
    sites.run()
    assert old_states(sites, rows, "ab") == ["erased"] * 2


def test_waiver_ends_after_a_day(sites, rows):
    hold(sites, rows)
    sites.become("a")
    assert decide("waive", rows["a"], "admin", acknowledged=True)
    for later, waived in ((timedelta(hours=23), 1), (timedelta(hours=2), 0)):
        age(sites, later)
        assert sum(holder.is_waived for holder in holders_now(row_at(sites, rows, "a"))) == waived


def test_waiver_ends_when_the_holder_returns(sites):
    rows = pending_reshare(sites, "abc", "cd")
    age(sites)
    sites.down = set("bd")
    sites.vote(rows, "a")
    age(sites, timedelta(seconds=20))
    sites.become("a")
    assert decide("waive", rows["a"], "admin", acknowledged=True)
    sites.run()
    sites.down = {"b"}
    sites.run()
    age(sites)
    sites.down = set("ab")
    sites.vote(rows, "c")
    lose_new_share(sites, rows, "d")
    sites.down = set("bd")
    sites.run()
    age(sites, timedelta(seconds=20))
    sites.run()
    assert old_states(sites, rows, "abc") == ["retiring", "retiring", "erased"]


def test_waiver_of_a_silent_holder_does_not_cover_its_reported_loss(sites, rows):
    age(sites)
    sites.down.add("d")
    sites.become("a")
    request_proofs(Reshare.objects.all())
    sites.run()
    age(sites, timedelta(seconds=20))
    sites.become("a")
    assert decide("waive", rows["a"], "admin", acknowledged=True)
    lose_new_share(sites, rows, "d")
    sites.down.clear()
    sites.run()
    sites.vote(rows, "a")
    assert old_states(sites, rows, "ab") == ["retiring"] * 2


def test_lost_spare_holder_can_be_waived_for_the_vote(sites):
    rows = pending_reshare(sites, "abc", "abd")
    lose_new_share(sites, rows, "d")
    sites.run()
    sites.vote(rows, "ab")
    assert old_states(sites, rows, "abc") == ["retiring"] * 3
    for name in "ab":
        sites.become(name)
        assert decide("waive", rows[name], "admin", acknowledged=True)
    sites.run()
    assert old_states(sites, rows, "abc") == ["erased"] * 3
    assert row_at(sites, rows, "d").new_share.is_missing


def test_loss_after_the_votes_holds_the_erasure(sites):
    rows = pending_reshare(sites, "abc", "ad")
    sites.vote(rows, "b")
    sites.down = {"b"}
    age(sites)
    lose_new_share(sites, rows, "d")
    with pytest.MonkeyPatch.context() as careless_holder:
        careless_holder.setattr("reshare.rule.view.survives", lambda holders, attempt: True)
        careless_holder.setattr("reshare.rule.view.permits_vote", lambda holders, attempt: True)
        sites.down = set("abd")
        sites.vote(rows, "c")
    sites.down.clear()
    sites.run()
    assert old_states(sites, rows, "abc") == ["retiring", "retiring", "erased"]
    assert [deletion_at(sites, rows, name).held for name in "ab"] == ["erasure"] * 2


def test_voter_whose_database_was_restored_waits_for_a_waiver(sites):
    sites.generate("ab")
    before = sites.copy_database("b")
    rows = sites.deal("ad")
    bundle = bundle_of(rid := bytes(row_at(sites, rows, "a").rid))
    sites.restore_database("b", before)
    receive(rid=rid, bundle=bundle, actor="admin")
    sites.run_tasks()
    confirm(row := Reshare.objects.get(rid=rid))
    sites.run_tasks()
    age_here(timedelta(seconds=20))  # no letter arrives
    assert [holder.is_unresponsive for holder in holders_now(row)] == [True] * 2
    assert row.old_share.state == "retiring"
    assert decide("waive", row.id, "admin", acknowledged=True)
    sites.run_tasks()
    assert Reshare.objects.get(rid=rid).old_share.state == "erased"


def test_stopped_holder_is_a_warning_that_blocks_nothing(sites, rows):
    age(sites)
    sites.become("d")
    Stop.objects.create(id=1, stopped_by="admin", reason="", stopped_at=clock.now())
    sites.vote(rows, "b")
    assert {sites.owners[each.party]: each.warning for each in holders_now(row_at(sites, rows, "b"))} == {
        "a": None,
        "d": "stopped",
    }
    assert old_states(sites, rows, "ab") == ["erased"] * 2


def test_holder_without_its_identity_key_falls_silent(sites, rows):
    age(sites)
    identity = row_at(sites, rows, "d").identity
    keystore().keys.destroy(identity.data_key)
    sites.vote(rows, "a")
    assert (statuses(sites, rows, "a")["d"], statuses(sites, rows, "d")["d"]) == ("silent", "lost")
    assert old_states(sites, rows, "ab") == ["retiring"] * 2


def test_share_that_an_abort_discards_is_not_reported_as_missing(sites, rows):
    abort(row_at(sites, rows, "b"))
    sites.run()
    abort(row_at(sites, rows, "a"))
    request_proofs(Reshare.objects.all())
    sites.run()
    assert row_at(sites, rows, "a").new_share.state == "discarded"
    assert not Event.objects.filter(action="holder.share_missing").exists()
