"""Tests of the console page where operators decide whether an old share is deleted: its content, who may decide, and
which forms are refused.
"""

import re
from html import unescape
from unittest.mock import Mock

import pytest
import redis
from django.contrib.auth import get_user_model
from django.db import transaction
from django.test import Client
from django.urls import reverse
from pytest_django import Settings

from audit.models import Deletion, Event, Segment
from audit.services import record, statement_hash
from console.toolkit.forms.decision import MAX_WRONG
from console.toolkit.wording.labels import badge, short
from tests.audit.conftest import no_signal_receivers  # noqa: F401
from tests.audit.console import PASSWORD, client_of
from tests.audit.shown import KEY_ID, PARTIES, open_deletion, ready_deletion
from tests.console.pages import visible
from vertex.rates import Rate

pytestmark = pytest.mark.usefixtures("operators")
EXPORTS = [{"time": "2026-01-02T03:04:05+00:00", "caller": "user:<script>", "kind": "plaintext"}]


def url(deletion: Deletion) -> str:
    return reverse("admin:audit_deletion_change", args=[deletion.pk])


def form(deletion: Deletion, **changes: str) -> dict[str, str]:
    fields = {
        "statement_hash": statement_hash(deletion.statement).hex(),
        "decision": "confirm",
        "reason": "planned change of the quorum",
        "password": PASSWORD,
    }
    return fields | changes


def state(deletion: Deletion) -> str:
    return Deletion.objects.get(pk=deletion.pk).state


def page_text(client: Client, deletion: Deletion) -> str:
    answer = client.get(url(deletion))
    assert answer.status_code == 200
    return re.sub(r"\s+", " ", unescape(answer.content.decode()))


def test_page_shows_the_old_and_the_new_quorum() -> None:
    deletion = ready_deletion()
    page = page_text(client_of("approver"), deletion)
    for expected in (
        f'data-copy="{KEY_ID}"',
        'data-copy="' + "cc" * 32,
        'data-copy="02' + "ab" * 32,
        "None, or all",
    ):
        assert expected in page
    holder = r"unverified holder \d{5}"
    quorums = rf"2 of {holder}(, {holder}){{2}} → 3 of {holder}(, {holder}){{4}}"
    assert re.search(quorums, visible(client_of("approver").get(url(deletion))))


@pytest.mark.parametrize(("decision", "becomes"), [("confirm", "confirmed"), ("reject", "aborted")])
@pytest.mark.parametrize("group", ["operator", "approver"])
def test_operators_and_approvers_can_confirm_or_reject(group: str, decision: str, becomes: str) -> None:
    deletion = ready_deletion()
    answer = client_of(group).post(url(deletion), form(deletion, decision=decision), follow=True)
    assert answer.redirect_chain == [(url(deletion), 302)]
    assert state(deletion) == becomes
    event = Event.objects.get(action=f"deletion.{'confirmed' if decision == 'confirm' else 'rejected'}")
    assert event.actor == f"operator:{group}"
    assert event.data["reason"] == "planned change of the quorum"
    assert f"{group} decided on" in answer.content.decode()


@pytest.mark.parametrize(
    "changes",
    [
        {"password": "wrong"},
        {"password": ""},
        {"reason": ""},
        {"reason": "   "},
        {"reason": "x" * 1001},
        {"decision": ""},
        {"decision": "erase"},
        {"statement_hash": ""},
        {"statement_hash": "zz"},
        {"statement_hash": "00" * 32},
        {"reason": "a\0b"},
    ],
    ids=str,
)
def test_invalid_form_decides_nothing(changes: dict[str, str]) -> None:
    deletion = ready_deletion()
    answer = client_of("approver").post(url(deletion), form(deletion, **changes), follow=True)
    assert answer.status_code == 200
    assert state(deletion) == "pending"
    assert not Event.objects.exclude(action__endswith=".password_refused").exists()
    assert PASSWORD not in answer.content.decode()


