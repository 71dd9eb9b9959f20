"""An operator's steps in a vertex's console, in a browser."""

from typing import Any

from playwright.sync_api import Browser, Page, expect

from cluster.vertex import Vertex
from tests.vertices.outside import Party, reshare_of


def signed_in(browser: Browser, vertex: Vertex, *, scripts: bool = True, approver: bool = False) -> Page:
    page = browser.new_page(viewport={"width": 1280, "height": 1000}, java_script_enabled=scripts)
    page.goto(f"{vertex.url}/console/")
    sign_in(page, vertex, approver=approver)
    expect(page).to_have_url(f"{vertex.url}/console/")
    return page


def sign_in(page: Page, vertex: Vertex, *, approver: bool = False) -> None:
    """Submit the sign-in form that the page shows."""
    page.fill("input[name=username]", vertex.approver_user if approver else vertex.admin_user)
    page.fill("input[name=password]", vertex.approver_password if approver else vertex.admin_password)
    page.click("button[type=submit]")


def review_reshare(page: Page, joiner_id: str) -> None:
    """Go from a key's page to the decision about adding a holder to it in a room."""
    page.get_by_role("link", name="Approve a reshare").click()
    field = page.get_by_label("Keygen ids of the new quorum")
    field.fill(f"{field.input_value()}\n{joiner_id}")
    page.get_by_role("button", name="Review").click()


def open_deletion(page: Page, vertex: Vertex, reshare: dict[str, Any]) -> None:
    """Follow the link from a reshare from 2 to 3 signers to its deletion, and wait until the operator can confirm."""
    page.goto(f"{vertex.url}/console/reshare/reshare/{reshare['reshare_id']}/change/")
    expect(page.locator("h1", has_text="the number needed to sign goes from 2 to 3")).to_be_visible()
    page.click("main a.vx-button")
    confirm = page.locator("button[value=confirm]")
    for _ in range(240):
        if confirm.count():
            return
        page.wait_for_timeout(250)
        page.reload()
    expect(confirm).to_be_visible()


def confirm_deletion(page: Page, password: str) -> None:
    page.fill("textarea[name=reason]", "the quorum changes")
    page.fill("input[name=password]", password)
    page.click("button:has-text('Confirm deletion')")


def own_vote(party: Party) -> str | None:
    [vote] = [each["vote"] for each in reshare_of(party)["parties"] if each["here"]]
    return vote
