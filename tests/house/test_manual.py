"""Tests that the users' pages keep to a few words of our own, and that the manual describes today's release."""

import re

import pytest

from tests.house.test_links import CHECKOUT, MANUAL, PAGES, name_of, prose
from vertex.version import VERSION

FOR_USERS = [CHECKOUT / "README.md", *(page for page in PAGES if page.parent.name in ("start", "use", "run"))]
INTERNAL_WORDS = re.compile(
    r"\b(dealer|declaration|driver|grant|holding|initiator|joiner|leaver|letter|letterbox|parked|party|parties|plan"
    r"|quarantined|segment|session|terms|waiver)s?\b",
    re.IGNORECASE,
)


@pytest.mark.parametrize("page", FOR_USERS, ids=name_of)
def test_page_for_users_has_no_internal_word(page):
    """Code, the targets of links, and the API's name beside a plain word don't count."""
    assert INTERNAL_WORDS.findall(re.sub(r"`.*?`|\]\(.*?\)|\(API: .*?\)", "", prose(page))) == []


def test_curl_call_of_the_readme_is_the_one_that_the_guide_runs():
    [call] = re.findall(r"^curl .*?^EOF$", (CHECKOUT / "README.md").read_text(), re.DOTALL | re.MULTILINE)
    assert call in (CHECKOUT / "docs/start/reshare.md").read_text().replace(" | jq -c . &", "")


def test_glossary_has_at_most_25_entries():
    table = prose(CHECKOUT / "docs/start/concepts.md").partition("## Glossary")[2]
    _, _, *entries = table.strip().splitlines()
    assert 0 < len(entries) <= 25


def test_only_the_pages_about_releases_name_older_ones():
    pages = [page for page in MANUAL if page.parent.name != "releases" and page.stem not in ("CHANGELOG", "upgrade")]
    release = re.compile(r"(?<![\d./\[])0\.\d\.\d(?!\.?\w)")  # not in an address, or in a link to its notes
    assert {(page.name, each) for page in pages for each in release.findall(prose(page)) if each != VERSION} == set()


def test_tables_of_errors_say_which_idempotency_key_a_retry_uses():
    pages = ("reference/api.md", "reference/errors.md", "reference/wallets.md", "use/ethereum.md")
    rows = [row for page in pages for row in prose(CHECKOUT / "docs" / page).splitlines() if row.startswith("|")]
    advising = [row for row in rows if re.search(r"(\||\.|and) (retry|repeat)\b", row, re.IGNORECASE)]
    assert [row for row in advising if not re.search("(same|new) `Idempotency-Key`", row)] == []
