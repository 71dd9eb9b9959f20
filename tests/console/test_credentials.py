"""Tests of the pages of API users, tokens, operators and their sessions."""

import re

import pytest
from django.test import Client

from console.pages.plans import progress_url
from console.pages.policy_pages import page_url
from keys import users
from keys.models import ApiKey, ApiUser, ConsoleSession, Operator, WebhookDelivery
from peers.models import Plan
from tests.api import Api
from tests.audit.console import PASSWORD, client_of
from tests.console.factories import new_delivery
from tests.console.pages import list_of, run_action, visible
from tests.peers.plans.scene import scene

__all__ = ["scene"]
pytestmark = pytest.mark.usefixtures("operators")


@pytest.fixture
def shop():
    return users.user_create(name="shop", owner=None, actor="admin")[0]


def token_of(name):
    token = users.operator_token_create(operator=Operator.objects.get(username=name), actor=f"operator:{name}")
    return ApiKey.objects.get(pk=token.partition("_")[0])


def confirm(client, question):
    fields = dict(re.findall(r'name="(\w+)" value="([^"]+)"', question.text.partition("<main")[2]))
    return client.post(question.wsgi_request.path, fields, follow=True)


def test_resent_form_makes_no_second_api_key(shop):
    client, url = client_of("operator"), list_of(ApiUser)
    token = re.search(r'csrfmiddlewaretoken" value="(\w+)', client.get(url).text)[1]
    sent = {"csrfmiddlewaretoken": token, "action": "make_key", "_selected_action": shop.pk}
    assert "Copy the token now" in visible(client.post(url, sent))
    again = client.post(url, sent, follow=True)
    assert shop.api_keys.count() == 2
    assert "shown only once" in visible(again, "body")


@pytest.mark.parametrize("name", ["approver", "viewer"])
def test_everybody_can_revoke_their_own_token_and_no_other(name, shop):
    own, others = token_of(name), [token_of("auditor"), shop.api_keys.get()]
    run_action(client_of(name), ApiKey, "revoke", own, *others)
    assert list(ApiKey.objects.exclude(revoked_at=None)) == [own]


@pytest.mark.parametrize(("model", "action"), [(Operator, "disable"), (ApiUser, "delete_users")])
def test_disabling_and_deleting_ask_first(model, action, shop):
    def is_active():
        return model.objects.filter(pk=row.pk, **({"is_active": True} if model is Operator else {})).exists()

    client, row = client_of("operator"), shop if model is ApiUser else Operator.objects.get(username="operator")
    question = run_action(client, model, action, row)
    assert is_active()
    assert str(row) in visible(question)
    assert ("your own account" in visible(question)) == (model is Operator)
    confirm(client, question)
    assert not is_active()


def test_users_page_makes_and_revokes_api_keys_and_links_to_the_decision(shop, settings):
    client, url, first = client_of("operator"), page_url(shop), shop.api_keys.get()
    assert {"make_key", first.pk} <= set(re.findall(r'<button[^>]* value="(\w+)"', client.get(url).text))
    client.post(url, {"revoke": first.pk})
    assert shop.api_keys.get().revoked_at is not None
    settings.VERTEX_TWO_PERSON = True
    answer = client.post(url, {"change": "make_key"}, follow=True)
    assert answer.redirect_chain[-1][0] == f"/console/audit/decision/about/api_key/{shop.pk}/"
    assert client_of("viewer").post(url, {"change": "make_key"}).status_code == 403


@pytest.mark.parametrize("page", ["list", "user"])
def test_revocation_names_the_open_requests_that_it_ends(page, scene, alice, bob):
    client, first = client_of("operator"), alice.user.api_keys.get()
    signing = {"key_id": str(scene.key(user=alice.user, name="Treasury").share.id), "msg": "11", "hash_algo": "sha256"}
    scene.key(user=bob.user, name="Of another user")
    made = Api(alice.call("POST /api-keys", {}).json()["api_key"], alice.user)
    for api in (made, bob):
        assert api.call("POST /moves", {"from": "c", "to": "d"}).status_code == 202
    if page == "list":
        question = run_action(client, ApiKey, "revoke", first)
    else:
        question = client.post(page_url(alice.user), {"revoke": first.pk}, follow=True)
    assert not ApiKey.objects.exclude(revoked_at=None).exists()
    assert re.search("ends 1 open request.*“Treasury”: c leaves and d joins", visible(question))
    assert progress_url(Plan.objects.get(operation__user=alice.user)) in question.text
    assert "Of another user" not in visible(question)
    assert alice.call("POST /ecdsa/sign", signing, prefer="respond-async").status_code == 202
    result = visible(confirm(client, question), "body")
    assert re.search("ends 2 open requests.*“Treasury”.*A signature", result)
    assert not alice.user.api_keys.filter(revoked_at=None).exists()


def test_own_sessions_are_the_operators_own_and_end_with_the_password():
    browsers = [client_of(name) for name in ("operator", "operator", "approver")]

    def listed(client: Client):
        link = re.search(r'href="([^"]+)">Your open sessions', client.get("/console/account/").text)[1]
        return [row.operator.username for row in client.get(link).context["cl"].result_list]

    assert listed(browsers[0]) == ["operator"] * 2
    new = dict.fromkeys(("new_password1", "new_password2"), "another long password")
    browsers[0].post("/console/password_change/", {"old_password": PASSWORD, **new})
    assert (listed(browsers[0]), ConsoleSession.objects.count()) == (["operator"], 2)


def test_failed_webhook_shows_its_http_status(shop):
    new_delivery(shop)
    WebhookDelivery.objects.update(status=500, error="")
    assert "HTTP 500" in visible(client_of("viewer").get(list_of(WebhookDelivery)))
