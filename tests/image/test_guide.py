"""Test of docs/run/install.md. Each of three companies runs its commands, with only its own credentials."""

import json
import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from itertools import permutations
from uuid import uuid4

import pytest
from coincurve import PublicKey
from playwright.sync_api import Browser, Page, expect

from tests.browser.console import review_reshare
from tests.image.engine import EngineError
from tests.image.guide import Shell, adapted, documented
from tests.image.installation import Installation, until_holds

GUIDE = documented()


class Company:
    """A company's shell in its vertex's directory, and its two operators, who are signed in to the console."""

    def __init__(self, installation: Installation, browser: Browser) -> None:
        self.name, self.directory, self._passwords = installation.name, installation.directory, installation.passwords
        until_holds(lambda: installation.is_well("worker") and not installation.containers("migrate"), 300)
        self.ann, self.ben = (_signed_in(browser, installation, person) for person in ("ann", "ben"))
        self.run = Shell(self.directory.parent, self.name).run
        self.run(f"cd {self.name}")
        self.run(adapted(GUIDE.create_user, {"https://alpha.example.org": installation.url}))

    def accept_card(self, other: "Company") -> None:
        file = other.directory / f"{other.name}.card"
        shutil.copy(file, self.directory)
        other.ann.goto("/console/peers/peer/")
        read_out = other.ann.text_content("#own-card .vx-digits") or ""
        self.ann.goto("/console/peers/peer/")
        self.ann.get_by_label("Your name").fill(other.name)
        self.ann.get_by_label("Its card").fill(file.read_text())
        self.ann.get_by_label("Its fingerprint").fill(read_out)
        self.ann.click("button:has-text('Go to the decision')")
        self._approve()

    def approve_key(self) -> None:
        _review(self.ann)
        self.ann.click("a:text-is('Change the settings')")
        self.ann.get_by_label("Owner", exact=True).select_option(label="treasury")
        self.ann.get_by_label("alpha", exact=True).check()
        self.ann.get_by_label("Permission to sign anything").check()
        self.ann.click("text=Store the settings")
        self._approve()

    def approve_request(self, *, joins: bool) -> None:
        """Approve a peer's or this vertex's own request for a reshare."""
        _review(self.ann)
        if joins:
            self.ann.click("a:text-is('Change the settings')")
            self.ann.get_by_label("Owner", exact=True).select_option(label="treasury")
            self.ann.click("text=Store the settings")
        self._approve()

    def approve_reshare(self, joiner_id: str) -> None:
        self.ann.goto("/console/keys/keyshare/")
        self.ann.get_by_role("link", name="Rehearsal").first.click()
        review_reshare(self.ann, joiner_id)
        self._approve()

    def _approve(self) -> None:
        """Let both operators approve the decision that the first one has open."""
        _answer(self.ann, self._passwords["ann"])
        expect(self.ann.get_by_text("Proposed: another operator")).to_be_visible()
        _review(self.ben)
        _answer(self.ben, self._passwords["ben"])
        expect(self.ben.locator("#decision")).to_contain_text("approved")


@pytest.fixture(scope="module")
def everyone(browser: Browser, companies: list[Installation]) -> list[Company]:
    """Alpha, beta and gamma, which have accepted each other's cards."""
    everyone = [Company(each, browser) for each in companies]
    for company in everyone:
        company.run(adapted(GUIDE.save_card, {"alpha": company.name}))
    for company, other in permutations(everyone, 2):
        company.accept_card(other)
    return everyone


def test_single_request_leads_to_a_verified_reshare(everyone: list[Company]) -> None:
    alpha, beta, gamma = everyone
    key = _create_key(alpha, beta, "Savings")  # the other test finds its key by the guide's name

    with ThreadPoolExecutor() as pool:
        printed = pool.submit(alpha.run, f"timeout 300 {GUIDE.reshare}", KEY=key)
        for company in everyone:
            company.approve_request(joins=company is gamma)
        assert f"public_key {key}" in printed.result()

    _verify_and_sign(everyone, key)


