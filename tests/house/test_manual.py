"""Tests that the manual describes today's release, and that its retry advice is unambiguous."""

import re

from tests.house.checkout import CHECKOUT, MANUAL, prose
from vertex.version import VERSION


def test_curl_call_of_the_readme_is_the_one_that_the_guide_runs():
    [call] = re.findall(r"^curl .*?^EOF$", (CHECKOUT / "README.md").read_text(), re.DOTALL | re.MULTILINE)
    assert call in (CHECKOUT / "docs/start/reshare.md").read_text().replace(" | jq -c . &", "")


def test_only_the_pages_about_releases_name_older_ones():
    pages = [page for page in MANUAL if page.parent.name != "releases" and page.stem not in ("CHANGELOG", "upgrade")]
    release = re.compile(r"(?<![\d./\[])0\.\d\.\d(?!\.?\w)")  # not in an address, or in a link to its notes
    assert {(page.name, each) for page in pages for each in release.findall(prose(page)) if each != VERSION} == set()


def test_tables_of_errors_say_which_idempotency_key_a_retry_uses():
    pages = ("reference/api.md", "reference/errors.md", "reference/wallets.md", "use/ethereum.md", "use/retries.md")
    rows = [row for page in pages for row in prose(CHECKOUT / "docs" / page).splitlines() if row.startswith("|")]
    advising = [row for row in rows if re.search(r"(\||\.|and) (retry|repeat)\b", row, re.IGNORECASE)]
    assert [row for row in advising if not re.search("(same|new) `Idempotency-Key`", row)] == []
