"""Export of a whole private key to one of its parties: the request, and what a worker does with the session.

Before a share is sent, the key is marked as exported. The mark is also in the keystore's journal, so that a database
restore can't remove it.
"""

from datetime import datetime, timedelta
from typing import Any, ClassVar, cast

import msgspec
from django.conf import settings
from django.db import transaction
from django.utils import timezone

from audit import services as audit
from keys.calls import answers, operations
from keys.calls.caller import check_caller
from keys.erasures.queries import record_erasure
from keys.expected_key import check_expected_key
from keys.models import Erasure, KeyShare, ProtocolSession, ShareExport
from keys.models.sessions import SessionParams
from keys.policies.check import Permit, ask_rule_servers, denials_recorded, policy_check, use_permits
from keys.policies.waiting import end_if_refused
from keys.safeguards.stopping import check_running
from keys.selectors import public_key_hex
from keys.sessions.conflicts import check_share_is_free
from keys.sessions.handler import OneShotHandler
from keys.sessions.lease import Lease
from keys.sessions.services import leave
from keys.sessions.start import Participant, SessionSpec, open_session
from keys.shares.copies import declare_copy
from keys.shares.identities import identity_open
from keys.shares.permissions import require
from keys.shares.storage import share_open
from keystore import keystore
from mpc.export import ExportRequest, export
from mpc.identity import decode_keygen_id
from mpc.protocol import Checkpoint, Protocol, Release, Rng
from mpc.secret import Secret
from vertex.errors import ApiError

_JOURNAL = "exported/"


class ExportParams(SessionParams):
    """The parameters of an export."""

    recipient: str  # the party (hex) that gets the key
    answer_to: str  # the key (hex) to which the answer is sealed
    caller: str
    permit: dict[str, Any]


def _params(session: ProtocolSession) -> ExportParams:
    """Return the parameters of an export."""
    return cast("ExportParams", session.params)


def start_export(party: Participant, *, export_to: str, expected_pubkey: bytes | None, answer_to: bytes) -> None:
    """Join the room for the export of a whole key. A worker starts when the room is full.

    ``answer_to``: the public key (32 bytes) to which the private key is sealed if this party is the recipient. Raise
    ApiError if the export is not allowed.
    """
    share, operation = party.share, party.operation
    assert operation is not None
    check_expected_key(share, expected_pubkey)
    require(share, "export")
    if not settings.VERTEX_EXPORT:
        raise ApiError(
            "server_share_backup_setting_disabled",
            "exporting whole keys is disabled on this vertex: an operator can enable it with VERTEX_EXPORT=1",
        )
    try:
        recipient = decode_keygen_id(export_to).hex()
    except ValueError as error:
        raise ApiError("bad_request_params", f"export_to: {error}") from error
    if recipient not in share.parties:
        raise ApiError("bad_request_params", "export_to must be the export id of one of this key's parties")
    fields = {"key_id": share.id, "export_to": export_to, **party.room.fields}
    permit = policy_check(share=share, action="export", fields=fields, operators=True, api_key=operation.token)
    params = ExportParams(
        recipient=recipient, answer_to=answer_to.hex(), caller=operation.caller, permit=permit.to_data()
    )
    least, most, event = share.threshold or 0, len(share.parties), {"recipient": recipient}
    open_session(party, SessionSpec(kind="export", params=params, min_size=least, max_size=most, events=[event]))


class ExportHandler(OneShotHandler):
    name: ClassVar[str] = "export"
    queue: ClassVar[str] = "protocol"
    time_limit: ClassVar[timedelta] = timedelta(seconds=30)

    def begin_to_wait(self, session: ProtocolSession) -> None:
        end_if_refused(session)

    def begin(self, session: ProtocolSession) -> bool:
        """Ask rule servers to approve the export, now that all parties have joined."""
        permit = Permit.from_data(session.share, _params(session)["permit"])
        _params(session)["permit"] = ask_rule_servers(permit, by_worker=True).to_data()
        return True

    def protocol(self, session: ProtocolSession, rng: Rng) -> Protocol[Secret | None]:
        share = session.share
        require(share, "export")
        recipient = bytes.fromhex(_params(session)["recipient"])
        request = ExportRequest(room=session.room, size=session.room_size or 0, recipient=recipient)
        return export(identity_open(share.identity), share_open(share), request, rng)

    def checkpoint(self, session: ProtocolSession, lease: Lease, checkpoint: Checkpoint) -> Any:
        if isinstance(checkpoint, Release):
            return mark_exported(session, lease)
        return super().checkpoint(session, lease, checkpoint)

    def finish(self, session: ProtocolSession, lease: Lease, result: Secret | None) -> None:
        answer: dict[str, Any] = {}
        if result is not None and session.operation_id:
            public, chain_code = bytes.fromhex(_params(session)["answer_to"]), session.share.chain_code or b""
            scheme = session.share.scheme
            public_key = public_key_hex(scheme, session.share.public_key) or ""
            # An import would take a bare Ed25519 scalar for a seed, and create another key.
            private_key = result.reveal().hex() + (public_key if scheme == "ed25519" else "")
            secret = {
                "private_key": private_key,
                "chain_code": chain_code.hex(),
                "scheme": scheme,
                "public_key": public_key,
            }
            answer = answers.seal_answer(session.operation_id, secret, public=public)
        with transaction.atomic():
            lease.update(state=ProtocolSession.State.DONE, finished_at=timezone.now(), lease_until=None)
            if session.operation_id:
                operations.finish(operation_id=session.operation_id, result=answer)
            audit.record(
                action="export.done", actor="system", subject=str(session.share_id), data={"session": str(session.id)}
            )
        leave(session)


def mark_exported(session: ProtocolSession, lease: Lease) -> None:
    """Mark the key as exported, before this party sends its share. Raise ApiError if it must not send the share."""
    with denials_recorded(), transaction.atomic():
        shares = KeyShare.objects.select_for_update(of=("self",), no_key=True).select_related("identity")
        share = shares.get(id=session.share_id)
        require(share, "export")
        check_share_is_free(share)
        check_caller(session.operation)
        with audit.recorded_last():
            use_permits([Permit.from_data(share, _params(session)["permit"])])
            exported_at = share.exported_at or timezone.now()
            keystore().journal.replace(_name(share), msgspec.msgpack.encode(exported_at))
            lease.update(round=2)
            KeyShare.objects.filter(id=share.id).update(exported_at=exported_at)
            declare_copy(share, "export", at=bytes.fromhex(_params(session)["recipient"]))
        record_erasure(Erasure.Cause.EXPORT)
        ShareExport.objects.create(share=share, caller=_params(session)["caller"], kind=ShareExport.WHOLE_KEY)
        data = {"session": str(session.id), "recipient": _params(session)["recipient"]}
        audit.record(action="key.exported", actor="system", subject=str(share.id), data=data)
        check_running()


def _name(share: KeyShare) -> str:
    return f"{_JOURNAL}{bytes(share.identity.public).hex()}/{bytes(share.gid or b'').hex()}"


def restore_export_marks() -> None:
    """Mark each key as exported if the keystore's journal says so.

    This runs at start, because a restored database may lack the marks.
    """
    for name in keystore().journal.list(_JOURNAL):
        entry, (_, identity, gid) = keystore().journal.read(name), name.split("/")
        unmarked = KeyShare.objects.filter(
            identity__public=bytes.fromhex(identity), gid=bytes.fromhex(gid), exported_at=None
        )
        if entry is not None:
            unmarked.update(exported_at=msgspec.msgpack.decode(entry, type=datetime))
