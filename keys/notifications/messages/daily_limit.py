"""The pace of routine mail, which leaves half of a provider's daily limit for alarms.

In any 24 hours, a quarter of the limit is sent at once. The mailboxes share a second quarter at even intervals.

Google Workspace, for example, blocks an account for up to a day after 2,000 mails (500 on a trial). Alarms, tests and
chat are never delayed.
"""

from collections.abc import Sequence
from datetime import timedelta

from django.conf import settings
from django.db.models import Count

from keys import clock
from keys.models import Message, Recipient
from vertex.mail_settings import mail_server

DAY = timedelta(days=1)
ROUTINE = (Message.Kind.EXPIRES, Message.Kind.WAITS, Message.Kind.ENDED)
PACED = "routine mail is sent less often, so that the daily_limit of VERTEX_MAIL_URL leaves room for alarms"


def must_wait(mailbox: Recipient, messages: Sequence[Message]) -> bool:
    """Return whether a mailbox's unsent messages must wait for a later digest."""
    if (
        not settings.VERTEX_MAIL_URL
        or mailbox.sent_at is None
        or any(message.kind not in ROUTINE for message in messages)
    ):
        return False
    now, quarter = clock.now(), mail_server(settings.VERTEX_MAIL_URL).daily_limit / 4
    recent = Message.objects.filter(created_at__gt=now - 2 * DAY)  # the condition of an index
    sent = recent.filter(recipient__format=Recipient.Format.MAIL, kind__in=ROUTINE, sent_at__gt=now - DAY)
    # The messages of one digest have the same time.
    mails = dict(sent.values_list("recipient").annotate(Count("sent_at", distinct=True)))
    return sum(mails.values()) >= quarter and now - mailbox.sent_at < DAY * len(mails) / quarter
