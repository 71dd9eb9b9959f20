"""Tests of the one ledger of a vertex that has two `Key`s for a public key, because its first joining was aborted."""

from datetime import timedelta

import pytest
from django.db import transaction
from django.db.models.functions import Now

from audit import declarations
from audit.declarations import Declaration
from audit.holdings import standing
from audit.models import Holding
from keys.shares.holdings import Generation, Source, store_declaration
from keys.shares.identities import identity_open
from peers import ledger
from reshare.ledger.intake import share_between_keys
from reshare.proofs.key_report import KeyReport
from reshare.proofs.reading import read
from tests.decided import abort

pytestmark = pytest.mark.long


@pytest.fixture
def sites(sites):
    """d joins at its second attempt."""
    sites.generate("abc")
    rows = sites.deal("abd")
    sites.vote(rows, "c")  # so that the new shares stay parked
    sites.vote(rows, "ab", abort)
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
    listed_at_d(sites, admin)  # ledger and proof agree before the next sweep too
    standing().update(due_at=Now() + timedelta(hours=1))  # as for a share that has been listed for long
    ledger.sweep()
    sites.run_tasks()
    assert listed_at_d(sites, admin) == []


def add_file_of_a(sites, admin):
    file = admin.call(f"GET /keys/{sites.at('a').key_id}/ledger/receipts").json()
    sites.become("d")
    assert admin.call("POST /ledger/receipts", file).status_code == 200


def test_own_destruction_ends_the_backup_that_a_file_has_listed_while_all_peers_are_down(sites, admin):
    sites.reshare("abd", confirming="ab")
    sites.back_up("d")
    sites.reshare("abd", confirming="ab")
    add_file_of_a(sites, admin)
    # a has not learned that d has destroyed the share of its first attempt.
    assert listed_at_d(sites, admin) == ["backup", "parked"]
    sites.down = {"a", "b", "c"}
    sites.state_destroyed("d", sites.holding("d", "d", "backup"))
    sites.write_letters()
    assert listed_at_d(sites, admin) == []


def test_comparison_adds_no_second_row_about_a_copy_that_exists(sites, admin):
    """That row would lack the first one's recorded loss or stated destruction."""
    sites.reshare("abd", confirming="ab")
    sites.down = {"b"}
    sites.reshare("ad", confirming="ad")
    add_file_of_a(sites, admin)
    old = sites.holding("d", "b", "share")
    identity = sites.at("b").share.identity
    declared = Declaration(party=old.party, gid=old.gid, kind="backup", since=1, serial=1)
    encoded = declarations.issue(identity_open(identity), declared)
    sites.become("d")
    with transaction.atomic():
        store_declaration(Generation(old.key_id, old.gid, old.gid, 2, True), encoded, declared, source=Source.RECEIVED)
    sites.down = {"a", "b", "c"}
    sites.write_letters()
    sites.become("d")
    assert Holding.objects.filter(gid=old.gid, party=old.party, kind="share").count() == 2
    assert Holding.objects.filter(kind="backup").count() == 1


def test_key_that_learns_of_the_first_attempt_also_learns_of_its_destructions(sites):
    parked = sites.holding("d", "b", "parked")
    declared = Declaration(party=parked.party, gid=parked.gid, kind="parked", since=1, serial=1, destroyed_at=2)
    encoded = declarations.issue(identity_open(sites.at("b").share.identity), declared)
    sites.deal("abd")
    sites.become("d")
    Holding.objects.filter(gid=parked.gid).exclude(key_id=parked.key_id).delete()
    with transaction.atomic():
        generation = Generation(parked.key_id, parked.gid, parked.origin, 2, True)
        assert store_declaration(generation, encoded, declared, source=Source.RECEIVED)
    share_between_keys(parked.origin)
    assert sorted(sites.owners[row.party] for row in standing().filter(gid=parked.gid)) == ["a", "a", "d", "d"]
