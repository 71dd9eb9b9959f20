"""Helpers that find the console's pages, and read and use them as a person does."""

import re
from html import unescape
from typing import Any

from django.test import Client
from django.urls import reverse

from audit.models import Decision


def visible(answer: Any, tag: str = "main") -> str:
    """Return the text in the page's last element of this kind, without attributes such as `title`."""
    assert answer.status_code == 200
    return _text(re.findall(rf"<{tag}\b.*?</{tag}>", answer.content.decode(), re.DOTALL)[-1])


def in_sight(answer: Any) -> str:
    """Return the text of a page's first tab, without what is folded away."""
    assert answer.status_code == 200
    html = answer.text.partition("<main")[2].partition(">")[2].partition('<div id="tab-rules">')[0]
    while innermost := re.search(r"<details(?:(?!<details).)*?</details>", html, re.DOTALL):
        html = html.replace(innermost[0], "")
    return _text(html)


def _text(html: str) -> str:
    inline = re.sub(r"</?(code|bdi|b|span|a|button|wbr)\b[^>]*>", "", html)
    return " ".join(unescape(re.sub(r"<[^>]+>", " ", inline)).split())


def consequence(answer: Any) -> str:
    """Return the text beside a decision's buttons."""
    return _text(re.findall(r'<p id="consequence".*?</p>', answer.text, re.DOTALL)[0])


def buttons(answer: Any) -> set[str]:
    """Return the answers for which a decision's page has a button."""
    return set(re.findall(r'name="decision" value="(\w+)"', answer.content.decode()))


def url(model: type, page: str = "changelist", *args: Any) -> str:
    return reverse(f"admin:keys_{model.__name__.lower()}_{page}", args=args)


def run_action(client: Client, model: type, action: str, *rows: Any, **fields: str) -> Any:
    chosen = {"action": action, "_selected_action": [row.pk for row in rows]}
    return client.post(url(model), chosen | fields, follow=True)


def list_of(model: Any) -> str:
    return reverse(f"admin:{model._meta.app_label}_{model._meta.model_name}_changelist")


def found(client: Client, model: Any, text: str = "", **query: str) -> set[Any]:
    answer = client.get(list_of(model), {"q": text, **query})
    assert answer.status_code == 200
    return {row.pk for row in answer.context["cl"].result_list}


def page_of(decision: Decision) -> str:
    return f"/console/audit/decision/{decision.pk}/change/"
