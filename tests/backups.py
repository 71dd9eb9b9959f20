"""Helpers that export, decrypt and restore backups of shares as users and operators do."""

import io
from pathlib import Path
from typing import Any

import pytest
from django.core.management import call_command

from keys.calls import answers
from keys.calls.sealed_secrets import AnswerKey, box_public, ensure_box
from keys.exports.backup import backup_export, backup_request
from keys.models import KeyShare, Operation, PartyIdentity, ProtocolSession, Receipt
from keys.shares.erasure import material_destroy
from keystore import keystore
from reshare.evidence import acceptor_record
from reshare.services.restore_backup import restore_request, restore_task
from tests.decided import with_approval
from tests.life import Party, Vertex


def new_backup_key(path: Path) -> str:
    """Write a new backup key to `path` and return its public half."""
    output = io.StringIO()
    call_command("backup_open", "--new", "--no-passphrase", "--key", str(path), stdout=output)
    return output.getvalue().strip()


def new_operation(vertex: Vertex, party: Party) -> Operation:
    """Create an operation (the record of a long API call) for this party, as the API does."""
    operation = vertex.operation(party)
    operation.caller = f"user:{party.user.id}"
    operation.save(update_fields=["caller"])
    return operation


def export(vertex: Vertex, party: Party) -> dict[str, Any]:
    """Export a backup of the party's share, and return the API's answer, which contains the backup."""
    operation, key = new_operation(vertex, party), AnswerKey()
    share = party.share
    about = {"user": party.user, "operation": operation, "key_id": share.id, "scheme": share.scheme}
    with_approval(lambda: backup_request(**about, answer_to=key.public))
    name, arguments = vertex.tasks[-1]
    assert name == "keys.backup_export"
    backup_export(*arguments)
    operation.refresh_from_db()
    answer = answers.answer_of(operation, key)
    assert answer.status == 200, answer.body
    return dict(answer.body)


def restore(vertex: Vertex, party: Party, text: str, **more: Any) -> Operation:
    """Restore a share from a backup, and return the finished operation."""
    ensure_box()
    operation = new_operation(vertex, party)
    restore_request(operation=operation, **{"scheme": "ed25519", "key_share": text, "export_type": None, **more})
    restore_task(*vertex.tasks[-1][1])
    operation.refresh_from_db()
    return operation


def reseal_backup(text: str, key: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    """Decrypt a backup with the backup key, and encrypt it so that this vertex can restore it."""
    ensure_box()
    output = io.StringIO()
    monkeypatch.setattr("sys.stdin", io.StringIO(text))
    call_command("backup_open", "--key", str(key), "--vertex", box_public().hex(), stdout=output)
    return output.getvalue().strip()


def delete_all_traces(party: Party) -> None:
    """Delete the share and all data about it, so that the vertex is like one that never had this share."""
    share = party.share
    material_destroy(share)
    keystore().journal.destroy(acceptor_record.name(party.identity, bytes(share.gid or b"")))
    ProtocolSession.objects.filter(share=share).delete()
    share.exports.all().delete()
    share.pairs.all().delete()
    KeyShare.objects.filter(id=share.id).delete()
    Receipt.objects.all().delete()
    PartyIdentity.objects.filter(public=party.identity).delete()
