"""Import of a share's backup, and the operator's agreement that lets the restored share be used.

The party may have promised or voted something that this vertex no longer knows. Until an operator agrees, the share is
therefore suspended, and the party takes no automatic step.
"""

import json
from typing import Any, Final
from uuid import UUID

from celery import shared_task
from django.db import IntegrityError, transaction
from django.db.models import Exists, OuterRef, QuerySet

from audit import services as audit
from audit.models import Decision
from audit.services import OperatorAnswer, decide
from keys.calls import abandoned, operations, worker_calls
from keys.calls.sealed_secrets import box_public, open_in_worker, seal_to_workers
from keys.exports import reactivation
from keys.exports.backup import backup_mode, parse_content
from keys.models import ApiUser, KeyShare, Operation, PartyIdentity, ShareExport
from keys.sessions.worker import EXPECTED, api_error
from keys.shares.copies import declare_copy
from keys.shares.identities import identity_import
from keys.shares.lost_rows import recreate_identity
from keys.shares.storage import journal_name, share_row_from_journal, share_store
from keystore import keystore
from mpc.errors import Malformed
from mpc.hashing import TH
from mpc.identity import Identity
from mpc.shares import Share
from reshare.engine.executor import advance
from reshare.engine.lock import exclusively
from reshare.evidence import acceptor_record
from reshare.models import Reshare, SharingOrder
from reshare.orders import sharing_orders
from vertex.celery import enqueue
from vertex.errors import ApiError
from vertex.kits.backup_container import NOT_IMPORTABLE, TO_VERTEX, Container, Content

State = KeyShare.State
AGREED: Final = "agreed"  # key in `Operation.arguments`; its value is the id of the restored share
RESTORED_BY: Final = "restored by"  # name of the journal field with the id of the API call that restored the share


def restore_request(*, operation: Operation, scheme: str, key_share: str, export_type: str | None) -> None:
    """Check a backup, seal its content for the workers, and queue the task that restores the share.

    Raise ApiError if this vertex does not accept the backup.
    """
    mode = backup_mode()
    try:
        container = Container.parse(key_share)
    except Malformed as error:
        raise ApiError("bad_request_params", f"key_share: {error}") from error
    if container.kind == "rescue":
        raise ApiError("bad_request_params", f"key_share: {NOT_IMPORTABLE}")
    kind = "plaintext" if container.kind == "plaintext" else "encrypted"
    if export_type not in (None, kind):
        raise ApiError("bad_request_params", f"export_type: this backup is {kind}")
    if container.kind == "encrypted":
        text = f"vertex backup_open --vertex {box_public().hex()} --key <file>"
        raise ApiError(
            "bad_request_params",
            f"key_share is encrypted to the backup key: pass it to {text} on the machine that has that key, then send "
            "the output",
        )
    if container.kind == "plaintext" and mode != "plaintext":
        raise ApiError("server_share_backup_setting_disabled", "this vertex accepts only encrypted backups")
    sealed = seal_to_workers(container.body, TO_VERTEX) if container.kind == "plaintext" else container.body
    worker_calls.send_to_worker(operation, task=restore_task, arguments={"scheme": scheme, "sealed": sealed.hex()})


@shared_task(name="reshare.restore")
def restore_task(operation_id: str) -> None:
    """Restore a share from its backup in a worker, and answer the API call. The share is suspended at first."""
    operation = worker_calls.find_pending(operation_id)
    if operation is None:
        return
    try:
        content, share = parse_content(open_in_worker(bytes.fromhex(operation.arguments["sealed"]), TO_VERTEX))
        with exclusively(share.identity, share.gid), transaction.atomic():
            if worker_calls.lock_pending(operation.id):
                key = restore(operation=operation, content=content, share=share)
                result = {"key_id": str(key.id), "bans_known_until": content.time.isoformat()}
                operations.finish(operation_id=operation.id, result=result)
    except Malformed as error:
        _refuse(operation, ApiError("bad_request_params", f"key_share: {error}"))
    except IntegrityError:
        _refuse(operation, ApiError("unique_violation", "this vertex already has this share"))
    except EXPECTED as error:
        _refuse(operation, api_error(error))


