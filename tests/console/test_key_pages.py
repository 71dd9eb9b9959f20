"""Tests of the console's pages for keys, users and webhooks. Rows can't be edited there, and a token is shown only
once.
"""

import re
from typing import Any

import pytest
from django.db import connection
from django.test import Client
from django.test.utils import CaptureQueriesContext
from django.utils import timezone

from audit.models import Decision, Event
from console.toolkit.lists.admins import FirstRows
from keys.accounts.tokens import principal_of
from keys.models import (
    ApiKey,
    ApiUser,
    KeyShare,
    Operator,
    PartyName,
    Policy,
    ProtocolSession,
    Rule,
    WebhookDelivery,
    WebhookEndpoint,
)
from keys.policies.check import policy_check
from keys.users import user_create
from mpc.identity import encode_keygen_id
from tests.audit.console import PASSWORD, client_of
from tests.console.factories import SEALED, new_delivery, share
from tests.console.pages import run_action, url
from tests.transactions.ethereum_encoding import dynamic
from vertex.errors import ApiError

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("operators")]


def token_in(answer: Any) -> str:
    found = re.search(r'id="token" data-copy="([^"]+)"', answer.content.decode())
    assert found
    return found[1]


def test_an_operator_makes_a_user_and_owns_it() -> None:
    client = client_of("operator")
    answer = client.post(url(ApiUser, "add"), {"name": "treasury"})
    user = ApiUser.objects.get()
    assert (user.name, user.owner) == ("treasury", Operator.objects.get(username="operator"))
    principal = principal_of(token_in(answer))
    assert principal is not None
    assert principal.user == user
    assert [event.action for event in Event.objects.all()] == ["user.created"]
    assert token_in(answer) not in client.get(url(ApiUser)).content.decode()
    assert token_in(answer) not in str(client.session.items())


def test_a_name_that_is_taken_is_refused() -> None:
    user_create(name="treasury", owner=None, actor="admin")
    answer = client_of("operator").post(url(ApiUser, "add"), {"name": "treasury"}, follow=True)
    assert answer.status_code == 200
    assert ApiUser.objects.count() == 1
    assert Event.objects.count() == 1


def test_keys_of_a_user_are_made_and_revoked() -> None:
    user, first = user_create(name="treasury", owner=None, actor="admin")
    client = client_of("operator")
    token = token_in(run_action(client, ApiUser, "make_key", user))
    assert principal_of(token) is not None
    run_action(client, ApiKey, "revoke", ApiKey.objects.get(public_id=token.split("_")[0]))
    assert principal_of(token) is None
    assert principal_of(first) is not None
    actions = [event.action for event in Event.objects.order_by("seq")]
    assert actions[1:] == ["decision.taken", "decision.used", "api_key.created", "api_key.revoked"]


def test_only_users_without_shares_are_deleted() -> None:
    bare, _ = user_create(name="bare", owner=None, actor="admin")
    holder, _ = user_create(name="holder", owner=None, actor="admin")
    share(holder, state="superseded")
    answer = run_action(client_of("operator"), ApiUser, "delete_users", bare, holder, confirmed="yes")
    assert "owns key shares" in answer.content.decode()
    assert [user.name for user in ApiUser.objects.all()] == ["holder"]


@pytest.mark.parametrize(("model", "action"), [(ApiUser, "make_key"), (ApiUser, "delete_users"), (ApiKey, "revoke")])
def test_a_viewer_changes_nothing(model: type, action: str) -> None:
    user, token = user_create(name="treasury", owner=None, actor="admin")
    client = client_of("viewer")
    run_action(client, model, action, user if model is ApiUser else ApiKey.objects.get())
    assert client.post(url(ApiUser, "add"), {"name": "other"}).status_code == 403
    assert principal_of(token) is not None
    assert ApiKey.objects.count() == Event.objects.count() == 1


