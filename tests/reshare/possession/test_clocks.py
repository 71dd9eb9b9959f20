"""Clocks can only shorten evidence, and a waiver of silence covers one outage of one vertex."""

from datetime import timedelta

import pytest

from audit.models import Decision, Event
from keys import clock
from keys.models import ProtocolSession
from keys.sessions.sweep import sweep
from keys.shares.identities import identity_open
from reshare.engine import inbox
from reshare.models import Move, Reshare, ShareReport
from reshare.orders import moves, wake
from reshare.orders.waivers import request_proofs
from reshare.possession import messages
from reshare.possession.messages import Report, ShareState
from reshare.possession.status import holders_now
from reshare.possession.topics import topics_of
from tests.decided import decide
from tests.reshare.ledger.checkpoints import pending_reshare
from tests.reshare.possession.moves import hold_move
from tests.reshare.possession.scene import age, age_here, lose_new_share, old_states, row_at, statuses

pytestmark = pytest.mark.check
HOUR, TIMEOUT = timedelta(hours=1), timedelta(seconds=20)


@pytest.fixture
def rows(sites):
    """A pending reshare of a 2-of-2 key from a and b to a and d. One confirmation completes it."""
    return pending_reshare(sites, "ab", "ad")


def step_clock(sites, name, by):
    """Let this vertex see its evidence as if its clock had jumped, and run all vertices."""
    sites.become(name)
    age_here(by)
    sites.run()


def ask(sites, name):
    sites.become(name)
    request_proofs(Reshare.objects.all())
    sites.run()


def joiner(sites, rows):
    return next(holder for holder in holders_now(row_at(sites, rows, "a")) if sites.owners[holder.party] == "d")


@pytest.mark.parametrize("is_challenged", [False, True], ids=["stored", "answered"])
@pytest.mark.parametrize("jump", [HOUR, -HOUR], ids=["seen expired", "dated in the future"])
def test_proof_that_has_expired_stays_expired(sites, rows, is_challenged, jump):
    if is_challenged:
        ask(sites, "a")
    sites.down.add("d")
    step_clock(sites, "a", jump)
    step_clock(sites, "a", -jump)
    sites.vote(rows, "a")
    assert (statuses(sites, rows, "a")["d"], old_states(sites, rows, "ab")) == ("silent", ["retiring"] * 2)


def test_replayed_answer_revives_no_proof(sites, rows):
    ask(sites, "a")
    sites.down.add("d")
    step_clock(sites, "a", HOUR)
    for _ in range(2):  # the second time, a later challenge is unanswered
        sites.become("a")
        ProtocolSession.objects.update(cursor="")
        sites.run()
        assert statuses(sites, rows, "a")["d"] == "silent"
        ask(sites, "a")


def test_proof_stops_counting_when_a_later_challenge_times_out(sites, rows):
    sites.down.add("d")
    ask(sites, "a")
    assert statuses(sites, rows, "a")["d"] == "proved"
    step_clock(sites, "a", TIMEOUT)
    assert statuses(sites, rows, "a")["d"] == "silent"
    step_clock(sites, "a", -TIMEOUT)
    assert statuses(sites, rows, "a")["d"] == "silent"


def test_challenge_timeout_restarts_if_the_clock_is_set_back(sites, rows):
    age(sites)
    sites.down.add("d")
    sites.vote(rows, "a")
    step_clock(sites, "a", -HOUR)
    step_clock(sites, "a", TIMEOUT)
    assert (joiner(sites, rows).is_unresponsive, row_at(sites, rows, "a").alarms) == (True, ["holder_silent"])


def test_timeout_restarts_although_no_step_waits(sites, rows):
    sites.down.add("d")
    ask(sites, "a")
    step_clock(sites, "a", -HOUR)
    step_clock(sites, "a", TIMEOUT)
    assert joiner(sites, rows).is_unresponsive


def test_asker_and_holder_go_on_after_their_clocks_are_set_back(sites, rows):
    ask(sites, "a")
    step_clock(sites, "d", -HOUR)
    step_clock(sites, "a", -HOUR)
    ask(sites, "a")
    assert statuses(sites, rows, "a")["d"] == "proved"


