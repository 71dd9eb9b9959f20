"""Test of a move at a vertex with one approver and one operator."""

from typing import Any

from tests.decided import decide
from tests.life import Vertex
from tests.reshare.moves import ask, wanted


def test_move_is_approved_if_the_only_approver_goes_first(vertex: Vertex, settings: Any, operators: None) -> None:
    settings.VERTEX_TWO_PERSON = True
    old = vertex.keygen("ab", 2)
    move = ask(old[0], wanted(old[0], old, old))
    assert not decide("move", move.id, "operator:approver")
    assert decide("move", move.id, "operator:operator")
    move.refresh_from_db()
    assert (move.state, move.proposed_by, move.approved_by) == ("approved", "operator:approver", "operator:operator")
