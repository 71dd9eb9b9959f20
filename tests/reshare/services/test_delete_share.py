"""Tests of the deletion of shares by their users.

During a reshare, a user can delete a share only if a policy allows it.
"""

import pytest
from django.db import transaction

from audit.models import Deletion, Event
from keys.calls import operations
from keys.models import KeyShare, Operation, Policy, ProtocolSession
from keys.shares.erasure import share_key_exists
from mpc.identity import verify
from reshare.engine.executor import advance
from reshare.evidence import acceptor_record
from reshare.models import SharingOrder
from reshare.protocol.hello import old_quorum_of
from reshare.services import delete_share
from tests.decided import confirm, decide, with_approval
from tests.life import Party, Vertex
from tests.reshare.attempts import Attempt, check_invariants, old_quorum, old_share, old_states, public, take_snapshot
from tests.reshare.requests import new_parties, reshare
from vertex.errors import ApiError

pytestmark = pytest.mark.long


@pytest.fixture
def old(vertex: Vertex) -> None:
    old_quorum()


def ask_deletion(vertex: Vertex, share: KeyShare) -> Operation:
    """Request the deletion of a share, which queues a task. Return the operation."""
    operation = vertex.operation(Party("", share.user, share.id, bytes(share.identity.public)))
    request = {"user": share.user, "operation": operation, "key_id": share.id, "scheme": "ecdsa"}
    with_approval(lambda: delete_share.delete_request(**request))
    return operation


def delete(vertex: Vertex, share: KeyShare) -> Operation:
    """Request the deletion of a share, run the queued task as a worker would, and return the operation."""
    operation = ask_deletion(vertex, share)
    if vertex.tasks and vertex.tasks[-1][0] == "reshare.delete":
        delete_share.delete_task(*vertex.tasks[-1][1])
    operation.refresh_from_db()
    return operation


def error_of_delete(vertex: Vertex, share: KeyShare) -> str:
    with pytest.raises(ApiError) as error:
        delete(vertex, share)
    return error.value.err_type


@pytest.mark.usefixtures("old")
def test_active_share_is_erased_by_its_user(vertex: Vertex) -> None:
    assert delete(vertex, old_share("a")).result == {}
    assert old_states() == ["erased", "active", "active"]
    assert not share_key_exists(old_share("a"))
    gid = bytes(old_share("a").gid or b"")
    assert acceptor_record.read(public("a"), gid).deleted
    stated = Event.objects.get(action="reshare.give_up").data["statement"]
    assert verify(public("a"), "given-up", (gid,), bytes.fromhex(stated))
    assert delete(vertex, old_share("a")).result == {}, "a repeated call is no error"
    assert Event.objects.filter(action="share.deletion_asked").count() == 1


def test_deleted_share_can_not_sign(vertex: Vertex) -> None:
    parties = vertex.keygen("abc", 2)
    delete(vertex, KeyShare.objects.get(id=parties[0].key_id))
    with pytest.raises(ApiError) as refused:
        vertex.sign(parties[:2])
    assert refused.value.err_type == "share_erased"


@pytest.mark.usefixtures("old")
def test_party_without_a_share_confirms_the_next_reshare_automatically(vertex: Vertex) -> None:
    delete(vertex, old_share("c"))
    attempt = Attempt("abd").run_until_promised()
    assert [attempt.receipt_kinds(name) for name in "abc"] == [["PROMISED"], ["PROMISED"], []]
    attempt.end_protocol()
    attempt.advance()
    attempt.confirm_and_settle("a")
    assert "CONFIRMED" in attempt.receipt_kinds("c"), "automatically, because it has no share"
    assert {"DELETED"} <= set(attempt.receipt_kinds("c"))
    assert old_states() == ["erased"] * 3
    check_invariants(attempt)


@pytest.mark.usefixtures("old")
def test_user_cannot_delete_a_retiring_share(vertex: Vertex) -> None:
    attempt = Attempt().run_until_stored()
    assert error_of_delete(vertex, old_share("a")) == "deletion_not_ready"
    assert attempt.receipt_kinds("a") == ["PROMISED", "STORED"]


def test_user_can_delete_a_retiring_share_if_an_earlier_policy_allows_it(vertex: Vertex) -> None:
    parties = vertex.keygen("abc", 2)
    policy = Policy.objects.create(name="its user confirms", confirms_deletion=True)
    KeyShare.objects.filter(id=parties[0].key_id).update(policy=policy)
    reshare(vertex, parties, [], 2)
    assert delete(vertex, parties[0].share).result == {}
    assert sorted(Deletion.objects.values_list("state", flat=True)) == ["confirmed", "pending", "pending"]
    assert delete(vertex, parties[0].share).result == {}


