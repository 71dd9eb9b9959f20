"""Four companies exchange cards, make a 2-of-3 key, replace one company, and sign with the same public key.

Each company is a program of its own, which has the passwords of its two operators and nothing of another vertex. The
programs share only `Mail`. The first company also makes one API key. All vertices must need two operators.

A program is a generator that yields while it waits, so that `run` can take turns between them in one browser.
"""

import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

import httpx
from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PublicKey
from playwright.sync_api import BrowserContext, Page, expect

from tests.browser.widths import misfits

Program = Iterator[str]  # yields what it waits for
KEY, USER, POLICY, PREFIX = "Hot wallet", "Payments", "Only payments", b"pay "
REASON = "The contract has ended"
PATIENCE = 120  # seconds in which one of the programs must get further


@dataclass(frozen=True)
class Access:
    """One company's access to its vertex. `operator` and `approver` are each a name and a password.

    `name` is the vertex's `VERTEX_NAME`. `api` has the arguments of `httpx.Client` for its API, such as `base_url`.
    """

    name: str
    url: str
    operator: tuple[str, str] = field(repr=False)
    approver: tuple[str, str] = field(repr=False)
    api: Mapping[str, Any] = field(default_factory=dict)


@dataclass
class Mail:
    """All that the companies know of each other. None of it is secret.

    Of the four `names`, the first asks, the second stays, the third leaves, and the fourth joins.
    """

    names: tuple[str, str, str, str]
    pictures: Path | None = None  # a directory for screenshots
    cards: dict[str, tuple[str, str]] = field(default_factory=dict)  # each with the digits that are read out by phone
    connected: set[str] = field(default_factory=set)  # the companies that have accepted all cards
    public_keys: dict[str, str] = field(default_factory=dict)  # as each company's console shows it after the move
    approvals: list[str] = field(default_factory=list)  # the heading of each operator's approval
    signers: list[str] = field(default_factory=list)  # the peer with which each valid signature was made
    problems: list[str] = field(default_factory=list)  # pages that are too wide, failed requests, the browser's errors


def run(programs: Iterable[Program]) -> None:
    """Take turns between the programs until all have ended. Fail if none gets further for `PATIENCE` seconds."""
    waiting, since = dict.fromkeys(programs, ""), time.monotonic()
    while waiting:
        before = dict(waiting)
        waiting = {program: wanted for program in before if (wanted := next(program, None)) is not None}
        if waiting != before:
            since = time.monotonic()
        else:
            assert time.monotonic() < since + PATIENCE, list(waiting.values())
            time.sleep(0.2)


def company(access: Access, new_context: Callable[[], BrowserContext], mail: Mail) -> Program:
    """Return one company's program. `new_context` opens a browser window without cookies."""
    if mail.pictures is not None:
        mail.pictures.mkdir(parents=True, exist_ok=True)
    with new_context() as first, new_context() as second:
        own = _Company(access, first.new_page(), second.new_page(), mail)
        yield from own.exchange_cards()
        yield from (own.ask, own.stay_or_leave, own.stay_or_leave, own.join)[mail.names.index(access.name)]()


