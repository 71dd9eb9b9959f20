"""The periodic work on the list of payments. A payment that may be signed stays for ever."""

from datetime import timedelta

from django.conf import settings
from django.db.models import Exists, OuterRef, Q

from audit.models import Decision
from keys import clock
from keys.policies.approval_life import longest_wait
from keys.retention import BATCH
from wallets.history.from_log import read_log
from wallets.history.merging import locked
from wallets.history.old_speed_ups import join_old_speed_ups
from wallets.models import PaymentRecord
from wallets.models.history import UNSIGNED


def maintain_history() -> bool:
    """Read the log, end the waits that are over, and delete old unsigned rows. Return whether work may be left."""
    has_more, now = read_log() or join_old_speed_ups(), clock.now()
    decision = Decision.objects.filter(id=OuterRef("decision_id"))
    with locked():
        waiting = PaymentRecord.objects.filter(outcome="waiting")
        rejected = waiting.filter(Exists(decision.filter(state=Decision.State.REJECTED)))
        rejected.update(outcome="refused", reason="an operator rejected this call")
        has_ended = Exists(decision.filter(state__in=(Decision.State.VOID, Decision.State.EXPIRED)))
        waiting.filter(Q(time__lt=now - longest_wait()) | Q(has_ended)).update(outcome="abandoned", reason="")
        old = PaymentRecord.objects.filter(
            outcome__in=set(UNSIGNED) - {"waiting"},
            is_payment__in=(True, False),  # so that the index also bounds the time
            time__lt=now - timedelta(seconds=settings.VERTEX_OPERATION_LIFE),
        )
        ids = list(old.order_by("outcome", "is_payment", "time").values_list("id", flat=True)[:BATCH])
        PaymentRecord.objects.filter(id__in=ids).delete()
    return has_more or len(ids) == BATCH
