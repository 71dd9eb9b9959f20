"""The ledger's answer to the question: what could still sign, besides a key's present shares?

Pages, the API and the metrics all take it from here.
"""

from collections import defaultdict
from collections.abc import Collection
from dataclasses import dataclass, field
from datetime import datetime
from typing import Any
from uuid import UUID

from django.db.models import Case, Count, F, Min, QuerySet, Value, When

from audit.declarations import SHARE_COPIES, WHOLE_KEY
from audit.models import Holding


@dataclass(frozen=True)
class Remains:
    """The holdings of one generation that still count. Shares of different generations can't be combined."""

    holdings: list[Holding]

    @property
    def gid(self) -> str:
        return bytes(self.holdings[0].gid).hex()

    @property
    def state(self) -> str:
        """`old`, `parked` or `present`."""
        if self.holdings[0].kind == Holding.Kind.PARKED:
            return "parked"
        return "old" if any(each.is_old for each in self.holdings) else "present"

    @property
    def threshold(self) -> int:
        return min(each.threshold for each in self.holdings)

    @property
    def parties(self) -> int:
        """The number of distinct parties whose share exists or has a copy."""
        return len({bytes(each.party) for each in self.holdings if not each.is_whole_key})

    @property
    def is_quorum(self) -> bool:
        return self.parties >= self.threshold


@dataclass(frozen=True)
class Exposure:
    """All that remains of one key, the oldest first."""

    generations: list[Remains] = field(default_factory=list)

    @property
    def holdings(self) -> list[Holding]:
        return [each for generation in self.generations for each in generation.holdings]

    @property
    def has_old_quorum(self) -> bool:
        return any(each.is_quorum and each.state != "present" for each in self.generations)

    @property
    def has_whole_key(self) -> bool:
        return any(each.is_whole_key for each in self.holdings)

    @property
    def could_sign(self) -> bool:
        """True if these holdings alone give the private key. Enough backups of the present shares do so too."""
        return self.has_whole_key or any(each.is_quorum for each in self.generations)

    @property
    def since(self) -> datetime | None:
        return min((each.since for each in self.holdings), default=None)


def standing() -> QuerySet[Holding]:
    """Return the holdings that still count."""
    return Holding.objects.filter(ended_at=None).defer("declaration")


def exposures(key_ids: Collection[UUID]) -> dict[UUID, Exposure]:
    """Return what remains of each of these keys. Make one query."""
    grouped = defaultdict(list)
    for row in standing().filter(key_id__in=key_ids).order_by("since", "party", "kind"):
        grouped[row.key_id, bytes(row.gid)].append(row)
    found = {key_id: Exposure() for key_id in key_ids}
    for (key_id, _), rows in grouped.items():
        found[key_id].generations.append(Remains(rows))
    return found


def old_quorums() -> QuerySet[Holding, dict[str, Any]]:
    """Return `key_id`, `gid` and the time `oldest` of each old or parked generation that could still sign."""
    shares = standing().filter(is_old=True).exclude(kind__in=WHOLE_KEY).values("key_id", "gid")
    counted: Any = shares.annotate(parties=Count("party", distinct=True), needed=Min("threshold"), oldest=Min("since"))
    return counted.filter(parties__gte=F("needed")).order_by("oldest")


def keys_by_urgency() -> QuerySet[Holding, dict[str, Any]]:
    """Return the `key_id` of each key with holdings: first old quorums, then whole keys, then old generations."""
    rank = Case(
        When(key_id__in=old_quorums().values("key_id"), then=0),
        When(kind__in=WHOLE_KEY, then=1),
        When(is_old=True, then=2),
        default=3,
    )
    keys: Any = standing().values("key_id").annotate(rank=Min(rank), oldest=Min("since"))
    return keys.order_by("rank", "oldest", "key_id")


def totals() -> QuerySet[Holding, dict[str, Any]]:
    """Return the `number` of holdings and the time `oldest`, for each `holder`, `kind` and `state`.

    The state is `present` for a backup of a present share, `lost` if operators have recorded that, and else `due`.
    A present share is listed only if it is lost, in the state `present_lost`.
    """
    state = Case(
        When(is_old=False, kind=Holding.Kind.SHARE, then=Value("present_lost")),
        When(lost_at__isnull=False, then=Value("lost")),
        When(is_old=False, kind__in=SHARE_COPIES, then=Value("present")),
        default=Value("due"),
    )
    groups: Any = standing().values("holder", "kind", state=state)
    return groups.annotate(number=Count("pk"), oldest=Min("since")).order_by("holder", "kind", "state")
