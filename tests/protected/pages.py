"""The submission of every form on the console's pages by a single operator."""

import re
from html.parser import HTMLParser
from itertools import product

from django.apps import apps

from audit.models import Deletion
from keys.models import KeyShare
from tests.api import PASSWORD
from tests.console.routes import page_routes

_OWN_ACCOUNT = re.compile("login|password_change|account")


class _Forms(HTMLParser):
    """The fields that each button of a page would post, with all boxes ticked."""

    def __init__(self, text):
        super().__init__()
        self.forms, self._fields = [], None
        self.feed(text)

    def handle_starttag(self, tag, attrs):
        attributes = dict(attrs)
        name, value = attributes.get("name"), attributes.get("value")
        if tag == "form":
            self._action = attributes.get("action") or ""
            self._fields = {} if attributes.get("method") == "post" and "logout" not in self._action else None
        elif self._fields is None or "disabled" in attributes:
            return
        elif attributes.get("type", "submit" if tag == "button" else "") == "submit":
            self.forms.append((self._action, self._fields, {name: value} if name else {}))
        elif name and tag in ("input", "textarea"):
            typed = {"password": PASSWORD, "checkbox": "on", "number": "365", "hidden": "", "file": ""}
            self._fields[name] = value or typed.get(attributes.get("type"), "text")


def addresses(values):
    """Yield the address of each page for each of its objects. Lists have only filters, and are left out."""
    for route in sorted(page_routes()):
        named = re.findall(r"<(?:\w+:)?(\w+)>", route)
        if _OWN_ACCOUNT.search(route) or not (named or route.endswith("/stop/")):
            continue
        known = values
        if "object_id" in named:
            model = apps.get_model(*route.split("/")[1:3])
            known = {"object_id": values.get(model, model.objects.values_list("pk", flat=True)[:3])}
        queries = [f"?policy={each}" for each in ("none", *values["policy_id"])] if "/of-" in route else [""]
        for *chosen, query in product(*(known[name] for name in named), queries):
            yield "/" + re.sub("<.*?>", "{}", route).format(*chosen) + query


def submit_forms(filled, browser, values):
    """Press each button of each page, and approve what that has proposed."""
    keys = [each.id for each in (filled.suspended, filled.left, KeyShare.objects.get(state="retiring"))]
    values = values | {"key_id": keys, "kind": ["let_act"], "subject": keys[:1], "payment_id": [filled.payment.id]}
    values |= {KeyShare: keys, Deletion: Deletion.objects.filter(state="pending").values_list("pk", flat=True)}
    for address in addresses(values):
        for action, fields, button in _Forms(browser.get(address).text).forms:
            with filled.trying(f"one operator: {action or address} {button}"):
                browser.post(action or address, fields | button)
                filled.approve_alone(None, browser)
