"""Test of docs/production.md: three companies configure the client, reshare a key, and confirm the deletions."""

import re
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.image.conftest import documented
from tests.image.engine import EngineError, as_docker, run
from tests.image.installation import Installation


def test_guide_changes_the_quorum_of_a_key(browser: Browser, directory: Path, companies: list[Installation]) -> None:
    start, configure, reshare, sign = documented()
    functions = re.findall(r"^\w+\(\) \{.*\}\n", start + configure, re.MULTILINE)

    def shell(commands: str) -> str:
        """Run commands like the reader's shell, which remembers the functions and variables of earlier ones."""
        (directory / "script").write_text(f"{''.join(functions)}touch variables; . ./variables\n{commands}")
        # The client must find the certificates through its configuration alone.
        environment = as_docker(directory) | {"SSL_CERT_FILE": ""}
        return run("bash", "-euo", "pipefail", "script", cwd=directory, env=environment)

    shell(f"{configure}{reshare}declare -p KEY RID > variables")
    with pytest.raises(EngineError, match=r"admin token|operator"):
        shell("client confirm $RID alpha --reason alone --yes")

    alpha, _, gamma = companies
    for company in (alpha, gamma):
        for person in company.passwords:
            page = _signed_in(browser, company, person)
            _confirm(page, company.passwords[person], with_passkey=(company, person) == (gamma, "ben"))
            page.close()

    assert re.search(r"30[0-9a-f]{130,}|[0-9a-f]{64}", shell(sign).splitlines()[-1])
    with pytest.raises(EngineError, match="gamma"):
        shell("client sign $KEY --message hello --by alpha gamma")


def _signed_in(browser: Browser, company: Installation, person: str) -> Page:
    page = browser.new_page(ignore_https_errors=True, base_url=company.url)
    page.goto("/console/")
    page.fill("input[name=username]", person)
    page.fill("input[name=password]", company.passwords[person])
    page.click("button[type=submit]")
    expect(page).to_have_url("/console/")
    return page


def _add_passkey(page: Page) -> None:
    device = page.context.new_cdp_session(page)
    device.send("WebAuthn.enable")
    options = {"protocol": "ctap2", "transport": "internal", "hasUserVerification": True, "isUserVerified": True}
    device.send("WebAuthn.addVirtualAuthenticator", {"options": options | {"automaticPresenceSimulation": True}})
    page.goto("/console/account/")
    page.fill("input[name=name]", "laptop")
    page.click("text=Add a passkey")
    expect(page.get_by_text("From now on you sign in and decide with this passkey.")).to_be_visible()


def _confirm(page: Page, password: str, *, with_passkey: bool) -> None:
    """Open the deletion that waits on the first page, and confirm it."""
    if with_passkey:
        _add_passkey(page)
    waiting = page.locator("a[href*='/audit/deletion/'][href$='/change/']")
    while page.goto("/console/") and not waiting.count():  # the test's time limit ends this loop
        page.wait_for_timeout(250)
    waiting.first.click()
    page.fill("textarea[name=reason]", "the quorum changes")
    if not with_passkey:
        page.fill("input[name=password]", password)
    page.click("button:has-text('Confirm deletion')")
    expect(page.get_by_text(re.compile("Proposed: another operator|Confirmed: the share is erased"))).to_be_visible()
