"""Many reshares through `existing-party`, confirmed in bulk on real vertices with production's defaults.

VERTEX_PICTURES=<directory> keeps screenshots.
"""

import json
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from pathlib import Path

import pytest
from playwright.sync_api import expect

from cluster.embedded import EmbeddedServers
from cluster.process import manage
from tests.audit.trail_checker import Export, check_trails
from tests.browser.axe import violations
from tests.browser.widths import misfits
from tests.vertices.outside import Caller, Party, keygen, parallel_map, renewed, reshare_body, room, sign, until
from tests.vertices.recovery.companies import POLICIES, Companies

PICTURES = Path(folder) if (folder := os.environ.get("VERTEX_PICTURES")) else None
PASSWORD = "a long and unusual password"
PENDING = "/console/audit/deletion/?state__exact=pending&own__exact=1"
LIVING_SHARES = """
from keys.models import KeyShare
from keys.shares.erasure import share_key_exists
print(*(share.id for share in KeyShare.objects.all() if share_key_exists(share)))
"""


def run(vertex, *arguments, text=None):
    command = list(map(str, manage(vertex.checkout, *arguments)))
    done = subprocess.run(
        command, input=text, env=vertex.worker_env, cwd=vertex.checkout, capture_output=True, text=True
    )
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


class Person:
    """An operator in a browser of their own, with a device for passkeys."""

    def __init__(self, browser, vertex, name, password=PASSWORD):
        self.name, self.password = name, password
        self.page = browser.new_page(base_url=vertex.url.replace("127.0.0.1", "localhost"))
        device = self.page.context.new_cdp_session(self.page)
        device.send("WebAuthn.enable")
        options = {"protocol": "ctap2", "transport": "internal", "hasUserVerification": True, "isUserVerified": True}
        device.send("WebAuthn.addVirtualAuthenticator", {"options": options | {"automaticPresenceSimulation": True}})
        self.page.set_default_timeout(60_000)
        self.page.goto("/console/")
        self.page.fill("input[name=username]", name)
        self.page.fill("input[name=password]", password)
        self.page.click("#login-form button[type=submit]")

    def add_passkey(self):
        self.page.goto("/console/account/")
        self.page.fill("input[name=name]", "laptop")
        self.page.click("text=Add a passkey")
        expect(self.page.get_by_text("use this passkey")).to_be_visible()

    def act(self, path, action):
        """Run an admin action on all rows of a list."""
        self.page.goto(path)
        self.page.check("#action-toggle")
        expect(self.page.locator("input.action-select:not(:checked)")).to_have_count(0)
        self.page.select_option("select[name=action]", action)
        self.page.click("button[name=index]")

    def decide(self, reason, result, button="confirm"):
        self.page.fill("#decide textarea[name=reason]", reason)
        if self.page.locator("#decide input[name=password]").count():
            self.page.fill("#decide input[name=password]", self.password)
        self.page.click(f"#decide button[value={button}]")
        expect(self.page.get_by_text(result).first).to_be_visible()

    def download(self, path):
        return self.page.request.get(path).body().decode()


@pytest.fixture
def companies(tmp_path):
    with closing(EmbeddedServers(tmpfs=True)) as servers, Companies(3, tmp_path, servers=servers, say=print) as cluster:
        cluster.accept_cards("ab", "ac", "ba", "bc", "ca", "cb")
        yield cluster


def allow_reshares(people):
    policy = people.call(f"{POLICIES}/create-policy", {"name": "Reshares", "allows": ["reshare"]})
    people.call(f"{POLICIES}/set-default-user-policy", {"user_id": people.user_id, **policy})


def reshare_new_key(users, name):
    """Generate a 2-of-3 key and reshare it. Return its `rid`, and the parties with their old and their new shares."""
    made = [user.ok(f"GET /ed25519/create?name={name}") for user in users]
    old = [
        Party(user, user, "", key["key_id"], key["keygen_id"], "ed25519") for user, key in zip(users, made, strict=True)
    ]
    keygen(old, 2)
    room_id, route = room(old[0], 3), "POST /ed25519/reshare/existing-party"
    responses = parallel_map(old, lambda party: party.user.call(route, reshare_body(party, old, 2, room_id)))
    rid = users[0].ok(f"GET {responses[0].headers['Link'][1:].partition('>')[0]}")["rid"]
    return rid, old, renewed(old, [response.body["key_id"] for response in responses])


def count_states(user):
    states = [line["state"] for line in user.ok("GET /reshares?limit=1000")["results"]]
    return {state: states.count(state) for state in states}


