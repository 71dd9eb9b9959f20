"""Tests of backups of single shares. A restored share is suspended until an operator agrees."""

import textwrap
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import pytest
from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from django.core.management import CommandError
from django.utils import timezone

from audit.models import Event
from keys.calls import operations, worker_calls
from keys.calls.sealed_secrets import AnswerKey, ensure_box, renewal_due
from keys.exports import reactivation
from keys.exports.backup import Container, backup_export, backup_request, parse_content
from keys.models import KeyShare, Operation, PairState, ProtocolSession, ShareExport
from keys.safeguards.secret_changes import check_worker_secrets
from keys.shares import bans
from keys.shares.permissions import require
from keys.shares.storage import journal_name, pairs_open, share_open
from keystore import keystore
from mpc.errors import Malformed
from mpc.identity import encode_keygen_id
from mpc.wire import encode
from reshare.evidence import acceptor_record
from reshare.ledger.selectors import ledgers_of
from reshare.ledger.unrecoverable import unrecoverable_shares
from reshare.protocol.handler import ReshareHandler
from reshare.rule.types import Ballot
from reshare.services.reconcile import reconcile
from reshare.services.restore_backup import agreed_task, restore_request, restore_task
from tests.backups import delete_all_traces, export, new_backup_key, new_operation, reseal_backup, restore
from tests.decided import decide, with_approval
from tests.life import Killed, Vertex
from tests.reshare.requests import existing_request, new_quorum, refresh_request, request_fields
from vertex.errors import ApiError

pytestmark = pytest.mark.long


@pytest.fixture
def backups(settings: Any, tmp_path: Path) -> Path:
    """The path of the key file that opens backups. The vertex is configured to make encrypted backups."""
    path = tmp_path / "backup.key"
    settings.VERTEX_BACKUP, settings.VERTEX_BACKUP_PUBLIC_KEY = "encrypted", new_backup_key(path)
    return path


def refusal(operation: Operation) -> str:
    return str(operation.result["err_type"])


def permission_of(key: KeyShare, action: Any) -> str:
    try:
        return require(key, action)
    except ApiError as error:
        return error.err_type


def test_backup_under_a_replaced_backup_key_is_no_protection(
    vertex: Vertex, backups: Path, settings: Any, tmp_path: Path
) -> None:
    party = vertex.keygen("ab", 2, "ed25519")[0]

    def counted() -> tuple[int, bool]:
        check_worker_secrets()
        [ledger] = ledgers_of([party.share])
        assert ledger.survival is not None
        return ledger.survival.backups, party.share in list(unrecoverable_shares())

    export(vertex, party)
    assert counted() == (1, False)
    settings.VERTEX_BACKUP_PUBLIC_KEY = new_backup_key(tmp_path / "new.key")
    assert counted() == (0, True)
    export(vertex, party)
    assert counted() == (1, False)


