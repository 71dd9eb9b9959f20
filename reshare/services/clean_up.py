"""Deletion of old database rows together with their keys in the keystore.

The rows belong to ended sessions, or to a `key_id` that never got a share.

The keystore's keys are destroyed first, while the rows still name them. So an interrupted deletion can be repeated.
"""

from datetime import timedelta
from typing import Any

from celery import shared_task
from django.conf import settings
from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet
from django.db.models.functions import Now

from audit import services as audit
from keys.models import KeyShare, PartyIdentity, ProtocolSession
from keys.shares.session_keys import session_material_destroy
from keystore import keystore
from reshare.models import Reshare
from reshare.services.reconcile import stored_among
from vertex.celery import enqueue
from vertex.liveness import set_reconciled

BATCH = 200  # maximum number of rows of each kind that one call handles
DISCARDED_FOR = timedelta(days=1)  # a discarded key is still shown for this time
State = KeyShare.State


def request_clean_up() -> bool:
    """Discard keys that were not used in time, and have a worker delete old rows. Return whether old rows are left.

    The periodic sweep calls this. It needs a worker for the old rows, because only workers can open the keystore.
    """
    for key_id in list(_unused().values_list("id", flat=True)[:BATCH]):
        _discard(key_id)
    if found := any(rows.exists() for rows in (*_ended_sessions(), _discarded())):
        enqueue(clean_up_task)
    return found


@shared_task(name="reshare.clean_up")
def clean_up_task() -> None:
    """Delete one batch of ended sessions and one batch of discarded keys."""
    for session in [ended for rows in _ended_sessions() for ended in rows.order_by("finished_at")[:BATCH]]:
        session_material_destroy(session)
        with transaction.atomic():
            Reshare.objects.filter(session=session).delete()
            session.delete()
    discarded = list(_discarded().select_related("identity")[:BATCH])
    if stored := stored_among(discarded):  # they were discarded in a restored database, which must catch up
        set_reconciled(False)
    for share in (each for each in discarded if each not in stored):
        if share.identity.data_key is not None:
            keystore().keys.destroy(share.identity.data_key)
        with transaction.atomic():
            share.delete()
            PartyIdentity.objects.filter(id=share.identity_id).delete()


def _ended_sessions() -> tuple[QuerySet[ProtocolSession], QuerySet[ProtocolSession]]:
    """Return old sessions that made keys, and old ones of reshares that failed before they had a `rid`.

    Two queries find them without reading the sessions of all other reshares, which are kept for ever.
    """
    old = ProtocolSession.objects.filter(finished_at__lt=Now() - timedelta(seconds=settings.VERTEX_OPERATION_LIFE))
    keygens = old.filter(kind__in=("keygen", "import"))
    return keygens, old.filter(reshare__rid=None, reshare__state=Reshare.State.FAILED)


def _without_share(**conditions: Any) -> QuerySet[KeyShare]:
    return KeyShare.objects.filter(gid=None, sessions=None, reshares_to=None, **conditions)


def _unused() -> QuerySet[KeyShare]:
    """Return keys that `create` made long ago and that no protocol has used."""
    old = Now() - timedelta(seconds=settings.VERTEX_UNUSED_KEY_LIFE)
    return _without_share(state__in=(State.CREATED, State.DISCARDED), erased_at=None, created_at__lt=old)


def _discarded() -> QuerySet[KeyShare]:
    """Leave out the identities that have shares. After a restore, an empty row can precede a later generation."""
    shares = KeyShare.objects.filter(identity=OuterRef("identity"), gid__isnull=False)
    return _without_share(state=State.DISCARDED, erased_at__lt=Now() - DISCARDED_FOR).filter(~Exists(shares))


@transaction.atomic
def _discard(key_id: Any) -> None:
    """Discard an unused key. Do nothing if a protocol has begun to use it.

    A protocol that begins at the same time must wait, because it locks the same row.
    """
    KeyShare.objects.select_for_update().get(id=key_id)
    if _unused().filter(id=key_id).update(state=State.DISCARDED, erased_at=Now()):
        audit.record(action="key.expired", actor="system", subject=str(key_id), data={})
