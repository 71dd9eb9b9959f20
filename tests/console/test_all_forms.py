"""Every form of the console acts once, and only on the facts that its page has shown."""

import re
from html import unescape
from pathlib import Path
from urllib.parse import urljoin, urlsplit

import pytest
from django.conf import settings
from django.db import transaction
from django.urls import resolve
from django.utils import timezone

from audit.models import Decision, Event
from keys.models import ApiKey, ApiUser, KeyShare, Message, Policy, Renewal, Rule
from keys.names import party_name
from keys.safeguards import stopping
from mpc.identity import encode_keygen_id
from peers.models import Peer, Plan
from tests.audit.console import PASSWORD
from tests.console import cases
from tests.console.at_a import filled, operator
from tests.console.crawling import crawl, fill
from tests.peers.made import new_keys
from tests.peers.plans.scene import scene

__all__ = ["operator", "scene"]
_FORM = re.compile(r'<form[^>]*method="post".*?</form>', re.DOTALL)
_TEMPLATES = Path(settings.BASE_DIR, "console/templates")
_BINDS = re.compile(r'parts/(shown|typed_fields)\.html|form\.statement_hash|name="shown"')
# The templates whose forms need no binding, with the reason. `typed_fields.html` has the field for all who include it.
UNBOUND = {
    "the sign-in and the operator's own credentials": (
        *("admin/nav_sidebar", "sign_in", "sign_in_passkey", "confirm_passkey", "account"),
    ),
    "it creates something from its input alone": (
        *("admin/change_form", "address_new", "channel_new", "custodian_new", "policy_new", "parts/cards"),
        *("parts/rule_fields", "parts/transfers_form"),
    ),
    "it adds signed files": ("reshare", "receipts", "drills"),
    "it names a row that never changes": (
        "rule",
        "policy_add_rule",
        "custodian",
        "parts/standing",
        "parts/relay_revoked",
        "confirm_action",
    ),
    "nothing may delay a brake, and a request never changes": ("request_progress", "session"),
    "its approval is bound to the facts": ("parts/backup", "apiuser"),
}


def test_each_form_is_bound_to_its_facts_or_needs_no_binding():
    unbound = {
        str(file.relative_to(_TEMPLATES)).removeprefix("console/").removesuffix(".html")
        for file in _TEMPLATES.rglob("*.html")
        for form in _FORM.findall(file.read_text())
        if not _BINDS.search(form)
    }
    assert unbound - {name for names in UNBOUND.values() for name in names} == set()


class Html:
    """A part of a page, for `filled`."""

    def __init__(self, text):
        self.content = text.encode()


TYPED = {"reason": "Ticket 7", "password": PASSWORD, "acknowledged": "on", "may_ask": "nobody", "name": "Typed"}
TYPED_AT = {
    "keyshare/add": {"scheme": "ecdsa", "parties": ["b", "c"], "threshold": "2"},
    "/quorum/": {"parties": ["a", "b", "d"], "threshold": "2"},
    "/replace/": {"joining": "d"},
    "/schedule/": {"refresh_every_days": "30"},
    "/account/": {"scope": "read", "email": "operator@example.org"},
    "namedaddress/add": {"address": "0x" + "12" * 20},
}


def submissions(url, html):
    """Yield the address and the fields of each button and list action, as a browser would send them."""
    for form in _FORM.findall(html):
        action = urljoin(url, unescape("".join(re.findall(r'^<form[^>]* action="([^"#]*)', form))))
        if "logout" in action or "password_change" in action:
            continue
        names = set(re.findall(r'<(?:input|textarea|select)[^>]* name="(\w+)"', form))
        typed = TYPED | next((fields for part, fields in TYPED_AT.items() if part in url), {})
        fields = filled(Html(form)) | {name: value for name, value in typed.items() if name in names}
        fields["csrfmiddlewaretoken"] = re.findall(r'csrfmiddlewaretoken" value="(\w+)', form)
        if rows := re.findall(r'name="_selected_action" value="([^"]+)"', form):
            for name in set(re.findall(r'<option value="(\w+)"', form)) - {"end"}:  # that would sign this browser out
                yield action, fields | {"action": name, "index": "0", "_selected_action": rows[:1]}
            continue
        for button in re.findall(r'<button(?![^>]*disabled)[^>]*type="submit"[^>]*>', form):
            yield action, fields | dict(re.findall(r'name="(\w+)" value="(\w+)"', button))