def test_polls_that_were_planned_before_the_clock_was_set_back_are_due(sites, rows):
    sites.become("a")
    session = ProtocolSession.objects.filter(kind="reshare")
    session.update(poll_at=clock.now() + HOUR)
    sweep()
    assert session.get().woken
    session.update(state="done", finished_at=clock.now())
    Reshare.objects.update(poll_at=clock.now() + HOUR)
    assert wake.sweep() == 1


@pytest.mark.parametrize("jump", [2 * 24 * HOUR, -HOUR], ids=["seen expired", "dated in the future"])
def test_waiver_that_has_expired_stays_expired(sites, rows, jump):
    sites.down.add("d")
    ask(sites, "a")
    step_clock(sites, "a", TIMEOUT)
    assert decide("waive", row_at(sites, rows, "a").id, "admin", acknowledged=True)
    assert joiner(sites, rows).is_waived
    step_clock(sites, "a", jump)
    step_clock(sites, "a", -jump)
    sites.become("a")
    ShareReport.objects.update(asked_since=clock.now() - TIMEOUT)
    assert (joiner(sites, rows).is_unresponsive, joiner(sites, rows).is_waived) == (True, False)


def test_waiver_of_an_earlier_release_names_no_outage_and_has_ended(sites, rows):
    sites.down.add("d")
    ask(sites, "a")
    step_clock(sites, "a", TIMEOUT)
    Reshare.objects.filter(id=row_at(sites, rows, "a").id).update(
        waivers={joiner(sites, rows).party.hex(): {"status": "silent", "at": clock.now().isoformat()}}
    )
    assert not joiner(sites, rows).is_waived


def test_response_about_one_key_ends_the_waivers_of_all(sites):
    dealt = hold_move(sites, 2)
    assert decide("waive", row_at(sites, dealt[0], "a").id, "admin", acknowledged=True)
    moves.pause(Move.objects.get(), actor="admin")
    sites.down.clear()
    lose_new_share(sites, dealt[1], "b")
    sites.run(1)
    sites.down.add("b")
    sites.become("a")
    assert decide("move", Move.objects.get().id, "admin", acknowledged=True)
    sites.run(2)
    assert [old_states(sites, rows, "a") for rows in dealt] == [["retiring"]] * 2


def test_first_approval_of_a_waiver_does_not_outlive_the_outage(sites, rows, settings):
    def begin_outage():
        sites.down.add("d")
        step_clock(sites, "a", HOUR)
        ask(sites, "a")
        step_clock(sites, "a", TIMEOUT)
        return row_at(sites, rows, "a").id

    for group in ("operator", "approver"):
        sites.console("a", group)
    settings.VERTEX_TWO_PERSON = True
    assert not decide("waive", begin_outage(), "operator:operator", acknowledged=True)
    first = Decision.objects.get(kind="waive")
    sites.down.clear()
    sites.run()
    sites.become("a")
    first.refresh_from_db()
    assert first.state == "void"
    assert not decide("waive", (subject := begin_outage()), "operator:approver", acknowledged=True)
    assert Decision.objects.get(subject=str(subject), state="proposed").statement_hash != first.statement_hash


@pytest.mark.parametrize("generation", ["gid", "new_gid"])
def test_room_limits_the_withdrawal_of_a_loss_but_does_not_drop_it(sites, rows, generation):
    row = row_at(sites, rows, "a")
    identity, gid = identity_open(row.identity), getattr(row, generation)
    row = row_at(sites, rows, "b")
    for serial in range(20):
        report = Report(identity.public, gid, serial, ShareState.READY if serial % 2 else ShareState.MISSING)
        inbox.receive(topics_of(row), messages.sign(identity, report), report)
    changes = Event.objects.filter(action__startswith="holder.share_").order_by("seq").values_list("action", flat=True)
    assert list(changes.all()) == ["holder.share_missing"]
    step_clock(sites, "b", -HOUR)
    step_clock(sites, "b", timedelta(seconds=61))
    sites.become("b")
    assert list(changes.all()) == ["holder.share_missing", "holder.share_found"]
