"""Tests of signing in to the console in a browser: with a passkey, and with an account of an OpenID provider."""

from collections.abc import Iterator
from pathlib import Path

import pytest
from playwright.sync_api import Browser, Page, expect

from cluster.cluster import Cluster
from cluster.vertex import Vertex


@pytest.fixture
def vertex(cluster: Cluster) -> Vertex:
    return cluster.vertices[2]


@pytest.fixture
def page(browser: Browser, vertex: Vertex) -> Iterator[Page]:
    """The console's sign-in page, in a browser with a virtual device for passkeys."""
    page = browser.new_page(
        viewport={"width": 1280, "height": 1000}, base_url=vertex.url.replace("127.0.0.1", "localhost")
    )
    device = page.context.new_cdp_session(page)
    device.send("WebAuthn.enable")
    options = {"protocol": "ctap2", "transport": "internal", "hasUserVerification": True, "isUserVerified": True}
    device.send("WebAuthn.addVirtualAuthenticator", {"options": options | {"automaticPresenceSimulation": True}})
    page.goto("/console/")
    yield page
    page.close()


def enter(page: Page, vertex: Vertex) -> None:
    page.fill("input[name=username]", vertex.approver_user)
    page.fill("input[name=password]", vertex.approver_password)
    page.click("#login-form button[type=submit]")


def test_passkey_signs_in_and_confirms_only_what_the_page_shows(page: Page, vertex: Vertex, shots: Path) -> None:
    enter(page, vertex)
    page.goto("/console/account/")
    page.fill("input[name=name]", "laptop")
    page.click("text=Add a passkey")
    expect(page.get_by_text("use this passkey")).to_be_visible()
    page.screenshot(path=shots / "account.png", full_page=True)

    page.context.clear_cookies()
    page.goto("/console/")
    enter(page, vertex)
    expect(page.get_by_text("confirm your identity")).to_be_visible()
    page.screenshot(path=shots / "passkey.png")
    page.click("text=Use the passkey")
    expect(page).to_have_url("/console/")

    page.request.post(
        f"{vertex.url}/admin/stop", data={"reason": "a test"}, headers={"Authorization": vertex.admin_token}
    )
    for altered in (True, False):
        page.goto("/console/audit/decision/about/start/vertex/")
        page.fill("textarea[name=reason]", "the test is over")
        if altered:  # change the hash of the shown facts, as if the page had shown wrong ones
            page.eval_on_selector("[name=statement_hash]", "field => field.value = 'ab'.repeat(32)")
        page.click("button[value=confirm]")
        refused = page.get_by_text("Your passkey didn't sign this.").first
        expect(refused if altered else page.get_by_text("decided on")).to_be_visible()

    page.goto("/console/account/")
    page.click("button[name=remove]")
    expect(page.get_by_text("You have none yet.")).to_be_visible()


# Imitates old browsers and the extensions of password managers. `convert` gives binary fields their form.
UNUSUAL = """
    const kind = sessionStorage.kind;
    const bytes = (buffer) => new Uint8Array(buffer);
    const convert = {
        "toJSON throws": (buffer) => buffer,
        "views": (buffer) => new Uint8Array([7, ...bytes(buffer), 7]).subarray(1, -1),
        "numbered bytes": (buffer) => ({ ...bytes(buffer) }),
        "base64": (buffer) => btoa(String.fromCharCode(...bytes(buffer))),
    }[kind];
    if (kind === "old browser") {
        delete PublicKeyCredential.prototype.toJSON;
        delete PublicKeyCredential.parseCreationOptionsFromJSON;
        delete PublicKeyCredential.parseRequestOptionsFromJSON;
    }
    for (const method of convert ? ["create", "get"] : []) {
        const original = navigator.credentials[method].bind(navigator.credentials);
        navigator.credentials[method] = async (options) => {
            const { id, rawId, type, response } = await original(options);
            const plain = { id, rawId: convert(rawId), type, response: {} };
            for (const name in response) {
                if (response[name] instanceof ArrayBuffer) plain.response[name] = convert(response[name]);
            }
            return kind === "toJSON throws" ? Object.setPrototypeOf(plain, PublicKeyCredential.prototype) : plain;
        };
    }
"""
FAILURES = {
    "navigator.credentials.create = async () => null": "no passkey was chosen",
    "navigator.credentials.create = async () => ({ response: {} })": "incomplete",
    "navigator.credentials.create = () => Promise.reject('the vault is locked')": "the vault is locked",
    "navigator.credentials.create = () => Promise.reject(new DOMException('', 'NotAllowedError'))": "NotAllowedError",
    "navigator.credentials.create = () => Promise.reject()": "gave no reason",
    "delete Navigator.prototype.credentials": "doesn't support passkeys",
    "document.querySelector('[data-passkey]').dataset.passkey = '{'": "JSON",
}


def test_passkey_is_added_and_used_in_old_browsers_and_password_managers(page: Page, vertex: Vertex) -> None:
    enter(page, vertex)
    page.add_init_script(UNUSUAL)
    for kind in ("old browser", "toJSON throws", "views", "numbered bytes", "base64"):
        page.evaluate("kind => { sessionStorage.kind = kind }", kind)
        page.goto("/console/account/")
        page.fill("input[name=name]", kind)
        page.click("text=Add a passkey")
        outcome = page.locator("button[name=remove], [data-passkey-error]:not(:empty)")
        expect(outcome).to_be_visible()
        assert outcome.inner_text() == "Remove", kind
        page.click("button[name=remove]")  # the passkey must sign its removal
        expect(page.get_by_text("You have none yet."), kind).to_be_visible()


def test_each_failure_of_a_passkey_shows_a_message(page: Page, vertex: Vertex) -> None:
    enter(page, vertex)
    page.goto("/console/account/")
    page.fill("input[name=name]", "laptop")
    for script, message in FAILURES.items():
        page.evaluate(f"() => {{ {script} }}")
        page.click("text=Add a passkey")
        expect(page.locator("[data-passkey-error]")).to_contain_text(message)


def test_operator_connects_the_account_of_the_organisation_and_signs_in_with_it(page: Page, vertex: Vertex) -> None:
    enter(page, vertex)
    page.goto("/console/account/")
    page.click("text=Connect your organisation's account")
    page.click("button[value=people-4711]")
    expect(page.get_by_text("The account is connected")).to_be_visible()
    page.context.clear_cookies()
    page.goto("/console/")
    page.click("text=Use your organisation's account")
    page.click("button[value=people-4711]")
    expect(page).to_have_url("/console/")
