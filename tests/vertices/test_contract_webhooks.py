"""Tests of a running vertex's webhooks and their signatures, and of the lists of users, API keys and operations."""

import base64
import hmac
import json
import time

from tests.vertices.listener import Listener, Received
from tests.vertices.outside import Caller, Party, until

NO_HOOK = "3b7c2a52-0d5c-4b5e-9a3c-6c8f5d1c2e11"


def verified(received: Received, secret: str) -> dict[str, object]:
    """Verify the signature of a webhook message as the Standard Webhooks specification requires, and return the
    message's content.
    """
    name, sent_at = received.headers["webhook-id"], received.headers["webhook-timestamp"]
    signed = b".".join([name.encode(), sent_at.encode(), received.body])
    key = base64.b64decode(secret.removeprefix("whsec_"))
    signature = "v1," + base64.b64encode(hmac.digest(key, signed, "sha256")).decode()
    assert signature in received.headers["webhook-signature"].split()
    assert abs(time.time() - int(sent_at)) < 60
    message: dict[str, object] = json.loads(received.body)
    return message


def test_webhook_of_a_user_gets_events_about_its_own_keys(key: list[Party], listener: Listener) -> None:
    user, other = key[0].user, key[1].user
    made = user.ok("POST /webhooks", {"url": f"http://{listener.host}/hooks", "events": ["operation.finished"]})
    path = f"/webhooks/{made['webhook_id']}"
    secret = made.pop("secret")
    assert user.ok(f"GET {path}") == made, "only the first answer may contain the secret"
    assert made in user.ok("GET /webhooks")["results"]
    assert other.call(f"GET {path}").error == (404, "not_found")

    delivery = user.ok(f"POST {path}/test")["delivery_id"]
    assert verified(listener.next("/hooks"), secret)["type"] == "webhook.test"
    user.ok("GET /ecdsa/create")
    event = verified(listener.next("/hooks"), secret)
    assert event["type"] == "operation.finished"
    assert event["data"]["user_id"] == key[0].user_id

    def state() -> str:
        lines = user.ok(f"GET {path}/deliveries")["results"]
        [line] = [line for line in lines if line["delivery_id"] == delivery]
        return str(line["state"])

    until(state, "delivered")
    assert user.ok(f"DELETE {path}") == {}
    assert user.call(f"GET {path}").error == (404, "not_found")


def test_users_and_their_api_keys_are_listed(key: list[Party]) -> None:
    admin, party = key[0].admin, key[0]
    token = admin.ok(f"GET /admin/generate-api-key?user_id={party.user_id}&expires_in=1")["api_key"]
    assert Caller(party.user.url, token).call("GET /keys").status in (200, 401)
    lines = admin.ok(f"GET /admin/list-api-keys?user_id={party.user_id}")["results"]
    [line] = [line for line in lines if token.startswith(line["api_key"])]
    assert line["expires_at"] is not None
    assert token not in json.dumps(lines)
    until(lambda: Caller(party.user.url, token).call("GET /keys").status, 401)
    found = admin.ok("GET /admin/list-users?limit=1000")["results"]
    assert [user["keys"] >= 1 for user in found if user["user_id"] == party.user_id] == [True]
    assert admin.refused(f"GET /admin/list-api-keys?user_id={NO_HOOK}") == "user_id_not_exists"
    for route in ("GET /admin/list-users", f"GET /admin/list-api-keys?user_id={party.user_id}"):
        assert party.user.refused(route) == "you_have_to_be_admin"


def test_operations_of_a_user_are_listed(key: list[Party]) -> None:
    lines = key[0].user.ok("GET /operations?limit=1000")["results"]
    assert {line["action"] for line in lines} >= {"ecdsa.create", "ecdsa.keygen"}
    assert all(key[0].user.ok(f"GET /operations/{line['operation_id']}") == line for line in lines[:2])
