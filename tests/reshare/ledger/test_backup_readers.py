"""Tests with the reader of a backup, which can sign as its party in all later generations.

Its signatures can only tighten the ledger of that party's vertex. They raise an alarm there and at its peers.
"""

import time

import msgspec
import pytest
from django.db.models.functions import Now

from audit import declarations
from audit.declarations import MAX_COUNT
from audit.holdings import disputed
from audit.models import Holding
from keys.receipts import receipts, vertex_signatures
from keys.receipts.signers import signer_of
from keys.shares import copies
from keystore import keystore
from mpc.identity import encode_keygen_id
from reshare.ledger.selectors import ledgers_of_keys
from reshare.models import Reshare
from reshare.services.reconcile import reconcile
from reshare.services.write_proof import proof_of, report_about
from tests.decided import abort, decide
from tests.peers.made import new_keys
from tests.reshare.ledger.backup_reader import Reader, apply_rule
from tests.reshare.ledger.test_new_shares import scope_of

pytestmark = pytest.mark.long


def alarms(sites, name):
    sites.become(name)
    found = {alarm for each in Reshare.objects.values_list("alarms", flat=True) for alarm in each}
    return found | ({"disputed"} if disputed().exists() else set())


def is_settled(sites, name):
    sites.become(name)
    return report_about(proof_of(scope_of(sites, name))).is_settled


def test_second_deleted_receipt_does_not_end_the_backup(sites):
    sites.generate("ab")
    reader = Reader(sites)
    sites.reshare("ab", confirming="b")
    reader.sign("ab", "DELETED", declarations=[reader.declaration(destroyed_at=2)])
    assert (sites.ledgers("a"), is_settled(sites, "a")) == (["a backup"], False)
    sites.run_tasks()
    reconcile()
    sites.write_letters()
    assert sites.ledgers("ab") == ["a backup"]
    assert [alarms(sites, name) for name in "ab"] == [{"unsigned_receipt", "disputed"}] * 2

    sites.state_destroyed("a", sites.holding("a", "a", "backup"))
    sites.write_letters()
    sites.become("b")
    assert decide("agree", Reshare.objects.get().id, "admin")
    apply_rule()
    assert (sites.ledgers("ab"), alarms(sites, "b")) == ([], set())


def test_forged_erasure_of_a_later_share_is_disputed_until_the_share_is_erased(sites):
    sites.generate("ab")
    reader = Reader(sites)
    sites.reshare("ab", confirming="b")
    sites.state_destroyed("a", sites.holding("a", "a", "backup"))
    rows = sites.deal("bd")
    reader.sign("b", "CONFIRMED", "DELETED")
    assert (sites.at("b").share.generation, alarms(sites, "b")) == (2, {"unsigned_receipt"})
    sites.run()
    sites.write_letters()
    assert (sites.at("a").share.state, sites.at("a").share.suspended) == ("retiring", "")
    assert (Reshare.objects.get(id=rows["a"]).state, is_settled(sites, "a")) == ("complete", False)
    assert alarms(sites, "a") == {"unsigned_receipt", "disputed"}
    assert sites.ledgers("ab") == ["a restored", "a share", "b share"]
    assert [alarms(sites, name) for name in "bd"] == [{"unsigned_receipt", "disputed"}] * 2

    reader.gid = sites.at("a").share.gid
    reader.declare("ab", kind="restored", destroyed_at=2)
    sites.write_letters()
    assert sites.ledgers("b") == ["a restored", "a share", "b share"], "a disputes that too"

    for name in "abd":
        sites.become(name)
        assert decide("agree", rows[name], "admin")
        apply_rule()
    sites.become("a")
    assert decide("agree", rows["a"], "admin"), "its journal has now adopted the receipts, as after a restore"
    apply_rule()
    sites.run()
    sites.write_letters()
    assert (sites.ledgers("abd"), alarms(sites, "a")) == ([], set())


@pytest.mark.parametrize("generation", [1, 2])
def test_receipt_of_an_absent_party_needs_the_signature_of_its_own_vertex(sites, generation):
    sites.generate("abc")
    reader = Reader(sites)
    if generation == 2:
        sites.reshare("abc", confirming="bc")
    sites.down = {"a"}
    sites.reshare("bc", confirming="bc")
    assert alarms(sites, "b") == set()
    reader.sign("b", "DELETED", signer=new_keys().identity)
    assert Reshare.objects.latest("created_at").unsigned == [encode_keygen_id(reader.identity.public)]
    assert alarms(sites, "b") == {"unsigned_receipt"}


def test_signature_of_a_vertex_fits_only_its_own_receipt(sites):
    sites.generate("abc")
    reader = Reader(sites)
    rows = sites.deal("bc")
    sites.vote(rows, "a")
    sites.become("b")
    [vote] = [each for _, each in receipts.find(Reshare.objects.get().rid) if each.kind == "CONFIRMED"]
    assert signer_of(vote) is not None
    reader.sign("b", "DELETED", **vote.body)
    assert alarms(sites, "b") == {"unsigned_receipt"}


