"""The download of a rescue backup that operators have approved in `reshare.orders.rescue`.

Making the file needs neither the party's identity key nor its pair states.
"""

from celery import shared_task
from django.db import transaction

from audit import services as audit
from keys import clock
from keys.calls import answers, operations, worker_calls
from keys.exports.backup import seal_to_backup_key
from keys.models import KeyShare, Operation, ShareExport
from keys.policies.check import Permit, ask_rule_servers, denials_recorded, policy_check, use_permits
from keys.safeguards.stopping import check_running
from keys.sessions.worker import EXPECTED, api_error
from keys.shares.copies import record_rescue
from keys.shares.storage import share_open
from mpc.shares import UncheckedShare
from mpc.wire import decode, encode
from reshare.orders.rescue import approval_of
from vertex.errors import ApiError
from vertex.kits.backup_container import FORMAT, RESCUE, Container, RescueContent


def rescue_request(*, operation: Operation, reshare_id: str, answer_to: bytes) -> None:
    """Check the caller's approval and the key's rules about backups, then have a worker make the file.

    Raise ApiError if they forbid it. Don't call this in a transaction, because it waits for rule servers.
    """
    with transaction.atomic():
        _, share = approval_of(reshare_id, operation.caller)
    fields = {"key_id": share.id}
    permit = policy_check(share=share, action="backup", fields=fields, decided=True, asker=operation.caller)
    arguments = {"reshare": reshare_id, "answer_to": answer_to.hex(), "permit": ask_rule_servers(permit).to_data()}
    worker_calls.send_to_worker(operation, task=rescue_task, arguments=arguments)


@shared_task(name="reshare.rescue")
def rescue_task(operation_id: str) -> None:
    """Check all conditions again, record the copy, and store the file as the call's sealed response."""
    operation = worker_calls.find_pending(operation_id)
    if operation is None:
        return
    try:
        with denials_recorded(), transaction.atomic():
            if worker_calls.lock_pending(operation.id):
                _rescue(operation)
    except EXPECTED as error:
        with transaction.atomic():
            operations.finish(operation_id=operation.id, error=api_error(error))


def _rescue(operation: Operation) -> None:
    approval, share = approval_of(operation.arguments["reshare"], operation.caller)
    public = {"export_type": "rescue"}
    with audit.recorded_last():
        use_permits([Permit.from_data(share, operation.arguments["permit"])])
        if not audit.use_decision(approval, actor=operation.caller):
            raise ApiError("policy_validation_failed", "another download has used the approval: propose it again")
        secret = {"key_share": _container(share).text()}
        check_running()  # the journal would keep the record of a backup that is refused below
        record_rescue(share)
    ShareExport.objects.create(share=share, caller=operation.caller, kind=ShareExport.RESCUE)
    sealed = answers.seal_answer(operation.id, secret, public=bytes.fromhex(operation.arguments["answer_to"]))
    operations.finish(operation_id=operation.id, result=sealed | public)
    audit.record(action="share.exported", actor=operation.caller, subject=str(share.id), data=public)
    check_running()


def _container(share: KeyShare) -> Container:
    opened = decode(UncheckedShare, share_open(share).encode())
    content = RescueContent(generation=share.generation, made_at=int(clock.now().timestamp()), share=opened)
    return Container(format=FORMAT, kind="rescue", body=seal_to_backup_key(encode(content), RESCUE))
