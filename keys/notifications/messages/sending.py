"""The sender of mail and chat messages. It uses the webhooks' queue, time limit and pauses, but threads of its own.

If a sender dies, the next one sends its messages again.
"""

from collections.abc import Iterable, Sequence
from datetime import timedelta
from threading import BoundedSemaphore
from typing import Any
from uuid import UUID, uuid4

import msgspec
import structlog
from celery import shared_task
from django.db import connection, transaction
from django.db.models import Exists, OuterRef, Q, QuerySet
from django.db.models.functions import Now

from audit.models import Decision, Deletion
from audit.names import uuids_in
from audit.services import DeleteShare
from audit.services.people import OPERATOR
from keys.models import Message, Recipient
from keys.notifications.messages import daily_limit, formats
from keys.notifications.messages.mail import send_mail
from keys.notifications.webhooks import sending as webhooks
from keys.notifications.webhooks import signing
from keys.notifications.webhooks.events import sending_queue
from keys.notifications.webhooks.sending import DeliveryResult
from vertex import outbound, shutdown
from vertex.celery import enqueue

log = structlog.get_logger()
QUIET = timedelta(minutes=1)  # the shortest time between two messages to one recipient
LONGEST_PAUSE = timedelta(minutes=5)  # a decision can't wait for a day, as a webhook's message can
BURST = 10_000  # maximum number of messages that are sent as one
_IN_WORDS = {
    "ConnectError": "the chat server can't be reached: check the URL's scheme, host and port, and any network policy"
}
_senders = {name: BoundedSemaphore(2) for name in Recipient.Format.values}  # a silent server holds only its format's


def recall(decisions: Iterable[UUID]) -> None:
    """Delete the unsent messages about these decisions, so that new ones are written if the decisions still wait."""
    pages = {f"audit/decision/{decision_id}/change/": f"decision:{decision_id}:" for decision_id in decisions}
    unsent = Message.objects.filter(sent_at=None, page__in=pages)
    for recipient in Recipient.objects.filter(id__in=unsent.values("recipient")).order_by("id").select_for_update():
        recalled = tuple(pages[page] for page in unsent.filter(recipient=recipient).values_list("page", flat=True))
        recipient.topics = [topic for topic in recipient.topics if not topic.startswith(recalled)]
        recipient.save(update_fields=["topics"])
    unsent.delete()


def waiting() -> QuerySet[Recipient]:
    """Return the recipients with unsent messages, without disabled operators."""
    unsent = Message.objects.filter(recipient=OuterRef("pk"), sent_at=None)
    return Recipient.objects.filter(Exists(unsent)).exclude(operator__is_active=False)


def schedule_due_messages() -> None:
    """Queue a task for each format that has a due message."""
    for name in set(waiting().filter(next_at__lte=Now()).values_list("format", flat=True)):
        enqueue(send_messages_task, name, queue=sending_queue())


@shared_task(name="keys.messages_send")
def send_messages_task(format_name: str) -> None:
    """Send the due messages of one format. End at a failure, so that a silent server can't keep a worker running."""
    if _senders[format_name].acquire(blocking=False):
        try:
            while not shutdown.has_begun() and (recipient := _claim(format_name)) is not None and _attempt(recipient):
                pass
        finally:
            _senders[format_name].release()


@transaction.atomic
def _claim(format_name: str) -> Recipient | None:
    due = waiting().filter(format=format_name, next_at__lte=Now()).select_related("operator").order_by("next_at")
    if (row := due.select_for_update(skip_locked=True, of=("self",)).first()) is not None:
        row.attempts, row.lease = row.attempts + 1, uuid4()
        Recipient.objects.filter(id=row.id).update(
            attempts=row.attempts, lease=row.lease, next_at=Now() + webhooks.LEASE
        )
    return row


