"""Tests that the documents agree with the code: cited sections, routes, settings and error types."""

import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from django.apps import apps
from django.urls import URLPattern, URLResolver, get_resolver

from keys.urls import SCHEMES
from relay import settings as relay
from server.settings.environment import REFUSED
from tests.house import reference
from tests.house.checkout import PACKAGES
from vertex.error_types import ERROR_STATUS
from vertex.variables import SETTINGS

CHECKOUT = Path(__file__).resolve().parent.parent.parent


def text(name: str) -> str:
    return (CHECKOUT / name).read_text()


CITED = re.compile(r"cryptography\.md, sections? (\d+)(?:(?:,| and| to) (\d+))*")
STEP = re.compile(r"\b[KRS][0-5]\b")


def sources() -> Iterator[tuple[Path, str]]:
    """Yield the path and the text of every Python module. Line breaks become spaces, so that a citation is found even
    if it continues on the next line.
    """
    for folder in (*PACKAGES, CHECKOUT / "client/src"):
        for path in sorted(folder.rglob("*.py")):
            yield path, re.sub(r"\s+(?:# )?", " ", path.read_text())


def test_sections_cited_in_code_exist() -> None:
    sections = set(re.findall(r"^## (\d+)\. ", text("docs/internals/cryptography.md"), re.MULTILINE))
    cited = {
        (path.name, number)
        for path, source in sources()
        for found in CITED.finditer(source)
        for number in re.findall(r"\d+", found[0])
    }
    assert len(cited) > 15
    assert [(name, number) for name, number in cited if number not in sections] == []


def test_protocol_steps_named_in_code_are_documented() -> None:
    described = set(STEP.findall(text("docs/internals/cryptography.md")))
    named = {
        step for path, source in sources() if path.is_relative_to(CHECKOUT / "mpc") for step in STEP.findall(source)
    }
    assert len(named) > 5
    assert named <= described


@pytest.mark.parametrize("name", reference.TABLES)
def test_generated_page_agrees_with_the_code(name) -> None:
    assert (reference.FOLDER / name).read_text() == reference.generated(name), "run `make reference`"


def test_each_shown_default_can_be_typed_and_means_the_default() -> None:
    for name, setting in (SETTINGS | relay.SETTINGS).items():
        if setting.default is not REFUSED and (spelled := reference.spelled_default(setting)):
            assert setting.kind(spelled) == setting.default, name


def test_every_table_is_listed_with_the_time_of_its_deletion() -> None:
    rows = re.findall(r"^\* ([^:]+):", text("keys/retention.py"), re.MULTILINE)
    listed = [name for row in rows for name in re.findall(r"`(\w+)`", row)]
    tables = {model._meta.db_table for model in apps.get_models(include_auto_created=True)}
    assert sorted(listed) == sorted(tables)


def routes(resolver: URLResolver, prefix: str = "") -> Iterator[str]:
    for each in resolver.url_patterns:
        path = prefix + str(each.pattern)
        if isinstance(each, URLPattern):
            yield "/" + path
        elif not path.startswith("console/"):
            yield from routes(each, path)


def normal(route: str) -> str:
    """Return the route with `{s}` for the scheme and `{}` for all other parameters."""
    for scheme in SCHEMES:
        route = route.replace(f"/{scheme.value}/", "/{s}/")
    return re.sub(r"<[^>]*>|\{(?!s\})\w+\}", "{}", route)


def test_every_route_is_documented() -> None:
    described = {normal(route) for route in json.loads(text("docs/openapi.json"))["paths"]}
    assert described | {"/docs"} == {normal(route) for route in routes(get_resolver())}


def test_compatibility_page_lists_where_a_reshare_differs_from_sodots() -> None:
    document, page = json.loads(text("docs/openapi.json")), text("docs/reference/compatibility.md")
    responses = document["paths"]["/ecdsa/reshare/existing-party"]["post"]["responses"]
    assert {status for status in responses if status >= "400"} <= set(re.findall(r"\b\d{3}\b", page))
    least = document["components"]["schemas"]["ReshareRequest"]["properties"]["new_threshold"]["minimum"]
    assert re.search(rf"`new_threshold`.* at least {least}\b", page)


def test_compatibility_page_lists_new_and_missing_routes_correctly() -> None:
    there = {normal(route) for route in routes(get_resolver())}
    new, _, absent = text("docs/reference/compatibility.md").partition("## Not here")
    named = re.compile(r"`(/[^`?]*)")
    new_routes = {normal(route) for route in named.findall(new)}
    missing = {normal(route) for row in absent.splitlines() for route in named.findall("|".join(row.split("|")[:2]))}
    assert len(new_routes) > 8
    assert new_routes <= there
    assert missing
    assert not missing & there, "the page says that these routes are missing, but they exist"
    types = set(re.findall(r"`([a-z]+_[a-z_]+)`", re.search(r"^\| error types.*$", new, re.MULTILINE)[0]))  # type: ignore[index]
    assert len(types) > 5
    assert types - {"err_type"} <= ERROR_STATUS.keys()
