"""Orders about one reshare attempt, given by operators, policies and users. A worker carries them out."""

from collections.abc import Iterable, Mapping
from typing import Any
from uuid import UUID

from django.db import transaction
from django.db.models import QuerySet
from django.utils import timezone

from audit import services as audit
from audit.models import Decision, Deletion
from audit.services import DeleteShare, OperatorAnswer, Question
from keys.models import KeyShare
from keys.sessions.cancelling import may_cancel
from keys.shares.permissions import require
from reshare import webhook_events
from reshare.models import MovedKey, Reshare
from reshare.orders import queries
from reshare.orders.destruction import state_backups_destroyed
from reshare.orders.kept_backups import review_decisions
from reshare.orders.wake import wake_worker
from reshare.params import reshare_params
from reshare.rule.types import OrderKind
from vertex.errors import ApiError

State = Reshare.State


def add_order(
    row: Reshare, kind: OrderKind, *, actor: str, reason: str, is_automatic: bool = False, **details: Any
) -> None:
    """Add an order to an attempt's row, which the caller must have locked in its transaction.

    An order that operators give again replaces the earlier one, so that it needs new proofs too.
    """
    if not (is_automatic and kind in row.orders):
        order = {"actor": actor, "at": timezone.now().isoformat(), "reason": reason, **details}
        row.orders |= {str(kind): {**order, "automatic": True} if is_automatic else order}
        queries.store_orders_later(row)
    wake_worker(row)


def end_carry_orders(rows: Iterable[Reshare]) -> None:
    """End the orders to carry these attempts, because their party is about to promise a ballot of another one.

    Each order outbids every higher ballot, so orders for two attempts would outbid each other for ever. Operators can
    give the order again.
    """
    for row in (row for row in rows if OrderKind.CARRY in row.orders):
        with transaction.atomic():
            row.orders = Reshare.objects.select_for_update().values_list("orders", flat=True).get(id=row.id)
            row.orders.pop(OrderKind.CARRY, None)
            Reshare.objects.filter(id=row.id).update(orders=row.orders)


def _locked(deletion: Deletion) -> Reshare:
    row = queries.lock_attempt(bytes.fromhex(deletion.attempt), bytes(deletion.party))
    if row is None:
        raise ApiError("not_found", "there is no such reshare")
    return row


class DeleteOldShare(DeleteShare):
    """The decision to delete an old share, which ends with its reshare."""

    def question(self, subject: str, arguments: Mapping[str, Any]) -> Question:
        question = super().question(subject, arguments)
        attempt, party = Deletion.objects.values_list("attempt", "party").get(id=UUID(subject))
        for row in Reshare.objects.filter(rid=bytes.fromhex(attempt), identity__public=party).defer("hellos"):
            _check_not_ended(row)
        return question

    def announce_proposal(self, decision: Decision) -> None:
        webhook_events.deletions_proposed(Deletion.objects.filter(id=UUID(decision.subject)))


def _check_not_ended(row: Reshare) -> None:
    if row.state == State.ABORTED and not row.may_complete:
        raise ApiError("already_voted", "this reshare was aborted, so the old share stays in use")
    if row.state in (State.FAILED, State.CLEAN, State.SUPERSEDED):
        raise ApiError("already_voted", "this reshare has ended, so the deletion can no longer be confirmed")


def order_deletion(*, deletion: Deletion, actor: str, previous: str, is_automatic: bool, **_: Any) -> None:
    """Store the confirmation of a deletion as an order for the commit rule.

    A party that has voted to abort (`previous` is `aborted`) can't vote again. So it is ordered to erase its share once
    the attempt is committed, which a snapshot turns into a confirmation if that vote was never cast. Any other party is
    ordered to vote for the deletion.
    """
    row = _locked(deletion)
    _check_not_ended(row)
    kind = OrderKind.ERASE if previous == Deletion.State.ABORTED else OrderKind.CONFIRM
    add_order(row, kind, actor=actor, reason=deletion.reason, is_automatic=is_automatic)
    if deletion.exports_destroyed and deletion.key_id is not None:
        state_backups_destroyed({deletion.key_id: len(deletion.statement["exports"])})
    webhook_events.deletion_changed(row, deletion, Deletion.State.CONFIRMED)


def order_abort(*, deletion: Deletion, actor: str, previous: str, **_: Any) -> None:
    """Store an operator's decision to abort the attempt as an order. A move then no longer covers the key."""
    row = _locked(deletion)
    if previous == Deletion.State.CONFIRMED:  # the confirmation was waiting
        row.orders = {kind: row.orders[kind] for kind in row.orders.keys() - {OrderKind.CONFIRM, OrderKind.ERASE}}
        queries.store_orders_later(row)
    add_order(row, OrderKind.ABORT, actor=actor, reason=deletion.reason)
    MovedKey.objects.filter(attempts=row).update(refused="an operator rejected the deletion of its old share")
    if row.moved_id is not None:
        transaction.on_commit(review_decisions, robust=True)


