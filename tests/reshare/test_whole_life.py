"""Tests of the whole life of a key with real sessions: keygen, signature, reshare, and signature by the new quorum."""

from audit.models import Deletion, Event
from keys.models import KeyShare, Operation, ProtocolSession
from reshare.models import Reshare
from tests.decided import abort, confirm
from tests.life import Vertex
from tests.reshare.requests import existing_request, new_parties, new_party, new_quorum, request_fields, reshare

__all__ = ["new_party", "reshare"]  # tests in other folders import these names from here


def test_key_can_sign_before_and_after_a_reshare(vertex: Vertex) -> None:
    old = vertex.keygen("abc", 2)
    assert [party.state for party in old] == ["active"] * 3
    signed = vertex.sign(old[:2])
    assert [operation.state for operation in signed] == ["done"] * 2
    assert signed[0].result == signed[1].result

    joiner = vertex.party("d")
    rows = reshare(vertex, old[:2], [joiner], 2)
    assert [row.state for row in rows] == ["voting"] * 3
    new = new_parties([*old[:2], joiner], rows)
    assert [party.state for party in new] == ["quarantined"] * 3
    assert [party.state for party in old] == ["retiring", "retiring", "active"]
    assert vertex.sign([old[0], old[2]])[0].state == "done", "the old quorum signs until it erases"

    confirm(rows[0])
    vertex.run()
    assert [party.state for party in new] == ["quarantined"] * 3
    confirm(rows[1])
    vertex.run()
    assert [party.state for party in new] == ["active"] * 3
    assert [party.state for party in old] == ["erased", "erased", "active"]
    assert {bytes(party.share.public_key or b"") for party in new} == {bytes(old[2].share.public_key or b"")}
    assert [operation.state for operation in vertex.sign(new[1:])] == ["done"] * 2
    assert set(Reshare.objects.values_list("state", flat=True)) == {"complete"}
    own = Deletion.objects.filter(own=True).values_list("state", flat=True)
    assert sorted(own) == ["erased", "erased", "pending"]
    assert not ProtocolSession.objects.filter(data_key__isnull=False).exists()
    assert Event.objects.filter(action="reshare.deleted").count() == 2


def test_aborted_reshare_keeps_the_old_quorum_and_parks_the_new_shares(vertex: Vertex) -> None:
    old = vertex.keygen("abc", 2)
    rows = reshare(vertex, old, [], 2)
    new = new_parties(old, rows)
    confirm(rows[0])
    for row in rows[1:]:
        abort(row)
    vertex.run()
    assert [party.state for party in new] == ["parked"] * 3
    assert [party.state for party in old] == ["active"] * 3
    assert vertex.sign(old[1:])[0].state == "done"
    assert [row.state for row in Reshare.objects.all()] == ["aborted"] * 3
    again = reshare(vertex, old, [], 3)
    for row in again:
        confirm(row)
    vertex.run()
    assert {row.state for row in again if not row.refresh_from_db()} == {"clean"}
    assert [party.state for party in new] == ["discarded"] * 3, "another attempt is complete"
    assert not ProtocolSession.objects.filter(finished_at=None, sid=again[0].rid).exists()


def test_reshare_ends_at_once_if_a_joiner_expects_another_key(vertex: Vertex) -> None:
    old = vertex.keygen("abc", 2)
    rows = reshare(vertex, old[:2], [vertex.party("d")], 2, expected_pubkey=b"\x02" + bytes(31) + b"\x07")
    assert [row.state for row in rows] == ["aborted"] * 3
    assert [party.state for party in old] == ["active"] * 3
    assert not Operation.objects.filter(state="pending").exists()


def test_reshare_changes_nothing_while_a_party_is_missing(vertex: Vertex) -> None:
    old = vertex.keygen("abc", 2)
    room = vertex.room(3)
    for party in old[:2]:
        existing_request(**request_fields(vertex, party, room), **new_quorum(old))
    vertex.run()
    assert set(ProtocolSession.objects.filter(kind="reshare").values_list("state", flat=True)) == {"waiting"}
    assert [party.state for party in old] == ["active"] * 3
    assert KeyShare.objects.count() == 3