def sent_form(client: Client, deletion: Deletion, **changes: str) -> dict[str, str]:
    """Return the fields that a browser sends after it has opened the page."""
    token = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', page_text(client, deletion))[0]
    return form(deletion, csrfmiddlewaretoken=token, **changes)


def notes(answer) -> list[tuple[str, str]]:
    return [(message.level_tag, message.message.partition(":")[0]) for message in answer.context["messages"]]


@pytest.mark.parametrize(
    ("two_person", "decision", "outcome"),
    [(False, "confirm", "Confirmed"), (True, "confirm", "Proposed"), (False, "reject", "Rejected.")],
)
def test_double_click_reports_the_first_outcome(settings: Settings, two_person, decision, outcome) -> None:
    settings.VERTEX_TWO_PERSON, deletion, client = two_person, ready_deletion(), client_of("approver")
    sent = sent_form(client, deletion, decision=decision)
    assert notes(client.post(url(deletion), sent | {"password": "wrong"}))[0][0] == "error"
    assert notes(client.post(url(deletion), sent, follow=True)) == [("success", outcome)]
    events = Event.objects.count()
    [repeated] = client.post(url(deletion), sent, follow=True).context["messages"]
    assert f"nothing more was changed. The result then was: {outcome}" in repeated.message
    assert Event.objects.count() == events
    assert notes(client.post(url(deletion), sent | {"csrfmiddlewaretoken": "new"}, follow=True))[0][0] == "error"


def test_outcome_is_not_shared_with_another_operator_or_answer() -> None:
    deletion, client = ready_deletion(), client_of("approver")
    sent = sent_form(client, deletion)
    client.post(url(deletion), sent, follow=True)
    assert notes(client_of("operator").post(url(deletion), sent, follow=True))[0][0] == "error"
    Deletion.objects.update(is_waiting=False)  # as when a worker has taken the confirmation
    assert notes(client.post(url(deletion), sent | {"decision": "reject"}, follow=True))[0][0] == "error"


def test_operator_can_reject_while_redis_is_down(monkeypatch: pytest.MonkeyPatch) -> None:
    deletion, client = ready_deletion(), client_of("approver")
    sent = sent_form(client, deletion, decision="reject")
    monkeypatch.setattr("vertex.liveness.connection", Mock(side_effect=redis.ConnectionError))
    assert client.post(url(deletion), sent).status_code == 302
    assert state(deletion) == "aborted"


def test_get_request_decides_nothing() -> None:
    deletion = ready_deletion()
    client_of("approver").get(url(deletion), form(deletion))
    assert state(deletion) == "pending"


def test_form_without_csrf_token_decides_nothing() -> None:
    deletion = ready_deletion()
    client = client_of("approver", enforce_csrf_checks=True)
    stale = client.post(url(deletion), form(deletion))
    assert (stale.status_code, state(deletion)) == (403, "pending")
    assert f'href="{url(deletion)}">Open the page again' in stale.text
    token = re.search(r'name="csrfmiddlewaretoken" value="(\w+)"', client.get(url(deletion)).content.decode())
    assert token
    client.post(url(deletion), form(deletion, csrfmiddlewaretoken=token[1]))
    assert state(deletion) == "confirmed"


@pytest.mark.parametrize("group", ["viewer", "auditor"])
def test_viewers_and_auditors_cannot_decide(group: str) -> None:
    deletion = ready_deletion()
    client = client_of(group)
    assert 'id="decide"' not in page_text(client, deletion)
    assert client.post(url(deletion), form(deletion)).status_code == 403
    assert state(deletion) == "pending"


def test_visitor_without_login_is_sent_to_the_login_page() -> None:
    deletion = ready_deletion()
    answer = Client().post(url(deletion), form(deletion))
    assert (answer.status_code, answer["Location"].split("?")[0]) == (302, "/console/login/")
    assert state(deletion) == "pending"


