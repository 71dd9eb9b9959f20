"""Test of an operator's work on policies, in a browser. VERTEX_PICTURES=<directory> keeps screenshots."""

import os
from pathlib import Path

from playwright.sync_api import Browser, Page, expect

from cluster.cluster import Cluster
from tests.browser.pages import Walk, named_party
from tests.console.test_rule_sentences import ADDRESS
from tests.console.test_transfer_sentences import PAYROLL, USDC
from tests.vertices.outside import Caller


class PolicyWalk(Walk):
    """An operator writes a limit and a policy, and attaches the policy to a key."""

    def attach_limit(self, key_id: str) -> None:
        with self.browser.new_context() as context:
            page = self._new_rule(context.new_page())
            self._write_rule(page)
            page.click("text=New policy with this rule")
            page.get_by_label("Name", exact=True).fill("Payouts")
            self._look(page, "policy-form")
            page.click("text=Store the policy")
            page.goto(f"{self.vertex.url}/console/keys/keyshare/{key_id}/change/")
            page.click(".vx-tabs >> text=Rules")
            page.click("#tab-rules >> text=Attach a policy")
            self._look(page, "policy-choice")
            page.click("main a:text-is('Payouts')")
            self._look(page, "policy-attach")
            page.click("text=Attach this policy")
            expect(page.locator("main")).to_contain_text("at most 0.66 ETH a day")
            page.click(".vx-tabs >> text=Rules")
            self._look(page, "key-with-policy")
            page.click("main a:text-is('Payouts')")
            expect(page.locator("main")).to_contain_text("Payout wallet")
            page.click("text=Remove this rule")
            self._look(page, "policy")

    def write_payments(self) -> None:
        """Write a rule `transfers` with an ambiguous amount, correct it, read the preview, and store the rule."""
        with self.browser.new_context() as context:
            page = self._new_rule(context.new_page())
            page.click("main b:text-is('Payments')")
            self._look(page, "transfers-empty")
            page.get_by_label("Name", exact=True).fill("Salaries")
            page.get_by_label("Add an asset").select_option(label="USDC on Ethereum (chain 1)")
            page.click("text=Add the asset")
            page.get_by_label("Most for one payment").fill("12.500")
            page.get_by_label("Most in a day").fill("50,000 USDC")
            page.get_by_label("An operator approves above").fill("5,000 USDC")
            page.get_by_label("Highest fee").fill("0.002 ETH")
            page.get_by_label("Salaries").check()
            page.click("text=Preview the rule")
            expect(page.locator(".vx-error")).to_have_count(2)
            self._look(page, "transfers-errors")
            page.get_by_label("Most fees in a day").fill("0.1 ETH")
            page.get_by_label("Most for one payment").fill("12,500 USDC")
            page.keyboard.press("Enter")
            expect(page.locator(".vx-preview")).to_contain_text("twelve thousand five hundred")
            self._look(page, "transfers-preview")
            page.click("text=Store the rule")
            expect(page.locator("main h1")).to_have_text("Salaries")
            expect(page.locator("main")).to_contain_text(f"Salaries {PAYROLL}")
            self._look(page, "transfers-rule")

    def _new_rule(self, page: Page) -> Page:
        page.goto(f"{self.vertex.url}/console/keys/rule/add/")
        page.fill("input[name=username]", self.vertex.admin_user)
        page.fill("input[name=password]", self.vertex.admin_password)
        page.click("button[type=submit]")
        return page

    def _write_rule(self, page: Page) -> None:
        """Write a rule with two mistakes, then correct only these."""
        self._look(page, "rule-kinds")
        page.click("text=Ethereum transactions")
        page.get_by_label("Name", exact=True).fill("Daily limit")
        page.get_by_label("Ethereum (chain 1)").check()
        page.get_by_label("Addresses", exact=True).fill(ADDRESS)
        page.get_by_label("No limit for one transaction").check()
        page.get_by_label("Most for each key in a day").fill("0,66")
        page.click("text=Store the rule")
        expect(page.locator(".vx-error")).to_have_count(2)
        self._look(page, "rule-form")
        page.get_by_label("Most for each key in a day").fill("0.66")
        page.get_by_label("Highest fee of one transaction").fill("0.01")
        page.click("text=Store the rule")
        expect(page.locator("main")).to_contain_text(ADDRESS)
        self._look(page, "rule")


def test_operator_writes_a_limit_and_attaches_it(browser: Browser, cluster: Cluster) -> None:
    party = named_party(cluster.vertices[0], "Payouts", "Payout%20wallet")
    pictures = Path(kept) if (kept := os.environ.get("VERTEX_PICTURES")) else None
    walk = PolicyWalk(browser, cluster.vertices[0], pictures)
    walk.attach_limit(party.key_id)
    assert walk.problems == []
    asked = {"key_id": party.key_id, "action": "sign", "request": {"msg": "00", "hash_algo": "sha256"}}
    verdicts = party.user.ok("POST /policies/evaluate", asked)["verdicts"]
    assert [(each["rule"], each["passes"]) for each in verdicts] == [("Daily limit", False)]


def test_operator_writes_a_rule_for_payments_in_a_token(browser: Browser, cluster: Cluster) -> None:
    vertex = cluster.vertices[0]
    admin = Caller(vertex.url, vertex.admin_token)
    admin.ok("POST /address-book", {"name": "USDC", "address": USDC, "chain": 1, "decimals": 6})
    admin.ok("POST /address-book", {"name": "Salaries", "address": PAYROLL})
    walk = PolicyWalk(browser, vertex, Path(kept) if (kept := os.environ.get("VERTEX_PICTURES")) else None)
    walk.write_payments()
    assert walk.problems == []
