"""An operator who signs in to the console, opens pages and submits their forms, over HTTP without a browser."""

import html
import re
from html.parser import HTMLParser

import httpx

from cluster.demo.client import PATIENCE, until
from cluster.vertex import Vertex


class _Page(HTMLParser):
    """The links of a page, and for each form its hidden inputs and the values of its submit buttons."""

    def __init__(self, text: str) -> None:
        super().__init__()
        self.links: list[str] = []
        self.forms: dict[str, dict[str, str]] = {}
        self.buttons: dict[str, set[str]] = {}
        self._form = ""
        self.feed(text)

    def handle_starttag(self, tag: str, attributes: list[tuple[str, str | None]]) -> None:
        given = {name: value or "" for name, value in attributes}
        if tag == "a":
            self.links.append(given.get("href", ""))
        elif tag == "form":
            self._form = given.get("id", "")
            self.forms[self._form], self.buttons[self._form] = {}, set()
        elif tag == "input" and given.get("type") == "hidden" and self._form in self.forms:
            self.forms[self._form][given.get("name", "")] = given.get("value", "")
        elif tag == "button" and self._form in self.forms:
            self.buttons[self._form].add(given.get("value", ""))


def _text_of(markup: str) -> str:
    return html.unescape(re.sub(r"<[^>]*>", "", markup))


class Operator:
    """An operator's session at a vertex's console. Methods raise RuntimeError if the console refuses."""

    LOGIN = "/console/login/"
    WAITING = "/console/audit/decision/?state__exact=proposed"

    def __init__(self, vertex: Vertex, *, approver: bool = False) -> None:
        name = vertex.approver_user if approver else vertex.admin_user
        self._password = vertex.approver_password if approver else vertex.admin_password
        self._client = httpx.Client(base_url=vertex.url, timeout=PATIENCE, follow_redirects=True, trust_env=False)
        form = _Page(self._get(self.LOGIN)).forms["login-form"]
        entered = {"username": name, "password": self._password}
        page = self._client.post(self.LOGIN, data=form | entered)
        if page.status_code != httpx.codes.OK or page.url.path.startswith(self.LOGIN):
            raise RuntimeError(f"the operator could not sign in to the console of {vertex.name}")

    def _get(self, path: str) -> str:
        return self._client.get(path).raise_for_status().text

    def key_page(self, key_id: str) -> str:
        """Return the HTML of a key's page."""
        return self._get(f"/console/keys/keyshare/{key_id}/change/")

    def deletion_page(self, reshare_id: str) -> str:
        """Return the address of the page on which operators decide to delete this vertex's old share."""
        return self._link(f"/console/reshare/reshare/{reshare_id}/change/", "/audit/deletion/[^/]+/change/")

    def timeline(self, reshare_id: str) -> list[str]:
        """Return the lines of the timeline on a reshare's page, each with its time of day."""
        page = self._get(f"/console/reshare/reshare/{reshare_id}/change/")
        entries = re.findall(r"<li><time [^>]*>\S+ (\S+)</time>(.*?)</li>", page)
        return [f"{time}  {_text_of(sentence)}" for time, sentence in entries]

    def approve_move(self, move_id: str, *, reason: str) -> None:
        """Let the keys of a move go."""
        page = self._link(f"/console/reshare/move/{move_id}/change/", f".*/move/{move_id}/")
        self.decide(page, reason=reason)
        if "decide" in _Page(self._get(page)).forms:
            raise RuntimeError("the console did not accept the approval")

    def approve_next(self, *, reason: str) -> str:
        """Wait for the only open decision, and approve it. Return the sentence with which its page begins."""
        until(lambda: bool(self._waiting()), "a decision is pending")
        [page] = self._waiting()
        [sentence] = re.findall(r'<h1 class="vx-asks">(.*?)</h1>', self._get(page), re.DOTALL)
        self.decide(page, reason=reason)
        if self._waiting():
            raise RuntimeError("the console did not accept the approval")
        return _text_of(sentence)

    def _waiting(self) -> set[str]:
        return self._links(self.WAITING, r"/audit/decision/[^/]+/change/(\?.*)?")

    def ledger(self, rid: str) -> list[str]:
        """Return the state of each old share of a reshare, from the list of deletions."""
        listed = self._get(f"/console/audit/deletion/?q={rid}")
        return re.findall(r'class="vx-badge [^"]*">(pending|confirmed|erased|aborted)<', listed)

    def _links(self, path: str, pattern: str) -> set[str]:
        """Return the links on a page whose addresses end with this pattern."""
        return {link for link in _Page(self._get(path)).links if re.search(f"{pattern}$", link)}

    def _link(self, path: str, pattern: str) -> str:
        """Return the only link on a page whose address ends with this pattern."""
        [link] = self._links(path, pattern)
        return link

    def can_confirm(self, page: str) -> bool:
        """Return whether the page has the button to confirm. It appears when every new share is stored."""
        return "confirm" in _Page(self._get(page)).buttons.get("decide", set())

    def decide(self, page: str, *, reason: str, decision: str = "confirm") -> str:
        """Submit the page's form with a reason and the operator's password. Return the HTML of the next page."""
        shown = self._client.get(page).raise_for_status()
        entered = {"decision": decision, "reason": reason, "password": self._password}
        form = _Page(shown.text).forms["decide"]
        return self._client.post(shown.url, data=form | entered).raise_for_status().text

    def confirm(self, page: str, *, reason: str) -> None:
        """Confirm the deletion of the old share that the page is about."""
        if "Confirmed: " not in self.decide(page, reason=reason):
            raise RuntimeError("the console did not accept the confirmation")


def confirm(vertex: Vertex, reshare_id: str) -> Operator:
    """Sign in to a vertex's console as its operator, confirm the deletion of its old share, and return the session."""
    operator = Operator(vertex)
    page = operator.deletion_page(reshare_id)
    until(lambda: operator.can_confirm(page), "all new shares are stored, and the page has the button to confirm")
    operator.confirm(page, reason="the quorum changes")
    return operator
