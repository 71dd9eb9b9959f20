"""The thread of `listen` that writes a message to the outbox for each new notice.

It polls the stored state, so that signing does no extra work for mail and chat.
"""

from collections import defaultdict
from collections.abc import Iterator
from datetime import datetime, timedelta
from threading import Event
from uuid import UUID

import structlog
from django.db import transaction

from keys import clock
from keys.models import Message, Recipient
from keys.notifications.messages.sending import schedule_due_messages
from node.notices.alarms import Alarms
from node.notices.decisions import waiting_decisions
from node.notices.events import events_after
from node.notices.notice import Notice, unreadable
from node.safely import call_safely
from vertex.outages import is_backend_down

log = structlog.get_logger()
POLL, RECONSIDER = 3.0, 300  # seconds
GATHER = timedelta(seconds=5)  # the time for which a first message waits for further ones


def watch_notices(stop: Event) -> None:
    """Queue messages until `stop` is set."""
    alarms = Alarms()
    while not stop.wait(POLL):
        call_safely(lambda: queue_messages(alarms))


def queue_messages(alarms: Alarms) -> None:
    """Have the due messages sent, and write the new ones to the outbox."""
    if not (recipients := list(Recipient.objects.select_related("operator"))):
        return
    schedule_due_messages()
    now = clock.now()
    lasting = [*_read("alarms", alarms.notices(now)), *_read("decisions", waiting_decisions(now))]
    events, seq = events_after(min(recipient.seq for recipient in recipients))
    # A recipient outside a notice's audience gets its topic with this suffix, and is checked again when that changes.
    passed = f"@{int(now.timestamp()) // RECONSIDER}"
    standing = {notice.topic + suffix for notice in lasting for suffix in ("", passed)}
    topics = {
        recipient.id: standing.intersection(recipient.topics) for recipient in recipients
    }  # an ended alarm can come again
    messages: dict[UUID, list[Message]] = defaultdict(list)
    for notice in (*lasting, *events):
        new = [recipient for recipient in recipients if notice.is_new_to(recipient, topics[recipient.id])]
        new = [recipient for recipient in new if notice.topic + passed not in topics[recipient.id]]
        if not new or (written := _messages(notice, new)) is None:
            continue
        for message in written:
            messages[message.recipient_id].append(message)
        if notice.seq is None:
            told = {message.recipient_id for message in written}
            for recipient in new:
                topics[recipient.id].add(notice.topic if recipient.id in told else notice.topic + passed)
    for recipient in recipients:
        if topics[recipient.id] != set(recipient.topics) or seq > recipient.seq:
            _store(recipient, messages[recipient.id], topics[recipient.id], seq, now)


def _read(what: str, notices: Iterator[Notice]) -> Iterator[Notice]:
    try:
        yield from notices
    except Exception as error:
        yield unreadable(what, error)


def _messages(notice: Notice, recipients: list[Recipient]) -> list[Message] | None:
    """Return a notice's unsaved messages. Return None if its decision can't be read, which must hold back no alarm."""
    try:
        audience, sentence = notice.audience(recipients), notice.text()
    except Exception as error:
        if is_backend_down(error) or notice.seq is not None:
            raise
        log.exception("notice_failed", topic=notice.topic)
        return None
    occasion = None if notice.seq is None else notice.topic
    return [
        Message(recipient=recipient, kind=notice.kind, sentence=sentence, page=notice.page, occasion=occasion)
        for recipient in audience
    ]


@transaction.atomic
def _store(read: Recipient, messages: list[Message], topics: set[str], seq: int, now: datetime) -> None:
    """Store a recipient's messages with its progress, unless it was removed or another `listen` came first."""
    row = Recipient.objects.select_for_update().filter(id=read.id).first()
    if row is None or (row.seq, row.topics) != (read.seq, read.topics):
        return
    if messages and not row.messages.filter(sent_at=None).exists():
        row.next_at = max(row.next_at, now + GATHER)
    row.topics, row.seq = sorted(topics), max(row.seq, seq)
    row.save(update_fields=["topics", "seq", "next_at"])
    Message.objects.bulk_create(messages, ignore_conflicts=True, batch_size=1_000)