def test_operator_without_groups_cannot_open_the_page() -> None:
    deletion = ready_deletion()
    get_user_model().objects.create_user(username="new", password=PASSWORD, is_staff=True)
    assert client_of("new").get(url(deletion)).status_code == 403


def test_deletion_of_another_party_cannot_be_decided() -> None:
    deletion = ready_deletion(own=False, party=PARTIES[1])
    client = client_of("approver")
    assert 'id="decide"' not in page_text(client, deletion)
    assert client.post(url(deletion), form(deletion)).status_code == 403


def test_wrong_passwords_are_recorded_and_end_the_session() -> None:
    deletion = ready_deletion()
    client = client_of("approver")
    for _ in range(5):
        client.post(url(deletion), form(deletion, password="guess"))
    *refused, end = Event.objects.order_by("seq").values_list("action", flat=True)
    assert (refused, end) == (["decision.password_refused"] * 5, "operator.logged_out")
    client.post(url(deletion), form(deletion))
    assert state(deletion) == "pending"
    assert client.get(url(deletion)).status_code == 302


def test_guesses_of_a_password_are_counted_over_all_sessions(settings: Settings) -> None:
    settings.VERTEX_PASSWORD_RATE = Rate(3, 3600)
    deletion = ready_deletion()
    for _ in range(3):
        client_of("approver").post(url(deletion), form(deletion, password="guess"))
    client, events = client_of("approver"), Event.objects.count()
    for _ in range(MAX_WRONG):
        page = visible(client.post(url(deletion), form(deletion), follow=True))
        assert re.search(r"too many wrong passwords. Try again in 20 minutes", page)
        assert "incorrect" not in page
    assert (state(deletion), Event.objects.count()) == ("pending", events)
    assert client.get(url(deletion)).status_code == 200, "waiting must not sign the operator out"


def test_correct_passwords_do_not_count_towards_the_limit(settings: Settings) -> None:
    client = client_of("approver")
    for number in range(settings.VERTEX_PASSWORD_RATE.count + 2):
        deletion = ready_deletion(party=bytes([number]) * 32)
        client.post(url(deletion), form(deletion))
        assert state(deletion) == "confirmed", number
    assert not Event.objects.filter(action__endswith="password_refused").exists()


def test_exports_are_listed_and_must_be_acknowledged_as_destroyed() -> None:
    deletion = ready_deletion(exports=EXPORTS)
    client = client_of("approver")
    raw = client.get(url(deletion)).content.decode()
    assert "&lt;script&gt;" in raw
    assert "<script>" not in raw
    assert 'name="acknowledged"' in raw
    answer = client.post(url(deletion), form(deletion), follow=True)
    assert "state that every exported copy of this share is destroyed" in answer.content.decode()
    assert state(deletion) == "pending"
    client.post(url(deletion), form(deletion, acknowledged="on"))
    assert Deletion.objects.get().exports_destroyed


@pytest.mark.parametrize("value", ["<b>\"'", '<script>alert("a long identifier")</script>'])
def test_labels_escape_html(value: str) -> None:
    for label in (short(value), badge(value)):
        assert unescape(label) != label
        assert "<b>" not in label
        assert "<script" not in label
        assert "\"'" not in label


def test_deletion_can_only_be_rejected_until_all_new_shares_are_stored() -> None:
    deletion = open_deletion(stored=[])
    client = client_of("approver")
    page = page_text(client, deletion)
    assert 'value="confirm"' not in page
    assert 'value="reject"' in page
    answer = client.post(url(deletion), form(deletion), follow=True)
    assert "not stored its share" in answer.content.decode()
    assert state(deletion) == "pending"