@pytest.mark.timeout(3600)
@pytest.mark.parametrize("number", [4, 100])
def test_one_form_per_operator_confirms_all_keys_while_staff_come_and_go(browser, companies, number):
    a, b, c = vertices = companies.vertices
    staff = [{"username": name, "password": PASSWORD, "groups": ["operator", "approver"]} for name in ("eve", "max")]
    run(a, "ensure_operators", text=json.dumps(staff))
    users = [Caller(vertex.url, companies.people(vertex.name).api_key) for vertex in vertices]
    for vertex in vertices:
        allow_reshares(companies.people(vertex.name))
    names = ["Expiring", "Outvoted", *(f"Wallet-{each}" for each in range(number - 2))]
    with ThreadPoolExecutor(2) as pool:
        keys = dict(zip(names, pool.map(lambda name: reshare_new_key(users, name), names), strict=True))
    (expiring, kept, _), (outvoted, *_) = keys["Expiring"], keys["Outvoted"]
    for user in users:
        for rid, *_ in keys.values():
            until(lambda user=user, rid=rid: len(user.ok(f"GET /reshares/{rid}")["party_names"]), 3)
    companies.people("c").call(f"POST /reshares/{outvoted}/abort", {"reason": "Not this one"})
    for user in users:
        until(lambda user=user: "aborted" in str(user.ok(f"GET /reshares/{outvoted}")["parties"]), True)

    # At a, eve proposes and leaves, so her proposal no longer counts. Then max loses his passkey.
    eve, approver = Person(browser, a, "eve"), Person(browser, a, a.approver_user, a.approver_password)
    eve.page.set_viewport_size({"width": 390, "height": 900})
    eve.act(PENDING, "confirm_selected")
    eve.decide("Withdrawn ticket CHG-1999", "Proposed: another operator")
    url = eve.page.url
    approver.act("/console/keys/operator/?q=eve", "disable")
    approver.page.click("button[name=confirmed]")
    run(a, "ensure_operators", text=json.dumps(staff))
    eve.page.reload()
    expect(eve.page.locator("#login-form")).to_be_visible()
    Person(browser, a, "max").add_passkey()
    operator = Person(browser, a, a.admin_user, a.admin_password)
    operator.act("/console/keys/operator/?q=max", "remove_passkeys")
    operator.decide("Max has called", "Proposed: another operator")
    approver.page.goto(operator.page.url)
    approver.decide("I called back", "decided on")
    (max_ := Person(browser, a, "max")).add_passkey()

    operator.page.goto(url)
    expect(operator.page.get_by_text("That proposal no longer counts")).to_be_visible()
    operator.decide("Ticket CHG-2000", "Proposed: another operator")
    # One reshare passes its deadline between the two approvals.
    for vertex in vertices:
        aged = "UPDATE reshare_reshare SET began_at = began_at - vote_by * interval '1 second', poll_at = NULL"
        companies.column(vertex.name, f"{aged} WHERE encode(rid, 'hex') = '{expiring}' RETURNING id")
    until(lambda: [user.ok(f"GET /reshares/{expiring}")["state"] for user in users], ["aborted"] * 3, 300)
    max_.page.goto("/console/")
    max_.page.get_by_role("link", name=f"old shares of {number} keys").click()
    expect(max_.page.locator("#left-out li")).to_contain_text(["Expiring"])
    expect(max_.page.locator("#covered li")).to_have_count(number - 1)
    expect(max_.page.get_by_text(f"1 of {number - 1} keys: There is a vote against this reshare, by c")).to_be_visible()
    assert [*misfits(max_.page, PICTURES, f"bulk-{number}"), *violations(max_.page)] == []
    max_.decide("Board minute 7", f"votes for {number - 1} deletions")

    first = Person(browser, b, b.admin_user, b.admin_password)
    first.act(PENDING, "confirm_selected")
    first.decide("Ticket B-17", "Proposed: another operator")
    second = Person(browser, b, b.approver_user, b.approver_password)
    second.act(PENDING, "confirm_selected")
    second.decide("Agreed with a", f"votes for {number - 1} deletions")

    until(lambda: list(map(count_states, users)), [{"aborted": 1, "clean": number - 1}] * 3, 90 + 15 * number, pause=1)
    for name in (names[1], names[-1]):
        sign(keys[name][2][1:])
    sign(kept[:2])
    max_.page.reload()
    assert list(misfits(max_.page, PICTURES, f"bulk-done-{number}")) == []

    readers = {"a": max_, "b": second, "c": Person(browser, c, c.admin_user, c.admin_password)}
    exports, living = {}, {}
    for name, reader in readers.items():
        tables = (reader.download(f"/console/audit/{model}/csv/") for model in ("deletion", "decision"))
        exports[name] = Export(run(companies.vertex(name), "audit_export"), *tables)
        living[name] = run(companies.vertex(name), "shell", "-c", LIVING_SHARES).split()
        reader.page.close()
    trails = check_trails(exports, lambda name, key_id: key_id in living[name])
    assert trails.keys() == {rid for rid, *_ in keys.values()}
    expired = trails.pop(expiring)
    assert (set(expired.outcome.values()), expired.erased, expired.answers) == ({"aborted"}, {}, {})
    assert trails[outvoted].votes == {"a": "confirmed", "b": "confirmed", "c": "rejected"}
    for trail in trails.values():
        assert trail.asked_by.keys() == trail.erased.keys() == set("abc")
        assert trail.answers["a"] == [("operator:operator", "Ticket CHG-2000"), ("operator:max", "Board minute 7")]
        assert trail.answers["b"] == [("operator:operator", "Ticket B-17"), ("operator:approver", "Agreed with a")]
    run(a, "audit_verify")
