"""Tests of the console's first page, and of the part of a reshare's page that is fetched again while people watch."""

import re
from datetime import timedelta
from html import unescape
from unittest.mock import Mock

import pytest
from django.contrib.auth import get_user_model
from django.urls import reverse
from django.utils import timezone
from pytest_django import Settings

from audit.models import Deletion
from console.pages.overview_keys import ALARMS
from keys.models import ApiUser, KeyShare, Operation
from keys.safeguards import stopping
from node import health
from node.notices.alarms import AlarmNotice
from reshare.engine.alarms import Alarm
from reshare.models import Reshare
from tests.audit.console import PASSWORD, client_of
from tests.decided import decide
from tests.life import Vertex
from tests.reshare.attempts import Attempt, old_quorum

pytestmark = pytest.mark.check


@pytest.fixture(autouse=True)
def attempt(vertex: Vertex, operators: None, settings: Settings, monkeypatch: pytest.MonkeyPatch) -> Attempt:
    settings.VERTEX_TWO_PERSON = True
    monkeypatch.setattr(health.readiness, "failing", lambda: ["worker"])
    old_quorum()
    return Attempt().run_until_stored()


def page(who: str, url: str = "/console/", **headers: str) -> str:
    answer = client_of(who).get(url, headers=headers)
    assert answer.status_code == 200
    return re.sub(r"\s+", " ", unescape(answer.content.decode()))


def section(text: str, name: str) -> str:
    found = re.search(f'<section[^>]*aria-labelledby="{name}">.*?</section>', text)
    return found[0] if found else ""


def test_first_page_links_to_what_needs_a_decision(attempt: Attempt) -> None:
    deletions = Deletion.objects.filter(own=True, ready_at__isnull=False, state="pending")
    urls = {reverse("admin:audit_deletion_change", args=[each.pk]) for each in deletions}
    assert urls
    in_bulk = reverse("admin:audit_deletion_changelist") + "?state__exact=pending&own__exact=1"
    assert set(re.findall(r'href="([^"]+)"', section(page("operator"), "decide-now"))) == {*urls, in_bulk}
    decide("supersede", attempt.row("a").id, "operator:operator")
    about = f"/console/audit/decision/about/supersede/{attempt.row('a').id}/"
    assert "You proposed this" in section(page("operator"), "decide-now")
    shown = section(page("approver"), "decide-now")
    assert "operator proposed this" in shown
    assert about in shown
    Deletion.objects.all().delete()
    assert urls.isdisjoint(re.findall(r'href="([^"]+)"', section(page("operator"), "decide-now")))


def test_first_page_shows_nothing_to_an_operator_without_a_group() -> None:
    get_user_model().objects.create_user(username="new", password=PASSWORD, is_staff=True)
    shown = page("new")
    assert "isn't in any group" in shown
    assert "aria-labelledby" not in shown


def test_first_page_shows_what_is_late_stopped_or_broken(attempt: Attempt) -> None:
    before = page("operator")
    assert "stuck" not in before
    assert "none is running" in section(before, "health")
    assert "This vertex is stopped" not in before
    row = attempt.row("a")
    Reshare.objects.filter(id=row.id).update(alarms=["hung"])
    stopping.stop(actor="operator:operator", reason="test")
    after = page("operator")
    assert after.count("stuck without a result") == 1
    assert reverse("admin:reshare_reshare_change", args=[row.id]) in after
    assert "This vertex is stopped" in after


def test_reshare_with_an_alarm_or_a_hold_is_never_left_out(attempt: Attempt, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("console.pages.overview._SHOWN", 1)
    Deletion.objects.update(ready_at=None)
    newest = Reshare.objects.latest("created_at")
    Reshare.objects.filter(id=newest.id).update(alarms=["unsigned_receipt"])
    shown = section(page("operator"), "reshares")
    assert "A receipt was not signed" in shown
    assert f"{Reshare.objects.count() - 1} more reshares</a> are not shown" in shown

    Reshare.objects.update(alarms=[], state="superseded")
    assert section(page("operator"), "reshares") == ""
    Deletion.objects.filter(own=True).update(held=Deletion.Held.ERASURE)
    assert reverse("admin:reshare_reshare_changelist") in section(page("operator"), "reshares")


def test_every_alarm_has_a_sentence() -> None:
    assert set(ALARMS) == set(Alarm)


@pytest.mark.long
def test_first_page_counts_the_signature_calls_of_a_day() -> None:
    now = timezone.now()
    common = {"user": ApiUser.objects.first(), "caller": "x", "deadline": now, "status": 200, "result": {}}
    for action, state, age in (
        ("ecdsa.sign", "done", 0),
        ("bip340.batch-sign", "done", 2),
        ("ecdsa.sign", "failed", 0),
        ("ecdsa.keygen", "done", 0),
        ("ecdsa.sign", "done", 25),
    ):
        Operation.objects.create(action=action, state=state, finished_at=now - timedelta(hours=age), **common)
    shown = section(page("operator"), "signed")
    assert "2 <small>signature calls" in shown
    assert shown.count(": 1</title>") == 2
    assert shown.count("</title>") == 24
    assert f"{KeyShare.objects.filter(state__in=('active', 'retiring')).count()} keys in use" in shown


def test_reshare_page_sends_only_its_part_to_a_refresh(attempt: Attempt, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("console.toolkit.wording.new_holders._ago", lambda *_: "")  # it changes each second
    url = reverse("admin:reshare_reshare_change", args=[attempt.row("a").id])
    whole, part = page("operator", url), page("operator", url, **{"X-Vertex-Refresh": "1"})
    assert 'data-refresh="3"' in part
    assert part.strip() in whole
    assert "<html" not in part
    assert part.count("new share stored</title>") == 3
    assert part.count("old share pending</title>") == 3
    Reshare.objects.filter(id=attempt.row("a").id).update(state="clean")
    assert "data-refresh" not in page("operator", url)


@pytest.mark.long
def test_pages_and_alarms_about_other_holders_say_that_this_vertex_is_cut_off(attempt: Attempt, cut_off) -> None:
    reshare = reverse("admin:reshare_reshare_change", args=[attempt.row("a").pk])
    deletion = reverse("admin:audit_deletion_change", args=[Deletion.objects.filter(own=True)[0].pk])
    alarm = Mock(alarm="deletions_overdue", about=str(attempt.row("a").pk), sentence="")

    def warned() -> list[bool]:
        texts = [*(page("operator", url) for url in ("/console/", reshare, deletion)), AlarmNotice.text(alarm)]
        return ["has not reached its relay since" in text for text in texts]

    assert warned() == [False] * 4
    cut_off()
    assert warned() == [True] * 4


def test_parts_that_report_through_redis_are_unknown_without_it(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(health.readiness, "failing", lambda: ["redis"])
    states = dict(re.findall("<span>(.*?)</span><span>(.*?)</span>", section(page("operator"), "health")))
    assert {states[part] for part in ("Workers", "Listener", "Keystore", "Reconciliation")} == {"unknown without Redis"}
