"""The handler of key generations, in a worker: it stores the share, and activates it when all parties have theirs.

The key is `quarantined` once its share is stored. It becomes `active` when each party has confirmed, by a signed
`STORED` receipt, that it has stored its share of the same key.
"""

from datetime import timedelta
from typing import Any, ClassVar, cast
from uuid import UUID

import msgspec
from django.db import transaction
from django.utils import timezone

from audit import services as audit
from keys.calls import operations
from keys.models import KeyShare, ProtocolSession
from keys.models.sessions import SessionParams
from keys.receipts import receipts
from keys.receipts.storage_proofs import is_keygen_receipt, issue_keygen_receipt, keygen_statement, stored_parties
from keys.sessions.handler import ReplayedHandler
from keys.sessions.lease import Lease
from keys.shares.backup_requests import request_backups
from keys.shares.copies import declare_copy
from keys.shares.identities import identity_open
from keys.shares.read_back import read_back
from keys.shares.storage import ShareUnusable, share_row_from_journal, share_store
from keystore import keystore
from mpc.errors import Abort
from mpc.keygen import KeygenConfig, KeygenResult, keygen, verify_preimage
from mpc.protocol import Protocol, Rng

State = KeyShare.State


class KeygenParams(SessionParams, total=False):
    """The parameters of a key generation, whose `parties` get shares."""

    threshold: int


def keygen_params(session: ProtocolSession) -> KeygenParams:
    """Return the parameters of a key generation or an import."""
    return cast("KeygenParams", session.params)


class KeygenHandler(ReplayedHandler):
    name: ClassVar[str] = "keygen"
    queue: ClassVar[str] = "protocol"
    time_limit: ClassVar[timedelta] = timedelta(days=1)

    def protocol(self, session: ProtocolSession, rng: Rng) -> Protocol[KeygenResult]:
        return keygen(identity_open(session.share.identity), self._config(session), rng)

    @staticmethod
    def _config(session: ProtocolSession) -> KeygenConfig:
        return KeygenConfig(
            room=session.room,
            scheme=session.share.scheme,
            t=keygen_params(session)["threshold"],
            identities=tuple(bytes.fromhex(party) for party in keygen_params(session)["parties"]),
        )

    def finish(self, session: ProtocolSession, lease: Lease, result: KeygenResult) -> None:
        try:
            stored = self._stored(session.share, lease, result)
        except ShareUnusable as error:
            raise Abort(str(error)) from error
        with transaction.atomic():
            receipts.store_statement(subject=result.sid, digest=result.digest, preimage=result.preimage)
            receipts.store(stored, receipts.parse(stored))
            lease.update(state=ProtocolSession.State.SETTLING, sid=result.sid, params=session.params)

    def _stored(self, share: KeyShare, lease: Lease, result: KeygenResult) -> bytes:
        """Store the sealed share, then return this party's `STORED` receipt.

        Raise LeaseLost if another worker has taken over the session, or ShareUnusable if the share can't be opened.
        """
        lease.extend()
        extra = {"sid": result.sid.hex(), "preimage": result.preimage.hex()}
        record = share_store(share=share, opened=result.share, pairs=result.pairs, digest=result.digest, extra=extra)
        with transaction.atomic():
            share, changed = share_row_from_journal(record)
            if changed:
                data = {"gid": result.gid.hex(), "digest": result.digest.hex()}
                audit.record(action="share.quarantined", actor="system", subject=str(share.id), data=data)
        if result.importer is not None:
            declare_copy(share, "import", at=result.importer)
        stored = read_back(share.id)
        return issue_keygen_receipt(identity=stored.identity, share=stored.share, sid=result.sid, digest=result.digest)

    def accepts_receipt(self, receipt: receipts.Receipt) -> bool:
        return is_keygen_receipt(receipt)

    def advance(self, session: ProtocolSession) -> bool:
        return keygen_advance(share=session.share, sid=bytes(session.sid or b""), operation_id=session.operation_id)


def keygen_advance(*, share: KeyShare, sid: bytes, operation_id: UUID | None) -> bool:
    """Activate a key if all parties have stored their shares. Return whether the key is active."""
    statement = keygen_statement(party=bytes(share.identity.public), sid=sid)
    if statement is None:
        return False
    facts = verify_preimage(bytes(statement.preimage))
    public_shares = dict(zip(facts.identities, facts.public_shares, strict=True))
    stored = stored_parties(subject=sid, scheme=facts.scheme, digest=facts.digest, public_shares=public_shares)
    if stored != set(facts.identities):
        return False
    _journal_complete(share, sid)
    with transaction.atomic():
        rows = KeyShare.objects.filter(id=share.id, state=State.QUARANTINED).update(
            state=State.ACTIVE, activated_at=timezone.now()
        )
        if rows:
            result: dict[str, Any] = {}
            if operation_id:
                operations.finish(operation_id=operation_id, result=result)
            data = {"gid": facts.gid.hex(), "public_key": facts.public_key.hex()}
            request_backups(share.identity_id)
            audit.record(action="share.active", actor="system", subject=str(share.id), data=data)
    return True


def journal_complete_name(share: KeyShare, sid: bytes) -> str:
    """Return the name of the journal entry with all parties' `STORED` receipts for a key generation."""
    return f"keygen/{bytes(share.identity.public).hex()}/{sid.hex()}"


def _journal_complete(share: KeyShare, sid: bytes) -> None:
    """Write the `STORED` receipts of all parties to the keystore's journal, before the key becomes active.

    After a database restore the receipts are read from the journal, so that no peer has to send them again.
    """
    name, journal = journal_complete_name(share, sid), keystore().journal
    if journal.read(name) is None:
        journal.replace(name, msgspec.msgpack.encode([encoded for encoded, _ in receipts.find(sid)]))
