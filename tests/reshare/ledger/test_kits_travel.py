"""Tests that crashes, restores and lying dealers hide no recovery kit, on vertices with databases of their own."""

import json
from datetime import timedelta
from unittest.mock import Mock

import pytest
from django.db.models.functions import Now

from audit.models import Kit, KitDrill
from keys.models import ProtocolSession, Receipt
from keys.shares.kits import record_kit
from peers import ledger
from peers.letters.kinds import LedgerEvidence
from peers.models import Peer
from reshare import verify_moves
from reshare.ledger import files
from reshare.ledger.entries import GenerationEvidence
from reshare.ledger.intake import take
from reshare.ledger.kits import add_drills
from reshare.models import MovedKey, Reshare
from reshare.protocol import kits as round_one
from reshare.services import move_keys
from reshare.services.proof_scopes import scope_of
from reshare.services.reconcile import reconcile
from reshare.services.write_proof import proof_of
from tests.decided import decide
from tests.mpc.kits import kit as other_kit
from tests.reshare.ledger.kits import certificate, drills, kits_at, new_kit, today
from tests.reshare.moves import ask
from vertex.errors import ApiError

pytestmark = pytest.mark.long


def knowing(sites):
    """Return the vertices that have recorded a kit."""
    return "".join(name for name in "abcd" if sites.become(name) or Kit.objects.exists())


def refusal(sites, rows, name):
    """Return the error of a vertex's attempt, in which it must have seen no STORED receipt."""
    sites.become(name)
    row = Reshare.objects.get(id=rows[name])
    assert not Receipt.objects.filter(subject=row.rid, kind="STORED").exists()
    return row.session.error["err_msg"]


def approved_moves(sites, monkeypatch, new, told):
    """Return a function by which all vertices approve a move, in which the joining one is `told` these certificates."""
    monkeypatch.setattr(move_keys, "_problem", lambda *_: "")  # there are no party lists

    def approve(parties):
        old = {"old_keygen_ids": [parties[x].keygen_id for x in sites.holders], "old_threshold": 2, "kits": told}
        old["public_key"] = bytes(sites.at("a").share.public_key)
        for name, party in parties.items():
            sites.become(name)
            key = {"key_id": party.key_id, "keygen_ids": [parties[x].keygen_id for x in new], "new_threshold": 2}
            assert decide("move", ask(party, key | old).id, "admin", accepts_kit_risk=True)

    return approve


def test_one_honest_dealer_shows_a_kit_to_a_joiner_that_has_not_accepted_it(sites):
    sites.generate("abc")
    kit = new_kit(sites, known_at="c")
    rows = sites.deal("abd")
    assert f"from the recovery kits {kit.header.id.hex()}" in refusal(sites, rows, "d")
    assert " failed" in refusal(sites, rows, "a")
    assert "d" in knowing(sites)


def test_joiner_that_names_the_kit_joins_and_its_proof_cannot_leave_the_kit_out(sites, tmp_path, capsys):
    sites.generate("abc")
    kit = new_kit(sites, known_at="abc", owners="ac")
    rows = sites.deal("abd", kits=[kit.header.id])
    sites.vote(rows, "abc")
    proof, own = proof_of(scope_of(user=None, move=None, share=sites.at("d").share, start="", end="")), certificate(kit)
    cases = [
        ([own], 3, "are erased, but a recovery kit stands"),
        ([], 3, "which has left"),
        ([own[:-1] + bytes([own[-1] ^ 1])], 1, "certificate was modified"),
        ([certificate(other_kit())], 1, "kit belongs to another key"),
    ]
    (cards := tmp_path / "cards").write_text("\n".join(keys.card(name) for name, keys in sites.cards.items()))
    for listed, status, text in cases:
        (file := tmp_path / "proof").write_text(
            proof.replace(f'["{own.hex()}"]', json.dumps([x.hex() for x in listed]))
        )
        assert verify_moves.main([str(file), "--cards", str(cards)]) == status
        assert text in "".join(capsys.readouterr())


def test_kit_that_a_move_has_concealed_fails_it_and_is_shown_in_the_next_one(sites, monkeypatch):
    sites.generate("ab")
    kit = new_kit(sites, known_at="ab")
    rows = sites.deal("ad", before=approved_moves(sites, monkeypatch, "ad", told=[]))
    assert refusal(sites, rows, "d").endswith("not shown: ask again")
    assert kit.header.id.hex() in MovedKey.objects.get().refused
    sites.deal("ad", before=approved_moves(sites, monkeypatch, "ad", told=[]))
    assert sites.at("d").state == "active"
    assert list(MovedKey.objects.get(refused="").facts["kits"]) == [kit.header.id.hex()]


