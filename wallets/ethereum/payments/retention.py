"""The deletion of payments that no request can continue any more.

An Idempotency-Key expires as a whole. If it lost only some of its payments, a retry of its batch would pay those again.
"""

from datetime import timedelta

from django.conf import settings
from django.db import transaction
from django.db.models import Exists, OuterRef, Q
from django.db.models.functions import Now

from keys.policies.approval_life import longest_wait
from keys.retention import BATCH
from wallets.ethereum.payments import approvals
from wallets.ethereum.payments.versions import rows_of
from wallets.models import Payment

REFUSED_LIFE = timedelta(hours=1)


@transaction.atomic
def delete_old_payments() -> bool:
    """Delete one batch of payments that were never signed, and one of mined ones. Return whether more may be left."""
    expired = Now() - timedelta(seconds=settings.VERTEX_OPERATION_LIFE)
    awaits_approval = Q(message=None, asked_at__gte=Now() - longest_wait()) & ~Q(decisions={})
    is_recent = Q(asked_at__gte=expired) | Q(used_at__gte=expired)
    same_key = Payment.objects.filter(user=OuterRef("user"), idempotency_key=OuterRef("idempotency_key"))
    is_key_alive = Exists(same_key.filter(is_recent | awaits_approval | Q(due_at__isnull=False)))
    ended = Payment.objects.filter(~is_key_alive, due_at=None)
    unsigned = ended.filter(~awaits_approval, message=None, asked_at__lt=Now() - REFUSED_LIFE)
    never_signed = list(unsigned.select_for_update(skip_locked=True)[:BATCH])
    for payment in never_signed:
        approvals.withdraw(payment)
    mined = ended.filter(used_at__lt=expired)
    needed = Payment.objects.filter(Q(due_at__isnull=False) | is_key_alive, original=OuterRef("id"))
    firsts = mined.exclude(Exists(needed)).exclude(Exists(Payment.objects.filter(id=OuterRef("original"))))
    old = list(firsts.select_for_update(skip_locked=True).values_list("id", flat=True)[:BATCH])
    rows_of([*old, *(payment.id for payment in never_signed)]).delete()  # a version alone would show a wrong outcome
    return BATCH in (len(old), len(never_signed))
