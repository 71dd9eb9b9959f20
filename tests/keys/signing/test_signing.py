"""Tests of signing. A vertex must ban a cheater before it sends anything else. It must record the release of a
signature share before it sends the share.
"""

import time
from collections.abc import Callable
from contextlib import nullcontext
from functools import partial
from typing import Any
from unittest.mock import Mock
from uuid import uuid4

import pytest
from django.db import OperationalError, transaction
from django.utils import timezone

from audit import services as audit
from audit.models import Event
from keys.models import ApiUser, KeyShare, Operation, PairState, ProtocolSession, Stop
from keys.safeguards.stopping import stop
from keys.sessions import worker
from keys.sessions.lease import Lease, LeaseLost
from keys.sessions.rooms import Room
from keys.sessions.services import room_full
from keys.sessions.start import Participant
from keys.sessions.worker import api_error
from keys.shares.bans import destroy_banned_pairs
from keys.shares.storage import pairs_open, share_row_from_journal, share_store
from keys.signing.handler import SignHandler, pair_check, release
from keys.signing.start import start_signing
from keystore import KeystoreUnavailable, keystore
from mpc.errors import Abort, Blame, CheckFailed
from mpc.protocol import Release
from mpc.sign import ClaimSid, PairCheck
from tests.keys.session_runs import signing_session
from tests.life import RELAY, Vertex, in_parallel, start_blocked
from tests.mpc.simulator import identity, key
from tests.reshare.attempts import old_share, public
from vertex.errors import ApiError

RELEASE = Release(bytes(32), ())


@pytest.fixture
def session(share: KeyShare) -> ProtocolSession:
    return signing_session(share)


def check(verify: Callable[[], Any], peer: str = "b") -> PairCheck:
    return PairCheck(public(peer), bytes(32), verify)


def fail(name: str = "extension") -> Any:
    raise CheckFailed(name)


def test_successful_pair_check_returns_its_result(share: KeyShare) -> None:
    assert pair_check(share, check(lambda: "sender")) == "sender"
    assert not PairState.objects.filter(banned_at__isnull=False).exists()


def test_failed_pair_check_bans_the_peer_and_destroys_the_pairs_key(share: KeyShare) -> None:
    ref = str(PairState.objects.get(share=share, peer=public("b")).data_key)
    with pytest.raises(Blame) as blamed:
        pair_check(share, check(fail))
    assert blamed.value.culprits == {public("b")}
    assert blamed.value.ban
    row = PairState.objects.get(share=share, peer=public("b"))
    assert (row.sealed, row.data_key, row.banned_at is None) == (None, None, False)
    assert not keystore().keys.exists(ref)
    event = Event.objects.latest("seq")
    assert (event.action, event.data) == ("pair.banned", {"peer": public("b").hex(), "check": "extension"})
    assert set(pairs_open(share)) == {public("c")}, "the other pair is unchanged"


def test_peer_is_banned_even_if_the_keystore_is_unavailable(share: KeyShare, monkeypatch: pytest.MonkeyPatch) -> None:
    ref = str(PairState.objects.get(share=share, peer=public("b")).data_key)
    with monkeypatch.context() as patch:
        patch.setattr(keystore().keys, "destroy", Mock(side_effect=KeystoreUnavailable("Vault does not answer")))
        with pytest.raises(Blame):
            pair_check(share, check(fail))
    row = PairState.objects.get(share=share, peer=public("b"))
    assert (row.sealed, row.data_key, row.banned_at is None) == (None, ref, False)
    with pytest.raises(Abort, match="banned"):
        pair_check(share, check(lambda: pytest.fail("it was checked")))
    assert keystore().keys.exists(ref)
    destroy_banned_pairs()
    row.refresh_from_db()
    assert (row.data_key, keystore().keys.exists(ref)) == (None, False)


@pytest.mark.parametrize(
    ("error", "err_type"),
    [
        (KeystoreUnavailable("Vault does not answer"), "not_ready"),
        (OperationalError("terminating connection due to unexpected postmaster exit"), "executor_result"),
        (TypeError("a bug"), "internal_problem"),
    ],
    ids=["keystore unavailable", "database unavailable", "bug"],
)
def test_error_of_a_signing_session_has_the_matching_type(error: Exception, err_type: str) -> None:
    assert api_error(error).err_type == err_type


def test_a_restored_row_does_not_lift_a_ban(share: KeyShare) -> None:
    before = PairState.objects.filter(share=share, peer=public("b")).values("sealed", "data_key", "banned_at")[0]
    with pytest.raises(Blame):
        pair_check(share, check(fail))
    PairState.objects.filter(share=share, peer=public("b")).update(**before)
    assert set(pairs_open(share)) == {public("c")}


