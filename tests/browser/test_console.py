"""Tests of the operators' console in a browser: mails that lead to a deletion, and the menu on a phone."""

import re
from pathlib import Path

from playwright.sync_api import Browser, Page, expect

from cluster.cluster import Cluster
from cluster.vertex import Vertex
from tests.browser.console import confirm_deletion, open_deletion, own_vote, sign_in, signed_in
from tests.browser.widths import misfits
from tests.keys.notifications.messages.mail_server import MailServer
from tests.vertices.outside import Party, keygen, refused, reshare_of, reshared, sign, until


def store_address(page: Page, vertex: Vertex, address: str, button: str = "Store the address") -> None:
    page.goto(f"{vertex.url}/console/account/")
    page.get_by_label("Your address").fill(address)
    page.get_by_role("button", name=button).click()
    expect(page.get_by_text("address was saved" if address else "no email address")).to_be_visible()


def follow_mail(browser: Browser, vertex: Vertex, smtp: MailServer, link: str, shots: Path) -> Page:
    """Wait for the approver's mail with this link, open the link on a phone, and sign in."""
    until(lambda: any(link in text.splitlines() for text in smtp.texts_to(f"approver@{vertex.name}.test")), True)
    page = browser.new_page(viewport={"width": 390, "height": 844})
    page.goto(link)
    page.screenshot(path=shots / f"{vertex.name}-sign-in.png")
    sign_in(page, vertex)
    expect(page).to_have_url(link)
    return page


def test_two_approvers_follow_their_mails_and_confirm_the_deletions(
    browser: Browser, cluster: Cluster, parties: list[Party], smtp: MailServer, shots: Path
) -> None:
    keygen(parties, 2)
    new = reshared(parties, 3)
    links = []
    for vertex, party in list(zip(cluster.vertices, parties, strict=True))[:2]:
        page = signed_in(browser, vertex)
        open_deletion(page, vertex, reshare_of(party))
        links.append(page.url)
        store_address(page, vertex, f"approver@{vertex.name}.test")
        assert list(misfits(page, shots, "account")) == []
        page.goto(f"{vertex.url}/console/keys/recipient/")
        assert list(misfits(page, shots, "recipients")) == []
        page.goto(f"{page.url}add/")
        assert list(misfits(page, shots, "channel")) == []
        page.close()

    for vertex, party, link in zip(cluster.vertices, parties, links, strict=False):
        page = follow_mail(browser, vertex, smtp, link, shots)
        expect(page.locator("#ids [data-copy]").first).to_have_attribute("data-copy", party.key_id)
        page.screenshot(path=shots / f"{vertex.name}-decide.png", full_page=True)
        confirm_deletion(page, vertex.admin_password)
        expect(page.get_by_text("Confirmed: this page shows")).to_be_visible()
        until(lambda party=party: own_vote(party), "confirmed")  # a worker casts the vote
        page.close()

    vertex, party = cluster.vertices[0], parties[0]
    page = signed_in(browser, vertex)
    page.goto(f"{vertex.url}/console/reshare/reshare/{reshare_of(party)['reshare_id']}/change/")
    expect(page.locator(".vx-state")).to_have_text("finished")  # the page refreshes itself
    page.screenshot(path=shots / "clean.png", full_page=True)

    # The new quorum signs while a worker waits for a silent mail server. The mail arrives afterwards.
    smtp.conduct = "silent"
    store_address(page, vertex, "later@a.test", "Store and send a test")
    assert smtp.stalls.wait(60)
    sign(new)
    assert smtp.texts_to("later@a.test") == []
    smtp.conduct = ""
    until(lambda: any("This is a test" in x or "1 test" in x for x in smtp.texts_to("later@a.test")), True)
    page.close()
    assert refused(parties[0]) == "share_erased"


def test_menu_opens_on_a_phone_with_the_keyboard_and_without_scripts(browser: Browser, cluster: Cluster) -> None:
    page = signed_in(browser, cluster.vertices[0], scripts=False)
    page.set_viewport_size({"width": 390, "height": 800})
    page.reload()
    keys = page.get_by_role("link", name="Keys", exact=True)
    expect(keys).to_be_hidden()
    page.keyboard.press("Tab")
    expect(page.get_by_role("link", name="Skip to the content")).to_be_focused()
    page.keyboard.press("Tab")
    page.keyboard.press("Enter")
    expect(keys).to_be_visible()
    page.keyboard.press("Escape")
    expect(keys).to_be_hidden()
    page.keyboard.press("Tab")
    expect(page.get_by_role("link", name="Emergency stop")).to_be_focused()
    page.keyboard.press("Enter")
    expect(page).to_have_url(re.compile("/keys/stop/$"))
    for selector in (
        ".vx-top button",
        "#menu >> text=Reshares",
        ".vx-tabs summary",
        ".vx-tabs >> text=by request",
    ):
        expect(page.locator(selector)).to_be_visible()
        page.press(selector, "Enter")
    expect(page.locator("h1")).to_have_text("Reshares by request")
    page.close()
