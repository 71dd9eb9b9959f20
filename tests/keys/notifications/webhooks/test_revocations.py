"""Tests of what becomes of a webhook when the token that registered it is revoked."""

import pytest
from django.db import transaction

from keys import users
from keys.accounts.operators import operator_disable
from keys.accounts.tokens import principal_of
from keys.models import ApiKey, WebhookDelivery
from keys.notifications.webhooks.events import announce

pytestmark = pytest.mark.django_db
# Who revokes which API key, in turn, and whether the webhook that `second` has registered still gets events.
# `first` has made `second`, which has made `third`. `other` is the user's newest key, and unrelated to them.
CASES = {
    "an operator revokes it": ([("admin", "second")], False),
    "an operator revokes its maker": ([("admin", "first")], False),
    "an operator revokes another key": ([("admin", "other")], True),
    "it revokes itself": ([("second", "second")], False),
    "its maker revokes it": ([("first", "second")], False),
    "the user rotates it": ([("third", "second")], True),
    "the user rotates it to a key from an operator": ([("other", "second")], True),
    "it replaces its maker": ([("second", "first")], True),
    "a new key revokes its maker": ([("other", "first")], False),
    "an operator revokes its replacement": ([("third", "second"), ("admin", "third")], False),
}


@pytest.fixture
def call(client, settings):
    settings.VERTEX_WEBHOOK_HOSTS, settings.VERTEX_TWO_PERSON = ["hooks.example"], False

    def call(token, method, path, body=None):
        response = getattr(client, method)(path, body or {}, "application/json", headers={"Authorization": token})
        assert response.status_code == 200, response.content
        return response.json()

    return call


def gets_events(user_id):
    with transaction.atomic():
        announce("deletion.pending", user_id=user_id, data={})
    return WebhookDelivery.objects.exists()


@pytest.mark.parametrize(("revocations", "is_kept"), CASES.values(), ids=CASES)
def test_only_a_rotation_keeps_the_webhooks_of_a_revoked_key(call, revocations, is_kept):
    user, first = users.user_create(name="service", owner=None, actor="admin")
    second = call(first, "post", "/api-keys")["api_key"]
    third = call(second, "post", "/api-keys")["api_key"]
    other = users.api_key_create(user_id=user.id, actor="admin")[1]
    tokens = {"first": first, "second": second, "third": third, "other": other}
    call(second, "post", "/webhooks", {"url": "https://hooks.example/x"})
    for by, revoked in revocations:
        if by == "admin":
            users.api_key_revoke(api_key=tokens[revoked], actor="admin")
        else:
            call(tokens[by], "delete", f"/api-keys/{tokens[revoked].partition('_')[0]}")
        assert principal_of(tokens[revoked]) is None
    assert gets_events(user.id) == is_kept


def test_replacement_ends_a_webhook_after_the_replaced_key_is_forgotten(call):
    user, first = users.user_create(name="service", owner=None, actor="admin")
    second = call(first, "post", "/api-keys")["api_key"]
    call(second, "post", "/webhooks", {"url": "https://hooks.example/x"})
    third = call(second, "post", "/api-keys")["api_key"]
    call(third, "delete", f"/api-keys/{second.partition('_')[0]}")
    ApiKey.objects.exclude(revoked_at=None).delete()
    users.api_key_revoke(api_key=third, actor="admin")
    assert not gets_events(user.id)


def test_disabled_operator_gets_no_more_events(call, new_operator):
    eve, api = new_operator("eve", "operator")
    assert api.call("POST /webhooks", {"url": "https://hooks.example/x"}).status_code == 200
    operator_disable(eve, actor="admin")
    assert not gets_events(None)
