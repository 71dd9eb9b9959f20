"""Tests of old shares that outlast a DELETED receipt, because a restored copy or a backup's reader has signed it."""

import time

import pytest
from django.db.models.functions import Now

from audit import declarations
from audit.declarations import Declaration
from audit.models import Holding
from reshare.ledger.decisions import DESTROYED
from reshare.ledger.entries import LedgerEntry
from reshare.models import Reshare
from reshare.proofs import outcomes
from reshare.proofs.erasures import with_original
from reshare.proofs.rendering import as_lines
from reshare.services.reconcile import reconcile
from reshare.services.write_proof import report_about
from tests.console.pages import visible
from tests.decided import abort, decide
from tests.peers.made import new_keys
from tests.reshare.ledger.observations import proof_at, record, survival_at
from tests.reshare.ledger.test_backup_readers import Reader, alarms, apply_rule
from tests.reshare.ledger.test_losses import lose_tasks_and_clean

pytestmark = pytest.mark.long
UNSETTLED = "1 of 1 keys are NOT settled"


def report_at(sites, name):
    return report_about(proof_at(sites, name))


def recover(sites):
    """Follow the runbook after the loss of b and c."""
    sites.generate("abc")
    backup = sites.back_up("b")
    sites.write_letters(1)
    sites.down = {"b", "c"}
    for holder in "bc":
        record(sites, "a", holder)
    sites.restore_share("b", backup)
    sites.down = {"c"}
    sites.write_letters(1)
    sites.reshare("abd", confirming="ab")
    sites.write_letters()


def leave_absent(sites, *, refresh=True):
    """Move to b and c while a is absent. Return the reader of a's backup, which is stated as destroyed."""
    sites.generate("abc")
    reader = Reader(sites)
    sites.state_destroyed("a", sites.holding("a", "a", "backup"))
    if refresh:
        sites.reshare("abc", confirming="abc")
    sites.write_letters()
    sites.down = {"a"}
    sites.reshare("bc", confirming="bc")
    return reader


def upgrade(sites, name, holder):
    """End a holder's share as release 0.4.0 did, and start this release."""
    ended = sites.holding(name, holder, "share").id
    Holding.objects.filter(id=ended).update(ended_at=Now(), due_at=None)
    reconcile()


def test_lost_original_counts_until_its_operators_state_its_destruction(sites, admin):
    recover(sites)
    assert sites.ledgers("abd") == ["b share", "c share"]
    for name in "abd":
        ledger = admin.call(f"GET /keys/{sites.at(name).key_id}/ledger").json()
        assert (ledger["could_sign"], ledger["old_quorum"], report_at(sites, name).verdict) == (True, True, UNSETTLED)
        assert (DESTROYED.candidates().exists(), DESTROYED.of_holders().exists()) == (name == "b", False)
    assert sites.holding("a", "b", "share").lost_at is not None
    assert lose_tasks_and_clean(sites) == 0
    text = visible(sites.console("b").get("/console/audit/deletion/"))
    assert ("in its earlier keystore" in text, "State the destruction Record as lost" in text) == (True, True), text

    original = sites.holding("b", "b", "share")
    assert "every keystore" in DESTROYED.condition_for([original])
    assert admin.call(f"POST /ledger/{original.id}/destroyed", {}).json()["state"] == "taken"
    sites.run_tasks()
    sites.write_letters()
    for name in "abd":
        sites.become(name)
        reconcile()
    assert sites.ledgers("abd") == ["c share"]
    assert "one obsolete share lost, too few of any one generation to sign" in report_at(sites, "a").verdict


def test_upgrade_lists_an_original_again_with_its_loss(sites):
    recover(sites)
    for name in "abd":
        upgrade(sites, name, "b")
    assert sites.ledgers("abd") == ["b share", "c share"]
    assert sites.holding("a", "b", "share").lost_at is not None


def test_loss_of_an_original_is_final_and_spares_the_new_vertex(sites):
    sites.generate("abc")
    sites.restore_share("b", sites.back_up("b"))
    sites.write_letters(1)  # in which b's new card claims its party
    sites.reshare("abc", confirming="abc")
    for name in "ab":
        assert report_at(sites, name).verdict == UNSETTLED
        assert decide("vertex_lost", sites.holding(name, "b", "share").id, "admin", acknowledged=True)
        assert (survival_at(sites, name), report_at(sites, name).only_lost_shares_stand) == ((0, 1, "works"), True)


