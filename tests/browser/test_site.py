"""Tests of the site that `make docs` builds."""

import re
import shutil
import subprocess

import pytest
from playwright.sync_api import expect

from tests.ethereum.programs import env_of_npm
from tests.house.checkout import CHECKOUT, MANUAL

SITE = CHECKOUT / "build/docs/html"


def make_docs(folder, *arguments):
    return subprocess.run(["make", "docs", *arguments], cwd=folder, env=env_of_npm(), capture_output=True, text=True)


@pytest.fixture(scope="module")
def site():
    made = make_docs(CHECKOUT)
    assert made.returncode == 0, made.stderr
    return SITE.as_uri()


@pytest.fixture
def page(site, browser):
    """The front page, in a browser without a network."""
    with browser.new_context(offline=True, viewport={"width": 1400, "height": 900}) as context:
        page = context.new_page()
        page.goto(f"{site}/index.html")
        yield page


def address(document):
    return (SITE / document.relative_to(CHECKOUT)).with_suffix(".html").as_uri()


def test_navigation_has_every_page(page, shots):
    page.screenshot(path=shots / "front.png")
    listed = page.locator(".sidebar-tree a").evaluate_all("links => links.map(link => link.href)")
    assert [each for each in MANUAL if address(each) not in listed] == [CHECKOUT / "README.md"]


def test_search_finds_a_route_that_links_to_its_fields(page, shots):
    page.get_by_placeholder("Search").fill("existing-party")
    page.keyboard.press("Enter")
    found = page.get_by_role("link", name="POST /ecdsa/reshare/existing-party")
    found.wait_for()
    page.screenshot(path=shots / "search.png")
    found.click()
    section = page.locator(":target").locator("..")  # Playwright's `:has` needs seconds on this large page
    body = section.get_by_role("link", name="ReshareRequest")
    body.hover()
    page.screenshot(path=shots / "reference.png")
    body.click()
    expect(page.locator(":target")).to_contain_text("new_threshold (required)")


def test_link_to_a_source_file_shows_it(page, site):
    page.goto(f"{site}/CONTRIBUTING.html")
    page.get_by_role("link", name="Debian packages").click()
    expect(page.locator("article pre")).to_contain_text("def need(")


def test_every_diagram_is_drawn(page, shots):
    diagrams = {each: count for each in MANUAL if (count := each.read_text().count("```mermaid\n"))}
    assert diagrams
    for document, count in diagrams.items():
        page.goto(address(document))
        drawn = page.locator(".diagram > svg:not([aria-roledescription=error])")
        expect(drawn, document.name).to_have_count(count)
        for number, each in enumerate(drawn.all()):
            each.screenshot(path=shots / f"{document.stem}-{number}.png")


@pytest.mark.parametrize("link", ["[a](gone.md)", "[a](page.md#gone)", "[a](#gone)", "[a](gone.py)", "![a](gone.png)"])
def test_dead_link_fails_the_build(site, tmp_path, link):
    for name in ("docs/site", "requirements"):
        shutil.copytree(CHECKOUT / name, tmp_path / name)
    shutil.copy(CHECKOUT / "Makefile", tmp_path)
    (tmp_path / "README.md").write_text(f"# Front\n\n{link}\n\n[Manual](docs/README.md)\n")
    (tmp_path / "docs/README.md").write_text("# Manual\n\n## Start\n\n| [Page](../page.md) |\n")
    (tmp_path / "page.md").write_text("# Page\n")
    made = make_docs(tmp_path, f"DOCS_VENV={CHECKOUT}/build/docs-venv")
    [warning] = re.findall("WARNING: .*", made.stderr)
    assert "gone" in warning
    assert made.returncode != 0
