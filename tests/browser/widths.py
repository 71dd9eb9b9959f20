"""The check that a page fits on a phone and on a wide screen."""

from collections.abc import Iterator
from pathlib import Path

from playwright.sync_api import Page

WIDTHS = (390, 1360)
# Returns the values that a person must compare, and the cells of tables, whose end is beyond the window's edge.
CUT_OFF = """[...document.querySelectorAll(".vx-whole, th, td")]
    .filter(each => each.getBoundingClientRect().right > document.documentElement.clientWidth)
    .map(each => each.textContent)"""
# Shows all tabs' panels at once, or again only the chosen one.
ALL_PANELS = """all => document.querySelectorAll(".vx-panels > *")
    .forEach(panel => panel.style.display = all ? "flex" : "")"""


def misfits(page: Page, pictures: Path | None, name: str, suffix: str = "") -> Iterator[str]:
    """Yield what doesn't fit into the window at each width. Store screenshots if there is a directory for them."""
    page.evaluate(ALL_PANELS, True)
    for width in WIDTHS:
        page.set_viewport_size({"width": width, "height": 900})
        too_wide = page.evaluate("document.documentElement.scrollWidth - document.documentElement.clientWidth")
        if too_wide > 0:
            yield f"{too_wide} pixels too wide at {width}"
        yield from (f"{value} is cut off at {width}" for value in page.evaluate(CUT_OFF))
        if pictures is not None:
            page.screenshot(path=pictures / f"{name}-{width}{suffix}.png", full_page=True)
    page.evaluate(ALL_PANELS, False)
