"""Tests of the one ledger of a vertex that has two `Key`s for a public key, because its first joining was aborted."""

import pytest
from django.db import transaction
from django.db.models.functions import Now

from audit.models import Holding
from peers.models import Peer
from peers.sweep import sweep
from reshare.proofs.key_report import KeyReport
from reshare.proofs.reading import read
from tests.decided import abort

pytestmark = pytest.mark.check


@pytest.fixture
def sites(sites):
    """d joins at its second attempt."""
    sites.generate("abc")
    sites.vote(sites.deal("abd"), "ab", abort)
    sites.write_letters()
    return sites


def listed_at_d(sites, admin):
    """Return the kinds of the holdings in d's ledger. Its proof must have the same."""
    key_id = sites.at("d").key_id
    generations = admin.call(f"GET /keys/{key_id}/ledger").json()["generations"]
    listed = sorted(row["kind"] for generation in generations for row in generation["holdings"])
    [key] = read(admin.call(f"GET /report?key_id={key_id}").json()["proof"]).keys.values()
    assert sorted(remnant.kind for remnant in KeyReport(key, {}).standing) == listed
    return listed


def test_erasure_that_arrives_in_a_room_ends_the_share_that_a_letter_has_listed(sites, admin):
    rows = sites.deal("abd")
    sites.down = {"c"}
    sites.vote(rows, "ab")
    sites.write_letters()
    assert listed_at_d(sites, admin) == ["share"]
    sites.down = set()
    sites.run()
    assert sites.ledgers("abcd") == []
    listed_at_d(sites, admin)  # ledger and proof agree before the next comparison too
    sites.write_letters()
    assert listed_at_d(sites, admin) == []


@pytest.mark.long
def test_own_destruction_ends_the_backup_that_a_file_has_listed_at_a_vertex_without_peers(sites, admin):
    sites.reshare("abd", confirming="ab")
    sites.back_up("d")
    sites.reshare("abd", confirming="ab")
    file = admin.call(f"GET /keys/{sites.at('a').key_id}/ledger/receipts").json()
    sites.become("d")
    with transaction.atomic():
        Peer.objects.filter(id__in=list(Peer.objects.select_for_update().values_list("id", flat=True))).delete()
    assert admin.call("POST /ledger/receipts", file).status_code == 200
    # a has not learned that d has destroyed the share of its first attempt.
    assert listed_at_d(sites, admin) == ["backup", "parked"]
    sites.state_destroyed("d", sites.holding("d", "d", "backup"))
    Holding.objects.exclude(due_at=None).update(due_at=Now())
    sweep()
    sites.run_tasks()
    assert listed_at_d(sites, admin) == []