def test_existing_party_leads_to_a_verified_reshare(
    browser: Browser, companies: list[Installation], everyone: list[Company]
) -> None:
    alpha, beta, gamma = everyone
    key = _create_key(alpha, beta, "Rehearsal")

    sent = {each.name.upper(): each.run(GUIDE.look_up_id, KEY=key) for each in (alpha, beta)}
    sent |= {"GAMMA": gamma.run(GUIDE.create_id, KEY=key), "ROOM": str(uuid4())}
    for company in (alpha, beta):
        company.approve_reshare(sent["GAMMA"])
    for company, request in ((alpha, GUIDE.stay), (beta, GUIDE.stay), (gamma, GUIDE.join)):
        assert "operation_id" in json.loads(company.run(GUIDE.describe_quorum + request, **sent))
    for company in everyone:
        until_holds(lambda company=company: company.run("api /reshares | jq -r '.results[-1].state'") == "voting")
        assert "voting" in company.run(GUIDE.find_reshare)

    # Tokens and passkeys can be changed only shortly after a sign-in.
    alpha.ann, alpha.ben = (_signed_in(browser, companies[0], person) for person in ("ann", "ben"))
    refused = alpha.run(GUIDE.propose_deletion, OPERATOR_TOKEN=companies[0].secret("admin_token"))
    assert "err_type" in json.loads(refused)
    assert json.loads(alpha.run(GUIDE.propose_deletion, OPERATOR_TOKEN=_new_token(alpha.ann)))["state"] == "voting"
    _confirm_with_passkey(alpha.ben)

    _verify_and_sign(everyone, key)
    with pytest.raises(EngineError, match="gamma"):  # it has no policy yet
        alpha.run(f"{GUIDE.sign.strip()} --signer gamma")


def _create_key(alpha: Company, beta: Company, name: str) -> str:
    """Create the guide's key under this name, and return its public key."""
    with ThreadPoolExecutor() as pool:
        printed = pool.submit(alpha.run, f"timeout 120 {adapted(GUIDE.create_key, {'Rehearsal': name})}")
        beta.approve_key()
        [key] = re.findall(r"public_key (\w+)", printed.result())
    return str(key)


def _verify_and_sign(everyone: list[Company], key: str) -> None:
    """Wait for the latest reshare's erasures, verify each company's proof, and let alpha sign."""
    for company in everyone:
        until_holds(lambda company=company: company.run("api /reshares | jq '.results[-1].clean'") == "true")
        report = company.run(f"{GUIDE.verify}rm proof.jsonl", KEY=key)
        assert "1 of 1 keys have moved, and all their old shares are erased" in report
        assert "From 2 of alpha, beta to 2 of alpha, beta, gamma" in report
        assert "two operators" in report
    [signature] = re.findall(r"der (\w+)", everyone[0].run(GUIDE.sign))
    assert PublicKey(bytes.fromhex(key)).verify(bytes.fromhex(signature), b"hello")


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


def _confirm_with_passkey(page: Page) -> None:
    """Give the second confirmation of the deletion that waits on the overview."""
    _add_passkey(page)
    _review(page)
    page.fill("textarea[name=reason]", "the quorum changes")
    page.click("button:has-text('Confirm deletion')")
    expect(page.get_by_text("Confirmed: this page")).to_be_visible()
    _remove_passkey(page)


def _review(page: Page) -> None:
    """Wait until the overview lists a decision, and open it."""
    link = page.locator("[aria-labelledby=decide-now] a.vx-button")
    until_holds(lambda: bool(page.goto("/console/") and link.count()))
    link.click()


def _answer(page: Page, password: str) -> None:
    page.fill("textarea[name=reason]", "as the guide says")
    page.fill("input[name=password]", password)
    page.wait_for_load_state()
    if page.locator("input[name=acknowledged]").count():
        page.check("input[name=acknowledged]")
    page.get_by_role("button", name="Approve").click()


def _new_token(page: Page) -> str:
    page.goto("/console/account/")
    page.select_option("select[name=scope]", "act")
    page.click("button:has-text('Make a token')")
    return page.inner_text("button#token")
