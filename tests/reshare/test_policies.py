"""Tests of policies during the life of a key: refused calls change nothing, and new shares keep their policies."""

from functools import partial
from typing import Any

import pytest
from django.db import transaction

from audit.models import Decision
from keys.calls.sealed_secrets import AnswerKey
from keys.exports import backup
from keys.models import KeyShare, PairState, Policy, ProtocolSession, ShareExport
from keys.policies import attaching, editing
from keys.policies.check import Permit, use_permits
from keys.policies.request import GuardedCall
from keys.safeguards import stopping
from keys.shares.storage import journal_entry, share_row_from_journal, share_store
from keys.signing import batch as batch_signing
from reshare.engine import step_runner
from reshare.models import Reshare
from reshare.protocol import handler as kind
from reshare.services import delete_share
from tests.audit.logged import refused_calls
from tests.life import Party, Vertex, start_blocked
from tests.reshare.requests import (
    existing_request,
    joining_request,
    new_quorum,
    refresh,
    refresh_request,
    request_fields,
    reshare,
)
from vertex.errors import ApiError

pytestmark = pytest.mark.check


def bind(party: Party, kind: str, **parameters: Any) -> None:
    rule = editing.built_in_rule_add(name=kind, kind=kind, parameters=parameters, actor="admin")
    policy = editing.policy_create(name=kind, rules=[rule.id], actor="admin")
    attaching.key_policy_set(key_id=party.key_id, policy_id=policy.id, actor="admin")


def successor(party: Party) -> KeyShare:
    return KeyShare.objects.get(predecessor=party.key_id)


def test_call_refused_by_a_policy_starts_no_session(vertex: Vertex) -> None:
    parties = vertex.keygen("ab", 2)
    party = parties[0]
    bind(party, "allowed_actions", actions=["export"])
    room, operation = vertex.room(2), vertex.operation(party)
    before = ProtocolSession.objects.count()
    calls = {
        "sign": lambda: vertex.ask_sign(party, room),
        "reshare": lambda: existing_request(**request_fields(vertex, party, room), **new_quorum(parties)),
        "refresh": lambda: refresh_request(**request_fields(vertex, party, room)),
        "delete": lambda: delete_share.delete_request(
            user=party.user, operation=operation, key_id=party.key_id, scheme="ecdsa"
        ),
    }
    for action, call in calls.items():
        with pytest.raises(ApiError, match=f"rule allowed_actions: {action} is not among") as refused:
            call()
        assert refused.value.err_type == "policy_validation_failed"
    assert (ProtocolSession.objects.count(), party.state) == (before, "active")
    assert refused_calls("policy.denied") == len(calls)


def test_export_and_backup_refused_by_a_policy_change_nothing(vertex: Vertex, settings: Any) -> None:
    settings.VERTEX_BACKUP = "plaintext"
    party, other = vertex.keygen("ab", 2)
    bind(party, "allowed_actions", actions=["sign"])
    before = ProtocolSession.objects.count()
    operation = vertex.operation(party)
    calls = {
        "export": lambda: vertex.ask_export(party, other, vertex.room(2)),
        "backup": lambda: backup.backup_request(
            user=party.user,
            operation=operation,
            key_id=party.key_id,
            scheme="ecdsa",
            answer_to=AnswerKey().public,
        ),
    }
    for action, call in calls.items():
        with pytest.raises(ApiError, match=f"rule allowed_actions: {action} is not among") as refused:
            call()
        assert refused.value.err_type == "policy_validation_failed"
    vertex.run()
    operation.refresh_from_db()
    assert (ProtocolSession.objects.count(), operation.state) == (before, "pending")
    assert (ShareExport.objects.exists(), party.share.exported_at) == (False, None)


def test_joining_needs_no_permission_by_the_policy(vertex: Vertex) -> None:
    party, other = vertex.party("a"), vertex.party("b")
    bind(party, "allowed_actions", actions=["export"])
    assert joining_request(**request_fields(vertex, party), **new_quorum([party, other])).role == "joining"


def test_repeated_deletion_needs_no_approval(vertex: Vertex) -> None:
    party = vertex.party("a")
    bind(party, "operator_approval")
    KeyShare.objects.filter(id=party.key_id).update(state="discarded")
    operation = vertex.operation(party)
    delete_share.delete_request(user=party.user, operation=operation, key_id=party.key_id, scheme="ecdsa")
    operation.refresh_from_db()
    assert operation.result == {}
    assert not Decision.objects.exists()


@pytest.mark.parametrize("one_room", [True, False])
def test_only_the_refused_requests_of_a_batch_fail(vertex: Vertex, one_room: bool) -> None:
    party = vertex.keygen("ab", 2)[0]
    bind(party, "message_prefix", prefixes=["01"])
    operation, room = vertex.operation(party), vertex.room(2)
    requests = [
        {
            "key_id": party.key_id,
            "room_uuid": room if one_room else vertex.room(2),
            "msg": byte * 32,
            "hash_algo": "sha256",
        }
        for byte in (b"\1", b"\2", b"\1")
    ]
    batch_signing.start_batch(
        user=party.user, operation=operation, scheme="ecdsa", requests=requests, deadline=operation.deadline
    )
    sessions = ProtocolSession.objects.filter(kind="sign")
    if one_room:
        errors = [item.get("error", {}).get("err_type") for item in sessions.get().params["items"]]
        assert errors == [None, "policy_validation_failed", None]
    else:
        assert sorted(session.room for session in sessions) == sorted(requests[n]["room_uuid"] for n in (0, 2))
        part = operation.parts.get(index=1)
        assert part.result["err_type"] == "policy_validation_failed"


