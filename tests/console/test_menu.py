"""Tests of the menu, of the guide for a new vertex, and that links lead to every page."""

import re

import pytest
from django.contrib import admin
from django.urls import resolve
from django.utils import timezone

from console.toolkit.menu import TITLES
from keys.models import ConsoleSession, KeyShare, Operator
from peers.models import Peer
from tests.audit.console import PASSWORD, client_of
from tests.console.at_a import operator
from tests.console.crawling import SIGN_IN, crawl, fill
from tests.console.pages import visible
from tests.console.routes import page_routes
from tests.peers.plans.scene import scene

__all__ = ["operator", "scene"]
pytestmark = pytest.mark.long

# The pages of the releases up to 0.7.0, below /console/. `*` stands for an id. Never remove one.
RELEASED_LISTS = """
    audit/audithead audit/decision audit/deletion audit/event audit/segment keys/apikey keys/apiuser keys/consolesession
    keys/keyshare keys/namedaddress keys/operator keys/policy keys/protocolsession keys/rule keys/webhookdelivery
    keys/webhookendpoint peers/peer peers/plan reshare/move reshare/reshare keys/recipient peers/custodian
"""
RELEASED_OTHERS = """
    account password_change keys/stop audit/decision/about/*/* peers/peer/*/replace keys/keyshare/*/quorum
    keys/keyshare/*/refresh keys/policy/of-key/* keys/policy/of-user/* keys/policy/*/add-rule keys/keyshare/add
    keys/policy/add keys/rule/add keys/namedaddress/add keys/apiuser/add keys/recipient/add peers/custodian/add
    audit/deletion/drills audit/deletion/receipts changes keys/keyshare/*/kit keys/keyshare/kit keys/policy/*/schedule
    payments payments/* payments/all reshare/reshare/report search
"""


def entries(answer):
    """Return the titles of the menu's entries, and of the marked ones."""
    links = re.findall(r'<a class="vx-item([^>]*)>([^<]+)', answer.text.partition("vx-account")[0])
    return [title for _, title in links], [title for rest, title in links if "aria-current" in rest]


def test_links_reach_every_page_and_released_addresses_work(operator, scene):
    fill(scene)
    ConsoleSession.objects.update(operator=Operator.objects.get(username="operator"), began_at=timezone.now())
    found = crawl(operator)
    assert page_routes() - found.keys() - SIGN_IN == set()
    released = [each + end for each in RELEASED_LISTS.split() for end in ("", "/*/change")] + RELEASED_OTHERS.split()
    assert {f"console/{each}/" for each in released} - {re.sub("<[^>]+>", "*", route) for route in found} == set()
    for path in ("login", "login/passkey", "login/provider", "login/provider/done", "logout", "password_change/done"):
        assert resolve(f"/console/{path}/").route == f"console/{path}/"
    for route, (answer, *_) in found.items():
        titles, marked = entries(answer)
        assert (len(titles), titles[-1]) == (10, "Stop this vertex"), route
        assert len(marked) == (route.split("/")[1] not in ("account", "password_change", "search")), route


def test_sign_in_page_has_no_menu(client, db):
    for answer in (client.get("/console/login/"), client.post("/console/login/", {"username": "x", "password": "x"})):
        assert (answer.status_code, entries(answer)[0]) == (200, [])


def test_each_list_has_its_place_in_the_menu(operator):
    assert {model._meta.label for model in admin.site._registry} <= TITLES.keys()
    assert entries(operator.get("/console/audit/deletion/"))[1] == ["Reshares"]
    Operator.objects.create_user(username="new", password=PASSWORD, is_staff=True)
    assert entries(client_of("new").get("/console/"))[0] == ["Overview"]


def test_guide_leads_to_the_first_key_and_never_returns(operator, scene):
    def next_step(client=operator):
        return re.findall(r'class="vx-button vx-first"[^>]*>([^<]+)', client.get("/console/").text)

    Peer.objects.update(suspended_at=timezone.now())
    assert next_step() == ["Add a peer"]
    Peer.objects.update(suspended_at=None)
    scene.key(state="quarantined")
    assert (next_step(), next_step(client_of("viewer"))) == (["New key"], [])
    for state in ("active", "superseded"):
        KeyShare.objects.update(state=state)
        assert "Set up this vertex" not in visible(operator.get("/console/"))
