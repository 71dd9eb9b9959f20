"""Test of the trial in docs/run/install.md. Its companies then reshare their key, and two of them become peers."""

import re
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, expect

from tests.image.conftest import documented
from tests.image.engine import EngineError, as_docker, compose, run
from tests.image.installation import Installation

SIGNATURE = r"30[0-9a-f]{130,}|[0-9a-f]{64}"
LET_ALPHA_ASK = r"""
URL=$(sed -n "s/^VERTEX_PUBLIC_URL='\(.*\)'/\1/p" beta/vertex.env)
post() { curl -fsS --cacert beta/secrets/certificate -H "Authorization: $ANN" -H Content-Type:application/json \
  -d "$2" "$URL/admin/policies/$1" | cut -d '"' -f 4; }
RULE=$(post add-built-in-rule '{"name":"hello","kind":"message_prefix","parameters":{"prefixes":["68656c6c6f"]}}')
POLICY=$(post create-policy '{"name":"alpha","rules":["'$RULE'"],"callers":["alpha"]}')
post attach-policy-to-key '{"key_id":"'$KEY'","policy_id":"'$POLICY'"}'
"""


def test_guide_changes_a_quorum_and_signs_through_one_vertex(
    browser: Browser, directory: Path, companies: list[Installation]
) -> None:
    start, configure, first_key, _ = documented()
    reshare = f"{first_key}RID=$(client reshare $KEY --to alpha beta -t 2 --no-watch)\n"
    sign = "client status $RID --watch --timeout 120\nclient sign $KEY --message hello --by alpha beta"
    sign_through = "client sign $KEY --message hello --through alpha"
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

    alpha, beta, gamma = companies
    for company in (alpha, gamma):
        for person in company.passwords:
            page = _signed_in(browser, company, person)
            _confirm(page, company.passwords[person], with_passkey=(company, person) == (gamma, "ben"))
            page.close()

    assert re.search(SIGNATURE, shell(sign).splitlines()[-1])
    with pytest.raises(EngineError, match="gamma"):
        shell("client sign $KEY --message hello --by alpha gamma")

    at_alpha, at_beta = ({name: _signed_in(browser, each, name) for name in each.passwords} for each in (alpha, beta))
    _accept_card(at_alpha, alpha, beta, at_beta["ann"])
    _accept_card(at_beta, beta, alpha, at_alpha["ann"])
    shell(f"ANN={_new_token(at_beta['ann'])}\n{LET_ALPHA_ASK}")
    at_beta["ben"].goto("/console/")
    at_beta["ben"].click("a[href*='/about/policy_of_key/']")
    _answer(at_beta["ben"], beta.passwords["ben"], "The key has the new policy.")

    (directory / "beta.token").write_text("no token")  # only alpha's token may be needed
    assert re.search(SIGNATURE, shell(sign_through).splitlines()[-1])
    with pytest.raises(EngineError, match="beta"):
        shell(sign_through.replace("hello", "goodbye"))
    at_beta["ben"].goto("/console/peers/peer/")
    expect(at_beta["ben"].locator("#result_list .field-signatures")).to_contain_text("1 done")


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
    expect(page.get_by_text("From now on, use this passkey")).to_be_visible()


def _remove_passkey(page: Page) -> None:
    """Remove the operator's only passkey, so that the password counts again in later tests."""
    page.goto("/console/account/")
    page.click("#passkeys button[name=remove]")
    expect(page.get_by_text("You have none yet.")).to_be_visible()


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
    expect(page.get_by_text(re.compile("Proposed: another operator|Confirmed: this page"))).to_be_visible()
    if with_passkey:
        _remove_passkey(page)


def _accept_card(pages: dict[str, Page], company: Installation, other: Installation, at_other: Page) -> None:
    """Let both operators of a company accept the card that the other company's console and command show."""
    at_other.goto("/console/peers/peer/")
    card, digits = (at_other.text_content(f"#own-card {part}") or "" for part in (".vx-whole", ".vx-digits"))
    assert f"digits: {digits}\ncard:   {card}" in compose(other.directory, "exec", "-T", "web", "vertex", "card")
    pages["ann"].goto("/console/peers/peer/")
    pages["ann"].fill("textarea[name=card]", card)
    pages["ann"].fill("input[name=name]", other.directory.name)
    pages["ann"].click("button:has-text('Go to the decision')")
    pages["ben"].goto("/console/")
    pages["ben"].click("a[href*='/about/peer/']")
    for person, outcome in (("ann", "Proposed: another operator"), ("ben", "The card is accepted.")):
        expect(pages[person].locator(".vx-digits")).to_have_text(digits)
        pages[person].check("input[name=acknowledged]")
        _answer(pages[person], company.passwords[person], outcome)


def _answer(page: Page, password: str, outcome: str) -> None:
    page.fill("textarea[name=reason]", "as the guide says")
    page.fill("input[name=password]", password)
    page.get_by_role("button", name="Approve").click()
    expect(page.get_by_text(outcome)).to_be_visible()


def _new_token(page: Page) -> str:
    page.goto("/console/account/")
    page.select_option("select[name=scope]", "act")
    page.click("button:has-text('Make a token')")
    return page.inner_text("button#token")
