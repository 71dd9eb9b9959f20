"""`make screenshots`: the pictures in docs/pictures/, from four real vertices. It also prints the guides' output."""

import shutil
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory

from playwright.sync_api import Page, sync_playwright

from cluster.cluster import CHECKOUT, Cluster
from cluster.example import make_example
from cluster.peers import introduce, wait_until
from cluster.vertex import Vertex
from tests.browser.chromium import launch
from tests.tutorial import Shell, blocks_of, follow_reshare_guide

PICTURES = CHECKOUT / "docs" / "pictures"
WIDTH = 1100  # pixels; the text stays legible in a README's column
MARGIN = 8
OPEN_DECISION = "[aria-labelledby=decide-now] .vx-line a.vx-button"
REASON = "d replaces c"


def sign_in(page: Page, vertex: Vertex) -> None:
    page.goto(f"{vertex.url}/console/")
    page.fill("input[name=username]", vertex.admin_user)
    page.fill("input[name=password]", vertex.admin_password)
    page.click("button[type=submit]")
    page.wait_for_selector("h1:has-text('Overview')")


def reload_until(page: Page, selector: str, count: int = 1) -> None:
    def is_shown() -> bool:
        page.reload()
        return page.locator(selector).count() >= count

    wait_until(is_shown, f"{selector} on {page.url}", every=0.5)


def save(page: Page, name: str, down_to: str) -> None:
    """Save the page from its top to the end of the element `down_to`."""
    page.wait_for_load_state()
    page.mouse.move(0, 0)
    box = page.locator(down_to).bounding_box()
    assert box is not None, f"{down_to} is not visible"
    height = box["y"] + box["height"] + MARGIN
    page.screenshot(path=PICTURES / f"{name}.png", clip={"x": 0, "y": 0, "width": WIDTH, "height": height})


def approve(page: Page, vertex: Vertex) -> None:
    """Approve the open decision, as the tutorial describes it."""
    sign_in(page, vertex)
    reload_until(page, OPEN_DECISION)
    page.click(OPEN_DECISION)
    if vertex.name == "c":
        save(page, "decision", "#decide")
    submit(page, vertex)


def submit(page: Page, vertex: Vertex) -> None:
    page.fill("textarea[name=reason]", REASON)
    page.fill("input[name=password]", vertex.admin_password)
    page.click("button[value=confirm]")
    page.wait_for_selector("#decision")


def tutorial(page: Page, cluster: Cluster, shell: Shell) -> None:
    """Follow the tutorial, and save its pictures."""
    variables, sign, _, reshare, *afterwards = blocks_of("start/tutorial.md")
    with ThreadPoolExecutor() as pool:
        moving = pool.submit(shell.run, variables, sign, reshare)
        for vertex in cluster.vertices:
            approve(page, vertex)
        print(*moving.result(), sep="\n\n")
    page.goto(f"{cluster.vertex('a').url}/console/")
    for link in ("Reshares", "Old shares"):
        page.get_by_role("link", name=link, exact=True).first.click()
        page.wait_for_load_state()
    reload_until(page, "#result_list .vx-badge:text-is('erased')", 3)
    save(page, "ledger", "#result_list")
    print(*shell.run(variables, *afterwards), sep="\n\n")


def confirm_deletions(page: Page, cluster: Cluster) -> None:
    """Confirm at c and a, as the reshare guide describes it, and save its pictures."""
    for vertex in map(cluster.vertex, "ca"):
        page.goto(f"{vertex.url}/admin/")
        reload_until(page, OPEN_DECISION)
        page.click(OPEN_DECISION)
        page.wait_for_selector("#live")
        reload_until(page, "button[value=confirm]")
        reload_until(page, "h1:has-text('leaves and d joins')")
        if vertex.name == "a":
            reload_until(page, "#consequence:has-text('will be erased once')")
            page.fill("textarea[name=reason]", REASON)
            save(page, "confirm-deletion", "#decide")
        submit(page, vertex)
    page.get_by_role("link", name="See the timeline").click()
    page.wait_for_selector("#timeline")
    reload_until(page, "meter[aria-label=erased][value='3']")
    reload_until(page, ".vx-log :text('Complete')")
    page.locator("[aria-labelledby=timeline]").screenshot(path=PICTURES / "timeline.png")


def main() -> None:
    if shutil.which("chromium") is None:
        sys.exit("Chromium is not installed. Debian: apt-get install chromium libatomic1")
    with TemporaryDirectory() as folder, Cluster(4, Path(folder, "run"), say=print) as cluster:
        introduce(cluster)
        shell = Shell(Path(folder), cluster, make_example(cluster))
        with sync_playwright() as playwright, launch(playwright) as browser:
            page = browser.new_page(viewport={"width": WIDTH, "height": 1800}, reduced_motion="reduce")
            tutorial(page, cluster, shell)
            print(*follow_reshare_guide(shell, cluster, lambda _: confirm_deletions(page, cluster)), sep="\n\n")
    print(f"\nthe pictures are in {PICTURES}")


if __name__ == "__main__":
    main()
