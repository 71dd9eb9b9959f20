"""Operators without peers finish a reshare with absent holders by doing only what their pages say."""

import re
from datetime import timedelta
from html import unescape

import pytest
from django.core.files.uploadedfile import SimpleUploadedFile

from keys.names import unverified_label
from mpc.identity import encode_keygen_id
from reshare.models import Reshare
from reshare.selectors import reshare_detail
from tests.console.pages import buttons, in_sight
from tests.reshare.console import submit_decision
from tests.reshare.history.pages import plain, reshare_url, situation
from tests.reshare.history.scenes import without_peers
from tests.reshare.possession.scene import age, row_at

pytestmark = pytest.mark.long


def link(page, text):
    """Return the URL of the first link with this text in it, or None."""
    links = re.findall(r'<a [^>]*href="([^"]+)"[^>]*>(.*?)</a>', page.text.partition("<main")[2], re.DOTALL)
    return next((unescape(url) for url, label in links if text in plain(label)), None)


class Operator:
    """An operator's browser. `done` lists what all operators have done."""

    def __init__(self, sites, name, done):
        self.sites, self.name, self.done, self._browser = sites, name, done, sites.console(name)

    @property
    def browser(self):
        self.sites.become(self.name)
        return self._browser

    def deletion_page(self):
        """Return the page about the old share, or None if this vertex hasn't heard of the reshare."""
        browser = self.browser
        if (row := Reshare.objects.first()) is None:
            return None
        overview = browser.get(reshare_url(row))
        page = browser.get(link(overview, "vertex's old share"))
        assert situation(page) == situation(overview)
        return page

    def decide(self):
        """Confirm if the page asks for it, and waive if it then says so."""
        page = self.deletion_page()
        if "confirm" in buttons(page) and "Confirm deletion" in in_sight(page):
            self._submit(page.wsgi_request.path, "confirms")
            age(self.sites, timedelta(seconds=20))
        if "waive the proof" in situation(page := self.deletion_page()):
            assert 'id="options" open' in page.text
            self._submit(link(page, "Waive"), "waives")

    def _submit(self, url, verb):
        submit_decision(self.browser, url, acknowledged="on")
        self.done.append(f"{self.name} {verb}")
        self.sites.run()

    def add(self, file, url="/console/audit/deletion/receipts/"):
        page = self.browser.post(url, {"file": SimpleUploadedFile("receipts.json", file.content)}, follow=True)
        assert "All signatures are valid" in page.text
        self.sites.run()
        return page

    def carry(self, operators):
        """Take the file to the first holder that the page names, and bring its answer back."""
        page = self.deletion_page()
        if (advice := re.search(r"(Not told yet: [^.]+\. )?Carry .*? to (.*?), so that", situation(page))) is None:
            return
        label = re.search(r"unverified holder \d+", advice[1] if advice[2] == "them" else advice[2])[0]
        [name] = {
            name for party, name in self.sites.owners.items() if unverified_label(encode_keygen_id(party)) == label
        }
        self.done.append(f"{self.name} carries to {name}")
        other = operators[name]
        added = other.add(self.browser.get(link(page, "Download the file")))
        other.decide()
        self.add(other.browser.get(link(added, "Download the answer")), link(page, "Add an answer"))


@pytest.mark.parametrize("carries_first", [False, True])
def test_two_holders_of_a_2_of_4_key_reach_a_finished_reshare(sites, carries_first):
    rows, done = without_peers(sites), []
    operators = {name: Operator(sites, name, done) for name in "abcd"}
    said = reshare_detail(row_at(sites, rows, "a"))["situation"]
    absent = {encode_keygen_id(party) for party, name in sites.owners.items() if name in "cd"}
    assert set(said["untold"]) == set(said["carry_file_to"]) == absent
    if carries_first:  # before anybody in the room has confirmed
        operators["a"].carry(operators)

    for _ in range(4):
        for step in (Operator.decide, lambda operator: operator.carry(operators)):
            for operator in operators.values():
                if operator.deletion_page() is not None:
                    step(operator)

    pages = {name: situation(operator.deletion_page()) for name, operator in operators.items()}
    assert [text for text in pages.values() if "Carry" in text] == [], done
    assert [row_at(sites, rows, name).state for name in "ab"] == ["clean"] * 2, (pages, done)
    assert [sites.at(name).state for name in "ab"] == ["active"] * 2
    assert sum("carries" in step for step in done) <= 4, done
