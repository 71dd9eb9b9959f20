"""A vertex with something on every page of its console, and a walk through all these pages in a browser."""

from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

from playwright.sync_api import Browser, Page, expect

from cluster.vertex import Vertex
from tests.browser.axe import violations
from tests.browser.widths import misfits
from tests.console.payments import TO, TRANSFER
from tests.peers.made import new_keys
from tests.transactions.ethereum_encoding import dynamic
from tests.vertices.outside import Caller, Party, keygen, reshared, sign

HOOK = "hooks.example"
PEER = "a-custodian"
# The daily pages, which axe-core checks here. A long test in test_accessibility.py checks all.
CHECKED = ("login", "overview", "changes", "payments-all", "payment-0", "keys-keyshare", "keys-keyshare-row", "report")
HREFS = "links => links.map(a => a.href)"


def named_party(vertex: Vertex, user: str, key: str) -> Party:
    """Create a user and a key with these names at a vertex."""
    admin = Caller(vertex.url, vertex.admin_token)
    made = admin.ok(f"GET /admin/create-user?name={user}")
    caller = Caller(vertex.url, made["api_key"])
    created = caller.ok(f"GET /ecdsa/create?name={key}")
    return Party(admin, caller, made["user_id"], created["key_id"], created["keygen_id"])


def fill(vertices: list[Vertex]) -> list[Party]:
    """Put something on every page of the first vertex's console. Return the parties of a key whose reshare waits for
    operators.
    """
    treasury = [named_party(vertex, "Treasury", "Cold%20wallet") for vertex in vertices]
    payments = [named_party(vertex, "Payments", "Hot%20wallet") for vertex in vertices]
    for parties in (treasury, payments):
        keygen(parties, 2)
    for number in range(3):
        sign(payments, msg=f"0{number}")
    sign(treasury, msg=dynamic(to=TO).hex(), hash_algo="keccak256")
    first = payments[0]
    rule = first.admin.ok(
        "POST /admin/policies/add-built-in-rule",
        {"name": "A person approves signatures", "kind": "operator_approval", "parameters": {"actions": ["sign"]}},
    )
    policy = first.admin.ok("POST /admin/policies/create-policy", {"name": "Payments", "rules": [rule["rule_id"]]})
    first.admin.ok(
        "POST /admin/policies/attach-policy-to-key", {"key_id": first.key_id, "policy_id": policy["policy_id"]}
    )
    room = first.user.ok("POST /create-room", {"room_size": 2})["room_uuid"]
    body = {"key_id": first.key_id, "msg": "616263", "hash_algo": "sha256", "room_uuid": room}
    assert first.user.refused("POST /ecdsa/sign", body) == "policy_validation_failed"
    for message in (dynamic(to=TO, value=3 * 10**17), dynamic(chain=8453, value=0, data=TRANSFER)):
        payment = body | {"msg": message.hex(), "hash_algo": "keccak256"}
        assert first.user.refused("POST /ecdsa/sign", payment) == "policy_validation_failed"
    first.admin.ok("POST /address-book", {"name": "Payroll", "address": f"0x{TO.hex()}"})
    hook = first.admin.ok("POST /webhooks", {"url": f"https://{HOOK}/vertex"})
    first.admin.ok(f"POST /webhooks/{hook['webhook_id']}/test", {})
    first.admin.ok("GET /audit/head")
    add_peer(first.admin)
    ask_move(payments)
    reshared(treasury, 3)
    return treasury


def add_peer(admin: Caller) -> None:
    """Give a vertex a suspended peer, which a policy names."""
    admin.ok("POST /peers", {"name": PEER, "card": new_keys().card("A Custodian Ltd")})
    admin.ok("POST /admin/policies/create-policy", {"name": "Custody", "callers": [PEER]})
    admin.ok(f"POST /peers/{PEER}/suspend", {"reason": "Its host is being replaced"})


def ask_move(parties: list[Party]) -> None:
    """Ask the first vertex to give all parties of a key new shares."""
    first, *others = parties
    lists = [party.user.ok("POST /party-list", {"key_ids": [party.key_id]})["party_list"] for party in others]
    key = {"key_id": first.key_id, "keygen_ids": [party.keygen_id for party in parties], "new_threshold": 2}
    first.user.ok("POST /moves", {"keys": [key], "party_lists": lists})