def test_second_operator_must_approve_on_the_page(settings: Settings) -> None:
    settings.VERTEX_TWO_PERSON = True
    deletion = ready_deletion()
    operator, approver = client_of("operator"), client_of("approver")
    answer = operator.post(url(deletion), form(deletion, reason="moving out"), follow=True)
    assert "Proposed: another operator must approve" in answer.content.decode()
    assert state(deletion) == "pending"
    answer = operator.post(url(deletion), form(deletion), follow=True)
    assert "another operator must approve it" in answer.content.decode()
    page = page_text(approver, deletion)
    assert "operator proposed this" in page
    assert "moving out" in page
    approver.post(url(deletion), form(deletion))
    assert state(deletion) == "confirmed"


@pytest.mark.parametrize("model", ["event", "audithead", "deletion", "decision"])
@pytest.mark.parametrize("group", ["operator", "approver", "auditor"])
def test_rows_cannot_be_added_changed_or_deleted(group: str, model: str) -> None:
    deletion = ready_deletion()
    client = client_of(group)
    answer = client.get(reverse(f"admin:audit_{model}_changelist"))
    assert answer.status_code == 200
    assert "delete_selected" not in answer.content.decode()
    assert client.post(reverse(f"admin:audit_{model}_add"), {}).status_code == 403
    assert client.post(reverse(f"admin:audit_{model}_delete", args=[deletion.pk]), {"post": "yes"}).status_code in (
        302,
        403,
    )
    assert Deletion.objects.count() == 1


def test_event_list_shows_the_chain_head_and_can_be_searched() -> None:
    client = client_of("auditor")
    client_of("approver").post(url(deletion := ready_deletion()), form(deletion))
    page = client.get(reverse("admin:audit_event_changelist"), {"q": "deletion.confirmed"}).content.decode()
    event = Event.objects.get(action="deletion.confirmed")
    assert page.count(bytes(event.hash).hex()) >= 2
    assert "deletion.confirmed" in page
    page = client.get(reverse("admin:audit_event_change", args=[event.seq])).content.decode()
    assert "planned change of the quorum" in page
    assert client.post(reverse("admin:audit_event_change", args=[event.seq]), {"actor": "admin"}).status_code == 403


@pytest.mark.parametrize(
    ("search", "found"),
    [
        ("deletion.confirmed", {2}),
        (str(KEY_ID), {1, 2}),
        ("approver", {2, 3}),
        ("operator:approver", {2, 3}),
        ("2", {1, 2}),
        ("deletion", set()),
    ],
)
def test_events_are_found_by_subject_action_operator_and_number(search: str, found: set[int]) -> None:
    with transaction.atomic():
        record(action="key.created", actor="admin", subject=str(KEY_ID), data={})
        record(action="deletion.confirmed", actor="operator:approver", subject=str(KEY_ID), data={})
        record(action="operator.logged_in", actor="system", subject="operator:approver", data={})
    page = client_of("viewer").get(reverse("admin:audit_event_changelist"), {"q": search}).content.decode()
    links = {seq for seq in (1, 2, 3) if reverse("admin:audit_event_change", args=[seq]) in page}
    assert links == found


def test_event_list_names_the_newest_sealed_segment() -> None:
    client = client_of("viewer")
    events, segments = reverse("admin:audit_event_changelist"), reverse("admin:audit_segment_changelist")
    assert "moved to files" not in client.get(events).content.decode()
    Segment.objects.create(first=1, last=4711, hash=b"h", file="audit-1-4711.jsonl", sha256=b"\xab" * 32)
    page = client.get(events).content.decode()
    assert "Events 1 to 4711" in page
    assert f'<a href="{segments}">audit-1-4711.jsonl</a>' in page
    assert "ab" * 32 in client.get(segments).content.decode()


def test_enter_in_a_field_decides_nothing() -> None:
    """Enter presses a form's first submit button. If that is disabled, browsers don't send the form."""
    decide = page_text(client_of("operator"), ready_deletion()).partition('id="decide"')[2]
    buttons = re.findall(r'<button type="submit"[^>]*>', decide)
    assert buttons[0] == '<button type="submit" disabled hidden>'
    assert 'value="confirm"' in buttons[-1]
