"""Factories for rows that the console shows: key shares, webhook deliveries, events and sessions."""

from typing import Any

from django.db import transaction

from audit.models import Event
from audit.services import record
from keys.models import ApiUser, KeyShare, PartyIdentity, ProtocolSession, WebhookDelivery, WebhookEndpoint

SEALED = b"sealed share, not to be shown"


def share(user: ApiUser, **fields: Any) -> KeyShare:
    other = fields.get("gid") if "predecessor" not in fields else None  # another gid alone makes another key
    party = other if any(other or b"") else b"\x07" * 32
    parties = [party.hex(), "08" * 32, "09" * 32]
    identity, _ = PartyIdentity.objects.get_or_create(public=party, defaults={"sealed_secret": SEALED})
    defaults = {"gid": bytes(32), "threshold": 2, "public_key": b"\x02" + (other or bytes(32)), "parties": parties}
    return KeyShare.objects.create(user=user, identity=identity, scheme="ecdsa", **(defaults | fields))


def new_delivery(user: ApiUser, **fields: Any) -> WebhookDelivery:
    endpoint = WebhookEndpoint.objects.create(user=user, url="https://hooks.example/", sealed_secret=SEALED)
    return WebhookDelivery.objects.create(
        endpoint=endpoint, event="deletion.pending", payload="{}", next_at="2030-01-01T00:00Z", **fields
    )


def event_about(subject: Any, actor: str = "admin") -> int:
    with transaction.atomic():
        record(action="key.created", actor=actor, subject=str(subject), data={})
    return Event.objects.latest("seq").seq


def session_of(key: KeyShare, room: str) -> ProtocolSession:
    place = {"room": room, "relay": "http://relay", "deadline": "2030-01-01T00:00Z"}
    return ProtocolSession.objects.create(kind="reshare", share=key, **place)
