"""Deletion of old rows, one batch at a time. The database's clock decides their age.

retention.md lists what stays for ever. The process of the sweep can't open the keystore. So a worker deletes the
rows whose encryption keys may still be in the keystore (`reshare.services.clean_up`).
"""

from datetime import datetime, timedelta
from importlib import import_module
from typing import Any

from django.conf import settings
from django.db import transaction
from django.db.models import Exists, Model, OuterRef, Q, QuerySet

from audit.models import Decision
from keys import clock
from keys.accounts.queries import lock_api_keys_of
from keys.models import ApiKey, CountedRequest, Message, Operation, ProtocolSession, RuleCount, UsedSid, WebhookDelivery
from keys.users import MADE_WITH, lock_against_releases

BATCH = 200  # maximum number of rows of each kind that one sweep deletes
MESSAGE_LIFE = timedelta(days=30)  # of mail and chat messages, sent or not
GRACE = 3600  # seconds that a rule's count of calls is kept after its period, because a call may still read it


def delete_expired() -> dict[str, int]:
    """Delete one batch of each kind of old rows, and all expired sessions at the console.

    Return the number of deleted rows by kind.
    """
    now = clock.now()
    import_module(settings.SESSION_ENGINE).SessionStore.clear_expired()
    return {
        "operations": _delete(_operations(now), order="finished_at"),
        "deliveries": _delete(_deliveries(now), order="finished_at"),
        "messages": _delete(Message.objects.filter(created_at__lt=now - MESSAGE_LIFE), order="created_at"),
        "counts": _delete(_counts(now), order="ends"),
        "counted_requests": _delete(_counted_requests(now), order="ends"),
        "decisions": _delete(_decisions(now), order="created_at"),
        "sessions": _delete_sessions(now),
        "api_keys": _delete_api_keys(now),
    }


def _operations(now: datetime) -> QuerySet[Any]:
    """Return calls that ended long ago and have no open session.

    Once they are deleted, their Idempotency-Keys can be used again.
    """
    mine = Q(operation=OuterRef("pk")) | Q(operation__parent=OuterRef("pk"))
    open_sessions = ProtocolSession.objects.filter(mine, finished_at=None)
    ended = Operation.objects.exclude(state=Operation.State.PENDING).filter(
        parent=None, finished_at__lt=now - timedelta(seconds=settings.VERTEX_OPERATION_LIFE)
    )
    return ended.exclude(Exists(open_sessions))


def _deliveries(now: datetime) -> QuerySet[Any]:
    """Return webhook messages whose delivery succeeded or failed long ago. Pending messages have no `finished_at`."""
    return WebhookDelivery.objects.filter(finished_at__lt=now - timedelta(seconds=settings.VERTEX_DELIVERY_LIFE))


def _counts(now: datetime) -> QuerySet[Any]:
    """Return the rows in which rules have counted calls or amounts, for periods that are over."""
    return RuleCount.objects.filter(ends__lt=int(now.timestamp()) - GRACE)


def _counted_requests(now: datetime) -> QuerySet[Any]:
    """Return the records of signing requests whose repetitions count again."""
    return CountedRequest.objects.filter(ends__lt=int(now.timestamp()))


def _decisions(now: datetime) -> QuerySet[Any]:
    """Return decisions of operators that no call can use any more. The event log keeps who decided what.

    Those about moves, deletions of old shares and waivers stay as long as the ledger, because auditors check them.
    """
    old = now - timedelta(seconds=max(settings.VERTEX_OPERATION_LIFE, settings.VERTEX_APPROVAL_LIFE))
    ended = Decision.objects.exclude(state=Decision.State.PROPOSED)
    ended = ended.exclude(kind__in=("move", "deletion", "bulk_deletion", "waive"))
    ended = ended.exclude(arguments__has_key="not_after", arguments__not_after__gte=int(now.timestamp()))
    return ended.filter(Q(decided_at=None) | Q(decided_at__lt=old), created_at__lt=old)


def _delete_sessions(now: datetime) -> int:
    """Delete sessions of signatures and exports that ended long ago.

    Keep the session ids of signatures (`UsedSid`), so that no id can be used again.
    """
    old = ProtocolSession.objects.filter(
        kind__in=("sign", "export"), finished_at__lt=now - timedelta(seconds=settings.VERTEX_OPERATION_LIFE)
    )
    with transaction.atomic():
        found = list(old.order_by("finished_at").values_list("pk", "kind", "share_id", "sid")[:BATCH])
        used = [UsedSid(share_id=share, sid=sid) for _, kind, share, sid in found if kind == "sign" and sid is not None]
        UsedSid.objects.bulk_create(used, ignore_conflicts=True)
        old.filter(pk__in=[pk for pk, *_ in found]).delete()
    return len(found)


def _delete_api_keys(now: datetime) -> int:
    """Delete API keys that were made with another API key, and were revoked or expired long ago.

    If key A made B, and B made C, then C counts as made with A after B is deleted. So revoking A still revokes C.
    """
    old = now - timedelta(seconds=settings.VERTEX_OPERATION_LIFE)
    ended = ApiKey.objects.filter(Q(revoked_at__lt=old) | Q(expires_at__lt=old), issued_to__startswith=MADE_WITH)
    found = list(ended.order_by("created_at")[:BATCH])
    for key in found:
        with transaction.atomic():
            if key.user_id is not None:
                lock_api_keys_of(key.user_id)  # a revocation that is between A and B would miss C
            lock_against_releases(Q(pk=key.pk) | Q(issued_to=MADE_WITH + key.pk))
            # An earlier pass of this loop may have changed its maker.
            issued_to = ApiKey.objects.values_list("issued_to", flat=True).get(pk=key.pk)
            ApiKey.objects.filter(issued_to=MADE_WITH + key.pk).update(issued_to=issued_to)
            key.delete()
    return len(found)


def _delete(rows: QuerySet[Any], *, order: str) -> int:
    model: type[Model] = rows.model
    ids = list(rows.order_by(order).values_list("pk", flat=True)[:BATCH])
    # Filter `rows` again by age and state, because a failed delivery may have been queued again meanwhile.
    _, deleted = rows.filter(pk__in=ids).delete() if ids else (0, {})
    return int(deleted.get(model._meta.label, 0))
