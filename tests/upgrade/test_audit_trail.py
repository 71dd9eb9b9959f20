"""Deletions and their events across the upgrade from the last commit that kept only one reason."""

import csv
from io import StringIO

import httpx
import pytest

from cluster import peers
from cluster.cluster import PRODUCTION
from cluster.demo.console import Operator
from tests.upgrade.checkout import export, resolve
from tests.upgrade.installation import Installation
from tests.upgrade.releases import release_of
from tests.vertices.outside import keygen, new_party, reshare_of, reshared, until

pytestmark = pytest.mark.long
COMMIT = "2caa21e6"


def proposed(companies, ticket):
    """Reshare a new key, and let a's first operator propose the deletion. Return a's party and the deletion's page."""
    parties = [new_party(vertex.url, vertex.admin_token, "ed25519") for vertex in companies.vertices]
    keygen(parties, 2)
    reshared(parties, 2)
    operator = Operator(companies.vertex("a"))
    page = operator.deletion_page(reshare_of(parties[0])["reshare_id"])
    until(lambda: operator.can_confirm(page), True)
    operator.decide(page, reason=f"Ticket {ticket}")
    return parties[0], page


def approve(companies, party, page):
    Operator(companies.vertex("a"), approver=True).confirm(page, reason="ok")
    until(lambda: reshare_of(party)["state"], "clean")


def test_old_and_pending_decisions_keep_both_reasons_and_the_log_verifies(tmp_path):
    old, segments = export(resolve(COMMIT), tmp_path / "source"), tmp_path / "segments"
    segments.mkdir()
    with Installation(release_of(COMMIT), old, tmp_path / "cluster", parties=2, settings=PRODUCTION) as companies:
        a, pending = companies.vertex("a"), proposed(companies, "CHG-2")
        peers.call(a, "GET /audit/head")
        companies.manage("a", "audit_seal", segments, "--keep-days", "0", as_owner=True)
        finished = proposed(companies, "CHG-1")
        approve(companies, *finished)
        (log := tmp_path / "log.jsonl").write_text(companies.manage("a", "audit_export"))
        companies.upgrade_relay()
        companies.upgrade("a", "b")
        approve(companies, *pending)

        operator = Operator(a)
        for ticket, (party, _) in {"CHG-1": finished, "CHG-2": pending}.items():
            rid, text = reshare_of(party)["rid"], operator._get(f"/console/audit/deletion/csv/?q={ticket}")
            own, other = csv.DictReader(StringIO(text))
            assert (own["rid"], own["proposed_reason"], own["reason"]) == (rid, f"Ticket {ticket}", "ok")
            assert (own["vote"], own["old_share"], other["old_share"]) == ("confirmed", "erased", "erased")
            actions = [event["action"] for event in peers.listed(a, f"/audit/events?rid={rid}")]
            assert actions.count("reshare.erase") == 1
            assert ("reshare.requested" in actions) == (ticket == "CHG-1"), "the other request is in the segment"
        assert actions.index("holder.confirmed") < actions.index("reshare.committed") < actions.index("reshare.erase")
        companies.manage("a", "audit_verify", *segments.glob("*.jsonl"))
        pem = httpx.get(f"{a.url}/identity-pubkey", headers={"Authorization": a.admin_token}, timeout=60)
        (key := tmp_path / "vertex.pem").write_text(pem.raise_for_status().text)
        companies.manage("a", "audit_verify", "--pubkey", key, "--file", log, *segments.glob("*.jsonl"))
