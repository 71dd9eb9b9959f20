"""The readers of the ledger's holdings. `audit.exposure` computes what they could sign."""

from collections import defaultdict
from collections.abc import Collection, Iterable, Mapping
from datetime import datetime, timedelta
from types import MappingProxyType
from typing import Any, NamedTuple
from uuid import UUID

from django.conf import settings
from django.db import transaction
from django.db.models import Case, Count, Exists, F, Min, OuterRef, Q, QuerySet, Value, When
from django.db.models.functions import Least, Now

from audit.declarations import SHARE_COPIES, WHOLE_KEY, FileState
from audit.exposure import Exposure
from audit.models import Holding
from vertex.scheduling import age_backoff_expression, claim_due

# Seconds between two comparisons of a holding with peers. Most old shares are erased before the first one.
SHORTEST_PAUSE, LONGEST_PAUSE = 4.0, 3_600.0
# The same for automatic backups. Every key has some, and their vertices announce each change.
SHORTEST_FILE_PAUSE, LONGEST_FILE_PAUSE = timedelta(minutes=1), timedelta(days=1)
# Each `Key` has its own row about a holding, so a vertex with several parties has several. The first one counts.
_BEST_FIRST = ("lost_at", "stolen_at", "refused_at", "stated_at", "-dispute", "-is_old", "-holder", "since", "id")


class OldQuorum(NamedTuple):
    """An old or parked generation that could still sign."""

    since: datetime
    gid: str
    is_parked: bool


def standing() -> QuerySet[Holding]:
    """Return the holdings that still count."""
    return Holding.objects.filter(ended_at=None).defer("declaration")


def awaited() -> QuerySet[Holding]:
    """Return the holdings that still count, and that operators have not written off as lost, stolen or refused."""
    return standing().filter(lost_at=None, stolen_at=None, refused_at=None)


def usable_backups() -> QuerySet[Holding]:
    """Return the backups on which their keys can rely."""
    is_backup = Q(kind=Holding.Kind.BACKUP) | Q(file_state=FileState.READABLE)
    return awaited().filter(is_backup, stated_at=None, dispute="")


def awaits_deletion() -> Q:
    """Return the condition for an automatic backup whose share was replaced less than `VERTEX_CLEAN_BY` ago."""
    shares = Holding.objects.filter(origin=OuterRef("gid"), kind=Holding.Kind.SHARE, is_old=True)
    recent = shares.filter(since__gt=Now() - timedelta(seconds=settings.VERTEX_CLEAN_BY))
    return Q(kind=Holding.Kind.AUTOMATIC, is_old=True) & Q(Exists(recent))


def disputed() -> QuerySet[Holding]:
    """Return the holdings with a statement that their vertex has not signed, unless they are written off."""
    return awaited().filter(dispute__gt="")


def originals() -> QuerySet[Holding]:
    """Return the shares that still count after an erasure, because it found only a restored copy, or no data key."""
    same = Holding.objects.filter(key_id=OuterRef("key_id"), gid=OuterRef("gid"), party=OuterRef("party"))
    erased = same.filter(kind=Holding.Kind.RESTORED).exclude(ended_at=None)
    return standing().filter(Q(Exists(erased), kind=Holding.Kind.SHARE, is_old=True) | Q(key_absent=True))


def exposures(
    key_ids: Collection[UUID], later_keys: Mapping[UUID, UUID] = MappingProxyType({})
) -> dict[UUID, Exposure[Holding]]:
    """Return what remains of each of these keys, the oldest first. Make one query.

    `later_keys` has the key that stands for each one which this vertex has left and joined again. They have one ledger.
    """
    ledgers = {key_id: later_keys.get(key_id, key_id) for key_id in key_ids}
    wanted, by_key = set(ledgers.values()), defaultdict(list)
    earlier = [key_id for key_id, later in later_keys.items() if later in wanted]
    for row in standing().filter(key_id__in=[*wanted, *earlier]).order_by(*_BEST_FIRST):
        by_key[later_keys.get(row.key_id, row.key_id)].append(row)
    return {key_id: _exposure(by_key[ledger]) for key_id, ledger in ledgers.items()}


def _exposure(rows: Iterable[Holding]) -> Exposure[Holding]:
    """Return the exposure of the first row about each holding, the oldest first."""
    first: dict[tuple[bytes, bytes, str], Holding] = {}
    for row in rows:
        first.setdefault(row.place, row)
    return Exposure.of(sorted(first.values(), key=lambda row: (row.since, bytes(row.party), row.kind)))


def holdings_of(parties: Collection[bytes]) -> list[Holding]:
    """Return these parties' holdings that still count, each one once."""
    return _exposure(standing().filter(party__in=parties).order_by(*_BEST_FIRST)).holdings


def old_quorums() -> list[OldQuorum]:
    """Return the old quorums of all keys, the oldest first. Read only the generations with enough rows for one.

    An automatic backup counts only once it is overdue, because every refresh leaves a quorum of them for a moment.
    """
    sizes: Any = standing().filter(is_old=True).values("gid").annotate(rows=Count("pk"), needed=Min("threshold"))
    rows = standing().filter(gid__in=sizes.filter(rows__gte=F("needed")).values("gid")).exclude(awaits_deletion())
    generations = _exposure(rows.order_by(*_BEST_FIRST)).generations
    return sorted(
        OldQuorum(each.holdings[0].since, each.gid, all(row.kind == Holding.Kind.PARKED for row in each.holdings))
        for each in generations
        if each.is_old_quorum
    )


