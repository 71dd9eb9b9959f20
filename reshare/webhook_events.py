"""Webhook events about reshares and deletions. Each is stored in the same transaction as the change that it reports."""

from typing import Any
from uuid import UUID

from django.conf import settings
from django.db.models import QuerySet

from audit.models import Deletion
from keys.notifications.webhooks.events import announce
from reshare.models import Reshare

State = Reshare.State
_TO_SUCCESS: tuple[str, ...] = (
    State.WAITING,
    State.RUNNING,
    State.VOTING,
    State.COMMITTED,
    State.COMPLETE,
    State.CLEAN,
)
# The webhook event for each state of the deletion table. An abort has none here, because `state_changed` reports it.
_EVENTS = {
    Deletion.State.PENDING: "deletion.pending",
    Deletion.State.CONFIRMED: "deletion.confirmed",
    Deletion.State.ERASED: "deletion.erased",
}


def state_changed(row: Reshare, state: str) -> None:
    """Send a webhook event for each state that a reshare has passed from `row.state` up to this one.

    Receipts can arrive together, and programs wait for `complete`, so no state may be skipped.
    """
    passed: tuple[str, ...] = ()
    if state in _TO_SUCCESS:
        # An attempt that seemed aborted or superseded has had its vote.
        last = row.state if row.state in _TO_SUCCESS else State.VOTING
        passed = _TO_SUCCESS[_TO_SUCCESS.index(last) + 1 : _TO_SUCCESS.index(state)]
    for each in (*passed, state):
        data = {**_about(row), "role": row.role, "state": str(each)}
        announce("reshare.state_changed", user_id=row.user_id, data=data)


def loss_changed(row: Reshare, state: str, *, is_lost: bool) -> None:
    """Send the webhook event that all shares that a reshare has left are written off, or no longer are."""
    data = {**_about(row), "role": row.role, "state": str(state)}
    announce("reshare.lost" if is_lost else "reshare.found", user_id=row.user_id, data=data)


def deletion_changed(row: Reshare, deletion: Deletion, state: str) -> None:
    """Send the webhook event that a deletion is ready for a decision, confirmed or erased."""
    event = _EVENTS.get(Deletion.State(state))
    if event is None:
        return
    if deletion.own and bytes(deletion.party) != bytes(row.identity.public):
        # The share belongs to another party on this vertex, so that party's user gets the event.
        row = Reshare.objects.filter(rid=row.rid, identity__public=bytes(deletion.party)).first() or row
    _announce_deletion(event, row, deletion)


def deletions_proposed(deletions: QuerySet[Deletion]) -> None:
    """Send the webhook event that one operator has confirmed these deletions, and that a second one must too."""
    if not settings.VERTEX_WEBHOOK_HOSTS:
        return
    for deletion in deletions.defer("statement"):
        own = Reshare.objects.filter(rid=bytes.fromhex(deletion.attempt), identity__public=bytes(deletion.party))
        for row in own.defer("hellos"):
            _announce_deletion("deletion.proposed", row, deletion)


def _announce_deletion(event: str, row: Reshare, deletion: Deletion) -> None:
    data = {**_about(row), "deletion_id": str(deletion.id), "keygen_id": deletion.keygen_id, "own": deletion.own}
    announce(event, user_id=row.user_id, data=data)


def _about(row: Reshare) -> dict[str, Any]:
    return {
        "reshare_id": str(row.id),
        "rid": row.attempt or None,
        "old_key_id": _text(row.old_share_id),
        "new_key_id": _text(row.new_share_id),
    }


def _text(key_id: UUID | None) -> str | None:
    return str(key_id) if key_id is not None else None
