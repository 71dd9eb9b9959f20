"""Tests of the routes for this vertex's card and its peers: their answers, and who may call them."""

from io import StringIO
from typing import Any
from unittest.mock import ANY

import pytest
from django.core.management import CommandError, call_command
from django.utils import timezone

from audit.models import Decision
from keys.models import ApiKey
from peers.cards import own_card, read_card
from peers.models import Activity, OwnCard, Peer
from tests.api import Api, error_of
from tests.peers.made import new_keys, new_own_card, new_peer


@pytest.fixture(autouse=True)
def with_a_card(db: None, settings: Any) -> None:
    settings.VERTEX_TWO_PERSON = False
    new_own_card()


def test_route_and_command_show_the_same_card(alice: Api, settings: Any) -> None:
    card, printed = own_card(), StringIO()
    assert alice.call("GET /card").json() == {"card": card.text, "name": settings.VERTEX_NAME, "digits": card.digits}
    call_command("card", stdout=printed)
    assert printed.getvalue() == f"name:   {card.name}\ndigits: {card.digits}\ncard:   {card.text}\n"


def test_vertex_without_a_card_names_the_remedy(admin: Api) -> None:
    OwnCard.objects.all().delete()
    assert error_of(admin.call("GET /card")) == (503, "not_ready")
    assert error_of(admin.call("POST /peers", {"name": "b", "card": new_keys().card("b")})) == (503, "not_ready")
    with pytest.raises(CommandError, match="start a worker"):
        call_command("card")


def test_admin_token_manages_a_peer_in_single_calls(admin: Api) -> None:
    card = read_card(new_keys().card("Beta Ltd"))
    made = admin.call("POST /peers", {"name": "Beta", "card": card.text}).json()
    nothing = {"done": 0, "refused": 0, "failed": 0}
    assert made | {"created_at": None} == {
        "name": "Beta",
        "vertex_name": "Beta Ltd",
        "digits": card.digits,
        "card": card.text,
        "state": "active",
        "created_at": None,
        "last_contact": None,
        "invited": nothing,
        "asked": nothing,
        "letters_refused": {},
        "leaves_unfinished": False,
    }
    assert admin.call("GET /peers/bETA").json() == made | {"remaining": ANY}
    assert admin.call("POST /peers/beta/suspend").json() == made | {"state": "suspended"}
    assert admin.call("POST /peers/beta/resume").json() == made
    assert error_of(admin.call("POST /peers/beta/resume")) == (400, "already_voted")
    assert admin.call("DELETE /peers/beta").json() == {}
    listed = admin.call("GET /peers").json()
    assert (listed["results"], [each["card"] for each in listed["former_cards"]]) == ([], [made["card"]])


def test_card_of_a_peer_is_replaced_only_on_request(admin: Api) -> None:
    old, card = new_peer("beta").card, read_card(new_keys().card("beta"))
    body = {"name": "Beta", "card": f"> {card.text}\u200b\n> digits {card.digits}"}
    assert error_of(admin.call("POST /peers", body)) == (400, "bad_request_params")
    assert Peer.objects.get().card == old
    assert [admin.call("POST /peers", body | {"replace": True}).json()["card"] for _ in range(2)] == [card.text] * 2


@pytest.mark.parametrize(
    ("route", "more", "advice"),
    [
        ("POST /peers", {"card": "x", "callers": ["a"]}, "create-policy"),
        ("POST /peers", {"card": "x", "callers_sign_anything": True}, "create-policy"),
        ("POST /admin/policies/create-policy", {"grants": {"callers": ["a"]}}, "Send `callers` without this wrapper"),
        ("POST /admin/policies/create-policy", {"grants": ["export"]}, "`allows`"),
    ],
)
def test_misplaced_grant_is_refused_with_its_place(admin: Api, route: str, more: dict[str, Any], advice: str) -> None:
    assert advice in admin.call(route, {"name": "b", **more}).json()["err_msg"]


def test_list_has_the_counts_of_each_peer(alice: Api) -> None:
    counts = {"invited_done": 1, "invited_refused": 2, "invited_failed": 3, "asked_done": 4, "asked_refused": 5}
    more = {"asked_failed": 6, "unfinished": 5, "letters_refused": {"forged": 7}, "last_contact": timezone.now()}
    Activity.objects.filter(peer=new_peer("Gamma")).update(**counts, **more)
    new_peer("beta")
    beta, gamma = alice.call("GET /peers").json()["results"]
    assert (beta["name"], beta["last_contact"], gamma["last_contact"] is None) == ("beta", None, False)
    assert gamma["invited"] == {"done": 1, "refused": 2, "failed": 3}
    assert gamma["asked"] == {"done": 4, "refused": 5, "failed": 6}
    assert (gamma["letters_refused"], gamma["leaves_unfinished"]) == ({"forged": 7}, True)


@pytest.mark.parametrize(
    "route", ["GET /peers/{}", "DELETE /peers/{}", "POST /peers/{}/suspend", "POST /peers/{}/resume"]
)
def test_unknown_name_is_not_found(admin: Api, route: str) -> None:
    new_peer("isis")
    for name in ("gamma", "is_s", "is%00s", "%C4%B1sis", "x" * 300):
        assert error_of(admin.call(route.format(name))) == (404, "not_found"), name


def test_one_operator_only_proposes_to_accept_or_resume(new_operator: Any, admin: Api, settings: Any) -> None:
    settings.VERTEX_TWO_PERSON = True
    _, olga = new_operator("olga", "operator")
    new_peer("beta")
    assert olga.call("POST /peers/beta/suspend", {"reason": "theft"}).json()["state"] == "suspended"
    calls = {"POST /peers": {"name": "gamma", "card": new_keys().card("gamma")}, "POST /peers/beta/resume": {}}
    for route, body in calls.items():
        assert error_of(admin.call(route, body)) == (400, "policy_validation_failed")
        answer = olga.call(route, body)
        assert answer.status_code == 202
        assert Decision.objects.get(id=answer.json()["decision_id"]).state == "proposed"
    assert [(peer.name, peer.suspended_by) for peer in Peer.objects.all()] == [("beta", "operator:olga")]


READS = ["GET /card", "GET /peers", "GET /peers/beta"]
CHANGES = [
    "POST /peers",
    "POST /peers/beta/suspend",
    "POST /peers/beta/resume",
    "POST /peers/beta/limit",
    "POST /peers/beta/relay-revoked",
    "DELETE /peers/beta",
]


@pytest.mark.parametrize(
    ("group", "scope", "allowed"),
    [
        ("operator", "act", READS + CHANGES),
        ("approver", "act", READS + CHANGES),
        ("operator", "protect", [*READS, "POST /peers/beta/suspend"]),
        ("operator", "read", READS),
        ("viewer", "act", READS),
        ("auditor", "act", READS),
        ("API user", "", READS),
        ("no group", "act", ["GET /card"]),
        ("no token", "", []),
    ],
)
def test_only_operators_change_peers(
    new_operator: Any, alice: Api, anonymous: Api, group: str, scope: str, allowed: list[str]
) -> None:
    new_peer("beta")
    api = {"API user": alice, "no token": anonymous}.get(group)
    if api is None:
        operator, api = new_operator("olga", *[group] * (group != "no group"))
        ApiKey.objects.filter(operator=operator).update(scope=scope)
    bodies = {"POST /peers": {"name": "gamma", "card": new_keys().card("gamma")}}
    assert [route for route in READS + CHANGES if api.call(route, bodies.get(route)).status_code == 200] == allowed
