"""Tests that a decision keeps both operators' reasons."""

from datetime import timedelta
from importlib import import_module

import pytest
from django.db import connection
from django.urls import reverse
from django.utils import timezone

from audit.models import Decision, Event
from keys import retention
from keys.safeguards import stopping
from tests.audit.console import client_of
from tests.audit.shown import ready_deletion
from tests.console.pages import visible
from tests.console.searched import exported
from tests.decided import decide
from tests.reshare.console import submit_decision

pytestmark = pytest.mark.usefixtures("operators")
FIRST, SECOND = "Board minute 7, ticket CHG-2000", "ok <b>"


@pytest.fixture
def proposed(operators, settings):
    settings.VERTEX_TWO_PERSON = True
    deletion = ready_deletion()
    assert not decide("deletion", deletion.pk, "operator:operator", reason=FIRST)
    return deletion


def reasons():
    return list(Decision.objects.values_list("proposed_reason", "reason"))


@pytest.mark.parametrize(("answer", "action"), [("confirm", "deletion.confirmed"), ("reject", "deletion.rejected")])
def test_both_operators_and_reasons_are_shown(proposed, answer, action):
    client, url = client_of("approver"), reverse("admin:audit_deletion_change", args=[proposed.pk])
    deletion_page = submit_decision(client, url, decision=answer, reason=SECOND)
    decision_page = client.get(reverse("admin:audit_decision_change", args=[Decision.objects.get().pk]))
    for page in (deletion_page, decision_page):
        assert f"operator proposed this: {FIRST} approver decided on" in visible(page)
        assert "<blockquote>ok &lt;b&gt;</blockquote>" in page.text
    both = {"proposed_by": "operator:operator", "proposed_reason": FIRST, "reason": SECOND}
    assert both.items() <= exported(client, Decision)[0].items()
    assert Event.objects.latest("seq").action == action, "the decision's event comes first"
    assert both.items() <= Event.objects.get(action=action).data.items()


def test_a_reason_cannot_reorder_the_text_of_a_page(operators, settings):
    settings.VERTEX_TWO_PERSON, reason, shown = True, "سلام\u202e\nticket 7", "سلام\\u202e\nticket 7"
    deletion, client = ready_deletion(), client_of("approver")
    url = reverse("admin:audit_deletion_change", args=[deletion.pk])
    decide("deletion", deletion.pk, "operator:operator", reason=reason)
    pages = [client.get(url), submit_decision(client, url, reason=reason)]
    pages += [client.get(reverse(f"admin:audit_{model}_changelist")) for model in ("deletion", "event")]
    stopping.stop(actor="operator:operator", reason=reason)
    pages.append(client.get(reverse("admin:keys_stop_changelist")))
    assert [(shown in page.text, "\u202e" in page.text) for page in pages] == [(True, False)] * len(pages)
    assert reasons() == [(reason, reason)]


def test_proposal_of_an_earlier_release_keeps_its_reason(proposed):
    Decision.objects.update(proposed_reason="")
    assert decide("deletion", proposed.pk, "operator:approver", reason=SECOND)
    assert reasons() == [(FIRST, SECOND)]


@pytest.mark.parametrize("is_taken", [False, True])
def test_migration_recovers_the_first_reason(proposed, is_taken):
    if is_taken:
        decide("deletion", proposed.pk, "operator:approver", reason=SECOND)
    Decision.objects.update(proposed_reason="")
    with connection.cursor() as cursor:
        cursor.execute(import_module("audit.migrations.0020_proposed_reason").FROM_EVENTS)
    assert reasons() == [(FIRST, SECOND if is_taken else FIRST)]


def test_deletion_decisions_outlast_other_decisions(proposed):
    decide("deletion", proposed.pk, "operator:approver", reason=SECOND)
    then = timezone.now() - timedelta(days=4000)
    Decision.objects.update(created_at=then, decided_at=then)
    retention.delete_expired()
    assert reasons() == [(FIRST, SECOND)]
