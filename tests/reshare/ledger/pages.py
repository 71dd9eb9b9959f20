"""The console's pages in a random history, compared with what really happened. Each of `CHECKS` takes a `Visit`."""

import re
from collections import Counter
from dataclasses import dataclass

from django.test import Client
from django.urls import reverse

from audit.models import Deletion
from keys.models import Receipt
from mpc.identity import encode_keygen_id
from reshare.models import Reshare
from tests.console.pages import visible
from tests.reshare.history.pages import counts, deletion_url, element, holders, reshare_url
from tests.reshare.ledger.histories import CONFIRMED, REJECTED, History, gives_the_key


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
    page = visit.browser.get(reverse("admin:audit_deletion_changelist"))
    text = visible(page).partition("What could still sign?")[2]
    shown = re.findall(r"at (\d+) holders?, and signing takes (\d+)( enough to sign)?", text)
    for generation in visit.ledger["generations"]:
        parties, threshold = generation["parties"], generation["threshold"]
        line = str(parties), str(threshold), " enough to sign" if parties >= threshold else ""
        assert line in shown, text
        shown.remove(line)
        assert parties >= holders_of(visit.real.get(bytes.fromhex(generation["gid"]), ())), text
    listed = page.context["cl"].result_list
    on_disks = {(share.gid, share.identity) for share in visit.history.disks} - visit.history.hidden_from(visit.name)
    assert all(row.remaining for row in listed if row.state == "erased" and (row.gid, row.party) in on_disks)
    if visit.real:
        assert "Only the current shares" not in text
    if visit.quorums:
        assert "enough to sign" in text
    if visit.quorums - {visit.history.open and visit.history.open.gid}:
        assert "An old quorum could still sign" in text or "depends on the new shares" in text


def check_report_page(visit):
    text, verdict = visit.read("report", key_id=visit.ledger["key_id"]), visit.report["verdict"]
    assert verdict in text
    assert "signed no outcome" not in text or visit.history.hidden_from(visit.name), text
    if visit.real:
        assert "all their old shares are erased" not in text
    for gid in visit.quorums:
        assert "NOT settled" in verdict
        assert f"{gid.hex()[:12]} may still exist to sign" in text
    if lost := re.search(r"(one|\d+) obsolete shares? lost", verdict):
        assert int(lost[1].replace("one", "1")) >= sum(map(holders_of, visit.real.values())), text
    listed = text.partition("What may still exist")[2].partition("What signatures prove")[0]
    for gid, shares in visit.real.items():
        assert listed.count(gid.hex()[:12]) >= holders_of(shares), text
    if any(visit.name in forgery.witnesses for forgery in visit.history.forgeries):
        assert "MAY BE FORGED" in text


def check_reshare_pages(visit):
    """Check the last two reshares. A vertex that was absent or restored may lack a vote, but must not invent one."""
    for attempt in visit.history.attempts[-2:]:
        if (row := Reshare.objects.filter(rid=attempt.rid).order_by("created_at").last()) is None:
            continue
        deletions = Deletion.objects.filter(attempt=row.attempt).order_by("-own")[:1]
        pages = [visit.browser.get(url) for url in (*map(deletion_url, deletions), reshare_url(row))]
        for deletion in deletions:
            if deletion.decided_by and visit.name in attempt.votes:
                assert f": {attempt.votes[visit.name]}" in element(pages[0], 'id="decision"', "section")
        assert len({(counts(page), frozenset(holders(page).items())) for page in pages}) == 1
        shown = holders(pages[0])
        votes, shares = (Counter(column) for column in zip(*shown.values(), strict=True))
        assert counts(pages[0]) == (votes[CONFIRMED], votes[REJECTED] + votes["voted to abort"], shares["erased"])
        existing = {share.identity for share in visit.real.get(attempt.old_gid, ())}
        for name, party in attempt.old.items():
            vote, share = shown[party]
            assert vote in possible_votes(visit, attempt, name), (visit.name, name, vote, attempt)
            if party in existing and share == "erased":
                assert (party, attempt.old_gid) in visit.history.backups, (visit.name, name)
                assert "a copy may still exist" in element(pages[0], f'data-holder="{encode_keygen_id(party)}"', "tr")


def possible_votes(visit, attempt, name):
    signed = Receipt.objects.filter(subject=attempt.rid, party=attempt.old[name], kind__in=("CONFIRMED", "ABORTED"))
    if not signed.exists():
        return {"no vote received", "undecided"}
    real = attempt.votes.get(name)
    has_joined_abort = real is None and attempt.outcome == "aborted"
    undecided = "voted to abort" if real == REJECTED or has_joined_abort else "no confirmation"
    if real is None:
        return {undecided}
    # A restored database can lose the decision, so that the vote is signed again without it.
    return {real, undecided} if name in visit.history.restored_databases else {real}


CHECKS = [check_ledger_page, check_report_page, check_reshare_pages]
