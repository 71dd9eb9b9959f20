"""Tests of the export of a whole private key to one recipient. Exported shares are marked and can no longer sign."""

from typing import Any

import pytest
from coincurve import PublicKey

from audit.models import Event
from keys.calls import answers
from keys.calls.sealed_secrets import AnswerKey
from keys.exports import whole_key
from keys.keygen.importing import parse_private_key
from keys.models import Erasure, KeyShare, Operation, ShareExport
from keys.shares.permissions import require
from keystore import keystore
from mpc.schemes import group_of
from tests.life import Party, Vertex
from tests.reshare.requests import refresh_request, request_fields
from vertex.errors import ApiError

pytestmark = pytest.mark.long


def permission_of(key: KeyShare, action: Any) -> str:
    try:
        return require(key, action)
    except ApiError as error:
        return error.err_type


def decrypted_answer(operation: Operation, key: AnswerKey) -> dict[str, Any]:
    answer = answers.answer_of(operation, key).body
    assert isinstance(answer, dict)
    return answer


def error_of_export(vertex: Vertex, party: Party, to: Party) -> str:
    with pytest.raises(ApiError) as error:
        vertex.ask_export(party, to, vertex.room(2))
    return error.value.err_type


@pytest.mark.parametrize("scheme", ["ecdsa", "ed25519", "bip340"])
def test_recipient_gets_the_key_and_exported_shares_stop_signing(vertex: Vertex, scheme: str) -> None:
    a, b, c = vertex.keygen("abc", 2, scheme)
    key = AnswerKey()
    to_b, to_c = vertex.export([b, c], b, key.public)
    assert (to_b.state, to_c.state, to_c.result) == ("done", "done", {})
    answer = decrypted_answer(to_b, key)
    secret = bytes.fromhex(answer["private_key"])
    assert answer["chain_code"] == bytes(a.share.chain_code).hex()
    assert (answer["scheme"], answer["public_key"][-64:]) == (scheme, bytes(a.share.public_key).hex()[-64:])
    imported = parse_private_key(scheme, secret, "seed").reveal()  # the default of an import
    group = group_of(scheme)
    assert group.base_mul(group.decode_scalar(imported)).to_bytes() == bytes(b.share.public_key)
    if scheme != "ed25519":
        assert PublicKey.from_secret(secret).format() == bytes(b.share.public_key or b"")
    for party in (b, c):
        share = party.share
        assert share.exported_at is not None
        assert [permission_of(share, action) for action in ("sign", "reshare", "backup")] == ["share_superseded"] * 3
        assert [permission_of(share, action) for action in ("export", "derive", "read", "delete")] == ["ok"] * 4
        assert [(each.kind, each.caller) for each in ShareExport.objects.filter(share=share)] == [
            ("whole key", party.name)
        ]
    assert a.share.exported_at is None
    assert Event.objects.filter(action="key.exported").count() == 2
    assert [erasure.cause for erasure in Erasure.objects.all()] == [Erasure.Cause.EXPORT] * 2


def test_exported_key_cannot_sign_but_can_be_exported_again(vertex: Vertex) -> None:
    parties = vertex.keygen("ab", 2, "bip340")
    vertex.export(parties, parties[0])
    with pytest.raises(ApiError) as error:
        vertex.ask_sign(parties[1], vertex.room(2))
    assert (error.value.err_type, "was exported" in error.value.message) == ("share_superseded", True)
    first = parties[0].share.exported_at
    again = vertex.export(parties, parties[1])
    assert [operation.state for operation in again] == ["done", "done"]
    assert parties[0].share.exported_at == first
    assert ShareExport.objects.count() == 4


def test_exported_key_can_be_read_once_with_the_answer_key(vertex: Vertex) -> None:
    parties, key = vertex.keygen("ab", 2, "ed25519"), AnswerKey()
    operation = vertex.export(parties, parties[0], key.public)[0]
    assert answers.answer_of(operation).body == {}
    assert answers.public_result(operation) == {}
    assert set(decrypted_answer(operation, key)) == {"private_key", "chain_code", "scheme", "public_key"}
    operation.refresh_from_db()
    assert operation.result == {}


def test_share_is_not_exported_after_its_state_has_changed(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    """Change the shares' state after the export was requested. Then no share may be sent or marked as exported."""
    parties = vertex.keygen("ab", 2, "ed25519")
    original = whole_key.ExportHandler.checkpoint

    def change_state_first(kind: Any, session: Any, lease: Any, checkpoint: Any) -> Any:
        KeyShare.objects.filter(id=session.share_id).update(state="retiring")
        return original(kind, session, lease, checkpoint)

    monkeypatch.setattr(whole_key.ExportHandler, "checkpoint", change_state_first)
    done = vertex.export(parties, parties[0])
    assert {operation.result["err_type"] for operation in done} <= {"reshare_conflict", "executor_result"}
    assert [party.share.exported_at for party in parties] == [None, None]
    assert not ShareExport.objects.exists()
    room = next(reversed(vertex.relay.rooms.values()))
    assert not [place for place in room.slots if place[1] == 2]


def test_share_is_not_sent_if_its_export_cannot_be_recorded(vertex: Vertex, monkeypatch: pytest.MonkeyPatch) -> None:
    parties = vertex.keygen("ab", 2, "ed25519")
    monkeypatch.setattr(whole_key.ShareExport.objects, "create", lambda **fields: 1 / 0)
    vertex.export(parties, parties[0])
    room = next(reversed(vertex.relay.rooms.values()))
    assert not [place for place in room.slots if place[1] == 2]
    assert [party.share.exported_at for party in parties] == [None, None]


def test_export_mark_is_restored_from_the_journal(vertex: Vertex) -> None:
    parties = vertex.keygen("ab", 2, "ed25519")
    vertex.export(parties, parties[0])
    marked = parties[0].share.exported_at
    KeyShare.objects.update(exported_at=None)
    whole_key.restore_export_marks()
    assert parties[0].share.exported_at == marked
    assert len(keystore().journal.list("exported/")) == 2


def test_invalid_export_requests_are_refused(vertex: Vertex) -> None:
    parties = vertex.keygen("ab", 2, "ed25519")
    stranger = vertex.party("stranger", "ed25519")
    assert error_of_export(vertex, parties[0], stranger) == "bad_request_params"
    assert error_of_export(vertex, stranger, stranger) == "key_operation_before_keygen"


def test_export_is_refused_during_a_reshare(vertex: Vertex) -> None:
    parties = vertex.keygen("ab", 2, "ed25519")
    for party in parties:
        refresh_request(**request_fields(vertex, party, vertex.room(2)))  # each waits in a room of its own
    done = vertex.export(parties, parties[0])
    assert "reshare_conflict" in {operation.result["err_type"] for operation in done}
    assert [party.share.exported_at for party in parties] == [None, None]