def test_policy_attached_during_a_reshare_does_not_allow_deletion(vertex: Vertex) -> None:
    # In an earlier version, a policy attached during a reshare let one API call at each vertex delete the old quorum's
    # shares.
    parties = vertex.keygen("abc", 2)
    reshare(vertex, parties, [], 2)
    policy = Policy.objects.create(name="confirms", confirms_deletion=True)
    KeyShare.objects.update(policy=policy)
    vertex.run()
    assert error_of_delete(vertex, parties[0].share) == "deletion_not_ready"
    assert set(Deletion.objects.values_list("state", flat=True)) == {"pending"}
    assert [party.state for party in parties] == ["retiring"] * 3


@pytest.mark.usefixtures("old")
def test_key_without_a_share_is_discarded(vertex: Vertex) -> None:
    party = vertex.party("d")
    assert delete(vertex, party.share).result == {}
    assert party.state == "discarded"


@pytest.mark.usefixtures("old")
@pytest.mark.parametrize("name", ["a", "d"])
def test_quarantined_share_cannot_be_deleted(vertex: Vertex, name: str) -> None:
    share = Attempt("abd").run_until_stored().row(name).new_share
    assert share is not None
    assert error_of_delete(vertex, share) == "reshare_conflict"


@pytest.mark.usefixtures("old")
def test_deletion_fails_if_a_reshare_has_begun_since_the_call(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    operation, attempt = ask_deletion(vertex, old_share("a")), Attempt()
    attempt.begin()
    attempt.end_protocol()
    delete_share.delete_task(*vertex.tasks[-1][1])
    operation.refresh_from_db()
    assert operation.result is not None
    assert operation.result["err_type"] == "reshare_conflict"
    assert not SharingOrder.objects.exists()
    assert old_states()[0] == "retiring"


def test_party_without_its_old_share_cannot_stay_in_a_superseding_attempt(vertex: Vertex) -> None:
    # A has erased its share, but B never does, so the attempt hangs. B and C then start another one, without A.
    parties = vertex.keygen("abc", 2)
    rows = reshare(vertex, parties, [], 2)
    for row in rows[1:]:
        decide("supersede", row.id, "admin")
    # The relay loses the room. So B's and C's sessions end before they receive any more receipts.
    sessions = ProtocolSession.objects.filter(finished_at=None)
    sessions.update(state="done", finished_at="2026-01-01T00:00:00Z", data_key=None, sealed_seed=None)
    KeyShare.objects.filter(id=parties[0].key_id).update(state="superseded")
    known = old_quorum_of(parties[0].share)
    assert known is not None
    assert known.identities == tuple(sorted(party.identity for party in parties))
    gid = bytes(parties[0].share.gid or b"")
    record = acceptor_record.read(parties[0].identity, gid)
    acceptor_record.replace(parties[0].identity, gid, expected=record, record=record._replace(accepted=record.promised))

    with pytest.raises(ApiError, match="Call departing-party instead"):
        reshare(vertex, parties, [], 2)
    again = reshare(vertex, parties[1:], [], 2)
    new = new_parties(parties[1:], again)
    assert [party.state for party in new] == ["quarantined"] * 2
    for row in again:
        confirm(row)
    vertex.run()
    assert [party.state for party in new] == ["active"] * 2
    assert vertex.sign(new)[0].state == "done"


@pytest.mark.usefixtures("old")
@pytest.mark.parametrize("erasable", [True, False])
def test_superseded_share_is_erased_when_its_user_deletes_it(
    vertex: Vertex, monkeypatch: pytest.MonkeyPatch, erasable: bool
) -> None:
    # The journal says that the share must be erased, but the share still exists when its user asks to delete it.
    share = old_share("a")
    gid, record = bytes(share.gid or b""), acceptor_record.read(public("a"), bytes(share.gid or b""))
    acceptor_record.replace(public("a"), gid, expected=record, record=record._replace(deleted=True))
    KeyShare.objects.filter(id=share.id).update(state="superseded")
    if not erasable:
        monkeypatch.setattr(delete_share, "advance", take_snapshot)
    answered = delete(vertex, old_share("a"))
    if erasable:
        assert (answered.status, answered.result, old_share("a").state) == (200, {}, "erased")
        assert not share_key_exists(old_share("a"))
    else:
        assert answered.result is not None
        assert (answered.status, answered.result["err_type"]) == (400, "share_superseded")
        assert old_share("a").state == "superseded"
    assert not SharingOrder.objects.exists(), "nothing was ordered"


@pytest.mark.usefixtures("old")
def test_deletion_is_not_carried_out_after_its_call_has_failed(vertex: Vertex) -> None:
    # In an earlier version, the order to delete a share outlived its failed API call. When a much later reshare was
    # aborted, the share was erased.
    share = old_share("a")
    operation = ask_deletion(vertex, share)
    with transaction.atomic():
        operations.finish(operation_id=operation.id, error=ApiError("executor_result", "it was not finished in time"))
    advance(public("a"), bytes(share.gid or b""))
    assert old_states() == ["active"] * 3
    assert delete(vertex, share).result == {}
    assert old_states() == ["erased", "active", "active"]