def _attempt(recipient: Recipient) -> bool:
    """Send a recipient's unsent messages as one. Return False if that has failed."""
    unsent = list(recipient.messages.filter(sent_at=None).order_by("kind", "id")[:BURST])
    if not (messages := _without_decided(recipient, unsent)):
        Recipient.objects.filter(id=recipient.id, lease=recipient.lease).update(lease=None, attempts=0, next_at=Now())
        return True
    if recipient.operator is not None and daily_limit.must_wait(recipient, messages):
        paced = {"error": daily_limit.PACED, "attempts": 0, "next_at": Now() + QUIET}
        Recipient.objects.filter(id=recipient.id, lease=recipient.lease).update(lease=None, **paced)
        return True
    lines = formats.lines_of(messages)
    connection.close()  # hold no database connection while waiting for the server
    if recipient.operator is not None:
        error = send_mail(recipient.operator.email, *formats.mail(lines), timeout=webhooks.TIMEOUT)
        answer = DeliveryResult(status=None if error else 250, error=error)
    else:
        answer = outbound.run(_post(recipient, lines))
    _store_answer(recipient, messages, answer)
    return answer.accepted


def _without_decided(recipient: Recipient, messages: Sequence[Message]) -> list[Message]:
    """Delete the messages about decisions that have ended, or that the recipient has answered. Return the others."""
    about_decisions = (message for message in messages if message.kind in (Message.Kind.WAITS, Message.Kind.EXPIRES))
    ids = {message.pk: message.page.removesuffix("/change/").rpartition("/")[2] for message in about_decisions}
    named, is_open = uuids_in(ids.values()), Q(state=Decision.State.PROPOSED)
    # After an abort, operators can still propose a deletion.
    proposed = Decision.objects.filter(is_open, kind=DeleteShare.name).values_list("subject", flat=True)
    waits = Q(state=Deletion.State.PENDING) | Q(id__in=uuids_in(list(proposed)))
    decided: list[object] = [
        *Decision.objects.filter(~is_open, id__in=named).values_list("id", flat=True),
        *Deletion.objects.filter(id__in=named).exclude(waits).values_list("id", flat=True),
    ]
    if recipient.operator is not None:
        answered = Decision.objects.filter(is_open, proposed_by=OPERATOR + recipient.operator.username)
        decided += answered.values_list("id", flat=True)
        decided += answered.filter(kind=DeleteShare.name).values_list("subject", flat=True)
    over = set(map(str, decided))
    Message.objects.filter(pk__in=[pk for pk, about in ids.items() if about in over]).delete()
    return [message for message in messages if ids.get(message.pk) not in over]


async def _post(channel: Recipient, lines: Sequence[formats.Line]) -> DeliveryResult:
    try:
        url = signing.unseal(bytes(channel.sealed_url), endpoint=channel.id).decode()
    except signing.Unsealable:
        return DeliveryResult(error="the URL was encrypted with a different VERTEX_SECRET_KEY: add the channel again")
    body = formats.slack(lines) if channel.format == Recipient.Format.SLACK else formats.mattermost(lines)
    async with outbound.client(timeout=webhooks.TIMEOUT) as client:
        return await webhooks.post(client, url, msgspec.json.encode(body), {})


@transaction.atomic
def _store_answer(recipient: Recipient, messages: Sequence[Message], answer: DeliveryResult) -> None:
    """Record the server's answer, unless another sender has taken over."""
    fields: dict[str, Any]
    if answer.accepted:
        fields = {"error": "", "attempts": 0, "sent_at": Now(), "next_at": Now() + QUIET}
    else:
        error = _IN_WORDS.get(answer.error, answer.error) or f"the chat server returned HTTP {answer.status}"
        pause = min(LONGEST_PAUSE, webhooks.pause_after(recipient.attempts, answer, longest=LONGEST_PAUSE))
        fields = {"error": error[:300], "next_at": Now() + pause}
    if Recipient.objects.filter(id=recipient.id, lease=recipient.lease).update(lease=None, **fields):
        if answer.accepted:
            Message.objects.filter(pk__in=[message.pk for message in messages]).update(sent_at=Now())
        log.info("message_sent", recipient=str(recipient.id), attempts=recipient.attempts, error=fields["error"])