def test_leaver_with_enough_custodians_leaves_only_by_a_move(sites, monkeypatch):
    sites.generate("ab")
    kit = new_kit(sites, known_at="ab", owners="bb")
    with pytest.raises(ApiError, match=r"recover the key alone.*POST /moves"):
        sites.deal("ad", kits=[kit.header.id])
    sites.deal("ad", before=approved_moves(sites, monkeypatch, "ad", told=[certificate(kit)]))
    assert (sites.at("d").state, len(kits_at(sites, "d"))) == ("active", 1)


def test_hoarded_certificate_with_the_approved_terms_does_not_stop_a_move(sites, monkeypatch):
    sites.generate("ab")
    hoarded, shown = sorted((new_kit(sites, known_at="") for _ in range(2)), key=lambda kit: kit.header.id)

    def reveal(kit):
        for name in "ab":
            sites.become(name)
            record_kit(certificate(kit))

    reveal(shown)
    approve = approved_moves(sites, monkeypatch, "ad", told=[certificate(shown)])
    sites.deal("ad", before=lambda parties: (approve(parties), reveal(hoarded)))
    assert sites.at("d").state == sites.at("a").state == "active"
    assert round_one.named_by(ProtocolSession.objects.get(kind="reshare")) == (certificate(hoarded),)


def test_refresh_after_a_restored_database_names_the_kit_and_only_records_it(sites):
    sites.generate("ab")
    copy = sites.copy_database("a")
    new_kit(sites, known_at="a", owners="--")
    sites.restore_database("a", copy)
    sites.reshare("ab", confirming="ab")
    assert knowing(sites) == "ab"


def test_kit_that_arrives_during_a_reshare_fails_it_and_changes_no_replayed_message(sites, monkeypatch):
    sites.generate("abc")
    kit, read = new_kit(sites, known_at=""), round_one.kit_params
    monkeypatch.setattr(round_one, "kit_params", lambda row: (read(row), record_kit(certificate(kit)))[0])
    rows = sites.deal("ab")
    assert "didn't know about" in " ".join(refusal(sites, rows, name) for name in "abc")  # the first ends the others
    assert round_one.named_by(ProtocolSession.objects.get(kind="reshare")) == ()


def test_letters_join_the_drills_and_bring_all_to_a_party_restored_from_a_backup(sites):
    sites.generate("ab")
    kit = new_kit(sites, known_at="a")
    Kit.objects.update(due_at=Now())
    sites.write_letters(1)
    for number, name in enumerate("ab", 1):
        assert [each.protects for each in kits_at(sites, name)] == [False]
        add_drills(drills(kit, number), actor="admin")
    sites.write_letters(1)
    sites.restore_share("b", sites.back_up("b"))
    assert knowing(sites) == "a"
    sites.write_letters(1)
    assert ([each.protects for each in kits_at(sites, "b")], knowing(sites)) == ([True], "ab")


def test_letters_bring_the_days_of_drills_and_then_rest(sites):
    def days(name):
        return {number: (today() - x.counts_from).days for number, x in kits_at(sites, name)[0].agreeing.items()}

    def answers(**changes):
        """Return the number of letters with which b answers a's digests."""
        account = GenerationEvidence(sites.key_ids["a"], gid := sites.at("a").share.gid)
        asked = {"digests": {gid.hex(): account.digest}, "drill_days": {gid.hex(): account.drill_days}}
        sites.become("b")
        ledger.compare(received := Mock(peer=Peer.objects.get(name="a")), LedgerEvidence(0, **asked | changes))
        return received.answer.call_count

    sites.generate("ab")
    kit = new_kit(sites, known_at="a")
    add_drills(drills(kit, 1) + drills(kit, 2, age=400), actor="admin")
    KitDrill.objects.filter(dated=None).update(since=Now() - timedelta(days=300))
    sites.write_letters(1)
    assert days("b") == days("a") == {1: 300, 2: 400}
    add_drills(drills(kit, 2, age=3), actor="admin")
    assert (answers(), answers(drill_days={})) == (1, 0), "a peer of 0.3.0 sends no second digest"
    sites.write_letters(1)
    assert (days("b"), answers()) == ({1: 300, 2: 3}, 0)


def test_file_brings_a_kit_into_the_journal_even_if_its_task_is_lost(sites):
    sites.generate("abc")
    add_drills(drills(new_kit(sites, known_at="a"), 1, 2), actor="admin")
    entries = files.entries_in(files.write(files.accounts_to_carry([sites.key_ids["a"]])))
    for name, then in (("b", sites.run_tasks), ("c", reconcile)):
        copy = sites.copy_database(name)
        assert (take(entries, actor="admin"), take(entries, actor="admin")) == (3, 0)
        then()
        sites.restore_database(name, copy)
    sites.become("d")
    with pytest.raises(ApiError, match="never held a share"):
        take(entries, actor="admin")
    assert knowing(sites) == "abc"