def take_due(limit: int, *, later: Iterable[Any] = ()) -> list[tuple[UUID, bytes]]:
    """Return the keys and generations to compare with peers now, and set the time of their next comparison.

    The generations in `later`, which may be a subquery without NULL, stay due.
    """
    shortest, longest = timedelta(seconds=SHORTEST_PAUSE), timedelta(seconds=LONGEST_PAUSE)
    pause = age_backoff_expression((Now() - F("changed_at")) / 10, shortest, longest)
    file_pause = age_backoff_expression(Now() - F("changed_at"), SHORTEST_FILE_PAUSE, LONGEST_FILE_PAUSE)
    again_at = Case(  # an ended holding is compared only once
        When(ended_at=None, kind=Holding.Kind.AUTOMATIC, is_old=False, then=Now() + file_pause),
        When(ended_at=None, then=Now() + pause),
    )
    rows = Holding.objects.exclude(origin__in=later)
    due = claim_due(rows, "key_id", "origin", limit=limit, longest=LONGEST_FILE_PAUSE, compared=True, due_at=again_at)
    return sorted(set(due))


def compare_soon(key_id: UUID, origin: bytes, *, restart: bool = True) -> None:
    """Have one generation's holdings compared with peers soon. With `restart`, the pauses begin at the shortest."""
    rows = Holding.objects.filter(key_id=key_id, origin=origin, ended_at=None)
    with transaction.atomic():
        free = list(rows.select_for_update(skip_locked=True, no_key=True).values_list("pk", flat=True))
        soon = Now() + timedelta(seconds=SHORTEST_PAUSE)
        rows.filter(pk__in=free).update(changed_at=Now() if restart else F("changed_at"), due_at=Least("due_at", soon))


def keys_by_urgency(later_keys: Mapping[UUID, UUID]) -> QuerySet[Holding, dict[str, Any]]:
    """Return the `key` of each ledger with holdings: first old quorums, then whole keys, then old generations."""
    rank = Case(
        When(gid__in=[bytes.fromhex(quorum.gid) for quorum in old_quorums()], then=0),
        When(kind__in=WHOLE_KEY, then=1),
        When(is_old=True, then=2),
        default=3,
    )
    key = Case(*(When(key_id=earlier, then=Value(later)) for earlier, later in later_keys.items()), default=F("key_id"))
    keys: Any = standing().values(key=key).annotate(rank=Min(rank), oldest=Min("since"))
    return keys.order_by("rank", "oldest", "key")


def totals(needed: Collection[bytes] = ()) -> QuerySet[Holding, dict[str, Any]]:
    """Return the `number` of holdings and the time `oldest`, for each holder's `name`, `kind` and `state`.

    The state is `lost`, `stolen` or `refused` if operators have recorded that, `disputed`, `waiting` for a new share
    or its rescue backup, `present` for a backup of a present share, and else `due`. A present share is listed only as
    `present_lost`, and a thief's copy of one as `present_stolen`.
    The state is `needed` instead of `due` in the generations `needed`, on which a key depends.
    An automatic backup of a replaced share is `waiting` until it is overdue.
    An import counts once, and has no name while several parties may have it.
    """
    waiting = standing().filter(is_old=False, kind=Holding.Kind.PARKED).values("gid")
    state = Case(
        When(is_old=False, kind=Holding.Kind.SHARE, key_absent=False, then=Value("present_lost")),
        When(lost_at__isnull=False, then=Value("lost")),
        When(is_old=False, kind=Holding.Kind.STOLEN, then=Value("present_stolen")),
        When(stolen_at__isnull=False, then=Value("stolen")),
        When(refused_at__isnull=False, then=Value("refused")),
        When(dispute__gt="", then=Value("disputed")),
        When(is_old=False, kind__in=[Holding.Kind.PARKED, Holding.Kind.BACKUP], gid__in=waiting, then=Value("waiting")),
        When(is_old=False, kind__in=SHARE_COPIES, then=Value("present")),
        When(awaits_deletion(), then=Value("waiting")),
        When(gid__in=needed, then=Value("needed")),
        default=Value("due"),
    )
    once = standing().order_by("gid", "party", "kind", *_BEST_FIRST).distinct("gid", "party", "kind")
    same = standing().filter(origin=OuterRef("origin"), kind=Holding.Kind.IMPORT)
    is_further = Q(Exists(same.filter(party__lt=OuterRef("party"))), kind=Holding.Kind.IMPORT)
    has_further = Q(Exists(same.filter(party__gt=OuterRef("party"))), kind=Holding.Kind.IMPORT)
    name = Case(When(has_further, then=Value("")), default="holder")
    groups: Any = standing().filter(id__in=once.values("id")).exclude(is_further).values("kind", name=name, state=state)
    return groups.annotate(number=Count("pk"), oldest=Min("since")).order_by("name", "kind", "state")