def test_older_release_and_a_restored_party_with_a_new_card_raise_no_alarm(sites, monkeypatch):
    with monkeypatch.context() as older:
        older.setattr(vertex_signatures, "own_key", lambda: None)
        sites.generate("abc")
        rows = sites.deal("abc")
        sites.vote(rows, "a")
    sites.vote(rows, "bc")
    sites.restore_share("b", sites.back_up("b"))
    sites.write_letters()
    sites.reshare("abc", confirming="ac")
    assert [alarms(sites, name) for name in "abc"] == [set()] * 3


def test_forged_destruction_of_a_parked_share_is_disputed(sites):
    sites.generate("abc")
    reader = Reader(sites)
    rows = sites.deal("ab")
    sites.vote(rows, "c")
    sites.vote(rows, "ab", abort)
    sites.become("a")
    reader.declare("ab", kind="parked", gid=Reshare.objects.get().new_gid, destroyed_at=2)
    sites.write_letters()
    assert sites.ledgers("ab") == ["a backup", "a parked", "b parked"]
    assert alarms(sites, "b") == {"disputed"}


@pytest.mark.parametrize("ahead", [0, 60_000, 10**12])
def test_received_numbers_never_reach_the_journal(sites, ahead):
    sites.generate("ab")
    reader = Reader(sites)
    name = copies.record_name(reader.identity.public, reader.gid, "backup", reader.identity.public)
    reader.declare("a", count=MAX_COUNT, serial=int(time.time() * 1e3) + ahead - 1)
    sites.back_up("a")
    journaled = declarations.parse(copies.read_record(name).declaration)
    assert (journaled.count, journaled.since > 1, journaled.serial <= time.time() * 1e3) == (2, True, True)
    reconcile()
    sites.state_destroyed("a", sites.holding("a", "a", "backup"))
    assert sites.ledgers("a") == []


def test_destruction_from_the_future_outranks_no_later_backup(sites):
    sites.generate("ab")
    reader = Reader(sites)
    for _ in range(2):
        reader.declare("ab", destroyed_at=2, serial=int(time.time() * 1e3) + 86_400_000)
    sites.write_letters()
    assert (sites.ledgers("ab"), alarms(sites, "b")) == (["a backup"], {"disputed"})


@pytest.mark.parametrize("stored_by_earlier_release", [False, True])
def test_destruction_that_precedes_a_backup_does_not_hide_it(sites, monkeypatch, stored_by_earlier_release):
    sites.generate("ab")
    reader = Reader(sites)
    sites.state_destroyed("a", sites.holding("a", "a", "backup"))
    with monkeypatch.context() as earlier:
        if stored_by_earlier_release:
            earlier.setattr("keys.shares.holdings._admit", lambda *_: True)
        reader.declare("a", destroyed_at=2, serial=int(time.time() * 1e3) + 280_000)
    sites.back_up("a")
    assert sites.ledgers("a") == ["a backup"]


def test_backup_that_is_declared_again_is_listed_but_protects_nothing(sites):
    sites.generate("ab")
    reader = Reader(sites)
    sites.state_destroyed("a", sites.holding("a", "a", "backup"))
    reader.declare("a")
    assert (sites.ledgers("a"), alarms(sites, "a")) == (["a backup"], {"disputed"})
    assert ledgers_of_keys([sites.key_ids["a"]])[0].survival.backups == 0


def test_new_share_that_was_ended_too_early_counts_again(sites):
    sites.generate("ab")
    Reader(sites)
    sites.deal("ab")
    for name, declaration, alarm in (("a", b"destroyed", {"disputed"}), ("b", None, set())):
        early = Holding.objects.filter(id=sites.holding(name, "a", "parked").id)
        early.update(ended_at=Now(), declaration=declaration and sites.holding(name, "a", "backup").declaration)
        apply_rule()
        assert (sites.exposure(name).could_sign, alarms(sites, name)) == (True, alarm)


def test_dispute_about_an_erased_share_can_be_recorded_as_lost(sites):
    sites.generate("ab")
    reader = Reader(sites)
    sites.reshare("ab", confirming="b")
    reader.declare("a", kind="restored", disputes=True)
    assert alarms(sites, "a") == {"disputed"}
    assert decide("vertex_lost", sites.holding("a", "a", "restored").id, "admin", acknowledged=True)
    assert alarms(sites, "a") == set()


def test_end_of_the_alarm_keeps_the_agreement_to_a_restore(sites):
    sites.generate("ab")
    reader = Reader(sites)
    sites.restore_share("b", sites.back_up("b"))
    rows = sites.deal("ab")
    reader.sign("b", "CONFIRMED")
    assert decide("agree", rows["b"], "admin")
    apply_rule()
    assert (sites.at("b").share.suspended, "unsigned_receipt" in alarms(sites, "b")) == ("", False)


def test_vertex_starts_with_a_journal_that_an_earlier_release_has_spoiled(sites):
    sites.generate("ab")
    before = sites.copy_database("a")
    reader = Reader(sites)
    name = copies.record_name(reader.identity.public, reader.gid, "backup", reader.identity.public)
    spoiled = copies.DeclarationRecord(reader.declaration(count=MAX_COUNT + 1), 2)
    keystore().journal.replace(name, msgspec.msgpack.encode(spoiled))
    sites.restore_database("a", before)
    sites.back_up("a")
    assert sites.ledgers("a") == ["a backup"]