@pytest.mark.parametrize(
    "model",
    [Operator, ApiUser, ApiKey, Policy, Rule, KeyShare, ProtocolSession, WebhookEndpoint, WebhookDelivery],
)
def test_rows_are_listed_but_not_edited(model: type) -> None:
    user, _ = user_create(name="treasury", owner=None, actor="admin")
    key = share(user, state="superseded", sealed_share=SEALED)
    policy = Policy.objects.create(name="plain")
    rule = policy.rules.create(name="by hand", kind="operator_approval")
    session = ProtocolSession.objects.create(
        kind="keygen", share=key, room="room", relay="http://relay", deadline="2030-01-01T00:00Z", sealed_seed=SEALED
    )
    delivery = new_delivery(user, state="failed", finished_at="2030-01-01T00:00Z")
    rows = [Operator.objects.get(username="operator"), user, ApiKey.objects.get(), policy, key, session]
    rows += [delivery.endpoint, delivery, rule]
    row = next(row for row in rows if type(row) is model)
    client = client_of("operator")
    for page in (url(model), url(model, "change", row.pk)):
        answer = client.get(page)
        assert answer.status_code == 200
        assert "sealed" not in answer.content.decode()
    assert client.post(url(model, "change", row.pk), {"name": "changed", "state": "active"}).status_code == 403
    assert client.post(url(model, "delete", row.pk), {"post": "yes"}).status_code == 403
    if model not in (ApiUser, KeyShare, Policy, Rule):
        assert client.get(url(model, "add")).status_code == 403
    assert type(row).objects.get(pk=row.pk).pk == row.pk


def test_failed_delivery_can_be_sent_again() -> None:
    user, _ = user_create(name="treasury", owner=None, actor="admin")
    failed = new_delivery(user, state="failed", finished_at="2030-01-01T00:00Z", attempts=11)
    succeeded = new_delivery(user, state="delivered", finished_at="2030-01-01T00:00Z")
    run_action(client_of("viewer"), WebhookDelivery, "retry", failed)
    assert not WebhookDelivery.objects.filter(state="pending").exists()
    answer = run_action(client_of("operator"), WebhookDelivery, "retry", failed, succeeded)
    assert "only a failed delivery" in answer.content.decode()
    again = WebhookDelivery.objects.get(state="pending")
    assert (again.id, again.attempts, again.finished_at) == (failed.id, 0, None)
    assert Event.objects.filter(action="webhook.retried", actor="operator:operator", subject=str(failed.id)).exists()


def test_only_operators_can_remove_an_endpoint() -> None:
    user, _ = user_create(name="treasury", owner=None, actor="admin")
    endpoint = new_delivery(user).endpoint
    run_action(client_of("viewer"), WebhookEndpoint, "remove", endpoint)
    assert WebhookEndpoint.objects.exists()
    run_action(client_of("operator"), WebhookEndpoint, "remove", endpoint)
    assert not WebhookEndpoint.objects.exists()
    assert not WebhookDelivery.objects.exists()
    assert Event.objects.filter(action="webhook.deleted", actor="operator:operator").exists()


def test_expired_api_key_is_marked() -> None:
    user_create(name="treasury", owner=None, actor="admin")
    ApiKey.objects.update(expires_at="2020-01-01T00:00Z", last_used_at="2020-01-01T00:00Z")
    assert ">expired<" in client_of("viewer").get(url(ApiKey)).content.decode()


@pytest.mark.parametrize("search", ["col", "WALLET eu", "Treasury", "{key}", "{user}"])
def test_key_is_found_by_the_words_of_its_name_or_by_its_user_or_id(search: str) -> None:
    treasury, payments = (ApiUser.objects.create(name=name) for name in ("Treasury", "Payments"))
    cold = share(treasury, name="Cold wallet, EUR", state="erased")
    hot = share(payments, name="Hot wallet, USD", state="erased", gid=b"2" * 32)
    text = search.format(key=cold.id, user=treasury.id)
    page = client_of("viewer").get(url(KeyShare), {"q": text}).content.decode()
    assert str(cold.id) in page
    assert str(hot.id) not in page


@pytest.mark.parametrize("search", ["–", "'", "a:*b & !(", "\\", " "])
def test_search_takes_any_text(search: str) -> None:
    for model in (KeyShare, ProtocolSession, WebhookDelivery):
        assert client_of("viewer").get(url(model), {"q": search}).status_code == 200


