"""The declaration that no copy of this vertex's keystore contains an erased share.

`VERTEX_KEYSTORE_UNCOPIED` declares this for all erasures, and operators can state it for those before a time. Software
can check neither, so the fact is only *reported*. `peers.erasures` signs it, and sends it to the other holders.
"""

from datetime import datetime

from django.db import transaction
from django.db.models import Exists, OuterRef, QuerySet

from keys import clock
from keys.models import Erasure, KeyShare


def uncovered_shares(before: datetime) -> QuerySet[KeyShare]:
    """Return the shares that were erased before this time, and may still be in a copy of the keystore."""
    rows = Erasure.objects.filter(share_id=OuterRef("id"))
    erased = KeyShare.objects.filter(gid__isnull=False, erased_at__lt=before)
    is_uncovered = Exists(_uncovered(before).filter(share_id=OuterRef("id")))
    return erased.filter(is_uncovered | ~Exists(rows))


@transaction.atomic
def declare_uncopied(before: datetime) -> None:
    """Record that no copy of the keystore from before this time exists, which covers all earlier erasures."""
    now = clock.now()
    unrecorded = uncovered_shares(before).filter(~Exists(Erasure.objects.filter(share_id=OuterRef("id"))))
    Erasure.objects.bulk_create(
        Erasure(cause=Erasure.Cause.SHARE, share_id=share_id, declared_uncopied_at=now)
        for share_id in unrecorded.values_list("id", flat=True)
    )
    _uncovered(before).update(declared_uncopied_at=now, is_announced=False)


def _uncovered(before: datetime) -> QuerySet[Erasure]:
    rows = Erasure.objects.filter(share_id__isnull=False, declared_uncopied_at=None, created_at__lt=before)
    return rows.exclude(has_snapshot_protection=True, root_key_rotated_at__isnull=False)
