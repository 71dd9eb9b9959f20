"""The console's pages in a random history, compared with what really happened. Each of `CHECKS` takes a `Visit`."""

import re
from dataclasses import dataclass

from django.test import Client
from django.urls import reverse

from tests.console.pages import visible
from tests.reshare.ledger.histories import History, gives_the_key


@dataclass
class Visit:
    """An operator's visit to the vertex `name`, which is the current one.

    `real` has, by generation, the shares besides the present ones that exist and that this vertex can know of.
    `ledger` and `report` are the API's responses.
    """

    history: History
    name: str
    browser: Client
    real: dict
    ledger: dict
    report: dict

    def read(self, page, *args, **query):
        """Return the text of the page with this URL name."""
        return visible(self.browser.get(reverse(f"admin:{page}", args=args), query))

    @property
    def quorums(self):
        """The generations whose real shares give the private key."""
        return {gid for gid, shares in self.real.items() if gives_the_key(shares)}


def holders_of(shares):
    return len({share.identity for share in shares})


def check_ledger_page(visit):
    text = visit.read("audit_deletion_changelist").partition("All old shares")[0]
    shown = re.findall(r"at (\d+) holders?, and signing takes (\d+)( enough to sign)?", text)
    for generation in visit.ledger["generations"]:
        parties, threshold = generation["parties"], generation["threshold"]
        line = str(parties), str(threshold), " enough to sign" if parties >= threshold else ""
        assert line in shown, text
        shown.remove(line)
        assert parties >= holders_of(visit.real.get(bytes.fromhex(generation["gid"]), ())), text
    if visit.real:
        assert "Only the present shares" not in text
    if visit.quorums:
        assert "enough to sign" in text
    if visit.quorums - {visit.history.open and visit.history.open.gid}:
        assert "An old quorum could still sign" in text


def check_report_page(visit):
    text, verdict = visit.read("report", key_id=visit.ledger["key_id"]), visit.report["verdict"]
    assert verdict in text
    assert "like all releases up to 0.2.0" not in text or visit.history.hidden_from(visit.name), text
    if visit.real:
        assert "all their old shares are erased" not in text
    for gid in visit.quorums:
        assert "NOT settled" in verdict
        assert f"Enough of generation {gid.hex()[:12]} may exist to sign" in text
    if lost := re.search(r"(one|\d+) shares? lost", verdict):
        assert int(lost[1].replace("one", "1")) >= sum(map(holders_of, visit.real.values())), text
    listed = text.partition("What may still exist")[2].partition("What signatures prove")[0]
    for gid, shares in visit.real.items():
        assert listed.count(gid.hex()[:12]) >= holders_of(shares), text
    if any(visit.name in forgery.witnesses for forgery in visit.history.forgeries):
        assert "MAY BE FORGED" in text


CHECKS = [check_ledger_page, check_report_page]
