"""Tests of reshares that hang until operators decide how to continue, and of a malicious vertex that signs
contradictory receipts.

The malicious vertex must neither destroy the key nor cause two quorums that can sign.
"""

from collections.abc import Callable
from typing import Any

import msgspec
import pytest

from cluster.cluster import Cluster
from tests.vertices.malice import false_receipts
from tests.vertices.outside import Party, key_state, keygen, refused, reshare_body, reshared, room, sign, until, vote

pytestmark = pytest.mark.long

ERASED = ["share_erased"] * 2


@pytest.fixture
def parties(new_parties: Callable[..., list[Party]]) -> list[Party]:
    return new_parties(5)


def about(party: Party, rid: str) -> dict[str, Any]:
    found: dict[str, Any] = party.user.ok(f"GET /reshares/{rid}")
    return found


def rid_of(party: Party, new: Party) -> str:
    """Return the id (`rid`) of the reshare attempt that has created the new key share `new`."""
    lines = party.user.ok("GET /reshares")["results"]
    [rid] = [line["rid"] for line in lines if line["key_id"] == new.key_id]
    return str(rid)


def kinds_about_other_attempts(party: Party, rid: str) -> set[str]:
    """Return the kinds of the vertex's receipts that belong to other attempts than `rid`."""
    bundle = party.user.ok(f"GET /reshares/{rid}/receipts")["receipts"]
    payloads = [msgspec.msgpack.decode(msgspec.msgpack.decode(bytes.fromhex(each))[0]) for each in bundle]
    return {kind for _, kind, subject, *_ in payloads if subject.hex() != rid}


def test_incomplete_attempt_is_superseded(parties: list[Party]) -> None:
    old = parties[:3]
    public = keygen(old, 2)
    first = reshared(old, 2)
    rid = rid_of(old[0], first[0])
    status = about(old[0], rid)
    assert status["ways_on"]["supersede"] == {"open": True, "ordered": False, "holding": 3, "needed": 2}
    assert not status["ways_on"]["carry"]["open"]
    body = reshare_body(old[0], old, 2, room(old[0], 3))
    assert old[0].user.call("POST /ecdsa/reshare/existing-party", body).error == (400, "reshare_conflict")
    assert old[0].user.call(f"POST /reshares/{rid}/supersede", {}).error == (400, "you_have_to_be_admin")
    assert old[0].admin.call(f"POST /reshares/{rid}/carry", {}).error == (400, "deletion_not_ready")
    for party in old:
        assert party.admin.ok(f"POST /reshares/{rid}/supersede", {"reason": "hangs"})["ways_on"]["supersede"]["ordered"]

    second = reshared(old, 2)
    for party, successor in zip(old[:2], second, strict=False):
        vote(party, "confirm-deletion", new=successor)
    until(lambda: [key_state(party, party.key_id) for party in second], ["active"] * 3)
    until(lambda: [key_state(party, party.key_id) for party in first], ["discarded"] * 3)
    until(lambda: [about(party, rid)["state"] for party in old], ["superseded"] * 3)
    until(lambda: about(old[0], rid_of(old[0], second[0]))["known_by_all"], True)
    sign(second[:2])
    assert [refused(party) for party in old[:2]] == ERASED
    assert {party.key["public_key"] for party in second} == {public}


def test_committed_attempt_is_carried_to_completion_while_a_party_is_down(
    cluster: Cluster, parties: list[Party]
) -> None:
    """Complete a committed reshare attempt although B has meanwhile taken part in another one.

    B may erase its old share only after A's operator has proposed the first attempt again.
    """
    a, b, c, d, e = parties
    public = keygen([a, b, c], 2)
    first = reshared([a, b], 2, joining=[d])
    rid = rid_of(a, first[0])
    vote(b, "confirm-deletion")
    until(lambda: about(a, rid)["confirmed"], 1)
    b.admin.ok(f"POST /reshares/{rid}/supersede", {})
    second = reshared([b, c], 2, joining=[e])
    vote(a, "confirm-deletion")
    until(lambda: key_state(a, a.key_id), "erased")
    until(lambda: about(b, rid)["deleted"], 1)
    assert (about(a, rid)["state"], key_state(b, b.key_id)) == ("committed", "retiring")
    cluster.vertices[2].kill("worker")
    try:
        # Wait until A knows that B has taken part in another attempt.
        until(lambda: "PROMISED" in kinds_about_other_attempts(a, rid), True)
        assert about(a, rid)["ways_on"]["carry"]["open"]
        a.admin.ok(f"POST /reshares/{rid}/carry", {"reason": "B promised another attempt"})
        until(lambda: [key_state(party, party.key_id) for party in first], ["active"] * 3)
    finally:
        cluster.vertices[2].restart("worker")
    until(lambda: key_state(b, b.key_id), "erased")
    until(lambda: key_state(second[0], second[0].key_id), "discarded")
    sign([first[0], first[2]])
    assert {party.key["public_key"] for party in first} == {public}

    # C was down until now. It gets the receipts, and erases its old share because the first attempt is complete.
    bundle = a.user.ok(f"GET /reshares/{rid}/receipts")
    c.user.ok(f"POST /reshares/{rid}/receipts", bundle)
    until(lambda: key_state(c, c.key_id), "erased")
    until(lambda: key_state(second[1], second[1].key_id), "discarded")