def test_session_is_found_by_its_key_or_room_or_outcome() -> None:
    key = share(ApiUser.objects.create(name="Treasury"), state="erased")
    fields = {"share": key, "relay": "http://relay", "deadline": timezone.now()}
    ended = {"state": "failed", "finished_at": timezone.now(), "error": {"err_msg": "a holder did not join"}}
    failed = ProtocolSession.objects.create(kind="keygen", room="first", **fields, **ended)
    waiting = ProtocolSession.objects.create(kind="sign", room="second", **fields)
    both = [failed, waiting]
    searches: list[tuple[dict[str, Any], list[ProtocolSession]]] = [
        ({"q": key.id}, both),
        ({"q": "first"}, [failed]),
        ({"q": waiting.id}, [waiting]),
        ({"kind": "sign"}, [waiting]),
        ({"outcome": "failed"}, [failed]),
        ({"outcome": "open"}, [waiting]),
        ({"q": "fir"}, []),
    ]
    for search, found in searches:
        page = client_of("viewer").get(url(ProtocolSession), search).content.decode()
        assert [session for session in both if str(session.id) in page] == found, search


def test_long_list_shows_its_first_rows(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(FirstRows, "MOST", 1)
    user = ApiUser.objects.create(name="Treasury")
    share(user, name="older", state="erased")
    assert "1 in all" in client_of("viewer").get(url(KeyShare)).content.decode()
    share(user, name="newer", state="erased", gid=b"2" * 32)
    assert "the first 1;" in client_of("viewer").get(url(KeyShare)).content.decode()


def test_page_of_a_share_lists_all_generations_of_its_key() -> None:
    user, _ = user_create(name="treasury", owner=None, actor="admin")
    first = share(user, state="erased")
    second = share(user, state="superseded", generation=2, predecessor=first, gid=b"\1" * 32)
    third = share(user, state="superseded", generation=3, predecessor=second, gid=b"\2" * 32)
    page = client_of("viewer").get(url(KeyShare, "change", second.pk)).content.decode()
    assert re.findall(r"generation (\d):", page) == ["3", "2", "1"]
    assert all(str(row.pk) in page for row in (first, second, third))


def test_old_generations_cost_the_page_no_query_and_links_lead_to_all(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("console.pages.key_page._OLDER", 4)
    user, _ = user_create(name="treasury", owner=None, actor="admin")
    client, last, queries = client_of("viewer"), None, []
    for number in range(1, 14):
        last = share(user, state="erased", generation=number, predecessor=last, gid=bytes([number] * 32))
        if number in (1, 13):
            with CaptureQueriesContext(connection) as made:
                client.get(path := url(KeyShare, "change", last.pk))
            queries.append(len(made))
    assert queries[1] <= queries[0]
    links, listed = [""], []
    while links:
        page = client.get(path + links[0]).content.decode()
        listed.append(list(map(int, re.findall(r"generation (\d+):", page))))
        links = re.findall(r'href="(\?skip=\d+)#generations"', page)
    assert listed == [[13, 12, 11, 10, 9], [8, 7, 6, 5], [4, 3, 2, 1]]
    assert {client.get(path, {"skip": text}).status_code for text in ("-1", "x", "9" * 30)} == {404}


def test_page_of_a_policy_links_to_its_rules() -> None:
    policy = Policy.objects.create(name="p")
    rules = [policy.rules.create(name=name, kind="operator_approval") for name in ("b", "a")]
    page = client_of("viewer").get(url(Policy, "change", policy.pk)).content.decode()
    assert re.findall(r'rule/([0-9a-f-]{36})/change/">(\w)<', page) == [(str(r.pk), r.name) for r in reversed(rules)]


def test_operators_name_the_vertices_behind_a_keys_parties() -> None:
    user, _ = user_create(name="treasury", owner=None, actor="admin")
    others = [bytes([n] * 32) for n in (8, 9)]
    key = share(user, state="superseded", parties=["07" * 32, *(each.hex() for each in others)])
    page, first = url(KeyShare, "change", key.pk), encode_keygen_id(others[0])
    assert client_of("viewer").post(page, {"change": "names", first: "custodian B"}).status_code == 403
    client = client_of("operator")
    client.post(
        page, {"change": "names", first: "  custodian\0 B ", encode_keygen_id(b"\5" * 32): "no holder of this key"}
    )
    assert [(bytes(row.party), row.name) for row in PartyName.objects.all()] == [(others[0], "custodian B")]
    assert '<b class="vx-name">custodian B</b>' in client.get(page).content.decode()
    client.post(page, {"change": "names", first: "custodian B"})
    client.post(page, {"change": "names", first: ""})
    assert not PartyName.objects.exists()
    named = Event.objects.filter(action="party.named").order_by("seq")
    assert [event.data["name"] for event in named] == ["custodian B", ""]


def test_console_has_a_strict_content_security_policy(settings: Any) -> None:
    for answer in (Client().get("/console/login/"), client_of("viewer").get("/console/")):
        policy = answer["Content-Security-Policy"]
        assert "script-src 'self';" in policy
        assert "unsafe" not in policy
        assert not re.search(r"<script(?![^>]* src=)|<style| style=| on[a-z]+=| x-[a-z]+[=:]", answer.content.decode())
    assert "Content-Security-Policy" not in Client().get("/version")
    assert "Strict-Transport-Security" not in Client().get("/console/login/")
    settings.SECURE_HSTS_SECONDS = 31_536_000
    assert Client().get("/console/login/", secure=True)["Strict-Transport-Security"] == "max-age=31536000"


def test_groups_are_not_edited_in_the_console() -> None:
    assert client_of("operator").get("/console/auth/group/").status_code == 404


@pytest.mark.parametrize(("decision", "state"), [("confirm", "taken"), ("reject", "rejected")])
def test_approver_reads_the_meaning_of_a_call_and_decides_on_it(decision: str, state: str) -> None:
    # Operators must see the amount of a payment, and not only the transaction in hex.
    user, _ = user_create(name="treasury", owner=None, actor="admin")
    key = share(user, state="active", sealed_share=SEALED, data_key="k")
    policy = Policy.objects.create(name="p")
    policy.rules.create(name="by hand", kind="operator_approval", parameters={"above": "5"})
    KeyShare.objects.update(policy=policy)
    key.refresh_from_db()
    with pytest.raises(ApiError) as refused:
        policy_check(share=key, action="sign", fields={"msg": dynamic(value=7 * 10**17), "hash_algo": "keccak256"})
    waiting = Decision.objects.get(id=refused.value.decision_id)
    page = f"/console/audit/decision/{waiting.pk}/change/"
    client = client_of("approver")
    content = client.get(page, follow=True).content.decode()
    assert "0.7 ETH" in content
    assert "treasury" in content
    assert 'id="decide"' not in client_of("operator").get(page, follow=True).content.decode()
    found = re.search(r'name="statement_hash" value="([0-9a-f]{64})"', content)
    assert found
    page = f"/console/audit/decision/about/call/{waiting.subject}/"
    form = {"decision": decision, "statement_hash": found[1], "reason": "known", "password": PASSWORD}
    assert client_of("operator").post(page, form).status_code == 403
    client.post(page, form | {"password": "a wrong one"})
    client.post(page, form | {"statement_hash": "00" * 32, "decision": "confirm"})
    waiting.refresh_from_db()
    assert waiting.state == "proposed"
    client.post(page, form)
    waiting.refresh_from_db()
    assert (waiting.state, waiting.decided_by, waiting.reason) == (state, "operator:approver", "known")
    assert 'id="decide"' not in client.get(page).content.decode()


@pytest.mark.parametrize(
    "about", ["policy_of_key/x", "policy_of_user/\u00e9", "remove_rule/x", "deletion/x", "call/x%00", "no/x"]
)
def test_unknown_subject_of_a_decision_is_not_found(about: str) -> None:
    assert client_of("approver").get(f"/console/audit/decision/about/{about}/").status_code == 404


def test_page_of_a_key_shows_the_total_limit_of_all_vertices() -> None:
    # Two of the three vertices sign each payment, and both count it. So three daily limits of 1 ETH allow payments of
    # 3 / 2 = 1.5 ETH in all.
    user, _ = user_create(name="treasury", owner=None, actor="admin")
    key = share(user, state="active", sealed_share=SEALED, data_key="k")
    page = url(KeyShare, "change", key.pk)
    assert "no daily limit" in client_of("viewer").get(page).content.decode()
    policy = Policy.objects.create(name="p")
    policy.rules.create(name="limit", kind="ethereum", parameters={"max_value_per_day": str(10**18), "chain_ids": [1]})
    KeyShare.objects.update(policy=policy)
    total = "1.5 ETH in all, if each of the 3 vertices allows 1 ETH"
    assert total in client_of("viewer").get(page).content.decode()
