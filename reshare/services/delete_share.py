"""Deletion of a share at its user's request.

An active share is erased. If a reshare is about to replace the share, the request confirms the deletion in that
reshare.
"""

from uuid import UUID

from celery import shared_task
from django.conf import settings
from django.db import transaction
from django.db.models.functions import Now

from audit import services as audit
from keys.calls import operations, worker_calls
from keys.calls.abandoned import require_pending
from keys.calls.caller import check_caller
from keys.models import ApiUser, KeyShare, Operation
from keys.policies.check import Permit, ask_rule_servers, denials_recorded, policy_check, use_permits
from keys.selectors import share_of_user
from keys.sessions.conflicts import check_share_is_free
from keys.shares.permissions import ALREADY_ERASED, ERASURE_PENDING, VOTE, require
from reshare.engine.executor import advance
from reshare.models import Reshare, SharingOrder
from reshare.orders import attempt_orders, sharing_orders
from reshare.orders.waiting import is_uncast
from reshare.rule.types import Kind
from vertex.errors import ApiError
from vertex.requests import bound_request_id

State = KeyShare.State


def delete_request(*, user: ApiUser, operation: Operation, key_id: UUID, scheme: str) -> None:
    """Check and store a user's request to delete a share. Raise ApiError if the request is refused.

    A worker then erases the share, or votes for its deletion if a reshare is open.
    """
    found = share_of_user(user=user, key_id=key_id, scheme=scheme)
    permit = None
    if require(found, "delete") not in (ALREADY_ERASED, ERASURE_PENDING):
        active = found.state == State.ACTIVE
        fields = {"key_id": found.id}
        permit = ask_rule_servers(
            policy_check(share=found, action="delete", fields=fields, operators=active, api_key=operation.token)
        )
    with denials_recorded(), transaction.atomic():
        require_pending(operation)
        _begin(user, operation, found, permit)


@audit.recorded_last()
def _begin(user: ApiUser, operation: Operation, found: KeyShare, permit: Permit | None) -> None:
    share = KeyShare.objects.select_for_update(of=("self",)).select_related("identity").get(id=found.id)
    effect = require(share, "delete")
    actor = f"user:{user.id}"
    if permit is not None and effect not in (ALREADY_ERASED, ERASURE_PENDING):
        # A reshare was open when the policies were checked, but it has been aborted since. Now other rules apply to the
        # deletion, so the policies must be checked again.
        if share.state == State.ACTIVE and not permit.operators:
            raise ApiError("reshare_conflict", "a reshare of this key has just ended: retry the request")
        check_caller(operation)
        use_permits([permit])
    if effect == ALREADY_ERASED:
        operations.finish(operation_id=operation.id, result={})
        return
    if effect not in (VOTE, ERASURE_PENDING):
        check_share_is_free(share)
    if effect == VOTE:
        _confirm(share, actor)
    elif share.state == State.CREATED:
        KeyShare.objects.filter(id=share.id, state=State.CREATED).update(state=State.DISCARDED, erased_at=Now())
        operations.finish(operation_id=operation.id, result={})
    elif effect != ERASURE_PENDING:
        sharing_orders.order_deletion(
            identity=share.identity, gid=bytes(share.gid or b""), actor=actor, operation=operation
        )
    audit.record(action="share.deletion_asked", actor=actor, subject=str(share.id), data={"state": share.state})
    if share.state != State.CREATED:
        worker_calls.send_to_worker(operation, task=delete_task, arguments={"key_id": str(share.id)})


def _confirm(share: KeyShare, actor: str) -> None:
    """Confirm the deletion of a share that a reshare replaces, if the share's policy lets the user do so."""
    rows = Reshare.objects.select_related("identity", "old_share__policy", "session").filter(
        old_share=share, rid__isnull=False, state__in=Reshare.OPEN
    )
    row = rows.order_by("-k", "-rid").first()
    if row is None or not attempt_orders.confirms_itself(row):
        where = f"{settings.VERTEX_PUBLIC_URL}/console/"
        raise ApiError("deletion_not_ready", f"an operator of this vertex must confirm this deletion at {where}")
    deletion = attempt_orders.deletion_of(row)
    try:
        audit.deletion_confirm(deletion_id=deletion.id, actor=actor, reason="deleted by its user")
    except ApiError as error:
        if error.err_type != "already_voted":
            raise


@shared_task(name="reshare.delete")
def delete_task(operation_id: str) -> None:
    """Erase the share or vote for its deletion, in a worker. Answer the API call once the result is durable."""
    operation = worker_calls.find_pending(operation_id)
    if operation is None:
        return
    share = KeyShare.objects.select_related("identity").get(id=UUID(operation.arguments["key_id"]))
    identity, gid = bytes(share.identity.public), bytes(share.gid or b"")
    with bound_request_id(operation.request_id):
        snapshot = advance(identity, gid)
    share.refresh_from_db()
    hanging = [rid for rid, row in snapshot.rows.items() if row.state in Reshare.OPEN]
    # A confirmation that waits counts too, because its vote follows by itself.
    confirmed = any(is_uncast(snapshot.view, rid) for rid in hanging) or any(
        vote is not None and vote.kind == Kind.CONFIRMED for vote in map(snapshot.view.acceptor.vote, hanging)
    )
    with transaction.atomic():
        if share.state == State.ERASED or (share.state != State.ACTIVE and confirmed):
            operations.finish(operation_id=operation.id, result={})
            return
        if share.state == State.SUPERSEDED:
            error = ApiError(
                "share_superseded", "this share was superseded and is about to be erased: retry the request"
            )
            operations.finish(operation_id=operation.id, error=error)
            return
        # A reshare attempt has begun meanwhile. Remove the order to delete the share, or else it would take effect
        # after the end of that attempt.
        SharingOrder.objects.filter(identity=share.identity, gid=gid, kind=SharingOrder.Kind.DELETE).delete()
        error = ApiError("reshare_conflict", "a reshare of this key is in progress: retry the request after it ends")
        operations.finish(operation_id=operation.id, error=error)
