"""Receipts of a key generation that people copy from one vertex to another.

A key needs the receipts of all parties to become active. Some may not have arrived, or were lost when the database was
restored.
"""

from uuid import UUID

import msgspec
from celery import shared_task
from django.db import transaction

from audit import services as audit
from keys.keygen.handler import journal_complete_name, keygen_advance
from keys.models import KeyShare, ProtocolSession, Receipt
from keys.receipts import receipts
from keys.receipts.receipts import Bundle
from keys.receipts.storage_proofs import (
    has_issued_keygen_receipt,
    is_keygen_receipt,
    issue_keygen_receipt,
    keygen_statement,
    own_keygen_receipt,
)
from keys.sessions import services as sessions
from keys.shares.read_back import read_back
from keystore import keystore
from mpc.errors import ProtocolError
from mpc.keygen import KeygenStatement, verify_preimage
from vertex.celery import enqueue_on_commit
from vertex.errors import ApiError

State = KeyShare.State


def sid_of(share: KeyShare) -> bytes | None:
    """Return the session id (32 bytes) of the key generation that made this share, or None if a reshare made it."""
    own = Receipt.objects.filter(party=bytes(share.identity.public), kind=receipts.STORED).order_by("id")
    for row in own:
        receipt = receipts.parse(bytes(row.encoded))
        if receipt.gid == bytes(share.gid or b"") and receipt.k == 0:
            return receipt.subject
    return None


def bundle_of(share: KeyShare) -> Bundle:
    """Return the receipts of the key generation that made this share, or none if a reshare made it."""
    sid = sid_of(share)
    if sid is None:
        return Bundle([], None)
    statement = keygen_statement(party=bytes(share.identity.public), sid=sid)
    return Bundle([encoded for encoded, _ in receipts.find(sid)], bytes(statement.preimage) if statement else None)


def receive(*, share: KeyShare, bundle: Bundle, actor: str) -> int:
    """Store receipts about the key generation that made this share. Return how many were new.

    If one receipt is invalid, store none, record the refusal and raise ApiError `bad_receipt`.
    """
    try:
        sid = sid_of(share)
        if sid is None:
            raise ApiError(
                "key_operation_before_keygen", "this key has not been generated yet, or was created by a reshare"
            )
        parsed = [(encoded, _checked(encoded, share, sid)) for encoded in bundle.receipts]
        statement = _statement(bundle.preimage, share, sid) if bundle.preimage is not None else None
    except ApiError as error:
        data = {"error": error.message}
        audit.record_refusal(action="receipts.refused", actor=actor, subject=str(share.id), data=data)
        raise
    with transaction.atomic():
        new = len(receipts.store_all(dict(parsed)))
        if statement is not None and bundle.preimage is not None:
            receipts.store_statement(subject=sid, digest=statement.digest, preimage=bundle.preimage)
        if new:
            audit.record(action="receipts.received", actor=actor, subject=str(share.id), data={"new": new})
        _schedule_advance(share, sid)
    return new


def _checked(encoded: bytes, share: KeyShare, sid: bytes) -> receipts.Receipt:
    try:
        receipt = receipts.parse(encoded)
    except receipts.BadReceipt as error:
        raise ApiError("bad_receipt", str(error)) from error
    if receipt.subject != sid or receipt.gid != bytes(share.gid or b""):
        raise ApiError("bad_receipt", "a receipt belongs to a different key generation")
    if not is_keygen_receipt(receipt):
        raise ApiError("bad_receipt", "a key generation receipt must have kind STORED and ballot number 0")
    if receipt.party.hex() not in share.parties:
        raise ApiError("bad_receipt", "a receipt is signed by a party that does not hold this key")
    return receipt


def _statement(preimage: bytes, share: KeyShare, sid: bytes) -> KeygenStatement:
    try:
        statement = verify_preimage(preimage)
    except ProtocolError as error:
        raise ApiError("bad_receipt", f"preimage: the description of the key generation is invalid: {error}") from error
    described = [party.hex() for party in statement.identities]
    same = (statement.sid, statement.public_key, statement.t, statement.scheme, described)
    if same != (sid, bytes(share.public_key or b""), share.threshold, share.scheme, share.parties):
        raise ApiError("bad_receipt", "preimage: it describes a different key generation")
    own = own_keygen_receipt(party=bytes(share.identity.public), sid=sid)
    if own is None or statement.digest != own.digest:
        raise ApiError("bad_receipt", "preimage: its hash doesn't match the digest in this party's own STORED receipt")
    return statement


def _schedule_advance(share: KeyShare, sid: bytes) -> None:
    """Have a worker check after the commit whether the key can become active.

    If the key generation's session is still exchanging receipts, wake that session. Otherwise send a separate task.
    """
    session = ProtocolSession.objects.filter(share=share, sid=sid, state=ProtocolSession.State.SETTLING).first()
    if session is not None:
        sessions.wake(session)
    else:
        enqueue_on_commit(keygen_advance_task, str(share.id))


@shared_task(name="keys.keygen_advance")
def keygen_advance_task(key_id: str) -> None:
    """Activate a key whose session has ended, if this vertex has the `STORED` receipts of all parties."""
    share = KeyShare.objects.select_related("identity").get(id=UUID(key_id))
    sid = sid_of(share)
    if sid is not None and share.state == State.QUARANTINED:
        keygen_advance(share=share, sid=sid, operation_id=None)


def resume_restored_keygen(share: KeyShare, *, sid: bytes, digest: bytes, preimage: bytes) -> None:
    """Restore the receipts of a key generation that a restored database has lost.

    This party signs its own `STORED` receipt again. Those of the other parties are read from the keystore's journal, if
    the key was active before.
    """
    if share.state != State.QUARANTINED:
        return
    # Once the party has signed `STORED`, the key may have been in use, and a ban may have destroyed a pair state.
    secrets = read_back(share.id, with_pairs=not has_issued_keygen_receipt(bytes(share.identity.public), sid))
    stored = issue_keygen_receipt(identity=secrets.identity, share=secrets.share, sid=sid, digest=digest)
    with transaction.atomic():
        receipts.store_statement(subject=sid, digest=digest, preimage=preimage)
        receipts.store(stored, receipts.parse(stored))
        entry = keystore().journal.read(journal_complete_name(share, sid))
        for encoded in msgspec.msgpack.decode(entry, type=list[bytes]) if entry is not None else []:
            receipts.store(encoded, receipts.parse(encoded))
    keygen_advance(share=share, sid=sid, operation_id=None)
