"""Helpers that do the work of `listen` and of a worker for mail and chat."""

from unittest.mock import patch

from django.db.models.functions import Now
from django.test import Client

from keys.accounts.operators import OperatorEntry, operator_ensure
from keys.models import Message, Recipient
from keys.notifications.messages.sending import schedule_due_messages, send_messages_task
from node import doctor
from node.notices.alarms import Alarms
from node.notices.watching import queue_messages
from vertex.celery import app

CONSOLE = "https://alpha.test/console/"


def person(name, *groups):
    """Create an operator with an address, and return the mailbox."""
    operator_ensure(entry=OperatorEntry(username=name, groups=list(groups), email=f"{name}@alpha.test"), actor="system")
    return Recipient.objects.get(name=name)


def browser_of(recipient):
    client = Client()
    client.force_login(recipient.operator)
    return client


def queued(alarms=None):
    """Look for notices, by default as a newly started `listen`. Return the recipient and sentence of new messages."""
    known = list(Message.objects.values_list("pk", flat=True))
    with patch.object(app, "send_task"):
        queue_messages(alarms or Alarms())
    return sorted(Message.objects.exclude(pk__in=known).values_list("recipient__name", "sentence"))


def deliver(*, after_pause=True):
    if after_pause:
        Recipient.objects.update(next_at=Now())
    with patch.object(app, "send_task") as sent:
        schedule_due_messages()
    for call in sent.call_args_list:
        send_messages_task(*call.kwargs["args"])


def faults():
    return [fault.what for fault in doctor.CHECKS["messages"]()]


def assert_links_open(recipient):
    client, pages = browser_of(recipient), set(Message.objects.values_list("page", flat=True))
    assert {client.get(f"/console/{page}", follow=True).status_code for page in pages} == {200}