class _Company:
    """The two operators of one vertex, each signed in at its console."""

    def __init__(self, access: Access, operator: Page, approver: Page, mail: Mail) -> None:
        self._access, self._page, self._approver, self._mail = access, operator, approver, mail
        for page, (name, password) in ((operator, access.operator), (approver, access.approver)):
            self._watch(page)
            self._open("", page)
            page.fill("input[name=username]", name)
            page.fill("input[name=password]", password)
            page.click("button[type=submit]")
            expect(page.locator("h1")).to_have_text("Overview")

    def exchange_cards(self) -> Program:
        page, mail, own = self._page, self._mail, self._access.name
        self._open("peers/peer/")
        card = page.locator("#own-card .vx-whole").inner_text()
        mail.cards[own] = card, str(page.locator("#own-card .vx-digits").text_content())
        yield from self._until("all cards", lambda: len(mail.cards) == len(mail.names))
        others = sorted(set(mail.names) - {own})
        for name in others:
            if name != others[0]:
                page.click("text=Add another card")
            fields = page.locator("#accept fieldset").nth(others.index(name))
            fields.get_by_label("Your name").fill(name)
            fields.get_by_label("Its card").fill(mail.cards[name][0])
            fields.get_by_label("Its fingerprint").fill(mail.cards[name][1])
        self._look("cards-form")
        page.click("text=Go to the decision")
        expect(page.locator("main .vx-digits")).to_have_text([mail.cards[name][1] for name in others])
        self._look("cards-decision")
        self._approve()
        mail.connected.add(own)

    def ask(self) -> Program:
        """Ask for the key, and then for the replacement. Sign after each."""
        page, mail = self._page, self._mail
        _, _, leaver, joiner = mail.names
        api_key = self._prepare_owner()
        yield from self._until("all companies", lambda: len(mail.connected) == len(mail.names))
        self._ask_for_key()
        yield from self._decide_and_watch("new-key", "Review this request", ".vx-state >> text=done")
        public_key = page.locator(".vx-moved .vx-whole").inner_text()
        self._sign(api_key, public_key, leaver)

        page.click(f".vx-moved >> text={KEY}")
        self._look("key")
        page.click("text=Request a reshare")
        self._look("quorum-form")
        self._open("peers/peer/")
        page.click(f"#result_list a:text-is('{leaver}')")
        page.click("text=Replace this peer")
        page.get_by_label(joiner, exact=True).check()
        self._look("replace-form")
        page.get_by_label("Reason").fill(REASON)
        page.click("text=Request this reshare")
        yield from self._decide_and_watch("move", "Review this reshare", "#clean")
        self._note_public_key()
        self._sign(api_key, public_key, joiner)

    def stay_or_leave(self) -> Program:
        """Approve the key, and then the replacement."""
        asker = self._mail.names[0]
        yield from self._find_decision(f"The peer {asker} asks to make the Ed25519 key “{KEY}” with the quorum 2 of")
        expect(self._page.locator("main")).to_contain_text(PREFIX.hex())  # the rule that the asker passes on
        self._look("new-key-decision")
        self._approve()
        yield from self._find_move()
        yield from self._approve_move()

    def join(self) -> Program:
        """Take a share, and let only the first company ask for signatures."""
        page, asker = self._page, self._mail.names[0]
        yield from self._find_move()
        page.click("a:text-is('Change the settings')")
        page.get_by_label(asker, exact=True).check()
        expect(page.locator("#decide")).to_have_count(0)
        self._look("terms-form")
        page.click("text=Store the settings")
        expect(page.locator("main h1")).to_be_in_viewport()
        expect(page.locator("dt:text-is('Peers that may ask for signatures') + dd")).to_have_text(asker)
        yield from self._approve_move()

    def _prepare_owner(self) -> str:
        """Enter the key's policy, and create its owner. Return the owner's API key."""
        page = self._page
        self._open("keys/rule/add/?kind=message_prefix")
        page.get_by_label("Name", exact=True).fill("Payments begin alike")
        page.get_by_label("Prefixes").fill(PREFIX.hex())
        page.click("text=Store the rule")
        page.click("text=New policy with this rule")
        page.get_by_label("Name", exact=True).fill(POLICY)
        page.click("text=Store the policy")
        self._open("keys/apiuser/add/")
        page.fill("input[name=name]", USER)
        page.press("input[name=name]", "Enter")
        return page.locator("#token").inner_text()

    def _ask_for_key(self) -> None:
        """Fill in the form with a threshold that is too high, then correct only that."""
        page = self._page
        self._open("keys/keyshare/")
        page.click(".vx-tools >> text=New key")
        page.get_by_label("Name", exact=True).fill(KEY)
        page.get_by_label("Ed25519").check()
        for name in self._mail.names[1:3]:
            page.locator("#field-parties").get_by_label(name, exact=True).check()
        page.get_by_label("Threshold").fill("4")
        page.get_by_label("Owner", exact=True).select_option(label=USER)
        page.get_by_label("Policy", exact=True).select_option(label=POLICY)
        page.click("text=Ask for the key")
        expect(page.locator("#field-threshold .vx-error")).to_have_text("With 3 holders, use 2 to 3.")
        self._look("new-key-form")
        page.get_by_label("Threshold").fill("2")
        page.dblclick("text=Ask for the key")

    def _decide_and_watch(self, name: str, link: str, end: str) -> Program:
        """Decide in a second tab. The page of progress must show each step by itself, and keep what is typed."""
        page = self._page
        expect(page.locator("main")).to_contain_text("Cancel this request", timeout=30_000)  # a failure shows the page
        page.click("text=Cancel this request")
        page.fill("#reason", "typed, and not sent")
        page.locator("#reason").blur()
        yield from self._until(f"the link “{link}”", page.locator(f"text={link}").is_visible)
        expect(page.locator("#missing")).to_contain_text(f"{self._access.name} (this vertex)")
        expect(page.locator("#reason")).to_have_value("typed, and not sent")
        self._look(f"{name}-progress")
        with page.context.new_page() as tab:
            self._watch(tab)
            tab.goto(page.locator(f"text={link}").evaluate("a => a.href"))
            self._look(f"{name}-decision", tab)
            self._approve(tab)
        yield from self._until(f"the end of the {name}", page.locator(end).is_visible)
        expect(page.locator("#cancel")).to_be_hidden()
        self._look(f"{name}-done")

    def _find_decision(self, sentence: str) -> Program:
        """Wait until the overview lists a decision, and open it."""
        line = self._page.locator("[aria-labelledby=decide-now] .vx-line", has_text=sentence)

        def is_listed() -> bool:
            self._open("")
            return line.is_visible()

        yield from self._until(f"the decision {sentence}", is_listed)
        self._look("overview")
        line.locator("a.vx-button").click()
        expect(self._page.locator("main h1")).to_contain_text(sentence)

    def _find_move(self) -> Program:
        own = self._access.name
        asker, _, leaver, joiner = (name + " (this vertex)" * (name == own) for name in self._mail.names)
        change = f"{leaver} leaves and {joiner} joins"
        return self._find_decision(f"The peer {asker} asks to change the quorum of the key “{KEY}”: {change}.")

    def _approve_move(self) -> Program:
        page = self._page
        expect(page.locator("#why")).to_contain_text(REASON)
        self._look("move-decision")
        self._approve()
        page.click("text=What the other vertices have answered")
        self._look("move-progress")
        yield from self._until("the erasure of all old shares", page.locator("#clean").is_visible)
        self._look("move-done")
        self._note_public_key()

    def _note_public_key(self) -> None:
        """Follow the move's link to this vertex's share, which must be erased only at the company that has left."""
        page, own = self._page, self._access.name
        page.click(f".vx-moved >> text={KEY}")
        expect(page.locator(".vx-state")).to_have_text("erased" if own == self._mail.names[2] else "active")
        page.click(".vx-tabs >> text=Addresses")
        self._mail.public_keys[own] = page.locator("#public-key").inner_text()

    def _approve(self, page: Page | None = None) -> None:
        """Let the operator propose the decision on this page, and the approver confirm it."""
        page = page or self._page
        self._confirm(page, self._access.operator[1])
        expect(page.locator("body")).to_contain_text("Proposed: another operator must approve")
        self._approver.goto(page.url)
        self._confirm(self._approver, self._access.approver[1])
        expect(self._approver.locator("#decision")).to_contain_text("approved")

    def _confirm(self, page: Page, password: str) -> None:
        self._mail.approvals.append(page.locator("main h1").inner_text())
        if page.locator("input[name=acknowledged]").count():
            page.check("input[name=acknowledged]")
        page.fill("textarea[name=reason]", "Agreed by phone")
        page.fill("input[name=password]", password)
        page.click("button[value=confirm]")

    def _sign(self, api_key: str, public_key: str, peer: str) -> None:
        """Sign with one call to this vertex, together with this peer, and verify the signature."""
        message = PREFIX + peer.encode()
        options = {"base_url": self._access.url, "timeout": PATIENCE, **self._access.api}
        with httpx.Client(**options, headers={"Authorization": api_key}) as client:
            answer = client.post("/ed25519/sign", json={"key_id": public_key, "msg": message.hex(), "signers": [peer]})
        assert answer.status_code == 200, answer.text
        signature = bytes.fromhex(answer.json()["signature"])
        Ed25519PublicKey.from_public_bytes(bytes.fromhex(public_key)).verify(signature, message)
        self._mail.signers.append(peer)

    def _until(self, what: str, has_happened: Callable[[], bool]) -> Program:
        while not has_happened():
            yield f"{self._access.name} waits for {what}"

    def _open(self, path: str, page: Page | None = None) -> None:
        (page or self._page).goto(f"{self._access.url}/console/{path}")

    def _watch(self, page: Page) -> None:
        def complain(problem: str) -> None:
            self._mail.problems.append(f"{page.url}: {problem}")

        page.on("console", lambda said: complain(said.text) if said.type in ("error", "warning") else None)
        page.on("pageerror", lambda error: complain(str(error)))
        page.on("response", lambda answer: complain(answer.url) if answer.status >= 400 else None)

    def _look(self, name: str, page: Page | None = None) -> None:
        page = page or self._page
        page.wait_for_load_state()
        part = ("asker", "stayer", "leaver", "joiner")[self._mail.names.index(self._access.name)]
        self._mail.problems += [f"{page.url}: {each}" for each in misfits(page, self._mail.pictures, f"{part}-{name}")]
