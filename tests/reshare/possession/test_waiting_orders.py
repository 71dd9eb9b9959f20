"""An order is not a vote until it is in the journal: brakes suspend or withdraw it, and operators can replace it."""

from datetime import timedelta

import pytest
from django.db import transaction

from audit import services as audit
from audit.models import Deletion, Event
from audit.services import OperatorAnswer
from keys.models import Receipt
from keys.safeguards.stopping import SUBJECT, stop
from reshare.engine import step_runner
from reshare.models import Move, Reshare
from reshare.orders import bulk_deletions, moves, waiting, wake
from reshare.selectors import reshare_detail
from reshare.services.receive_receipts import bundle_of, receive
from tests.decided import abort, confirm, decide
from tests.reshare.history.pages import counts, deletion_url, element, situation
from tests.reshare.ledger.checkpoints import pending_reshare, shared_beginning
from tests.reshare.possession.moves import approve_move, confirm_moves, places
from tests.reshare.possession.scene import age, deletion_at, old_states, pass_deadline, row_at
from vertex.errors import ApiError

pytestmark = pytest.mark.check


@pytest.fixture
def rows(sites):
    """A pending reshare of a 2-of-2 key from a and b to a and d. One confirmation completes it."""
    return pending_reshare(sites, "ab", "ad")


@shared_beginning
def deal_in_move(sites):
    sites.generate("ab")
    with places(0):
        return sites.deal("ad", before=lambda parties: approve_move(sites, "a", [parties], "ab", "ad"))


@pytest.fixture
def moved(sites):
    """The same reshare in a move that a has approved. It has not confirmed the deletion yet."""
    return deal_in_move(sites)


def hold(sites, give_order):
    age(sites)
    sites.down.add("d")
    sites.become("a")
    give_order()
    sites.run()
    age(sites, timedelta(seconds=20))
    sites.run()
    sites.become("a")
    assert Deletion.objects.get(own=True).held == "confirmation"


def cancel_move(sites):
    sites.become("a")
    with transaction.atomic(), audit.recorded_last():
        waiting.cancel_move(Move.objects.get().id, actor="admin")


def let_joiner_return(sites):
    sites.down.clear()
    sites.run()


def votes_at_a(sites):
    sites.become("a")
    votes = Receipt.objects.filter(kind__in=("CONFIRMED", "ABORTED")).values_list("party", "kind")
    return {sites.owners[party]: kind for party, kind in votes}


def test_stop_suspends_a_held_confirmation_until_the_start(sites, rows):
    hold(sites, lambda: confirm(row_at(sites, rows, "a")))
    stop(actor="admin", reason="")
    let_joiner_return(sites)
    assert (votes_at_a(sites), old_states(sites, rows, "ab")) == ({}, ["retiring"] * 2)
    page = sites.console("a").get(deletion_url(deletion_at(sites, rows, "a")))
    assert "until operators start this stopped vertex" in situation(page)
    assert decide("start", SUBJECT, "admin")
    sites.run()
    assert old_states(sites, rows, "ab") == ["erased"] * 2


@pytest.mark.parametrize("cause", ["rejection", "deadline"])
def test_stop_delays_no_abort(sites, rows, cause):
    sites.become("a")
    stop(actor="admin", reason="")
    if cause == "rejection":
        sites.vote(rows, "a", abort)
    else:
        pass_deadline(sites)
    assert votes_at_a(sites)["a"] == "ABORTED"


def test_stop_delays_no_committed_attempt(sites, rows):
    sites.become("a")
    stop(actor="admin", reason="")
    sites.vote(rows, "ab")
    assert old_states(sites, rows, "ab") == ["erased"] * 2


def test_stopped_vertex_whose_share_is_deleted_does_not_confirm_automatically(sites):
    sites.generate("abc")
    sites.delete_share("a")
    sites.holders = "bc"
    rows = sites.deal("bc")
    bundle = bundle_of(rid := row_at(sites, rows, "b").rid)
    sites.become("a")
    stop(actor="admin", reason="")
    receive(rid=rid, bundle=bundle, actor="admin")
    sites.run_tasks()
    assert votes_at_a(sites) == {}
    assert decide("start", SUBJECT, "admin")
    wake.sweep()
    sites.run_tasks()
    assert votes_at_a(sites) == {"a": "CONFIRMED"}


def test_pause_suspends_a_confirmation_that_no_worker_has_seen(sites, moved):
    confirm_moves(sites, "a")
    moves.pause(Move.objects.get(), actor="admin")
    sites.run()
    assert (votes_at_a(sites), deletion_at(sites, moved, "a").held) == ({}, "confirmation")


def test_pause_does_not_suspend_the_operators_own_confirmation(sites, moved):
    sites.become("a")
    moves.pause(Move.objects.get(), actor="admin")
    sites.vote(moved, "a")
    assert old_states(sites, moved, "ab") == ["erased"] * 2


