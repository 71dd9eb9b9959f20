"""A pytest plugin that stores the pages which Django's test client receives, in the directory `RECORDED_PAGES`.

It keeps a page if that has a new route or template, or a tag with classes that no earlier page had.
"""

import json
import os
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest


@pytest.fixture(scope="session", autouse=True)
def recorded_pages() -> Iterator[None]:
    from django.test import Client  # a plugin is loaded before Django's settings

    request, seen = Client.request, set[Any]()

    def record(client: Client, **arguments: Any) -> Any:
        answer = request(client, **arguments)
        if not answer.streaming and b"<html" in answer.content:
            match = answer.wsgi_request.resolver_match
            route = match.route if match and answer.status_code == 200 else str(answer.status_code)
            templates = sorted({each.name for each in answer.templates if each.name})
            traits = {route, *templates, *re.findall(r'<(\w+)(?:[^<>]* class="([^"]*)")?', answer.text)}
            if not traits <= seen:
                seen.update(traits)
                name = "-".join(re.findall(r"\w+", re.sub("<[^>]+>", "", route)))
                page = {"route": route, "templates": templates, "html": answer.text}
                Path(os.environ["RECORDED_PAGES"], f"{name}-{len(seen)}.json").write_text(json.dumps(page))
        return answer

    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(Client, "request", record)
        yield
