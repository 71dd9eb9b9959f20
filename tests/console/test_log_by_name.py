"""The event log can be followed by the name of a user, API key, policy or rule, also after their deletion."""

import csv

import pytest

from audit.models import Event
from audit.reshare_events import REPEATS
from audit.services import record
from keys import users
from keys.policies import editing
from keys.policies.attaching import user_policy_set
from tests.audit.console import client_of
from tests.console.pages import list_of, visible
from tests.decided import decide

pytestmark = pytest.mark.usefixtures("operators")


def search(text):
    """Return the actions that a search finds, the oldest first, and the text of its page."""
    page = client_of("auditor").get(list_of(Event), {"q": text})
    return [event.action for event in reversed(page.context["cl"].result_list)], visible(page)


@pytest.mark.parametrize("is_deleted", [False, True])
def test_user_and_api_key_each_find_the_creation_and_the_revocation(is_deleted):
    users.user_create(name="Other", owner=None, actor="admin")
    user, _ = users.user_create(name="Web shop", owner=None, actor="admin")
    key, _ = users.api_key_create(user_id=user.pk, actor="admin")
    users.api_key_revoke(api_key=key.pk, actor="admin")
    if is_deleted:
        users.user_delete(user_id=user.pk, actor="admin")
    for text in ("web shop", str(user.pk)):
        found = [action for action in search(text)[0] if not action.startswith("decision.")]
        assert found == [
            "user.created",
            "api_key.created",
            "api_key.revoked",
            *(["user.deleted"] if is_deleted else []),
        ]
    actions, text = search(key.pk)
    assert actions == ["api_key.created", "api_key.revoked"]
    assert f"created the API key {key.pk} for Web shop" in text
    assert f"revoked the API key {key.pk} of Web shop" in text


@pytest.mark.parametrize("is_deleted", [False, True])
def test_policy_and_rule_each_find_both_operators_of_a_removal(is_deleted, settings):
    user, _ = users.user_create(name="shop", owner=None, actor="admin")
    rule = editing.built_in_rule_add(name="Slowly", kind="rate", parameters={"calls": 1, "seconds": 9}, actor="admin")
    policy = editing.policy_create(name="Payouts", rules=[rule.pk], actor="admin")
    user_policy_set(user_id=user.pk, policy_id=policy.pk, actor="admin")
    settings.VERTEX_TWO_PERSON = True
    for name in ("operator", "approver"):
        decide("remove_rule", f"{policy.pk}:{rule.pk}", f"operator:{name}")
    if is_deleted:
        users.user_delete(user_id=user.pk, actor="admin")
        editing.policy_delete(policy_id=policy.pk, actor="admin")
        editing.rule_delete(rule_id=rule.pk, actor="admin")
    for term in ("Payouts", str(policy.pk), "Slowly", str(rule.pk)):
        actions, text = search(term)
        assert {"policy.created", "decision.proposed", "decision.taken", "policy.rule_removed"} <= set(actions), term
        assert "operator proposed: “Remove this rule”, the rule Slowly of the policy Payouts" in text


@pytest.mark.parametrize("query", [{}, {"detail": "all"}, {"detail": "main"}])
def test_export_has_the_rows_of_its_page(query):
    repeat = next(repeat for repeats in REPEATS.values() for repeat in repeats)
    record(action=repeat.action, actor="system", subject="ab" * 32, data=dict(repeat.data))
    users.user_create(name="shop", owner=None, actor="admin")
    client = client_of("auditor")
    shown = [event.seq for event in client.get(list_of(Event), query).context["cl"].result_list]
    _, *rows = csv.reader(client.get(f"{list_of(Event)}csv/", query).getvalue().decode().splitlines())
    assert [int(row[0]) for row in rows] == shown