@transaction.atomic
def _refuse(operation: Operation, error: ApiError) -> None:
    operations.finish(operation_id=operation.id, error=error)


def restore(*, operation: Operation, content: Content, share: Share) -> KeyShare:
    """Store a share from its backup. Return its row, which is `active` but suspended.

    Raise ApiError if this vertex has the share already, or knows that it was erased or superseded.
    """
    identity = Identity(content.identity)
    if operation.user is None or share.identity != identity.public:
        raise ApiError("bad_request_params", "key_share: the share does not belong to the identity in the backup")
    if share.scheme != operation.arguments["scheme"]:
        raise ApiError("bad_request_params", f"key_share: this share belongs to a different scheme: use {share.scheme}")
    name = journal_name(identity.public, share.gid)
    entry = keystore().journal.read(name)
    stored: dict[str, Any] | None = json.loads(entry) if entry is not None else None
    # An earlier run of this call has stored the share, and then its worker died.
    if stored is not None and stored["extra"].get(RESTORED_BY) == str(operation.id):
        if not recreate_identity(stored):
            identity_import(identity)
        return _recorded(operation, content, share_row_from_journal(stored)[0])
    _check_may_return(identity.public, share, content.generation)
    record = acceptor_record.read(identity.public, share.gid)
    # Mark the acceptor record as restored first, because this vertex may have lost the party's promises and votes.
    acceptor_record.replace(identity.public, share.gid, expected=record, record=record._replace(restored=True))
    refs: list[str] = []
    try:
        return _keep(operation.user, operation, content, share, refs)
    except BaseException:  # The share has no row in the database, so remove it from the keystore too.
        for ref in refs:
            keystore().keys.destroy(ref)
        keystore().journal.destroy(name)
        raise


@transaction.atomic
def _keep(user: ApiUser, operation: Operation, content: Content, share: Share, refs: list[str]) -> KeyShare:
    """Store the party's identity, the share and its row.

    Append the names of new data keys to `refs`, so that the caller can destroy them if this fails.
    """
    identity = Identity(content.identity)
    known = PartyIdentity.objects.filter(public=identity.public).exists()
    row = identity_import(identity)
    refs += [] if known else [row.data_key or ""]
    if row.shares.exclude(user=user).exists():
        raise ApiError("unique_violation", "this party's shares at this vertex belong to another user")
    made = KeyShare.objects.create(
        user=user,
        identity=row,
        scheme=share.scheme,
        policy_id=user.default_policy_id,
        generation=content.generation,
        backed_up_at=content.time,
    )
    record = share_store(
        share=made,
        opened=share,
        pairs={},
        digest=TH("restored", share.gid),
        extra={RESTORED_BY: str(operation.id)},
        banned=content.banned,
    )
    refs.append(record["data_key"])
    return _recorded(operation, content, share_row_from_journal(record)[0])


def _recorded(operation: Operation, content: Content, share: KeyShare) -> KeyShare:
    ShareExport.objects.create(share=share, caller=operation.caller, kind=ShareExport.RESTORED)
    with audit.recorded_last():
        declare_copy(share, "backup", made=content.time)
        declare_copy(share, "restored")
    audit.record(
        action="share.restored",
        actor=operation.caller,
        subject=str(share.id),
        data={
            "gid": bytes(share.gid or b"").hex(),
            "public_key": bytes(share.public_key or b"").hex(),
            "backed_up_at": content.time.isoformat(),
            "banned": [party.hex() for party in content.banned],
        },
    )
    return share


