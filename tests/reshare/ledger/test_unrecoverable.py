"""Tests of the warnings about a key that could not be recovered, and about automatic backups that fail."""

from datetime import timedelta

import pytest

from node import doctor
from node.gauges import ledger as gauges
from node.notices.alarms import _standing
from reshare.ledger import unrecoverable
from tests.console.pages import visible
from tests.decided import decide
from tests.reshare.ledger.automatic import Backups

pytestmark = pytest.mark.long


def gauge(name):
    return next(metric.samples[0].value for metric in gauges.recovery() if metric.name == name)


def is_warned(sites, name):
    """Return whether a vertex warns about the key. Overview, page, `doctor` and metric must agree."""
    browser, title = sites.visitor(name), sites.at(name).share.title
    signs = {
        "1 key could not be recovered" in visible(browser.get("/console/")),
        title in visible(browser.get("/console/backups/")),
        title in doctor.ADVICE["recovery"](),
        gauge("vertex_unrecoverable_keys") == 1,
    }
    assert len(signs) == 1
    return signs.pop()


def test_warning_lasts_until_enough_holders_have_a_current_backup(sites, monkeypatch):
    monkeypatch.setattr(unrecoverable, "_WRITING", timedelta())
    sites.generate("abc")
    sites.back_up("a")
    sites.write_letters()
    assert is_warned(sites, "c")
    (backups := Backups(sites)).enable("b")
    assert (is_warned(sites, "b"), is_warned(sites, "c")) == (False, False)
    sites.reshare("abc", confirming="ab")
    backups.announce()
    assert (is_warned(sites, "b"), is_warned(sites, "c")) == (True, True)


def test_accepted_risk_outlasts_a_refresh_but_not_backups_that_are_lost_again(sites):
    sites.generate("abc")
    assert decide("accept_unrecoverable", sites.at("c").key_id, "admin")
    sites.reshare("abc", confirming="ab")
    assert (is_warned(sites, "a"), is_warned(sites, "c")) == (True, False)
    unrecoverable.AcceptedRisk.objects.update(accepted_at="2020-01-01T00:00Z")
    sites.back_up("a")
    sites.back_up("b")
    sites.reshare("abc", confirming="ab")
    assert is_warned(sites, "c")


def test_failed_write_raises_every_alarm_until_it_succeeds(sites):
    sites.generate("ab")
    (backups := Backups(sites)).enable("a")
    for change, fails in ((backups.unmount, True), (backups.mount, False)):
        change("a")
        backups.sweep("a")
        browser = sites.visitor("a")
        signs = {
            *("are not being written" in visible(browser.get(page)) for page in ("/console/", "/console/backups/")),
            bool(list(doctor.CHECKS["recovery"]())),
            gauge("vertex_automatic_backups_fault") == 1,
            ("backups", "", "backups/") in _standing(),
        }
        assert signs == {fails}
