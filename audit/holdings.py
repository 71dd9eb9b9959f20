"""The readers of the ledger's holdings. `audit.exposure` computes what they could sign."""

from collections import defaultdict
from collections.abc import Collection
from datetime import datetime
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import Case, Count, Exists, F, Min, OuterRef, Q, QuerySet, Value, When

from audit import queries
from audit.declarations import SHARE_COPIES, WHOLE_KEY
from audit.exposure import Exposure
from audit.models import Holding

# Seconds between two comparisons of a holding with peers. Most old shares are erased before the first one.
SHORTEST_PAUSE, LONGEST_PAUSE = 4.0, 3_600.0


class OldQuorum(NamedTuple):
    """An old or parked generation that could still sign."""

    since: datetime
    key_id: UUID
    gid: str


def standing() -> QuerySet[Holding]:
    """Return the holdings that still count."""
    return Holding.objects.filter(ended_at=None).defer("declaration")


def disputed() -> QuerySet[Holding]:
    """Return the holdings whose destruction was signed without their vertex, unless they are recorded as lost."""
    return standing().filter(dispute__gt="", lost_at=None)


def exposures(key_ids: Collection[UUID]) -> dict[UUID, Exposure[Holding]]:
    """Return what remains of each of these keys, the oldest first. Make one query."""
    found = _exposures(standing().filter(key_id__in=key_ids))
    return {key_id: found.get(key_id, Exposure([])) for key_id in key_ids}


def _exposures(rows: QuerySet[Holding]) -> dict[UUID, Exposure[Holding]]:
    by_key = defaultdict(list)
    for row in rows.order_by("since", "party", "kind"):
        by_key[row.key_id].append(row)
    return {key_id: Exposure.of(holdings) for key_id, holdings in by_key.items()}


def old_quorums() -> list[OldQuorum]:
    """Return the old quorums of all keys, the oldest first. Read only the generations with enough rows for one."""
    sizes: Any = standing().filter(is_old=True).values("gid").annotate(rows=Count("pk"), needed=Min("threshold"))
    rows = standing().filter(gid__in=sizes.filter(rows__gte=F("needed")).values("gid"))
    return sorted(
        OldQuorum(generation.holdings[0].since, key_id, generation.gid)
        for key_id, exposure in _exposures(rows).items()
        for generation in exposure.generations
        if generation.is_old_quorum
    )


def take_due(limit: int) -> list[tuple[UUID, bytes]]:
    """Return the keys and generations to compare with peers now, and set the time of their next comparison."""
    return queries.take_due_holdings(limit=limit, shortest=SHORTEST_PAUSE, longest=LONGEST_PAUSE)


def keys_by_urgency() -> QuerySet[Holding, dict[str, Any]]:
    """Return the `key_id` of each key with holdings: first old quorums, then whole keys, then old generations."""
    rank = Case(
        When(key_id__in=[quorum.key_id for quorum in old_quorums()], then=0),
        When(kind__in=WHOLE_KEY, then=1),
        When(is_old=True, then=2),
        default=3,
    )
    keys: Any = standing().values("key_id").annotate(rank=Min(rank), oldest=Min("since"))
    return keys.order_by("rank", "oldest", "key_id")


def totals() -> QuerySet[Holding, dict[str, Any]]:
    """Return the `number` of holdings and the time `oldest`, for each holder's `name`, `kind` and `state`.

    The state is `lost` if operators have recorded that, `disputed`, `waiting` for a new share, `present` for a backup
    of a present share, and else `due`. A present share is listed only if it is lost, as `present_lost`.
    An import counts once, and has no name while several parties may have it.
    """
    state = Case(
        When(is_old=False, kind=Holding.Kind.SHARE, then=Value("present_lost")),
        When(lost_at__isnull=False, then=Value("lost")),
        When(dispute__gt="", then=Value("disputed")),
        When(is_old=False, kind=Holding.Kind.PARKED, then=Value("waiting")),
        When(is_old=False, kind__in=SHARE_COPIES, then=Value("present")),
        default=Value("due"),
    )
    same = standing().filter(key_id=OuterRef("key_id"), gid=OuterRef("gid"), kind=Holding.Kind.IMPORT)
    is_further = Q(Exists(same.filter(party__lt=OuterRef("party"))), kind=Holding.Kind.IMPORT)
    has_further = Q(Exists(same.filter(party__gt=OuterRef("party"))), kind=Holding.Kind.IMPORT)
    name = Case(When(has_further, then=Value("")), default="holder")
    groups: Any = standing().exclude(is_further).values("kind", name=name, state=state)
    return groups.annotate(number=Count("pk"), oldest=Min("since")).order_by("name", "kind", "state")
