"""Tests of what the console shows when an operator leaves or loses a passkey."""

import re
from html import unescape

import pytest
from django.utils import timezone

from audit.services import OperatorAnswer, decide
from console.pages import overview
from console.pages.decisions import decision_url
from keys import users
from keys.accounts.operators import passkey_add
from keys.models import ApiKey, Operator
from tests.api import Api
from tests.audit.console import client_of
from tests.console.cases import new_key
from tests.console.pages import visible
from tests.keys.accounts.authenticator import Authenticator

pytestmark = pytest.mark.usefixtures("operators")


def act(client, model, action, *rows):
    return client.post(
        f"/console/keys/{model}/",
        {"action": action, "_selected_action": [row.pk for row in rows], "confirmed": "yes"},
        follow=True,
    )


def listed(client, page, text):
    """Follow the link with this text, and return the ids of the list's rows."""
    [url] = set(re.findall(rf'href="([^"]+)">{text}<', page.text))
    return [row.pk for row in client.get(unescape(url)).context["cl"].result_list]


def test_api_keys_that_a_leaver_has_seen_keep_working_and_are_pointed_out(monkeypatch):
    monkeypatch.setattr(overview, "_own_health", list)
    leaver, client = Operator.objects.get(username="operator"), client_of("approver")
    _, token = users.user_create(name="payroll", owner=leaver, actor="operator:operator")
    old, _ = users.user_create(name="old", owner=leaver, actor="operator:operator")
    old.api_keys.update(expires_at=timezone.now())
    users.user_create(name="other", owner=None, actor="admin")
    seen = token.partition("_")[0]

    assert listed(client, act(client, "operator", "disable", leaver), "1 valid API key") == [seen]
    assert Api(token).call("GET /keys").status_code == 200
    assert listed(client, client.get(f"/console/keys/operator/{leaver.pk}/change/"), "1 valid API key") == [seen]
    assert seen in visible(client.get("/console/keys/apikey/?q=operator"))
    assert "The disabled operator operator has seen 1 valid API key" in visible(client.get("/console/"))

    ApiKey.objects.filter(pk=seen).update(revoked_at=timezone.now())
    assert "has seen" not in visible(client.get("/console/"))


def test_revoking_a_key_that_its_maker_took_along_is_no_error():
    user, token = users.user_create(name="payroll", owner=None, actor="admin")
    users.api_key_create(user_id=user.pk, actor=f"user:{user.pk}", caller=token.partition("_")[0])
    ApiKey.objects.filter(issued_to="admin").update(created_at=timezone.now())  # the list's order
    answer = act(client_of("operator"), "apikey", "revoke", *ApiKey.objects.all())
    assert [message.level_tag for message in answer.context["messages"]] == ["success"] * 2
    assert not ApiKey.objects.filter(revoked_at=None).exists()


def test_page_of_an_api_user_links_to_its_shares_and_api_keys():
    client, (user, token) = client_of("viewer"), users.user_create(name="treasury", owner=None, actor="admin")
    users.user_create(name="treasury 2", owner=None, actor="admin")
    share = new_key()
    page = client.get(f"/console/keys/apiuser/{user.pk}/change/")
    assert listed(client, page, "1 share") == [share.pk]
    assert listed(client, page, "1 valid API key") == [token.partition("_")[0]]


def test_removal_of_a_lost_passkey_does_not_wait_for_its_owner(settings):
    settings.VERTEX_TWO_PERSON, owner = True, Operator.objects.get(username="approver")
    passkey_add(owner, name="lost", credential=Authenticator().credential)
    decide(kind="remove_passkeys", subject=str(owner.pk), answer=OperatorAnswer("operator:operator", "lost"))
    page = visible(client_of("operator").get(decision_url("remove_passkeys", str(owner.pk))))
    assert "no account here qualifies. Add one with “vertex ensure_operators”" in page
