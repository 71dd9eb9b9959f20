"""The story of a company that doesn't cooperate. The others remove it in their consoles, without a false word."""

import html
import re
from contextlib import closing

import httpx
import pytest

from cluster.demo.console import _Page, _text_of
from cluster.embedded import open_servers
from cluster.relay import Relay
from tests.servers import without_embedded_servers
from tests.vertices.outside import until
from tests.vertices.recovery.companies import Companies

pytestmark = pytest.mark.long
KEY_OF_C = "c" * 48
END = "Nothing remains but 2 old shares or copies that it refuses to erase."


def text_of(markup):
    return " ".join(_text_of(markup).split())


class RelayWithKeyOfC(Relay):
    def __init__(self, *arguments, **options):
        super().__init__(*arguments, **options)
        self._env["RELAY_API_KEYS"] += f",{KEY_OF_C}"

    def revoke_key_of_c(self):
        self.stop()
        self._env["RELAY_API_KEYS"] = self.api_key
        self.start()


class Four(Companies):
    relay_type = RelayWithKeyOfC

    def settings_of(self, name):
        return super().settings_of(name) | ({"VERTEX_RELAY_API_KEY": KEY_OF_C} if name == "c" else {})


class Console:
    """The two operators of a vertex, who follow the links and submit the forms of its pages."""

    def __init__(self, people):
        self.people, self.browser = people, people.proposer._client
        self.page = self.link("/console/peers/peer/", "c")

    def text(self, url=None):
        return text_of(self.browser.get(url or self.page).raise_for_status().text)

    def link(self, url, words):
        links = re.findall(r'<a [^>]*href="([^"]*)"[^>]*>(.*?)</a>', self.browser.get(url).text, re.DOTALL)
        return next(html.unescape(target) for target, label in links if text_of(label).strip() == words)

    def submit(self, url, **fields):
        shown = self.browser.get(url).text
        assert "change" not in fields or f'name="change" value="{fields["change"]}"' in shown
        [token, *_] = re.findall(r'name="csrfmiddlewaretoken" value="(\w+)"', shown)
        hidden = {name: value for form in _Page(shown).forms.values() for name, value in form.items()}
        return self.browser.post(url, data=hidden | {"csrfmiddlewaretoken": token} | fields).raise_for_status()

    def decide(self, words):
        """Let both operators take the decision behind a button of the company's page. Return what they confirm."""
        url = self.link(self.page, words)
        shown = self.text(url)
        for operator in (self.people.proposer, self.people.approver):
            form = _Page(operator._get(url)).forms["decide"]
            entered = {"decision": "confirm", "reason": "c refuses", "password": operator._password}
            operator._client.post(url, data=form | entered | {"acknowledged": "on"}).raise_for_status()
        return shown

    def remaining(self):
        return re.findall(r'data-remaining="(\w+)"', self.browser.get(self.page).text)


@pytest.fixture
def cluster(tmp_path):
    with (
        closing(open_servers(without_embedded_servers(), tmpfs=True)) as servers,
        Four(4, tmp_path, servers=servers) as started,
    ):
        started.accept_cards(*(at + name for at in "abcd" for name in "abcd" if at != name))
        yield started


def new_key(cluster, name):
    """Let a new user of a make a key with b and c."""
    people = cluster.people("a")
    made = people.call(f"GET /admin/create-user?name={name}")
    api_key, default = made["api_key"], {"user_id": made["user_id"], "policy_id": people.new_policy()}
    people.call("POST /admin/policies/set-default-user-policy", default)
    user = httpx.Client(base_url=cluster.vertex("a").url, headers={"Authorization": api_key}, timeout=90)
    body = {"parties": ["a", "b", "c"], "threshold": 2, "name": name}
    started = user.post("/ed25519/keygen", json=body, headers={"Prefer": "respond-async"}).raise_for_status()

    def result():
        cluster.approve_all()
        return user.get(started.headers["Location"]).json().get("result")

    until(lambda: result() is not None, True, 120, pause=1)


def test_company_that_does_not_cooperate_is_removed_without_a_false_statement(cluster):
    for name in ("Savings", "Payroll"):
        new_key(cluster, name)
    grant = {"name": "For c", "callers": ["c"], "callers_sign_anything": True}
    cluster.people("a").call("POST /admin/policies/create-policy", grant)
    for name in "abd":
        cluster.people("c").call(f"POST /peers/{name}/suspend", {})
    a, b, d = consoles = [Console(cluster.people(name)) for name in "abd"]
    until(a.remaining, ["keys", "callers", "connection", "relay"], pause=1)
    refused = text_of(a.submit(a.page, change="remove", name="c").text)
    assert 'Nothing was changed: c still has shares of 2 keys: "Payroll" and "Savings"' in refused

    a.submit(a.link(a.page, "Replace this peer"), joining="d", absent="on")
    [move_id] = [move["move_id"] for move in cluster.people("a").call("GET /moves")["results"]]
    move = f"/console/reshare/move/{move_id}/change/"

    def is_moved():
        cluster.approve_all()
        return cluster.people("a").call(f"GET /moves/{move_id}")["plan"]["state"] == "done"

    until(is_moved, True, 180, pause=1)
    for console in consoles:
        until(lambda console=console: "2 shares or copies that are not erased" in console.text(move), True, 90, pause=1)
    until(a.remaining, ["callers", "connection", "unerased", "relay"], pause=1)

    for console in consoles:
        console.submit(console.page, change="limit")
        until(console.remaining, ["unerased", "relay"], pause=1)
        confirmed = console.decide("Record a refusal to erase")
        assert ("has refused or doesn't respond" in confirmed, "lost" in confirmed) == (True, False)
        assert console.remaining() == ["relay", "refused"]
    cluster.relay.revoke_key_of_c()
    for console in consoles:
        console.submit(console.page, change="relay_revoked")
        assert END in console.text()
        console.submit(console.page, change="remove", name="c")
        assert ("c (removed)" in console.text(), END in console.text()) == (True, True)
        until(lambda console=console: "Unfinished reshares" in console.text("/console/"), False, 90, pause=1)

    assert cluster.column("c", "SELECT state FROM keys_keyshare") == ["active"] * 2
    for name in "abd":
        people = cluster.people(name)
        kinds = {decision["kind"] for decision in people.call("GET /decisions?limit=100")["results"]}
        assert kinds.isdisjoint({"vertex_lost", "copies_destroyed", "backups_destroyed"})
        assert people.call("GET /peers/c%20(removed)")["remaining"]["summary"] == END
        assert people.call(f"GET /moves/{move_id}")["plan"]["leaving"] == ["c (removed)"]
    pages = []
    for console in (a, b):
        reshare = re.search(r"/console/reshare/reshare/[^/]+/change/", console.browser.get(move).text)[0]
        report = console.link(move, "Report for auditors")
        pages += map(console.text, (move, reshare, "/console/audit/deletion/", report))
    wrong = ("not a peer (", "unverified holder", "unverified vertex", "recorded as lost")
    assert [text for text in pages if "c (removed)" not in text or any(words in text for words in wrong)] == []
    generations = cluster.people("a").call("GET /keys")["results"]
    assert "c (removed)" in {name for share in generations for name in share["party_names"].values()}
    assert "A removed peer" not in d.text("/console/")
