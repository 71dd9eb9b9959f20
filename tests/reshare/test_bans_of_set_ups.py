"""Tests that a party is banned if a check fails in its set-up with another party.

Each failed set-up may be an attempt to guess the other party's secrets.
"""

from __future__ import annotations

import pytest

from audit.models import Event
from keys.models import PairState
from mpc.wire import Puncturing
from tests.decided import decide
from tests.life import Party, Vertex
from tests.mpc.simulator import Lie, change, edit
from tests.reshare.requests import reshare
from vertex.errors import ApiError

pytestmark = pytest.mark.check


def lie_in_set_up(liar: Party, victim: Party) -> Lie:
    return Lie(liar.identity, 4, edit(Puncturing, change("message")), receiver=victim.identity)


def banned(victim: Party) -> set[bytes]:
    return {bytes(row.peer) for row in PairState.objects.filter(share=victim.key_id, banned_at__isnull=False)}


def test_party_that_cheats_in_a_refresh_is_banned(vertex: Vertex) -> None:
    liar, victim, other = parties = vertex.keygen("abc", 2)
    with lie_in_set_up(liar, victim).active():
        rows = reshare(vertex, parties, [], 2)
    assert "voting" not in {row.state for row in rows}
    assert banned(victim) == {liar.identity}
    assert Event.objects.filter(action="pair.banned", subject=str(victim.key_id)).count() == 1
    assert [operation.state for operation in vertex.sign([liar, victim])] == ["failed", "failed"]
    assert [operation.state for operation in vertex.sign([victim, other])] == ["done", "done"]
    with pytest.raises(ApiError, match="banned for a failed check"):
        reshare(vertex, [victim, liar, other], [], 2)


def test_joining_party_that_cheats_is_banned(vertex: Vertex) -> None:
    # The victim and the joining party have not done a set-up together before.
    victim, other, _ = old = vertex.keygen("abc", 2)
    liar = vertex.party("d")
    with lie_in_set_up(liar, victim).active():
        reshare(vertex, old[:2], [liar], 2)
    assert banned(victim) == {liar.identity}
    with pytest.raises(ApiError, match="banned for a failed check"):
        reshare(vertex, [victim, other], [liar], 2)


def test_joining_party_bans_an_old_party_that_cheats(vertex: Vertex) -> None:
    # The joining party's share is discarded. To try again it needs a new `key_id`. The ban stays, so that its operators
    # see which party has cheated.
    [liar, *_] = old = vertex.keygen("abc", 2)
    victim = vertex.party("d")
    with lie_in_set_up(liar, victim).active():
        reshare(vertex, old[:2], [victim], 2)
    assert banned(victim) == {liar.identity}
    assert victim.state == "discarded"


def test_party_that_cheats_in_a_keygen_is_banned(vertex: Vertex) -> None:
    liar, victim = parties = [vertex.party(name) for name in "ab"]
    with lie_in_set_up(liar, victim).active():
        room = vertex.room(2)
        for party in parties:
            vertex.ask_keygen(party, parties, 2, room)
        vertex.run()
    assert banned(victim) == {liar.identity}
    with pytest.raises(ApiError, match="banned for a failed check"):
        vertex.ask_keygen(victim, parties, 2, vertex.room(2))
    assert decide("lift_bans", victim.key_id, "admin")
    # The liar has stored its share, so only the victim can use its key id again.
    assert (liar.state, victim.state) == ("quarantined", "created")
    vertex.ask_keygen(victim, parties, 2, vertex.room(2))