def test_an_encrypted_backup_is_recorded_and_opens_with_its_key_only(
    vertex: Vertex, backups: Path, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    party = vertex.keygen("ab", 2, "ed25519")[0]
    backup = export(vertex, party)
    assert backup["export_type"] == "encrypted"
    assert [(each.kind, each.caller) for each in ShareExport.objects.all()] == [
        ("backup, encrypted", f"user:{party.user.id}")
    ]
    assert Event.objects.get(action="share.exported").data == {"export_type": "encrypted"}
    other = tmp_path / "other.key"
    other.write_text(X25519PrivateKey.generate().private_bytes_raw().hex())
    with pytest.raises(CommandError, match="not be opened"):
        reseal_backup(backup["key_share"], other, monkeypatch)
    with pytest.raises(ApiError, match="backup_open --vertex"):
        restore(vertex, party, backup["key_share"])


@pytest.mark.parametrize("scheme", ["ed25519", "ecdsa"])
def test_restored_share_signs_only_after_an_operator_agrees(
    vertex: Vertex, backups: Path, monkeypatch: pytest.MonkeyPatch, settings: Any, scheme: str
) -> None:
    settings.VERTEX_TWO_PERSON = False
    parties = vertex.keygen("ab", 2, scheme)
    public_key, gid = bytes(parties[0].share.public_key or b""), bytes(parties[0].share.gid or b"")
    text = export(vertex, parties[0])["key_share"]
    delete_all_traces(parties[0])
    done = restore(vertex, parties[0], reseal_backup(text, backups, monkeypatch), scheme=scheme)
    assert done.state == "done", done.result
    parties[0].key_id = key_id = done.result["key_id"]
    key = parties[0].share
    assert (key.state, key.suspended, bytes(key.public_key or b"")) == ("active", KeyShare.RESTORED, public_key)
    assert [permission_of(key, action) for action in ("sign", "reshare", "export", "backup")] == [
        "reshare_conflict"
    ] * 4
    assert acceptor_record.read(parties[0].identity, gid).restored
    assert pairs_open(key) == {}, "a backup has no pairs"
    decide("let_act", key_id, "admin")
    agreed_task(*vertex.tasks[-1][1])
    assert parties[0].share.suspended == ""
    signed = vertex.sign(parties)
    assert [each.state for each in signed] == (["done"] if scheme == "ed25519" else ["failed"]) * 2


def test_admin_token_alone_cannot_release_a_restored_share(
    vertex: Vertex, backups: Path, monkeypatch: pytest.MonkeyPatch, settings: Any
) -> None:
    party = vertex.keygen("ab", 2, "ed25519")[0]
    text = export(vertex, party)["key_share"]
    settings.VERTEX_TWO_PERSON = True
    delete_all_traces(party)
    party.key_id = restore(vertex, party, reseal_backup(text, backups, monkeypatch)).result["key_id"]
    with pytest.raises(ApiError) as error:
        decide("let_act", party.key_id, "admin")
    assert error.value.err_type == "policy_validation_failed"
    assert party.share.suspended == KeyShare.RESTORED


def test_existing_or_deleted_share_cannot_be_restored(
    vertex: Vertex, backups: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    party = vertex.keygen("ab", 2, "ed25519")[0]
    share = party.share
    gid = bytes(share.gid or b"")
    text = reseal_backup(export(vertex, party)["key_share"], backups, monkeypatch)
    assert refusal(restore(vertex, party, text)) == "unique_violation"
    KeyShare.objects.filter(id=share.id).update(state="superseded")
    assert refusal(restore(vertex, party, text)) == "share_superseded"
    KeyShare.objects.filter(id=share.id).update(state="erased", sealed_share=None, data_key=None)
    assert refusal(restore(vertex, party, text)) == "share_erased"
    assert not acceptor_record.read(party.identity, gid).restored, "a refusal changes nothing"
    entry = keystore().journal.read(journal_name(party.identity, gid))
    delete_all_traces(party)
    keystore().journal.replace(journal_name(party.identity, gid), entry or b"")
    assert refusal(restore(vertex, party, text)) == "unique_violation"
    keystore().journal.destroy(journal_name(party.identity, gid))
    empty = acceptor_record.read(party.identity, gid)
    acceptor_record.replace(party.identity, gid, expected=empty, record=empty._replace(accepted=Ballot(1, bytes(32))))
    assert refusal(restore(vertex, party, text)) == "share_superseded"


def test_share_of_an_older_generation_cannot_be_restored(
    vertex: Vertex, backups: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    party = vertex.keygen("ab", 2, "ed25519")[0]
    text = reseal_backup(export(vertex, party)["key_share"], backups, monkeypatch)
    KeyShare.objects.filter(id=party.key_id).update(gid=bytes(32), generation=2)
    assert refusal(restore(vertex, party, text)) == "share_superseded"


def test_backups_are_made_and_restored_only_in_the_configured_mode(vertex: Vertex, settings: Any) -> None:
    party = vertex.keygen("ab", 2, "ed25519")[0]
    with pytest.raises(ApiError) as error:
        export(vertex, party)
    assert error.value.err_type == "server_share_backup_setting_disabled"
    settings.VERTEX_BACKUP = "plaintext"
    backup = export(vertex, party)
    assert backup["export_type"] == Container.parse(backup["key_share"]).kind == "plaintext"
    with pytest.raises(ApiError, match="export_type"):
        restore(vertex, party, backup["key_share"], export_type="encrypted")
    assert refusal(restore(vertex, party, backup["key_share"], scheme="bip340")) == "bad_request_params"
    for mode in ("off", "encrypted"):
        settings.VERTEX_BACKUP = mode
        with pytest.raises(ApiError) as error:
            restore(vertex, party, backup["key_share"])
        assert error.value.err_type == "server_share_backup_setting_disabled"


def test_wrapped_backup_is_restored(vertex: Vertex, settings: Any) -> None:
    settings.VERTEX_BACKUP = "plaintext"
    party = vertex.keygen("ab", 2, "ed25519")[0]
    wrapped = "\ufeff" + "\r\n".join(textwrap.wrap(export(vertex, party)["key_share"], 76)) + "\r\n"
    delete_all_traces(party)
    assert restore(vertex, party, wrapped).state == Operation.State.DONE


@pytest.mark.parametrize("text", ["", "!", "AAAA", "kw==", "x" * 100])
def test_malformed_backup_is_refused(vertex: Vertex, backups: Path, text: str) -> None:
    with pytest.raises(ApiError, match="not a "):
        restore(vertex, vertex.party("a", "ed25519"), text)


def test_key_that_was_exported_cannot_be_backed_up(vertex: Vertex, backups: Path) -> None:
    parties = vertex.keygen("ab", 2, "ed25519")
    vertex.export(parties, parties[0])
    with pytest.raises(ApiError, match="was exported"):
        export(vertex, parties[0])


def test_restored_share_has_the_bans_of_its_backup(
    vertex: Vertex, backups: Path, monkeypatch: pytest.MonkeyPatch, settings: Any
) -> None:
    settings.VERTEX_TWO_PERSON = False
    party, banned, undone, peer = vertex.keygen("abcd", 2)
    pairs = PairState.objects.filter(share=party.share)
    pairs.filter(peer=banned.identity).update(banned_at=timezone.now())
    pairs.filter(peer=undone.identity).update(banned_at=timezone.now(), lifted_at=timezone.now())
    # A ban destroys the pair's data key. Destroy only that key, as if the database had lost the ban.
    keystore().keys.destroy(str(pairs.get(peer=peer.identity).data_key))
    text = reseal_backup(export(vertex, party)["key_share"], backups, monkeypatch)
    delete_all_traces(party)
    done = restore(vertex, party, text, scheme="ecdsa")
    party.key_id = done.result["key_id"]
    expected = sorted([banned.identity, peer.identity])
    assert [bytes(pair.peer) for pair in bans.open_bans(party.share)] == expected
    assert bans.banned_parties(party.share) == tuple(expected), "the next backup must contain them too"
    made_at = datetime.fromisoformat(done.result["bans_known_until"])
    assert made_at == party.share.backed_up_at
    assert reactivation.statement_of(party.share)["banned"] == [encode_keygen_id(each) for each in expected]
    decide("let_act", party.key_id, "admin")
    agreed_task(*vertex.tasks[-1][1])
    for quorum, refusal in (([party, banned, undone], "banned for a failed check"), ([party, undone], None)):
        fields = request_fields(vertex, party, vertex.room(4)) | new_quorum(quorum)
        if refusal is None:
            assert existing_request(**fields).pk
        else:
            with pytest.raises(ApiError, match=refusal):
                existing_request(**fields)


@pytest.mark.parametrize("wrong", ["stranger", "itself", "twice", "in another order"])
def test_backup_with_invalid_bans_is_refused(vertex: Vertex, settings: Any, wrong: str) -> None:
    settings.VERTEX_BACKUP = "plaintext"
    party, *peers = vertex.keygen("abc", 2, "ed25519")
    content, _ = parse_content(Container.parse(export(vertex, party)["key_share"]).body)
    first, second = sorted(peer.identity for peer in peers)
    content.banned = (first, second)
    assert parse_content(encode(content))[0].banned == (first, second)
    content.banned = {
        "stranger": (bytes(32),),
        "itself": (party.identity,),
        "twice": (first, first),
        "in another order": (second, first),
    }[wrong]
    with pytest.raises(Malformed, match="bans"):
        parse_content(encode(content))


@pytest.mark.parametrize("task", ["keys.backup_export", "reshare.restore"])
def test_task_that_was_lost_with_the_broker_is_queued_again(vertex: Vertex, settings: Any, task: str) -> None:
    settings.VERTEX_BACKUP = "plaintext"
    party = vertex.keygen("ab", 2, "ed25519")[0]
    text, operation = export(vertex, party)["key_share"], new_operation(vertex, party)
    ensure_box()
    if task == "reshare.restore":
        delete_all_traces(party)
        restore_request(operation=operation, scheme="ed25519", key_share=text, export_type=None)
    else:
        answer_to = AnswerKey().public
        about = {"user": party.user, "operation": operation, "key_id": party.key_id, "scheme": "ed25519"}
        with_approval(lambda: backup_request(**about, answer_to=answer_to))
    vertex.tasks.clear()
    assert worker_calls.requeue_lost_calls() == 0, "the task may still be in the queue"
    Operation.objects.update(created_at=timezone.now() - timedelta(seconds=settings.VERTEX_SWEEP + 2))
    assert worker_calls.requeue_lost_calls() == 1
    assert vertex.tasks == [(task, [str(operation.id)])], "the task must contain only the operation's id"
    run_task = {"keys.backup_export": backup_export, "reshare.restore": restore_task}[task]
    run_task(str(operation.id))
    run_task(str(operation.id))  # the first task was not lost but late, so both tasks run
    operation.refresh_from_db()
    assert (operation.state, operation.arguments) == ("done", {}), operation.result
    assert worker_calls.requeue_lost_calls() == 0
    assert Event.objects.filter(action="share.restored").count() == (task == "reshare.restore")
    assert ShareExport.objects.count() == (2 if task == "keys.backup_export" else 1)


def test_box_key_is_kept_while_a_backup_waits(vertex: Vertex, settings: Any) -> None:
    settings.VERTEX_BACKUP, settings.VERTEX_SYNC_TIMEOUT = "plaintext", 0
    party = vertex.keygen("ab", 2, "ed25519")[0]
    text = export(vertex, party)["key_share"]
    ensure_box()
    operation = new_operation(vertex, party)
    restore_request(operation=operation, scheme="ed25519", key_share=text, export_type=None)
    assert not renewal_due()
    restore_task(str(operation.id))
    assert renewal_due()


def test_restore_continues_after_a_crash_between_keystore_and_database(
    vertex: Vertex, settings: Any, monkeypatch: pytest.MonkeyPatch
) -> None:
    settings.VERTEX_BACKUP = "plaintext"
    party = vertex.keygen("ab", 2, "ed25519")[0]
    text = export(vertex, party)["key_share"]
    delete_all_traces(party)

    def die(**_: Any) -> None:
        raise Killed

    with monkeypatch.context() as patched:
        patched.setattr(operations, "finish", die)
        with pytest.raises(Killed):
            restore(vertex, party, text)
    assert not KeyShare.objects.filter(identity__public=party.identity).exists()
    operation = Operation.objects.get(state="pending", task="reshare.restore")
    other = restore(vertex, party, text)
    assert refusal(other) == "unique_violation", "the share of another call is partly stored"
    restore_task(str(operation.id))
    operation.refresh_from_db()
    party.key_id = operation.result["key_id"]
    assert (party.state, party.share.suspended) == ("active", KeyShare.RESTORED)
    assert share_open(party.share).identity == party.identity


def test_share_from_a_backup_is_restored_with_its_bans_from_the_journal(vertex: Vertex, settings: Any) -> None:
    settings.VERTEX_BACKUP = "plaintext"
    party, peer = vertex.keygen("ab", 2, "ed25519")
    PairState.objects.create(share=party.share, peer=peer.identity, banned_at=timezone.now())
    text = export(vertex, party)["key_share"]
    delete_all_traces(party)
    party.key_id = restore(vertex, party, text).result["key_id"]
    made_at = party.share.backed_up_at
    PairState.objects.filter(share=party.share).delete()
    ShareExport.objects.all().delete()
    KeyShare.objects.filter(id=party.key_id).delete()
    reconcile()
    assert party.share.exports.exists()
    assert (party.state, party.share.suspended, party.share.backed_up_at) == ("active", KeyShare.RESTORED, made_at)
    assert [bytes(pair.peer) for pair in bans.open_bans(party.share)] == [peer.identity]


def test_share_that_was_suspended_since_the_request_is_not_dealt(vertex: Vertex, settings: Any) -> None:
    party = vertex.keygen("ab", 2, "ed25519")[0]
    row = refresh_request(**request_fields(vertex, party))
    KeyShare.objects.filter(id=party.key_id).update(suspended=KeyShare.RESTORED)
    session = ProtocolSession.objects.get(reshare=row)
    with pytest.raises(ApiError, match="suspended until an operator decides"):
        ReshareHandler().begin(session)


def test_backup_that_claims_the_generation_of_other_parties_is_refused(vertex: Vertex, settings: Any) -> None:
    settings.VERTEX_BACKUP = "plaintext"
    party, other = (vertex.keygen(names, 2, "ed25519")[0] for names in ("ab", "cd"))
    backup, gid = export(vertex, party)["key_share"], party.share.gid
    delete_all_traces(party)
    KeyShare.objects.filter(id=other.key_id).update(gid=gid)
    assert "parties don't match" in restore(vertex, party, backup).result["err_msg"]
