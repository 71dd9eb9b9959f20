"""Helpers that read the console's pages as a person does."""

import re
from html import unescape
from typing import Any


def visible(answer: Any, tag: str = "main") -> str:
    """Return the text in the page's last element of this kind, without attributes such as `title`."""
    assert answer.status_code == 200
    html = re.findall(rf"<{tag}\b.*?</{tag}>", answer.content.decode(), re.DOTALL)[-1]
    inline = re.sub(r"</?(code|bdi|b|span|a|button|wbr)\b[^>]*>", "", html)
    return " ".join(unescape(re.sub(r"<[^>]+>", " ", inline)).split())


def buttons(answer: Any) -> set[str]:
    """Return the answers for which a decision's page has a button."""
    return set(re.findall(r'name="decision" value="(\w+)"', answer.content.decode()))
