"""Tests of how far a reader must scroll. VERTEX_PICTURES=<directory> keeps each page's first screen on a phone."""

import os
from pathlib import Path

import pytest
from playwright.sync_api import expect

from tests.browser.test_accessibility import opened, run_tests

PHONE, DESKTOP = {"width": 390, "height": 844}, {"width": 1360, "height": 900}


@pytest.fixture(scope="module")
def pages(tmp_path_factory):
    run_tests("tests/console/test_daily_pages.py", DAILY_PAGES=str(folder := tmp_path_factory.mktemp("pages")))
    return {file.name: {"html": file.read_text()} for file in folder.iterdir()}


def bottom(page, selector):
    return page.locator(selector).evaluate("element => element.getBoundingClientRect().bottom")


def test_move_fits_into_two_screens_and_a_keys_answers_into_one(browser, pages):
    assert len(pages) == 10
    for name, page in opened(browser, pages):
        page.set_viewport_size(PHONE)
        if folder := os.environ.get("VERTEX_PICTURES"):
            page.screenshot(path=Path(folder, f"first-{name}.png"))
        if name.startswith("move"):
            assert bottom(page, "button[value=confirm]") <= 2 * PHONE["height"], name
        if "key" in name:
            assert bottom(page, "[aria-labelledby=waiting]") <= PHONE["height"], name
            page.set_viewport_size(DESKTOP)
            assert bottom(page, "html") <= 1200, name


def test_form_of_a_move_is_on_a_desktops_first_screen(browser, pages):
    for name, page in opened(browser, {name: pages[name] for name in pages if name.startswith("move")}):
        page.set_viewport_size(DESKTOP)
        assert bottom(page, "#decide") <= DESKTOP["height"], name


def test_link_to_a_section_of_a_key_opens_its_tab(browser, pages):
    for _, page in opened(browser, {"key": pages["healthy_key"]}):
        for section, tab in {"ledger": "Recovery", "generations": "History", "bitcoin": "Addresses"}.items():
            expect(page.locator(f"#{section}")).to_be_hidden()
            page.goto(f"{page.url.partition('#')[0]}#{section}")
            expect(page.locator(f"#{section}")).to_be_in_viewport()
            expect(page.locator(".vx-tabs [aria-current]")).to_have_text(tab)
