"""The deletion, held and bulk pages fit on one screen. VERTEX_PICTURES=<directory> keeps screenshots."""

import os
from pathlib import Path

import pytest

from tests.browser.axe import violations
from tests.browser.test_accessibility import opened, run_tests
from tests.browser.widths import misfits

DESKTOP, PHONE = {"width": 1280, "height": 900}, {"width": 390, "height": 844}
MAX_WORDS = 150
# These are always visible, and don't count: warnings, backup statements, lists of keys, and unverified holders' digits.
EXEMPT = ".vx-risks, #exports, #covered, #left-out, .vx-holders .vx-whole"
# Returns the words in sight, and the end of the buttons or, if waiting is the right action, of the whole page.
MEASURE = """exempt => {
    const hidden = [...document.querySelectorAll(`${exempt}, .vx-unseen`)];
    hidden.forEach(each => each.style.display = "none");
    const page = document.querySelector("main .vx-page"), buttons = document.querySelector(".vx-page > #decide");
    const measured = {
        words: page.innerText.split(/\\s+/).filter(word => /\\w/.test(word)).length,
        decision: (buttons ?? page).getBoundingClientRect().bottom,
        page: page.getBoundingClientRect().bottom,
    };
    hidden.forEach(each => each.style.display = "");
    return measured;
}"""


@pytest.fixture
def pages(tmp_path):
    run_tests("tests/reshare/history/test_decision_pages.py", DECISION_PAGES=str(tmp_path))
    return {file.name: {"html": file.read_text()} for file in sorted(tmp_path.iterdir())}


def excesses(page):
    page.set_viewport_size(DESKTOP)
    desktop = page.evaluate(MEASURE, EXEMPT)
    page.set_viewport_size(PHONE)
    phone = page.evaluate(MEASURE, EXEMPT)
    limits = {
        "words": (desktop["words"], MAX_WORDS),
        "pixels down to the buttons": (desktop["decision"], DESKTOP["height"]),
        "pixels on a phone": (phone["page"], 2 * PHONE["height"]),
    }
    return [f"{value:.0f} {unit}" for unit, (value, limit) in limits.items() if value > limit]


def test_decision_fits_on_one_screen_in_few_words(browser, pages):
    assert {"last_vote", "held", "bulk", "held_bulk"} <= pages.keys()
    pictures = Path(folder) if (folder := os.environ.get("VERTEX_PICTURES")) else None
    problems = []
    for name, page in opened(browser, pages):
        found = (*excesses(page), *misfits(page, pictures, name), *violations(page, is_strict=True))
        problems += [f"{name}: {each}" for each in found]
    assert problems == []