def test_key_survives_a_party_that_confirms_and_aborts(cluster: Cluster, parties: list[Party]) -> None:
    """Let C sign contradictory receipts: A gets a confirmation of the reshare, and B gets an abort.

    A and B must destroy no new share. The reshare completes after the operators of A and B agree to continue.
    """
    a, b, c = parties[:3]
    public = keygen([a, b, c], 2)
    new = reshared([a, b, c], 2)
    rid = rid_of(a, new[0])
    confirmed, failed, aborted = false_receipts(cluster.vertices[2], rid, "CONFIRMED", "FAILED", "ABORTED")
    vote(a, "confirm-deletion")
    until(lambda: about(a, rid)["confirmed"], 1)
    cluster.vertices[1].kill("worker")
    try:
        assert a.user.ok(f"POST /reshares/{rid}/receipts", {"receipts": [confirmed]})["new"] == 1
        until(lambda: key_state(a, a.key_id), "erased")
        assert b.user.ok(f"POST /reshares/{rid}/receipts", {"receipts": [failed, aborted]})["new"] == 2
    finally:
        cluster.vertices[1].restart("worker")
        cluster.wait_ready()
    for party in (a, b):
        until(lambda party=party: "two_faces" in about(party, rid)["alarms"], True)
        assert {named for named, *_ in about(party, rid)["conflicts"]} == {c.keygen_id}
    until(lambda: key_state(b, b.key_id), "active")  # the attempt is aborted for B, and committed for A
    assert {key_state(party, party.key_id) for party in new[:2]} <= {"quarantined", "parked"}, (
        "no new share may be destroyed"
    )
    assert [each["decision"] for each in about(b, rid)["decisions"] if each["open"]] == ["agree", "discard"]

    for party in (a, b):
        party.admin.ok(f"POST /reshares/{rid}/agree", {"reason": "C lies; we go on"})
    until(lambda: key_state(b, b.key_id), "erased")
    until(lambda: [key_state(party, party.key_id) for party in new[:2]], ["active"] * 2)
    sign(new[:2])
    assert {party.key["public_key"] for party in new} == {public}


def test_false_deletion_receipt_is_tolerated_with_one_more_required_deletion(
    cluster: Cluster, parties: list[Party]
) -> None:
    """Let C falsely sign that it has deleted its old share.

    This reshare requires three deletions instead of two. So the new shares can sign only after A and B have both
    deleted their old ones.
    """
    a, b, c = parties[:3]
    keygen([a, b, c], 2)
    over = reshare_body(a, [a, b, c], 2, room(a, 3)) | {"deletions_required": 4}
    assert a.user.call("POST /ecdsa/reshare/existing-party", over).error == (400, "bad_n_and_t_params")
    new = reshared([a, b, c], 2, deletions_required=3)
    rid = rid_of(a, new[0])
    assert {about(party, rid)["deletions_required"] for party in (a, b, c)} == {3}
    signed = false_receipts(cluster.vertices[2], rid, "CONFIRMED", "DELETED")
    for party in (a, b):
        party.user.ok(f"POST /reshares/{rid}/receipts", {"receipts": signed})
    vote(a, "confirm-deletion")
    until(lambda: about(b, rid)["confirmed"], 2)
    assert [key_state(party, party.key_id) for party in (a, b)] == ["retiring"] * 2
    sign([a, b])
    vote(b, "confirm-deletion")
    until(lambda: [key_state(party, party.key_id) for party in new[:2]], ["active"] * 2)
    assert [refused(party) for party in (a, b)] == ERASED
    sign(new[:2])
