"""Tests of how reshares end on real vertices: one is aborted, and one completes while a departing party takes no
part.
"""

from collections.abc import Callable

import pytest

from tests.vertices.outside import (
    Party,
    approve_reshare,
    key_state,
    keygen,
    parallel_map,
    refused,
    renewed,
    reshare_body,
    reshare_of,
    reshared,
    room,
    sign,
    states,
    until,
    vote,
)

pytestmark = pytest.mark.long


@pytest.fixture
def parties(new_parties: Callable[..., list[Party]]) -> list[Party]:
    return new_parties(4)


def test_old_quorum_keeps_its_key_after_an_aborted_reshare(parties: list[Party]) -> None:
    """Abort a reshare in which A and B remain, C departs and D joins."""
    *old, d = parties
    a, b, c = old
    public = keygen(old, 2)
    name, quorum = room(a, 4), [a, b, d]
    approve_reshare(old, quorum, 2)
    roles = {a: "existing-party", b: "existing-party", c: "departing-party", d: "new-party"}
    answers = parallel_map(
        [a, b, c, d],
        lambda party: party.user.ok(f"POST /ecdsa/reshare/{roles[party]}", reshare_body(party, quorum, 2, name)),
    )
    keys = [answer["key_id"] for answer in answers]
    assert keys[2:] == [c.key_id, d.key_id], (
        "the departing party gets no new key, and the joining one already has its key"
    )
    new = renewed(quorum, [keys[0], keys[1], keys[3]])
    path = f"POST /reshares/{reshare_of(a)['rid']}"
    assert d.admin.refused(f"{path}/supersede", {}) == "share_superseded", "D has no old share"
    assert {party.admin.refused(f"{path}/{word}", {}) for party in (a, d) for word in ("discard", "agree")} == {
        "bad_request_params"
    }

    vote(a, "confirm-deletion")
    vote(b, "abort")
    until(lambda: [reshare_of(party)["confirmed"] for party in old], [1, 1, 1])
    assert states(old) == ["voting"] * 3, "one vote of each kind must not decide"
    vote(c, "abort")
    until(lambda: states(old), ["aborted"] * 3)
    until(lambda: [key_state(party, party.key_id) for party in old], ["active"] * 3)
    until(lambda: [key_state(party, party.key_id) for party in new], ["parked"] * 3)
    assert refused(new[0]) == "reshare_not_complete"
    sign(old[:2])
    d.admin.ok(f"{path}/discard", {"reason": "not needed"})
    until(lambda: key_state(d, d.key_id), "discarded")

    # The parties can start another reshare now, and it completes.
    again = reshared(old, 3)
    for party, successor in zip(old[:2], again, strict=False):
        vote(party, "confirm-deletion", new=successor)
    until(lambda: [key_state(party, party.key_id) for party in again], ["active"] * 3)
    until(lambda: [key_state(party, party.key_id) for party in new], ["discarded"] * 3)
    sign(again)
    assert {party.key["public_key"] for party in again} == {public}


def test_departing_party_outside_the_room_erases_its_share_after_getting_receipts(parties: list[Party]) -> None:
    """Complete a reshare without the departing party C. Later C gets the receipts and erases its old share."""
    a, b, c, d = parties
    keygen([a, b, c], 2)
    new = reshared([a, b], 2, joining=[d])
    for party in (a, b):
        vote(party, "confirm-deletion")
    until(lambda: states([a, b]), ["complete", "complete"])
    until(lambda: [key_state(party, party.key_id) for party in new], ["active"] * 3)
    assert key_state(c, c.key_id) == "active", "C does not know of the reshare yet"

    reshare = reshare_of(a)
    bundle = a.user.ok(f"GET /reshares/{reshare['reshare_id']}/receipts")
    assert c.user.ok(f"POST /reshares/{reshare['rid']}/receipts", bundle)["new"] == len(bundle["receipts"])
    until(lambda: key_state(c, c.key_id), "erased")
    reshare_at_c = c.user.ok(f"GET /reshares/{reshare['rid']}")
    assert reshare_at_c["role"] == "departing"
    back = c.user.ok(f"GET /reshares/{reshare['rid']}/receipts")
    for party in (a, b):
        party.user.ok(f"POST /reshares/{reshare['rid']}/receipts", back)
    until(lambda: states([a, b]), ["clean", "clean"])
    sign([new[0], new[2]])
