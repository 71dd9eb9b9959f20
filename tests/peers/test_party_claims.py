"""A peer that has the identity key from another holder's old backup can't take that holder's party."""

from unittest.mock import patch

import pytest

from audit.peer_names import holders_of
from keys import party_lists
from keys.models import PartyIdentity
from peers.models import Peer
from peers.parties import exchange, queries, statements
from peers.services.accepting import peer_accept
from peers.services.removing import peer_remove
from tests.peers.made import new_keys
from tests.peers.plans.scene import scene

__all__ = ["scene"]


def claim(name, party):
    """Let a peer claim a party with that party's own signature. Return whether that counts, and the party's name."""
    peer = Peer.objects.get(name=name)
    with patch.object(party_lists, "identity_open", lambda row: party):
        signature = party_lists.sign_membership(PartyIdentity(public=party.public), peer.identity_key)
    return exchange.learn(peer, party.public, signature), holders_of([party.public.hex()]).get(party.public.hex())


def test_named_party_keeps_its_name(scene):
    party = scene.key().parties["b"]
    assert [claim(name, party) for name in "cdb"] == [(False, "b"), (False, "b"), (True, "b")]


def test_only_the_new_card_can_claim_the_party_of_a_replaced_one(scene):
    party = scene.key().parties["b"]
    for _ in range(2):
        peer_accept(name="b", card=new_keys().card("b"), replace=True, actor="admin")
    assert queries.unnamed_among([party.public]) == {party.public}
    assert statements.last_statements([party.public.hex()]) == {}
    assert [claim(name, party) for name in "dbd"] == [(False, None), (True, "b"), (False, "b")]


@pytest.mark.parametrize("was_replaced", [False, True])
def test_party_of_a_removed_peer_can_be_restored_under_another_name(scene, was_replaced):
    party = scene.key().parties["b"]
    if was_replaced:
        peer_accept(name="b", card=new_keys().card("b"), replace=True, actor="admin")
    peer_remove(name="b", actor="admin", despite_keys=True)
    assert claim("e", party) == (True, "e")


@pytest.mark.parametrize("was_replaced", [False, True])
def test_move_in_which_a_peer_poses_as_another_holder_reaches_no_operator(scene, was_replaced):
    key = scene.key("abc")
    if was_replaced:
        peer_accept(name="c", card=new_keys().card("c"), replace=True, actor="admin")
    key.parties["d"] = key.parties.pop("c")
    state = scene.state(scene.asked(scene.content("move", "abd", "abe", [key])))
    assert "belongs to c" in state.keys[0].refusal.text
    assert state.plan.decision is None
