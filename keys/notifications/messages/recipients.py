"""Changes of operators' mail addresses and of chat channels, and test messages."""

from datetime import timedelta
from typing import Any

from django.conf import settings
from django.db import transaction
from django.db.models import Max
from django.db.models.functions import Now

from audit import services as audit
from audit.models import Event
from keys import clock
from keys.models import Message, Operator, Recipient
from keys.notifications.webhooks import signing
from vertex.certificate_faults import server_of
from vertex.errors import ApiError
from vertex.mail_settings import is_address
from vertex.outbound import url_problem

MAX_CHANNELS = 20
_BETWEEN_TESTS = timedelta(seconds=10)


def valid_address(text: str) -> str:
    """Return a mail address without surrounding spaces, or "" for none. Raise ValueError if it is invalid."""
    if (address := text.strip()) and not is_address(address):
        raise ValueError("email must be a single ASCII address without a display name, such as ann@example.org")
    return address


def address_store(operator: Operator, address: str) -> bool:
    """Store the address of a locked operator, or remove it if it is "". Return whether it has changed.

    Unsent messages go to the new address. Raise ValueError if it is invalid.
    """
    address = valid_address(address)
    mailbox = Recipient.objects.filter(operator=operator)
    if address == operator.email and mailbox.exists() == bool(address):
        return False
    operator.email = address
    operator.save(update_fields=["email"])
    if not address:
        list(mailbox.select_for_update())  # no message is added while the others are deleted
        mailbox.delete()
    elif not mailbox.update(attempts=0, error="", lease=None, next_at=Now()):
        _new(format=Recipient.Format.MAIL, name=operator.username, operator=operator).save(force_insert=True)
    return True


@transaction.atomic
def address_set(operator: Operator, address: str) -> None:
    """Let an operator change or remove the own mail address. Raise ValueError if it is invalid."""
    locked, name = Operator.objects.select_for_update(no_key=True).get(pk=operator.pk), f"operator:{operator.username}"
    if address_store(locked, address):
        audit.record(action="operator.ensured", actor=name, subject=name, data={"email": locked.email})


@transaction.atomic
def channel_create(*, name: str, format_name: str, url: str, actor: str) -> Recipient:
    """Add a chat channel by the URL of its incoming webhook. Raise ApiError if the URL or the name can't be used."""
    channels = Recipient.objects.filter(operator=None)
    if (why := url_problem(url, hosts="VERTEX_WEBHOOK_HOSTS")) is not None:
        raise ApiError("bad_request_params", f"url: {why}")
    if not settings.VERTEX_PUBLIC_URL:
        raise ApiError("bad_request_params", "messages need a link to the console: set VERTEX_PUBLIC_URL first")
    if channels.filter(name=name).exists():
        raise ApiError("bad_request_params", "name: another channel has this name")
    if channels.count() >= MAX_CHANNELS:
        raise ApiError("bad_request_params", f"there are already {MAX_CHANNELS} channels: remove one first")
    channel = _new(format=format_name, name=name, server=server_of(url))
    channel.sealed_url = signing.seal(url.encode(), endpoint=channel.id)
    channel.save(force_insert=True)
    data: dict[str, Any] = {"url": channel.server, "events": [], "user": None, "format": format_name, "name": name}
    audit.record(action="webhook.created", actor=actor, subject=str(channel.id), data=data)
    return channel


@transaction.atomic
def channel_delete(channel: Recipient, *, actor: str) -> None:
    """Remove a chat channel with its unsent messages. Raise ApiError for an operator's mailbox."""
    if channel.operator_id is not None:
        raise ApiError(
            "bad_request_params",
            "this is not a chat channel: operators remove their own email address on their account page",
        )
    _locked(channel).delete()
    data = {"url": channel.server, "format": channel.format, "name": channel.name}
    audit.record(action="webhook.deleted", actor=actor, subject=str(channel.id), data=data)


@transaction.atomic
def recipient_test(recipient: Recipient) -> None:
    """Queue a test message, and end the recipient's pause. Raise ApiError if it can't get one now."""
    recipient = _locked(recipient)
    if recipient.operator is not None and not recipient.operator.is_active:
        raise ApiError("bad_request_params", "this operator is disabled and doesn't receive messages")
    if recipient.messages.filter(kind=Message.Kind.TEST, created_at__gt=Now() - _BETWEEN_TESTS).exists():
        raise ApiError("too_many_requests", "a test was just queued: wait ten seconds", retry_after=10)
    recipient.messages.create(kind=Message.Kind.TEST, sentence="This is a test message. No action is needed.", page="")
    Recipient.objects.filter(id=recipient.id, lease=None).update(next_at=Now())


def _locked(recipient: Recipient) -> Recipient:
    if (row := Recipient.objects.select_for_update().filter(id=recipient.id).first()) is None:
        raise ApiError("not_found", "this recipient was removed")
    return row


def _new(**fields: Any) -> Recipient:
    """Return an unsaved recipient that gets no message about past events."""
    return Recipient(seq=Event.objects.aggregate(last=Max("seq"))["last"] or 0, next_at=clock.now(), **fields)