def test_two_checks_of_one_pair_never_run_at_once(share: KeyShare) -> None:
    inside: list[int] = []
    most: list[int] = []

    def verify() -> None:
        inside.append(1)
        KeyShare.objects.count()
        most.append(len(inside))
        inside.pop()

    in_parallel([lambda: pair_check(share, check(verify))] * 6)
    assert most == [1] * 6


def test_all_parties_that_cheated_are_banned(share: KeyShare, session: ProtocolSession) -> None:
    SignHandler().record_bans(session, Blame({public("b"), public("c")}, "the checks of round 2 failed", ban=True))
    assert pairs_open(share) == {}
    assert Event.objects.filter(action="pair.banned").count() == 2
    SignHandler().record_bans(session, Blame({public("b")}, "again", ban=True))
    assert Event.objects.filter(action="pair.banned").count() == 2


def test_a_blame_without_ban_bans_nobody(share: KeyShare, session: ProtocolSession) -> None:
    SignHandler().record_bans(session, Blame({public("b")}, "a wrong commitment"))
    assert set(pairs_open(share)) == {public("b"), public("c")}


@pytest.mark.parametrize("state", ["active", "retiring"])
def test_release_of_a_signature_share_is_recorded(session: ProtocolSession, state: str) -> None:
    KeyShare.objects.filter(id=session.share_id).update(state=state)
    release(session, Lease(session.id, 0), RELEASE)
    event = Event.objects.latest("seq")
    assert (event.action, event.data["digest"]) == ("sign.released", "11" * 32)


@pytest.mark.parametrize(
    ("state", "err_type"),
    [
        ("superseded", "share_superseded"),
        ("quarantined", "key_operation_before_keygen"),
        ("parked", "reshare_not_complete"),
        ("erased", "share_erased"),
    ],
)
def test_share_that_must_not_sign_releases_no_signature(session: ProtocolSession, state: str, err_type: str) -> None:
    material = {"sealed_share": None, "data_key": None} if state == "erased" else {}
    KeyShare.objects.filter(id=session.share_id).update(state=state, **material)
    with pytest.raises(ApiError) as refused:
        release(session, Lease(session.id, 0), RELEASE)
    assert refused.value.err_type == err_type
    assert not Event.objects.exists()


@pytest.mark.parametrize(("peers", "released"), [("b", False), ("bc", False), ("c", True)])
def test_no_signature_share_is_released_to_a_party_that_was_banned_meanwhile(
    session: ProtocolSession, peers: str, released: bool
) -> None:
    PairState.objects.filter(share=session.share_id, peer=public("b")).update(banned_at=timezone.now())
    checkpoint = Release(bytes(32), tuple(public(name) for name in peers))
    with nullcontext() if released else pytest.raises(Abort, match="banned"):
        SignHandler().checkpoint(session, Lease(session.id, 0), checkpoint)
    assert Event.objects.filter(action="sign.released").exists() == released


def test_worker_without_lease_releases_no_signature(session: ProtocolSession) -> None:
    with pytest.raises(LeaseLost):
        release(session, Lease(session.id, 5), RELEASE)
    assert not Event.objects.exists()


@pytest.mark.parametrize("sid", [bytes(32), bytes(range(32))], ids=["same sid", "another sid"])
def test_only_one_of_two_workers_with_the_same_fence_signs(session: ProtocolSession, sid: bytes) -> None:
    """Two workers have the same fence if a crash of the database has lost the first worker's claim."""
    twin = ProtocolSession.objects.get(id=session.id)
    SignHandler().checkpoint(session, Lease(session.id, 0), ClaimSid(RELEASE.sid))
    for checkpoint in (ClaimSid(sid), Release(sid, ())):
        with pytest.raises(LeaseLost):
            SignHandler().checkpoint(twin, Lease(twin.id, 0), checkpoint)
    release(session, Lease(session.id, 0), RELEASE)
    assert Event.objects.filter(action="sign.released").count() == 1


def test_signing_works_until_the_share_is_superseded(vertex: Vertex) -> None:
    parties = vertex.keygen("ab", 2)
    operations = vertex.sign(parties)
    assert [operation.state for operation in operations] == ["done", "done"]
    assert set(operations[0].result) == {"r", "s", "v", "der"}
    assert Event.objects.filter(action="sign.released").count() == 2
    KeyShare.objects.filter(id=parties[1].key_id).update(state="superseded")
    room = vertex.room(2)
    with pytest.raises(ApiError) as refused:
        vertex.ask_sign(parties[1], room)
    assert refused.value.err_type == "share_superseded"