def test_new_share_has_the_policy_of_its_predecessor(vertex: Vertex) -> None:
    parties = vertex.keygen("abc", 2)
    bind(parties[0], "allowed_actions", actions=["refresh"])
    refresh(vertex, parties)
    policy_id = parties[0].share.policy_id
    assert policy_id is not None
    assert [successor(party).policy_id for party in parties] == [policy_id, None, None]


def test_policy_attached_during_a_reshare_applies_to_the_new_share(vertex: Vertex) -> None:
    parties = vertex.keygen("abc", 2)
    reshare(vertex, parties, [], 3)
    assert successor(parties[0]).state == "quarantined"
    bind(parties[0], "allowed_actions", actions=["refresh"])
    assert successor(parties[0]).policy_id == parties[0].share.policy_id is not None
    attaching.key_policy_set(key_id=parties[0].key_id, policy_id=None, actor="admin")
    assert successor(parties[0]).policy_id is None


@pytest.mark.parametrize("change", ["attached", "detached and deleted"])
def test_new_share_gets_a_policy_that_changes_before_its_row_exists(
    vertex: Vertex, monkeypatch: pytest.MonkeyPatch, change: str
) -> None:
    parties = vertex.keygen("ab", 2, "ed25519")
    if change != "attached":
        bind(parties[0], "allowed_actions", actions=["refresh"])

    def store_and_change(*, share: KeyShare, **stored: Any) -> None:
        share_store(share=share, **stored)
        if share.predecessor_id != parties[0].key_id:
            return
        if change == "attached":
            bind(parties[0], "allowed_actions", actions=["refresh"])
        else:
            attaching.key_policy_set(key_id=parties[0].key_id, policy_id=None, actor="admin")
            editing.policy_delete(policy_id=Policy.objects.get().id, actor="admin")

    monkeypatch.setattr(step_runner, "share_store", store_and_change)
    refresh(vertex, parties)
    assert (successor(parties[0]).state, successor(parties[0]).policy) == ("active", Policy.objects.first())


def test_new_share_gets_a_policy_that_is_attached_while_its_row_is_made(vertex: Vertex) -> None:
    parties = vertex.keygen("ab", 2, "ed25519")
    [row, _] = reshare(vertex, parties, [], 2)
    record = journal_entry(successor(parties[0]))
    assert record is not None
    Reshare.objects.filter(id=row.id).update(new_share=None)
    PairState.objects.filter(share=successor(parties[0])).delete()
    successor(parties[0]).delete()
    with transaction.atomic():
        bind(parties[0], "allowed_actions", actions=["refresh"])
        stored = start_blocked(lambda: share_row_from_journal(record))
    stored.result()
    assert successor(parties[0]).policy == Policy.objects.get()


def test_policy_attached_by_an_old_key_id_does_not_deadlock_with_a_signature(vertex: Vertex) -> None:
    parties = vertex.keygen("ab", 2, "ed25519")
    refresh(vertex, parties)
    policy = editing.policy_create(name="of user and key", rules=[], actor="admin")
    attaching.user_policy_set(user_id=parties[0].user.id, policy_id=policy.id, actor="admin")
    attach = partial(attaching.key_policy_set, key_id=parties[0].key_id, policy_id=policy.id, actor="admin")
    with transaction.atomic():
        signing = KeyShare.objects.select_for_update(no_key=True).get(predecessor=parties[0].key_id)
        attached = start_blocked(attach)
        use_permits([Permit(GuardedCall.from_fields(signing, "sign", {"msg": b""}))])
    attached.result()
    assert successor(parties[0]).policy == policy


def test_party_that_has_stored_its_share_continues_although_the_vertex_is_stopped(
    vertex: Vertex, monkeypatch: pytest.MonkeyPatch
) -> None:
    parties, real, stored = vertex.keygen("ab", 2), kind.advance, list[bytes]()

    def dies_once(identity: bytes, gid: bytes, **material: Any) -> Any:
        seen = real(identity, gid, **material)
        if "results" in material:
            stored.append(identity)
        if "results" in material and len(stored) == 2:
            stopping.stop(actor="admin", reason="theft")
            raise OSError("the machine died after the share was stored")
        return seen

    monkeypatch.setattr(kind, "advance", dies_once)
    rows = reshare(vertex, parties, [], 2)
    ProtocolSession.objects.update(poll_at=None)
    vertex.run()
    for row in rows:
        row.refresh_from_db()
    assert [row.run for row in rows] == ["through"] * 2
    assert len(stored) == 3, "the second party must be continued after its crash"