def test_only_the_vertex_of_a_party_can_state_the_destruction_of_its_original(sites):
    sites.generate("ab")
    reader = Reader(sites)
    sites.restore_share("a", sites.back_up("a"))
    sites.write_letters(1)
    sites.reshare("ab", confirming="ab")
    for vertex in (new_keys(), sites.cards["b"]):
        about = {"party": reader.identity.public, "gid": reader.gid, "serial": int(time.time() * 1e3) - 1}
        stated = with_original(Declaration(**about, kind="restored", since=1, destroyed_at=2), vertex.identity)
        reader.send("ab", LedgerEntry(reader.gid, declarations=[declarations.issue(reader.identity, stated)]))
        assert sites.ledgers("ab") == ["a share"]
        assert "the original was not" in " ".join(report_at(sites, "b").warnings)


def test_original_that_outlives_a_trial_restore_ends_without_operators(sites):
    sites.generate("ab")
    sites.restore_share("d", sites.back_up("a"))
    sites.write_letters()
    sites.delete_share("d")
    sites.write_letters()
    sites.down = {"d"}
    sites.reshare("ab", confirming="ab")
    assert (sites.ledgers("ab"), report_at(sites, "b").is_settled) == ([], True)


def test_restored_vertex_does_not_declare_the_unused_share_of_its_lost_keystore_destroyed(sites):
    sites.generate("abc")
    backup = sites.back_up("b")
    rows = sites.deal("abc")
    sites.down.add("b")
    sites.vote(rows, "ac", abort)
    sites.restore_share("b", backup)
    sites.down.clear()
    sites.write_letters()
    sites.become("b")
    apply_rule()
    sites.write_letters()
    assert "b parked" in sites.ledgers("ab")
    sites.state_destroyed("b", sites.holding("b", "b", "parked"))
    sites.write_letters()
    assert "b parked" not in sites.ledgers("ab")


@pytest.mark.parametrize(("refresh", "has_vertex"), [(True, False), (False, False), (True, True)])
def test_forged_erasure_counts_only_once_the_vertex_has_really_erased(sites, refresh, has_vertex):
    reader, vertex = leave_absent(sites, refresh=refresh), new_keys().identity
    sites.become("b")
    row = Reshare.objects.latest("created_at")
    outcome = outcomes.issue(vertex, party=reader.identity.public, rid=row.rid, records=[])
    reader.sign("bc", "DELETED", **({"signer": vertex, "outcome": outcome} if has_vertex else {}))
    assert (sites.ledgers("bc"), alarms(sites, "b")) == (["a share"], {"unsigned_receipt"})
    assert decide("agree", row.id, "admin")
    apply_rule()
    for name in "bc":
        upgrade(sites, name, "a")
        text = "\n".join(as_lines(report_at(sites, name)))
        assert (text.startswith(UNSETTLED), "MAY BE FORGED" in text, "0.2.0" in text) == (True, True, False), text
    assert sites.ledgers("bc") == ["a share"]

    sites.down = set()
    sites.write_letters()
    sites.become("a")
    assert decide("agree", Reshare.objects.get(rid=row.rid).id, "admin")
    apply_rule()
    sites.write_letters()
    assert (sites.at("a").state, sites.ledgers("abc"), report_at(sites, "b").is_settled) == ("erased", [], True)


def test_forged_stored_receipt_does_not_make_its_signer_the_leavers_vertex(sites):
    reader, vertex = leave_absent(sites), sites.cards["c"].identity
    sites.become("b")
    row, party = Reshare.objects.latest("created_at"), reader.identity.public
    reader.sign("b", "DELETED", signer=vertex, outcome=outcomes.issue(vertex, party=party, rid=row.rid, records=[]))
    stated = with_original(declarations.parse(reader.declaration(gid=row.gid, kind="restored", destroyed_at=2)), vertex)
    reader.send("b", LedgerEntry(row.gid, declarations=[declarations.issue(reader.identity, stated)]))
    reader.sign("b", "STORED", signer=vertex)
    assert (sites.ledgers("b"), report_at(sites, "b").verdict) == (["a share"], UNSETTLED)