@dataclass
class Walk:
    """A check that opens every page of the console in a browser, as a signed-in operator.

    `problems`: the pages that are too wide, failed requests, and the browser's errors and warnings.
    """

    browser: Browser
    vertex: Vertex
    pictures: Path | None
    dark: bool = False
    problems: list[str] = field(default_factory=list)

    def run(self) -> None:
        context = self.browser.new_context(color_scheme="dark" if self.dark else "light")
        page = context.new_page()
        page.on("console", lambda said: self._complain(page, said.text) if said.type in ("error", "warning") else None)
        page.on("pageerror", lambda error: self._complain(page, str(error)))
        page.on("response", lambda answer: self._complain(page, answer.url) if answer.status >= 400 else None)
        page.goto(f"{self.vertex.url}/console/")
        self._look(page, "login")
        page.fill("input[name=username]", self.vertex.admin_user)
        page.fill("input[name=password]", self.vertex.admin_password)
        page.click("button[type=submit]")
        self._name_parties(page)
        for name, url in list(self._pages(page)):
            page.goto(url)
            self._look(page, name)
        self._print_report(page)
        self._paste_cards(page)
        context.close()

    def _print_report(self, page: Page) -> None:
        """Look at the report for auditors, which must print without the menu and the form."""
        page.click("nav#menu >> text=Reshares")
        page.click("text=Report for auditors")
        page.click("text=Show the report")
        expect(page.locator(".verdict")).to_be_visible()
        self._look(page, "report")
        page.emulate_media(media="print")
        expect(page.locator(":is(nav, form, .vx-report):visible")).to_have_class(["vx-report"])
        if self.pictures is not None:
            page.pdf(path=self.pictures / "report.pdf")
        page.emulate_media(media="screen")

    @staticmethod
    def _name_parties(page: Page) -> None:
        """Enter and store names for the other parties of the newest key, as operators do."""
        page.click("nav#menu >> text=Keys")
        page.click("#result_list tbody th a")
        page.click("text=Name the holders")
        for number, name in enumerate(("Custodian B", "Bank")):
            page.locator(".vx-names input[type=text]").nth(number).fill(name)
        page.click("text=Store the names")
        expect(page.locator(".vx-parties", has_text="Custodian B")).to_be_visible()

    def _paste_cards(self, page: Page) -> None:
        """Look at a peer's page with its forms open, and at the decisions about a new and a replaced card."""
        page.click("nav#menu >> text=Peers")
        page.click(f"#result_list >> text={PEER}")
        page.click("text=Remove this peer")
        self._look(page, "peer")
        page.click("a:has-text('Resume this peer')")
        self._look(page, "peer-resume")
        for name, heading in {"bank": "accept bank as a new peer", PEER: "replace the card"}.items():
            page.click("nav#menu >> text=Peers")
            page.fill("textarea[name=card]", new_keys().card("A Company Ltd"))
            page.fill("input[name=name]", name)
            page.click("button:has-text('Go to the decision')")
            expect(page.locator("main h1")).to_contain_text(heading)
            self._look(page, f"card-of-{name}")

    def _pages(self, page: Page) -> Iterator[tuple[str, str]]:
        """Yield the name and URL of each page in the menu and its tabs.

        If the page is a list, also yield the page of its first entry and the form for a new entry. Last yield the
        pages of the payments that wait.
        """
        urls = page.locator("nav#menu a.vx-item").evaluate_all(HREFS)
        for url in urls:
            name = "-".join(url.split("/console/")[1].strip("/").split("/")) or "overview"
            yield name, url
            page.goto(url)
            urls.extend(each for each in page.locator(".vx-tabs a").evaluate_all(HREFS) if each not in urls)
            for part, selector in {"row": "#result_list tbody th a", "new": ".vx-tools a"}.items():
                if page.locator(selector).count():
                    yield f"{name}-{part}", str(page.locator(selector).first.evaluate("a => a.href"))
        page.goto(f"{self.vertex.url}/console/audit/decision/?kind=call")
        payments = page.locator("#result_list a", has_text=" fee at most ").evaluate_all(HREFS)
        assert len(payments) == 2
        yield from ((f"payment-{number}", url) for number, url in enumerate(payments))

    def _look(self, page: Page, name: str) -> None:
        for problem in misfits(page, self.pictures, name, "-dark" * self.dark):
            self._complain(page, problem)
        for problem in violations(page, ("dark", "light")) if name in CHECKED else ():
            self._complain(page, problem)

    def _complain(self, page: Page, problem: str) -> None:
        self.problems.append(f"{page.url}: {problem}")
