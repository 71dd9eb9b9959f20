"""The events that webhooks report, and the functions that write them to the outbox."""

from collections.abc import Mapping, Sequence
from typing import Any, NamedTuple
from uuid import UUID

import msgspec
import structlog
from django.conf import settings
from django.db import connection, transaction
from django.db.models import F, Q

from audit.models import Decision
from audit.peer_names import with_party_names
from keys import clock
from keys.address_book.vocabulary import vocabulary_of
from keys.address_book.wording import Wording
from keys.effects import effects_in, effects_to_sign, stored_effects
from keys.models import Operation, ProtocolSession, WebhookDelivery, WebhookEndpoint
from transactions.effects import Effect
from vertex import liveness
from vertex.celery import TaskReference, enqueue
from vertex.errors import for_valid_caller

log = structlog.get_logger()
EVENTS = (
    "operation.finished",
    "reshare.state_changed",
    "reshare.lost",
    "reshare.found",
    "deletion.pending",
    "deletion.proposed",
    "deletion.confirmed",
    "deletion.erased",
    "decision.proposed",
)
TEST = "webhook.test"
QUEUE = "webhooks"
SEND_TASK = TaskReference[()]()


class Signed(NamedTuple):
    """The key and the effects of the signature that an event is about. `text` is the signed text or memo, if known."""

    key_id: str
    effects: Sequence[Effect]
    text: str | None = None
    decimals: Mapping[str, int] | None = None  # those in a decision's statement


def announce(event: str, *, user_id: UUID | None, data: Mapping[str, Any], signed: Signed | None = None) -> None:
    """Send an event to the user's webhook endpoints and to those for all users, after the commit.

    ``data``: ids and states, never a secret. Raise RuntimeError outside a transaction.
    """
    if not connection.in_atomic_block:
        raise RuntimeError("call announce in the transaction that causes the event")
    if not settings.VERTEX_WEBHOOK_HOSTS:
        return
    enabled = WebhookEndpoint.objects.filter(Q(user=None) | Q(user_id=user_id), disabled_at=None)
    endpoints = [endpoint for endpoint in enabled if not endpoint.events or event in endpoint.events]
    data = {**data, "user_id": str(user_id) if user_id else None}
    if not endpoints or signed is None or not signed.effects:
        queue_deliveries(event, endpoints=endpoints, data=data)
        return
    vocabulary = vocabulary_of(signed.key_id, signed.effects).stating(signed.decimals)
    for of_user, known in ((False, vocabulary), (True, vocabulary.for_users())):
        if theirs := [endpoint for endpoint in endpoints if (endpoint.user_id is not None) == of_user]:
            words = Wording(signed.effects, known, signed.text).to_json()
            queue_deliveries(event, endpoints=theirs, data=data | {"effects": stored_effects(signed.effects), **words})


def queue_deliveries(event: str, *, endpoints: list[WebhookEndpoint], data: Mapping[str, Any]) -> list[WebhookDelivery]:
    """Write a message for each endpoint to the outbox. The messages are sent after the commit."""
    if not endpoints:
        return []
    now = clock.now()
    body = {
        "type": event,
        "timestamp": now.isoformat(),
        "vertex": settings.VERTEX_NAME,
        "data": with_party_names("", data),
    }
    payload = msgspec.json.encode(body).decode()
    rows = [WebhookDelivery(endpoint=endpoint, event=event, payload=payload, next_at=now) for endpoint in endpoints]
    WebhookDelivery.objects.bulk_create(rows)
    # If the broker does not answer, the periodic sweep sends the task later.
    transaction.on_commit(request_sending, robust=True)
    return rows


def request_sending() -> None:
    """Have a worker send the due messages."""
    enqueue(SEND_TASK, queue=sending_queue())


def sending_queue() -> str:
    """Return the queue `webhooks`, or `life` if no worker takes that."""
    return QUEUE if liveness.alive(QUEUE) else "life"


def operation_finished(operation_id: UUID, item: Mapping[str, Any] | None = None) -> None:
    """Announce that an operation has ended in this transaction.

    The message doesn't contain the operation's result, which clients get from `GET /operations/{id}`.
    `item` has the parameters of a signing request that has no session of its own, with its `key_id`.
    """
    if not settings.VERTEX_WEBHOOK_HOSTS:
        return
    operation = Operation.objects.get(id=operation_id)
    if operation.user_id is None or operation.parent_id is not None:
        return  # calls of admins are not announced, and a batch is announced as a whole
    failed = operation.state == Operation.State.FAILED
    status, result = for_valid_caller(operation.status, operation.result)
    data = {
        "operation_id": str(operation.id),
        "action": operation.action,
        "state": operation.state,
        "status": status,
        "err_type": dict(result or {}).get("err_type") if failed else None,
        "request_id": operation.request_id or None,
    }
    if item is None and operation.action in ("ecdsa.sign", "ed25519.sign"):
        item = (
            ProtocolSession.objects.filter(operation=operation)
            .values(key_id=F("share"), effects=F("params__effects"))
            .first()
        )
    signed = Signed(str(item["key_id"]), effects_in(item)) if item else None
    announce("operation.finished", user_id=operation.user_id, data=data, signed=signed)


def announce_decision(*, decision: Decision, **_: Any) -> None:
    """Announce that a decision waits for an operator."""
    data = {
        "decision_id": str(decision.id),
        "kind": decision.kind,
        "subject": decision.subject,
        "asked_by": decision.asked_by,
        "proposed_by": decision.proposed_by,
    }
    shown, effects = decision.statement, effects_to_sign(decision.statement)
    signed = Signed(shown.get("key_id", ""), effects, shown.get("text_of_the_caller"), shown.get("decimals"))
    announce("decision.proposed", user_id=decision.user_id, data=data, signed=signed)