@pytest.mark.parametrize("size", [2, None], ids=["joins with its first message", "joins first"])
def test_share_superseded_after_the_request_does_not_sign(vertex: Vertex, size: int | None) -> None:
    parties = vertex.keygen("ab", 2)
    room = str(uuid4()) if size else vertex.room(2)
    operations = [vertex.ask_sign(party, room, room_size=size) for party in parties]
    KeyShare.objects.filter(id=parties[0].key_id).update(state="superseded")
    in_parallel([lambda: worker.run_next_session("sign")] * 2)
    for operation in operations:
        operation.refresh_from_db()
    assert [operation.state for operation in operations] == ["failed", "failed"]
    assert operations[0].result["err_type"] == "share_superseded"
    assert "another party refused" in operations[1].result["err_msg"]
    assert not Event.objects.filter(action="sign.released").exists()


def test_signer_that_waits_for_a_late_party_starts_again(vertex: Vertex) -> None:
    parties, room = vertex.keygen("ab", 2), str(uuid4())
    operations = [vertex.ask_sign(parties[0], room, room_size=2)]
    vertex.run_signers()
    assert ProtocolSession.objects.get(operation=operations[0]).state == "waiting"
    assert vertex.relay.rooms[room].slots == {}, "a message that was sent can't be sent again with other nonces"
    operations.append(vertex.ask_sign(parties[1], room, room_size=2))
    join_late = partial(worker.run_next_session, "sign")
    in_parallel(
        [join_late, lambda: (_until_full(vertex, room), room_full(url=RELAY, room=room, filled=1, size=2), join_late())]
    )
    for operation in operations:
        operation.refresh_from_db()
    assert [operation.state for operation in operations] == ["done", "done"]


def _until_full(vertex: Vertex, room: str) -> None:
    while vertex.relay.rooms[room].filled is None:
        time.sleep(0.01)


def test_journal_does_not_change_the_row_of_an_active_share(vertex: Vertex, share: KeyShare) -> None:
    made = key("abc", 2)[identity("b").public]
    record = share_store(share=old_share("b"), opened=made.share, pairs=made.pairs, digest=made.digest, extra={})
    assert share_row_from_journal(record)[1] is False


def test_no_signature_share_is_released_after_a_stop(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    """Stop the vertex after the release was checked, and before its event is recorded."""
    parties, record_each = vertex.keygen("ab", 2, "ed25519"), audit.record_each

    def stop_first(*, action: str, **event: Any) -> None:
        if action == "sign.released" and not Stop.objects.exists():
            in_parallel([lambda: stop(actor="admin", reason="theft")])
        record_each(action=action, **event)

    monkeypatch.setattr(audit, "record_each", stop_first)
    assert [operation.state for operation in vertex.sign(parties)] == ["failed"] * 2
    assert not Event.objects.filter(action="sign.released").exists()


def test_waiting_signature_ends_if_its_api_key_was_revoked_while_it_joined(vertex: Vertex) -> None:
    [party, _] = vertex.keygen("ab", 2, "ed25519")
    operation = vertex.ask_sign(party, vertex.room(2))
    Operation.objects.filter(id=operation.id).update(token="revoked")
    vertex.run_signers()
    operation.refresh_from_db()
    assert (operation.state, (operation.result or {})["err_type"]) == ("failed", "access_denied")


@pytest.mark.parametrize("locked", [KeyShare, ApiUser])
def test_call_to_sign_does_not_deadlock_with_a_change_of_its_share_or_user(vertex: Vertex, locked: Any) -> None:
    """A reshare, a new policy and a new API key all lock such a row, and then record an event."""
    [party, _] = vertex.keygen("ab", 2, "ed25519")
    room, operation = vertex.room(2), Operation(user=party.user, action="ed25519.sign", deadline=timezone.now())
    signer = Participant(party.user, party.key_id, "ed25519", Room(room, None, operation.deadline), operation)
    with transaction.atomic():
        list(locked.objects.select_for_update())
        call = start_blocked(lambda: start_signing(signer, {"key_id": party.key_id, "msg": b""}))
        audit.record(action="policy.attached", actor="admin", subject="", data={})
    call.result()
    newest = Event.objects.order_by("-seq").values_list("action", flat=True)[:2]
    assert list(newest) == ["sign.requested", "policy.attached"]