def state():
    return [model.objects.count() for model in (Event, Decision, Plan, ApiKey, Message, Policy, Rule)]


def messages_after(client, url, fields):
    answer = client.post(url, fields, follow=True)
    return " ".join(str(message) for message in answer.context["messages"]) if answer.context else ""


@pytest.fixture
def forms(operator, scene):
    """The submissions on each kind of page."""
    fill(scene)
    session = operator.session
    session["vertex_began"] = timezone.now().isoformat()  # the account's forms need a recent sign-in
    session.save()
    stranger = scene.key("ab?", name="With a stranger").share
    unused = cases.policy("Unused")
    more = [
        f"/console/keys/keyshare/{stranger.pk}/change/",
        f"/console/keys/policy/of-key/{stranger.pk}/?policy={unused.pk}",
        f"/console/peers/peer/{Peer.objects.get(name='c').pk}/replace/",
    ]
    pages = [*(answer for answers in crawl(operator).values() for answer in answers), *map(operator.get, more)]
    return [each for page in pages for each in submissions(page.wsgi_request.get_full_path(), page.text)]


def route_of(url):
    return re.sub("<[^>]+>", "*", resolve(urlsplit(url).path).route).removeprefix("console/")


def change_everything(scene):
    """Change a fact of each page, as other operators might."""
    scene.key(name="Added meanwhile")
    stopping.stop(actor="operator:approver", reason="first")
    Renewal.objects.create(card=new_keys().card("a"), asked_by="admin", prepared_at=timezone.now())
    Policy.objects.update(refresh_every_days=77)
    Peer.objects.update(suspended_at=timezone.now(), suspended_by="admin")
    Plan.objects.update(terms={"take_rules": False})
    ApiUser.objects.update(default_policy=cases.policy("Default"))
    for party in {party for share in KeyShare.objects.all() for party in share.parties}:
        party_name(keygen_id=encode_keygen_id(bytes.fromhex(party)), name="Named meanwhile", actor="admin")


@pytest.mark.long
def test_each_form_acts_once_and_not_after_a_change(operator, scene, forms):
    acted = []
    for url, fields in forms:
        with transaction.atomic():
            before = state()
            operator.post(url, fields)
            if (after := state()) != before:
                acted.append((url, fields))
                assert "already been submitted" in messages_after(operator, url, fields), (url, fields)
                assert state() == after, (url, fields)
            transaction.set_rollback(True)
    credentials = {"account/", "keys/apiuser/", "keys/apiuser/add/", "keys/apiuser/*/change/"}
    assert {route_of(url) for url, _ in acted} >= {*credentials, "keys/stop/", "audit/decision/about/*/*/"}

    change_everything(scene)
    bound = [(url, fields) for url, fields in acted if fields.get("shown") and "action" not in fields]
    bound = [(url, fields) for url, fields in bound if route_of(url) != "keys/keyshare/*/kit/"]  # its one key stays
    before, other_page = state(), {"csrfmiddlewaretoken": "another page"}
    told = [(url, messages_after(operator, url, fields | other_page)) for url, fields in bound]
    assert [url for url, text in told if "out of date" not in text] == []
    assert state() == before
    assert {route_of(url) for url, _ in bound} >= {
        *("keys/stop/", "keys/policy/*/change/", "keys/policy/*/schedule/", "keys/policy/of-key/*/"),
        *("peers/peer/*/change/", "peers/peer/*/replace/"),
    }