def abort(*, row: Reshare, answer: OperatorAnswer) -> None:
    """Vote to abort an attempt. `answer` is the decision of one operator, or of a caller with the admin token.

    If the other holders have just aborted it, there is nothing to decide, because this party joins them by itself.
    """
    deletion = deletion_of(row)
    try:
        audit.reject(kind=DeleteShare.name, subject=str(deletion.id), answer=answer)
    except ApiError as error:
        deletion.refresh_from_db(fields=["state", "decided_at"])
        is_aborted_by_others = deletion.state == Deletion.State.ABORTED and deletion.decided_at is None
        if not (error.err_type == "already_voted" and is_aborted_by_others):
            raise


def deletion_of(row: Reshare) -> Deletion:
    """Return the row of this vertex's own old share in the deletion table, for one attempt.

    Raise ApiError `deletion_not_ready` if that row does not exist yet, and `bad_request_params` if this vertex has no
    old share.
    """
    deletion: Deletion | None = None
    if row.rid is not None:
        deletion = Deletion.objects.filter(attempt=row.attempt, party=bytes(row.identity.public)).first()
    if deletion is None:
        if row.state == State.WAITING and row.session is not None and may_cancel(row.session):
            cancel = f"POST /operations/{row.session.operation_id}/cancel"
            raise ApiError("deletion_not_ready", f"not all parties have joined yet. To end the request, send {cancel}")
        if row.old_share is None:
            raise ApiError("bad_request_params", "this vertex can't vote because it holds no old share in this reshare")
        raise ApiError(
            "deletion_not_ready", "the protocol is still running: not every party has stored its new share yet"
        )
    return deletion


def confirm_by_policy(row_id: UUID) -> bool:
    """Confirm the deletion of an old share, if its policy allows this without an operator. Return whether it does.

    All new shares must be stored. If the old share was exported, a person must confirm instead, and state that the
    exports are destroyed.
    """
    row = queries.attempt_with_policy(row_id)
    if row is None or not confirms_itself(row):
        return False
    deletion = Deletion.objects.filter(attempt=row.attempt, party=bytes(row.identity.public)).first()
    if deletion is None or deletion.ready_at is None or deletion.statement["exports"]:
        return False
    if deletion.state != Deletion.State.PENDING:
        return False
    audit.deletion_confirm(deletion_id=deletion.id, actor="system", reason="policy", is_automatic=True)
    return True


def policy_confirms(share: KeyShare, *, refresh: bool) -> bool:
    """Return whether the deletion of this share can be confirmed without an operator.

    The share's policy decides this. If the share has no policy, an operator must confirm, except in a refresh.
    """
    if share.policy is None:
        return refresh
    return share.policy.confirms_deletion or (refresh and share.policy.confirms_refresh)


def confirms_itself(row: Reshare) -> bool:
    """Return whether the old share's policy lets its deletion be confirmed without an operator.

    The policy must allow that now, and must have allowed it when the reshare was requested.
    """
    if row.session is None or row.old_share is None or not reshare_params(row.session).get("confirms"):
        return False
    return policy_confirms(row.old_share, refresh=bool(reshare_params(row.session).get("refresh")))


def require_reshare(share: KeyShare) -> None:
    """Raise ApiError if a share's state doesn't allow a reshare. If an open attempt is the reason, name it."""
    is_retiring = share.state == KeyShare.State.RETIRING and not share.suspended
    if is_retiring and (rid := _open_attempts(share).order_by("k").values_list("rid", flat=True).last()):
        text = f"reshare {bytes(rid).hex()} of this key is in progress"
        advice = "the old holders' operators must first complete or abort it, or supersede it if neither is possible"
        raise ApiError("reshare_conflict", f"{text}: {advice}")
    require(share, "reshare")


def has_open_attempt(share: KeyShare) -> bool:
    """Return whether the outcome of an attempt to replace this share is still open."""
    return _open_attempts(share).exists()


def may_supersede(share: KeyShare) -> bool:
    """Return whether another reshare of this share may begin although earlier attempts have not ended.

    This vertex's operators must have ordered that for every open attempt.
    """
    orders = list(_open_attempts(share).values_list("orders", flat=True))
    return bool(orders) and all(str(OrderKind.SUPERSEDE) in kinds for kinds in orders)


def is_being_superseded(share: KeyShare) -> bool:
    """Return whether operators have ordered to supersede an open attempt. The superseding one may have begun."""
    return _open_attempts(share).filter(orders__has_key=str(OrderKind.SUPERSEDE)).exists()


def _open_attempts(share: KeyShare) -> QuerySet[Reshare]:
    return Reshare.objects.filter(identity=share.identity_id, gid=share.gid, rid__isnull=False, state__in=Reshare.OPEN)
