"""Revived decisions: those that a restored database shows as open, although they may have ended in the lost period.

If other vertices can know that, the decision is *held* while this vertex asks them. No overview or message asks for a
held decision, but operators can decide it. A hold always ends by itself, because the others may never answer.
"""

from collections.abc import Collection
from datetime import datetime, timedelta
from uuid import UUID

from django.db.models import QuerySet
from django.db.models.functions import Now

from audit.models import Decision

LONGEST_HOLD = timedelta(minutes=10)  # for a vertex that can't ask yet


def mark_open_decisions(now: datetime) -> None:
    """Mark all open decisions as revived."""
    Decision.objects.filter(state=Decision.State.PROPOSED).update(revived_at=now, held_until=None)


def unconfirmed() -> QuerySet[Decision]:
    """Return the revived decisions of which no other vertex has confirmed that they still wait."""
    return Decision.objects.filter(revived_at__isnull=False)


def held() -> QuerySet[Decision]:
    """Return the open decisions that are held now."""
    return unconfirmed().filter(state=Decision.State.PROPOSED, held_until__gt=Now())


def hold(decisions: QuerySet[Decision]) -> None:
    """Hold these decisions."""
    decisions.update(held_until=Now() + LONGEST_HOLD)


def limit_holds(longest: timedelta) -> None:
    """Let all holds end within this time, because the other vertices were asked."""
    unconfirmed().filter(held_until__gt=Now() + longest).update(held_until=Now() + longest)


def confirm(ids: Collection[UUID], *, as_of: datetime, asked_by: str | None = None) -> None:
    """Record that these decisions still waited at a time. With `asked_by`, only that actor's decisions count."""
    known = unconfirmed().filter(id__in=ids, revived_at__lte=as_of)
    (known if asked_by is None else known.filter(asked_by=asked_by)).update(revived_at=None, held_until=None)
