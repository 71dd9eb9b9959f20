"""Tests that each restore of the database is recorded once, with the period that it has lost, and is shown."""

from datetime import UTC, datetime, timedelta
from importlib import import_module
from unittest.mock import Mock, patch

import pytest
from django.apps import apps
from django.core.management import call_command
from django.db import transaction

from audit.models import Event
from audit.services import record
from keys.models import LostPeriod, Stop
from keys.receipts import audit_heads
from keys.safeguards import host_changes, lost_periods, stopping
from keystore import KeystoreUnavailable, keystore
from node import doctor
from tests.audit.console import client_of
from tests.console.pages import visible
from tests.keys.notifications.messages.outbox import person, queued
from tests.keys.safeguards.test_host_changes import own_keystore, restore_to_before

__all__ = ["own_keystore"]


@transaction.atomic
def happen(action="sign.done"):
    record(action=action, actor="system", subject="k", data={})
    return Event.objects.latest("seq")


def lose(action="sign.done"):
    """Restore the log to an earlier state, and go on without a worker. Return the last kept and the last lost event."""
    kept, first, last = happen(), happen(action), happen()
    host_changes.MarkKeeper().update()
    restore_to_before(first)
    happen("operator.logged_in")
    return kept, last


@pytest.mark.parametrize(("action", "stops"), [("sign.done", False), ("api_key.revoked", True)])
def test_each_restore_is_recorded_once_with_its_period(action, stops):
    expected = []
    for _ in range(2):
        kept, last = lose(action)
        expected.append((kept.time, last.time))
        host_changes.check_rules()
        host_changes.check_rules()
    assert list(LostPeriod.objects.values_list("since", "until")) == expected
    assert (Stop.objects.exists(), Event.objects.filter(action="database.restored").count()) == (stops, 2)


@pytest.mark.django_db(transaction=True)
@pytest.mark.parametrize("first", [host_changes.check_rules, audit_heads.check_own_log, audit_heads.publish_head])
def test_lost_head_after_the_last_mark_makes_one_period_up_to_its_discovery(first):
    kept = happen()
    host_changes.check_rules()
    lost = happen()
    audit_heads.publish_head()
    restore_to_before(lost)
    happen()
    for check in (first, host_changes.check_rules, audit_heads.check_own_log):
        check()
    period = LostPeriod.objects.get()
    assert (period.since, period.until) == (kept.time, period.found_at)


def test_keystore_that_cannot_write_keeps_no_worker_from_starting_and_repeats_no_period():
    lose()
    with patch.object(keystore().journal, "swap", side_effect=KeystoreUnavailable("full")):
        assert [host_changes.check_rules() for _ in range(2)] == [False, False]
    assert (host_changes.check_rules(), LostPeriod.objects.count()) == (True, 1)


def test_period_that_could_not_be_recorded_is_recorded_later(monkeypatch):
    kept, _ = lose()
    with patch("audit.services.record", Mock(side_effect=OSError("no space"))), pytest.raises(OSError, match="space"):
        host_changes.check_rules()
    host_changes.check_rules()
    assert LostPeriod.objects.get().since == kept.time


@pytest.mark.parametrize(("action", "stops"), [("sign.done", False), ("api_key.revoked", True)])
def test_pages_api_doctor_and_a_mail_name_the_period(operators, admin, monkeypatch, capsys, action, stops):
    browser, _ = client_of("viewer"), person("ann", "approver")
    kept, last = lose(action)
    host_changes.check_rules()
    text = f"the changes from {kept.time:%Y-%m-%d %H:%M:%S} to {last.time:%Y-%m-%d %H:%M:%S} UTC"
    overview, page = (visible(browser.get(f"/console/{each}")) for each in ("", "keys/stop/"))
    assert (text in overview, text in page, "Check the chain" in page) == (True, True, True)
    assert ("Remove any API keys" in page) == stops
    assert any(text in sentence for _, sentence in queued())
    monkeypatch.setattr(doctor, "CHECKS", {})
    call_command("doctor")
    printed = capsys.readouterr().out
    assert ("is stopped" in printed, text in printed) == (stops, True)
    assert len(admin.call("GET /admin/stop").json()["lost_periods"]) == 1
    LostPeriod.objects.update(found_at=(long_ago := kept.time - 2 * lost_periods.RECENT))
    Stop.objects.update(stopped_at=long_ago)
    assert (text in visible(browser.get("/console/"))) == stops, "only a stop keeps it on the overview"


def test_upgrade_records_the_restores_that_an_earlier_release_has_noticed():
    kept, cut = happen(), happen("audit.cut")
    stopping.stop(actor="system", reason="the database was restored: it may have older rules and decisions")
    import_module("keys.migrations.0034_lost_periods").record_earlier_restores(apps, None)
    assert list(LostPeriod.objects.values_list("since", "until")) == [(kept.time, cut.time)]


def test_period_of_an_empty_database_does_not_run_backwards():
    last_event = datetime(2027, 1, 3, 1, 58, tzinfo=UTC)
    created = last_event + timedelta(minutes=1)
    assert str(LostPeriod(since=created, until=last_event, found_at=created)).startswith(
        "all changes up to 2027-01-03 01:58:00 UTC"
    )
    assert "started empty" in LostPeriod(since=created, until=last_event, found_at=created).sentence
