"""The API, the client, the auditor's report, notifications and metrics all state the same facts about new holders."""

import io
import json
import re
from datetime import timedelta

import pytest
from rich.console import Console
from vertex_client import answers
from vertex_client.cli.show import progress_table
from vertex_client.cli.situations import effect_lines
from vertex_client.decoding import read
from vertex_client.quorum import Progress

from keys import clock
from keystore import keystore
from node import doctor
from node.gauges.ledger import missing_shares
from node.notices.alarms import Alarms
from reshare.models import Move
from reshare.possession import reports
from reshare.possession.messages import Report, ShareState
from reshare.services.reconcile import reconcile
from tests.api import admin, error_of  # noqa: F401
from tests.decided import abort
from tests.reshare.ledger.checkpoints import pending_reshare
from tests.reshare.possession.moves import hold_move
from tests.reshare.possession.scene import age, audit_report, lose_new_share, old_states, row_at

pytestmark = pytest.mark.long


@pytest.fixture
def held(sites):
    """A reshare from a and b to a and d, in which a has confirmed while d is offline."""
    rows = pending_reshare(sites, "ab", "ad")
    sites.become("a")
    sites._learn_parties()
    age(sites)
    sites.down.add("d")
    sites.vote(rows, "a")
    age(sites, timedelta(seconds=20))
    sites.run()
    sites.become("a")
    return rows


def alarm_texts():
    return {notice.alarm: notice.text() for notice in Alarms().notices(clock.now())}


def test_api_and_client_name_the_holder_that_a_confirmation_waits_for(sites, held, admin):  # noqa: F811
    view = read(answers.Reshare)(json.loads(admin.call(f"GET /reshares/{held['a']}").content))
    assert (view.held, view.confirmed, view.alarms) == ("confirmation", 0, ("holder_silent",))
    assert view.vote_deadline > clock.now()
    found = {holder.here: (holder.status, holder.is_blocking) for holder in view.new_holders}
    assert found == {True: ("proved", False), False: ("silent", True)}

    progress = Progress.from_views(view.rid, {"a": view}, {})
    assert progress.waiting_for == "d to prove the new share"
    Console(file=(printed := io.StringIO()), width=200).print(progress_table(progress))
    for text in (
        "new holder d: not responding since",
        "at a: Waiting for d, silent since",
        f"vertex-client waive {view.rid} a",
    ):
        assert text in printed.getvalue()
    [effect] = effect_lines(progress, "reject", ["a", "b"])
    assert effect.plain == "at a alone: Rejecting is no veto: if b confirms, your old share is erased too."


def test_client_and_notifications_name_a_lost_old_share_before_and_after_its_erasure(sites, admin):  # noqa: F811
    def status():
        sites.become("a")
        view = read(answers.Reshare)(json.loads(admin.call(f"GET /reshares/{rows['a']}").content))
        progress = Progress.from_views(view.rid, {"a": view}, {})
        Console(file=(printed := io.StringIO()), width=200).print(progress_table(progress))
        return printed.getvalue()

    sites.generate("ab")
    rows = sites.deal("ad")
    share = row_at(sites, rows, "b").old_share
    keystore().keys.destroy(share.data_key)
    sites.run()
    sites.vote(rows, "a", abort)
    sites.become("a")
    sites._learn_parties()
    for text in (
        "old holder b: share missing",
        "too few old shares are left",
        "at a: This vertex doesn't vote to abort",
    ):
        assert text in status()
    assert "Keep the new shares" in alarm_texts()["old_shares_lost"]
    sites.vote(rows, "a")
    assert ("old holder b: share was missing at its erasure" in status(), "too few" in status()) == (True, False)


def test_client_says_who_must_still_reject_a_reshare_with_a_lost_share(sites, held, admin):  # noqa: F811
    lose_new_share(sites, held, "d")
    sites.down.clear()
    sites.vote(held, "a", abort)
    views = {}
    for name in "ab":
        sites.become(name)
        views[name] = read(answers.Reshare)(json.loads(admin.call(f"GET /reshares/{held[name]}").content))
    progress = Progress.from_views(views["a"].rid, views, {})
    Console(file=(printed := io.StringIO()), width=200).print(progress_table(progress))
    assert f"to reject: vertex-client abort {progress.rid} b\n" in printed.getvalue()
    assert " lost " in printed.getvalue()


def test_notification_names_the_silent_holder(held):
    assert re.search("Waiting for “d”, silent since .* Nothing has been erased", alarm_texts()["holder_silent"])


@pytest.mark.check
def test_waiver_needs_its_statement_and_stays_in_the_report(sites, held, admin):  # noqa: F811
    report = audit_report()
    assert "is holding its [confirmation]" in report
    assert "not responding since" in report

    route = f"POST /reshares/{held['a']}/waive"
    assert error_of(admin.call(route, {"reason": "called d", "checked_with_holders": False}))[0] == 400
    assert admin.call(route, {"reason": "called d", "checked_with_holders": True}).status_code == 200
    sites.run()
    assert old_states(sites, held, "ba") == ["erased"] * 2
    report = audit_report()
    assert "waived the proof of d" in report
    assert "is holding" not in report


def test_move_names_the_vertex_that_its_keys_wait_for(sites, admin):  # noqa: F811
    hold_move(sites, 2)
    sites.become("a")
    move = read(answers.Move)(json.loads(admin.call(f"GET /moves/{Move.objects.get().id}").content))
    assert (move.held_keys, move.held_for) == (2, ("b",))


@pytest.fixture
def completed(sites):
    rows = pending_reshare(sites, "abc", "abd")
    sites.vote(rows, "ab")
    return rows


def keys_by_further_losses():
    [family] = missing_shares()
    return {sample.labels["survives"]: sample.value for sample in family.samples if sample.value}


def test_other_holders_show_the_losses_that_a_key_with_a_missing_share_survives(sites, completed):
    party, share = sites.at("d").identity, row_at(sites, completed, "a").new_share
    sites._learn_parties()
    assert (keys_by_further_losses(), "MISSING" in audit_report()) == ({}, False)
    reports.store(Report(party, bytes(share.gid), 2**62, ShareState.MISSING), None)
    assert keys_by_further_losses() == {"0": 1}
    for text in (alarm_texts()["current_missing"], audit_report()):
        assert "The key survives no further loss" in text
    assert "MISSING, and not erased, at d" in audit_report()


def test_holder_shows_its_own_missing_share(sites, completed, admin):  # noqa: F811
    share = row_at(sites, completed, "d").new_share
    assert list(doctor.CHECKS["shares"]()) == []
    lose_new_share(sites, completed, "d")
    reconcile()
    [fault] = doctor.CHECKS["shares"]()
    assert str(share.id) in fault.what
    assert ("own_missing" in alarm_texts(), "suspended" in alarm_texts()) == (True, False)
    assert json.loads(admin.call(f"GET /keys/{share.id}").content)["missing"] is True
