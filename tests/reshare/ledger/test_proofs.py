"""Tests of the honest proofs of vertices that know different parts of a key's history."""

import json
import re

import pytest

from keys.cards.signed import parse_card
from peers.cards import keep_card
from peers.models import Peer
from reshare.models import Reshare
from reshare.proofs.reading import read
from reshare.proofs.rendering import as_lines
from reshare.services.proof_scopes import scope_of
from reshare.services.write_proof import proof_of, report_about
from tests.decided import decide
from tests.reshare.ledger.observations import proof_at
from tests.reshare.ledger.test_kits_travel import new_kit
from tests.reshare.proofs.cuts import without
from tests.reshare.proofs.test_verifier import run

__all__ = ["run"]
pytestmark = pytest.mark.long


def only_reshare(sites, name, number):
    """Return a vertex's proof about a period that has only this one of its reshares."""
    sites.become(name)
    for each, row in enumerate(Reshare.objects.order_by("created_at"), 1):
        then = f"2020-01-0{each}T12:00Z"
        Reshare.objects.filter(id=row.id).update(created_at=then, clean_at=then)
    return proof_of(scope_of(start=f"2020-01-0{number}", end=f"2020-01-0{number}"))


def reshares_in(proof):
    [key] = read(proof).keys.values()
    return len(key.attempts)


def test_recovery_ends_with_a_lost_share_and_needs_the_old_card(sites, run):
    sites.generate("abc")
    sites.back_up("c")
    sites.reshare("abd", confirming="abc")
    sites.reshare("abd", confirming="abd")
    backup, old_card = sites.back_up("b"), sites.cards["b"].card("b")
    sites.become("a")
    old_peer = Peer.objects.get(name="b")
    sites.restore_share("b", backup)
    cards = [keys.card(name) for name, keys in sites.cards.items()]
    sites.become("a")
    keep_card(old_peer, replaced_by=parse_card(sites.cards["b"].card("b")))
    sites.down = {"d"}
    sites.write_letters(1)  # b's new card vouches for its party
    sites.reshare("ab", confirming="ab")
    sites.state_destroyed("b", sites.holding("b", "b", "share"))
    sites.back_up("a")
    sites.write_letters(1)
    assert run(proof_at(sites, "a"), [*cards, old_card])[0] == 1
    assert decide("vertex_lost", sites.holding("a", "d", "share").id, "admin", acknowledged=True)

    proof = proof_at(sites, "a")
    own = report_about(proof)
    assert (own.only_lost_shares_stand, own.is_settled, own.unproven) == (True, False, []), own.warnings
    assert "From 2 of a, b, d to 2 of a, b." in "\n".join(as_lines(own))
    assert [run(proof, given)[0] for given in (cards, [*cards, old_card])] == [1, 4]
    assert old_card.rpartition(":")[2] not in proof

    first = only_reshare(sites, "a", 1)
    assert (reshares_in(first), run(first, [*cards, old_card])[0]) == (3, 4)


def test_joiner_and_returner_say_what_they_cannot_know(sites, run):
    sites.generate("abc")
    kit = new_kit(sites, known_at="abc")
    sites.reshare("ab", confirming="abc")
    sites.reshare("ab", confirming="ab")
    sites.vote(sites.deal("abcd", kits=[kit.header.id]), "ab")
    whole, joiner, returner = (proof_at(sites, name) for name in "adc")
    assert [reshares_in(each) for each in (whole, joiner, returner)] == [3, 1, 2]

    cards = [keys.card(name) for name, keys in sites.cards.items()]
    status, printed = run(joiner, cards)
    assert (status, "covers only part" in printed) == (3, True), printed
    status, printed = run(returner, cards)
    assert (status, "reshare that replaced generation" in printed) == (1, True), printed
    assert re.search(r"another holder's proof \(one of .*, .*\)", printed)
    status, printed = run(returner + whole + joiner, cards)
    assert (status, "lacks" in printed) == (3, False), printed
    status, printed = run(without(whole, 1), cards)
    assert (status, "which made the recovery kit" in printed) == (1, True), printed

    last = only_reshare(sites, "a", 3)
    assert (reshares_in(last), run(last, cards)[0]) == (3, 3)

    [key] = read(whole).keys.values()
    then, old = "2020-01-01T00:00:00Z", key.completed[0].statement.old
    lost = {"party": old.identities[0].hex(), "gid": old.gid.hex(), "kind": "backup", "is_old": True}
    status, printed = run(without(whole, key={"held": [lost | {"since": then, "lost_at": then}]}), cards)
    assert (status, printed.splitlines()[0].endswith("but a recovery kit stands")) == (4, True), printed


def test_vertex_that_joined_again_at_once_has_no_gap_in_the_proof_of_its_leaving(sites, run):
    sites.generate("abc")
    sites.reshare("ab", confirming="abc")
    sites.reshare("abc", confirming="ab")
    sites.back_up("c")
    proof = only_reshare(sites, "c", 1)
    status, printed = run(proof, [keys.card(name) for name, keys in sites.cards.items()])
    assert (reshares_in(proof), status, "current shares exist: 1" in printed) == (2, 0, True), printed


def test_joiner_proves_an_inherited_loss_and_drops_it_once_it_is_erased(sites, run):
    sites.generate("abc")
    sites.down = {"c"}
    sites.reshare("ab", confirming="ab")
    sites.reshare("abd", confirming="ab")
    sites.write_letters(2)
    assert decide("vertex_lost", sites.holding("d", "c", "share").id, "admin", acknowledged=True)
    proof, cards = proof_at(sites, "d"), [sites.cards[name].card(name) for name in "abd"]
    assert (reshares_in(proof), run(proof, cards)[0]) == (2, 4)

    sites.down = set()
    sites.write_letters(2)
    proof = proof_at(sites, "d")
    assert (reshares_in(proof), json.loads(proof.splitlines()[1])["held"], run(proof, cards)[0]) == (1, [], 0)
