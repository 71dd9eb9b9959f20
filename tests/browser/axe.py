"""The check of a page's accessibility with axe-core, which npm installs once into the user's cache folder.

To update it, change `locks/package.json`, and run `npm install --package-lock-only` there.
"""

from collections.abc import Iterator
from functools import cache
from pathlib import Path

from playwright.sync_api import Page

from tests.browser.widths import ALL_PANELS, WIDTHS
from tests.ethereum.programs import NPM_FILES, npm_install
from tests.programs import once

LOCKS = Path(__file__).resolve().parent / "locks"
# Folded parts are opened, because axe-core skips what is hidden. Open filters would hide the rows below them.
_RUN = """async ([dark, isStrict]) => {
    const root = document.documentElement, was = root.classList.contains("dark");
    const folded = [...document.querySelectorAll("details:not([open], .vx-filter)")];
    const show = (isDark, open) => {
        root.classList.toggle("dark", isDark);
        folded.forEach(each => each.open = open);
        document.getAnimations().forEach(each => each.finish());
    };
    show(dark, true);
    const {violations} = await axe.run({preload: false, resultTypes: ["violations"]});
    show(was, false);
    const counts = node => isStrict || ["serious", "critical"].includes(node.impact);
    return violations.flatMap(rule => rule.nodes.filter(counts)
        .map(node => `${rule.id} at ${node.html.slice(0, 120)}: ${node.failureSummary}`));
}"""


@cache
def _source() -> str:
    files = [LOCKS / each.name for each in NPM_FILES]
    folder = once("axe", files, lambda folder, lock: npm_install(files, folder, lock))
    return (folder / "node_modules/axe-core/axe.min.js").read_text()


def violations(page: Page, themes: tuple[str, str] = ("light", "dark"), *, is_strict: bool = False) -> Iterator[str]:
    """Yield a page's serious and critical violations, or all of them if `is_strict`.

    `themes` has the colours on a phone and on a wide screen.
    """
    page.evaluate(f"() => {{ {_source()}\n}}")  # the page's security policy would refuse a script element
    page.evaluate(ALL_PANELS, True)
    for width, theme in zip(WIDTHS, themes, strict=True):
        page.set_viewport_size({"width": width, "height": 900})
        found = page.evaluate(_RUN, [theme == "dark", is_strict])
        yield from (f"{theme}, {width}: {' '.join(each.split())}" for each in found)
    page.evaluate(ALL_PANELS, False)