def _check_may_return(identity: bytes, share: Share, generation: int) -> None:
    """Raise ApiError if this share is invented, was superseded or erased, or is on this vertex already.

    Database and journal are both checked, because each may have lost what the other still has.
    """
    # A backup states its `gid`, and its party would get the receipts about that generation.
    if KeyShare.objects.filter(gid=share.gid).exclude(parties=[party.hex() for party in share.identities]).exists():
        raise ApiError(
            "bad_request_params",
            "key_share: its parties don't match those recorded for its generation. Use the original backup",
        )
    here = KeyShare.objects.filter(identity__public=identity)
    known = here.filter(gid=share.gid).first()
    record = acceptor_record.read(identity, share.gid)
    destroyed = PartyIdentity.objects.filter(public=identity, data_key=None).exists()
    later = here.filter(generation__gt=generation, public_key=share.public_key)
    if (
        record.accepted
        or Reshare.objects.filter(gid=share.gid, completed_at__isnull=False).exists()
        or (known and known.state == State.SUPERSEDED)
        or later.exclude(state__in=[State.CREATED, State.QUARANTINED, State.PARKED, State.DISCARDED]).exists()
    ):
        raise ApiError("share_superseded", "this share was superseded by a reshare")
    if record.deleted or destroyed or (known and known.state in (State.ERASED, State.DISCARDED)):
        raise ApiError("share_erased", "this share was erased")
    if known and known.is_missing:
        raise ApiError("share_erased", "this vertex has lost this share: restore the backup at a new vertex")
    if known or keystore().journal.read(journal_name(identity, share.gid)) is not None:
        raise ApiError("unique_violation", "this vertex already has this share")


# An operator's agreement to the use of a restored share


def agree(*, operation: Operation, key_id: UUID, answer: OperatorAnswer) -> None:
    """Record an operator's agreement that a restored share may be used.

    The API call ends when the suspension is lifted. If another operator must approve first, it ends immediately.
    """
    with transaction.atomic():
        abandoned.require_pending(operation)
        if decide(kind=reactivation.KIND, subject=str(key_id), answer=answer).state == Decision.State.TAKEN:
            Operation.objects.filter(id=operation.id).update(arguments={AGREED: str(key_id)})
        else:
            operations.finish(operation_id=operation.id, result={"agreed": False})


def order_agreement(*, share: KeyShare, decision: Decision, **_: Any) -> None:
    """Have a worker lift the suspension of a restored share, to whose use operators have agreed."""
    sharing_orders.agree(decision, identity=share.identity, gid=bytes(share.gid or b""), parties=[], restored=True)
    transaction.on_commit(lambda: _queue_agreed_task(share.id))


def _queue_agreed_task(key_id: UUID) -> None:
    enqueue(agreed_task, str(key_id))


@shared_task(name="reshare.agreed")
def agreed_task(key_id: str) -> None:
    """Lift the suspension of a restored share in a worker, and answer the API calls that wait for this."""
    share = KeyShare.objects.select_related("identity").get(id=UUID(key_id))
    advance(bytes(share.identity.public), bytes(share.gid or b""))
    share.refresh_from_db()
    refused = None
    with transaction.atomic():
        if share.suspended == KeyShare.RESTORED and _agreed_shares().filter(id=share.id).exists():
            # The operator did not know that a party has signed contradicting receipts. Delete the agreement, or it
            # would take effect later.
            sharing_orders.withdraw_agreement(identity=share.identity, gid=bytes(share.gid or b""))
            text = (
                "a party has signed conflicting receipts: agree on the reshare instead, from its page or with POST "
                "/reshares/{id}/agree"
            )
            refused = ApiError("reshare_conflict", text)
        for call in Operation.objects.filter(state=Operation.State.PENDING, arguments={AGREED: key_id}):
            operations.finish(operation_id=call.id, result={"agreed": True}, error=refused)


def requeue_lost_agreements() -> int:
    """Queue `agreed_task` again for each share that is still suspended although an operator agreed.

    Return their number.
    """
    lost = list(_agreed_shares().values_list("id", flat=True)[: operations.MAX_AGAIN])
    for key_id in lost:
        _queue_agreed_task(key_id)
    return len(lost)


def _agreed_shares() -> QuerySet[KeyShare]:
    """Return the restored shares that are still suspended although an operator has agreed to their use."""
    word = SharingOrder.objects.filter(
        kind=SharingOrder.Kind.AGREE, about__restored=True, identity=OuterRef("identity"), gid=OuterRef("gid")
    )
    return KeyShare.objects.filter(Exists(word), suspended=KeyShare.RESTORED)
