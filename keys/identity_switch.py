"""The switch from the vertex's identity key to a prepared one. Only workers can call these functions.

The keystore's journal gets the new key before the database does. So neither a crash nor a restored database brings back
a key that may have been stolen. `peers.renewal` has the other steps of a renewal.
"""

from datetime import datetime
from uuid import UUID

import msgspec
from django.conf import settings
from django.db import transaction
from django.utils import timezone

from audit import services as audit
from keys import vertex_identity
from keys.cards.signed import digits_of
from keys.erasures.queries import record_erasure
from keys.models import Erasure, Inbox, Node, Renewal
from keys.signals import identity_renewed
from keys.vertex_identity import SealedKey
from keystore import keystore

RECORD = "audit/identity"


class Switch(msgspec.Struct, frozen=True):
    """The journal's record of the last switch. `former_data_key` has encrypted the key that was replaced."""

    renewal: UUID
    key: SealedKey
    former_data_key: str
    at: datetime
    actor: str
    was_stolen: bool


def record_switch(renewal: Renewal, key: SealedKey) -> None:
    """Make an approved renewal's key final. The caller must have locked its row, and then calls `complete_switch`."""
    node, last = vertex_identity.ensure_node(), _last_switch()
    if last is None or last.key.public_pem == node.public_pem:  # otherwise the database has yet to follow the journal
        switch = Switch(renewal.id, key, node.data_key, timezone.now(), renewal.asked_by, renewal.was_stolen)
        keystore().journal.replace(RECORD, msgspec.json.encode(switch))


def complete_switch() -> None:
    """Give the database the journal's identity key, and destroy the former one. Idempotent.

    Call this outside of transactions. The former key is never needed again, because peers must not trust it.
    """
    if (switch := _last_switch()) is None:
        return
    if vertex_identity.public_pem() != switch.key.public_pem:
        _store_last_switch()
    if keystore().keys.exists(switch.former_data_key):
        vertex_identity.sign_audit_head()  # the event log verifies with the new key from this head on
        with transaction.atomic():
            keystore().keys.destroy(switch.former_data_key)
            record_erasure(Erasure.Cause.IDENTITY)


def _last_switch() -> Switch | None:
    entry = keystore().journal.read(RECORD)
    return None if entry is None else msgspec.json.decode(entry, type=Switch)


@transaction.atomic
@audit.recorded_last()
def _store_last_switch() -> None:
    node = Node.objects.select_for_update().get()
    switch = _last_switch()  # again, because another worker may have been a whole renewal ahead
    if switch is None or node.public_pem == switch.key.public_pem:
        return
    Renewal.objects.filter(switched_at=None).exclude(id=switch.renewal).delete()  # a restored database's earlier one
    Renewal.objects.filter(ended_at=None).exclude(id=switch.renewal).update(ended_at=switch.at)
    renewal = Renewal.objects.filter(id=switch.renewal).first() or Renewal(id=switch.renewal, prepared_at=switch.at)
    renewal.public_pem, renewal.sealed_secret, renewal.data_key = switch.key.public_pem, None, None
    renewal.asked_by, renewal.was_stolen = switch.actor, switch.was_stolen
    renewal.approved_at, renewal.switched_at = renewal.approved_at or switch.at, switch.at
    renewal.save()
    Node.objects.update(**switch.key._asdict())
    Inbox.objects.update(is_exposed=True)
    identity_renewed.send(sender=Node, switch=switch, previous_pem=node.public_pem)
    data = {"public_key": switch.key.public_pem, "previous_key": node.public_pem, "was_stolen": switch.was_stolen}
    data["digits"] = digits_of(switch.key.public_pem)
    audit.record(action="node.renewed", actor=switch.actor, subject=settings.VERTEX_NAME, data=data)
