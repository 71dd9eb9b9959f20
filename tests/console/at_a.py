"""The console of the vertex `a` of `tests.peers.plans.scene`."""

import re
from html import unescape
from typing import Any

import pytest
from django.test import Client

from console.pages.decisions import decision_url
from console.pages.plans import progress_url
from node import health
from peers.models import Plan
from peers.plans.decisions import kind_of
from tests.audit.console import PASSWORD, client_of
from tests.console.pages import visible
from tests.peers.plans.scene import Scene


@pytest.fixture
def operator(operators: None, scene: Scene, monkeypatch: pytest.MonkeyPatch) -> Client:
    """The browser of an operator who can propose."""
    monkeypatch.setattr(health.readiness, "failing", list)
    return client_of("operator")


def decision_page(plan: Plan) -> str:
    return decision_url(kind_of(plan), str(plan.id))


def progress_text(client: Client, plan: Plan) -> str:
    """Return the text of a plan's page of progress, without its folded ids."""
    return visible(client.get(progress_url(plan))).partition("Ids and digits")[0]


def error_at(answer: Any, field: str) -> str:
    """Return the errors that stand beside a form's field."""
    found = re.search(rf'<div id="id_{field}_error">(.*?)</div>', answer.content.decode(), re.DOTALL)
    return unescape(re.sub(r"<[^>]+>", "", found[1])) if found else ""


def filled(answer: Any) -> dict[str, list[str]]:
    """Return the inputs of a page that have a value, as a browser would send them."""
    html, values = answer.content.decode(), dict[str, list[str]]()
    for tag in re.findall(r"<input [^>]*>", html):
        given = dict(re.findall(r'([\w-]+)(?:="([^"]*)")?', tag))
        if given.get("type") not in ("checkbox", "radio") or "checked" in given:
            value = given.get("value", "on" if given.get("type") == "checkbox" else "")
            values.setdefault(given.get("name", ""), []).extend([unescape(value)] if value else [])
    for name, options in re.findall(r'<select name="(\w+)"(.*?)</select>', html, re.DOTALL):
        values[name] = re.findall(r'value="([^"]+)" selected', options)
    return {name: each for name, each in values.items() if each and name != "csrfmiddlewaretoken"}


def confirm(client: Client, plan: Plan, shown: Any = None, **more: str) -> str:
    """Approve what a decision's page shows, or what it has `shown`. Return the text of the next page."""
    form = filled(shown or client.get(decision_page(plan)))
    answer = {"decision": "confirm", "reason": "agreed", "password": PASSWORD, "acknowledged": "on", **more}
    return visible(client.post(decision_page(plan), form | answer, follow=True), "body")