@pytest.mark.parametrize("is_confirmed", [True, False])
def test_cancelled_move_leaves_its_deletion_pending(sites, moved, is_confirmed):
    if is_confirmed:
        hold(sites, lambda: confirm_moves(sites, "a"))
    cancel_move(sites)
    let_joiner_return(sites)
    confirm_moves(sites, "a")
    sites.run()
    assert (votes_at_a(sites), deletion_at(sites, moved, "a").state) == ({}, "pending")
    assert Event.objects.filter(action="deletion.withdrawn").count() == is_confirmed
    sites.vote(moved, "a")
    assert old_states(sites, moved, "ab") == ["erased"] * 2


def test_cancelled_move_confirms_no_key_whose_protocol_had_not_begun(sites, monkeypatch):
    sites.generate("ab")
    with monkeypatch.context() as patch:
        patch.setattr(sites, "run", lambda: None)
        rows = sites.deal("ad", before=lambda parties: approve_move(sites, "a", [parties], "ab", "ad"))
    cancel_move(sites)
    sites.run()
    assert ("CONFIRMED" in votes_at_a(sites).values(), "erased" in old_states(sites, rows, "ab")) == (False, False)


def test_cancellation_withdraws_nothing_from_a_committed_attempt(sites, rows):
    sites.become("a")
    bulk = bulk_deletions.select(Deletion.objects.all())
    assert decide("bulk_deletion", bulk.id, "admin")
    hold(sites, bulk_deletions.confirm_next)
    Reshare.objects.update(state="committed")
    audit.reject(kind="bulk_deletion", subject=str(bulk.id), answer=OperatorAnswer("admin"))
    assert deletion_at(sites, rows, "a").state == "confirmed"


def test_cancelled_bulk_deletion_leaves_its_deletion_pending(sites, rows):
    sites.become("a")
    bulk = bulk_deletions.select(Deletion.objects.all())
    assert decide("bulk_deletion", bulk.id, "admin")
    hold(sites, bulk_deletions.confirm_next)
    audit.reject(kind="bulk_deletion", subject=str(bulk.id), answer=OperatorAnswer("admin"))
    let_joiner_return(sites)
    assert (votes_at_a(sites), deletion_at(sites, rows, "a").state) == ({}, "pending")
    assert [item.state for item in bulk.items.all()] == ["cancelled"]


@pytest.mark.parametrize(("first", "second", "vote"), [(confirm, abort, "ABORTED"), (abort, confirm, "CONFIRMED")])
def test_operators_replace_an_order_that_no_worker_has_taken(sites, rows, first, second, vote):
    first(row := row_at(sites, rows, "a"))
    assert [holder["position"] for holder in reshare_detail(row)["old_holders"]] == ["none"] * 2
    sites.vote(rows, "a", second)
    assert votes_at_a(sites)["a"] == vote


@pytest.mark.parametrize(("first", "second", "vote"), [(confirm, abort, "ABORTED"), (abort, confirm, "CONFIRMED")])
def test_order_that_is_replaced_after_the_workers_snapshot_is_not_cast(sites, rows, monkeypatch, first, second, vote):
    take, replaced = step_runner.StepRunner.take_order, []

    def replace_first(runner):
        if not replaced:
            replaced.append(second(row))
        take(runner)

    monkeypatch.setattr(step_runner.StepRunner, "take_order", replace_first)
    row = row_at(sites, rows, "a")
    sites.vote(rows, "a", first)
    assert (len(replaced), votes_at_a(sites)["a"]) == (1, vote)


def test_cast_confirmation_cannot_be_rejected(sites):
    rows = pending_reshare(sites, "abc", "abd")
    sites.vote(rows, "a")
    with pytest.raises(ApiError, match="already decided"):
        abort(row_at(sites, rows, "a"))


def test_no_policy_replaces_a_rejection(sites, rows):
    abort(row_at(sites, rows, "a"))
    with pytest.raises(ApiError, match="has rejected"):
        audit.deletion_confirm(deletion_id=deletion_at(sites, rows, "a").id, actor="system", reason="policy")


def test_confirmation_that_a_later_attempt_has_outbid_can_be_rejected(sites, rows):
    hold(sites, lambda: confirm(row_at(sites, rows, "a")))
    for name in "ab":
        assert decide("supersede", row_at(sites, rows, name).id, "admin")
    sites.vote(sites.deal("ab"), "ab", abort)
    page = sites.console("a").get(deletion_url(deletion_at(sites, rows, "a")))
    assert (counts(page)[0], "can no longer vote" in situation(page)) == (0, True)
    abort(row_at(sites, rows, "a"))
    sites.run(2)
    assert Receipt.objects.filter(kind="ABORTED", subject=row_at(sites, rows, "a").rid).count() == 1


@pytest.mark.long
def test_page_of_a_held_move_says_whom_it_waits_for(sites, moved):
    hold(sites, lambda: confirm_moves(sites, "a"))
    sites._learn_parties()
    page = sites.console("a").get(f"/console/reshare/move/{Move.objects.get().id}/change/")
    assert element(page, 'id="held"', "p").startswith("1 key is held. Waiting for d, silent since")
    assert f"/waive/{moved['a']}/" in page.text
