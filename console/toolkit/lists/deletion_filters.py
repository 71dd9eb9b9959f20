"""The filters of old shares: by the company that holds them, and by why they still exist."""

from collections.abc import Iterable
from typing import Any

from django.conf import settings
from django.contrib import admin
from django.db.models import CharField, Exists, Func, OuterRef, Q, QuerySet
from django.http import HttpRequest

from audit.models import Deletion, Holding
from console.toolkit.lists.admins import BadList
from peers.models import Peer
from peers.selectors import find_company, removed_peers
from reshare.engine.alarms import Alarm
from reshare.models import Reshare
from reshare.possession.status import Loss

State = Reshare.State
# The words and the tone for each reason why an old share still exists.
REMAINING = {
    "overdue": ("overdue", "bad"),
    "due": ("not erased yet", "busy"),
    "in_use": ("still in use", "gone"),
    "lost": ("lost with its vertex", "warn"),
    "stolen": ("stolen", "bad"),
    "refused": ("refuses to erase", "bad"),
    "unproven": ("may still exist", "bad"),  # its receipt is about a restored copy or an absent key, or may be forged
}
# The words and the tone for a share that would be in use if it were not lost.
LOSSES = {Loss.MISSING: ("missing", "bad"), Loss.RECORDED: REMAINING["lost"]}


def remaining(reason: str) -> Q:
    """Return the condition for the old shares that exist for a reason of `REMAINING`. No share has two reasons."""
    shares = Holding.objects.filter(origin=OuterRef("gid"), party=OuterRef("party"), kind=Holding.Kind.SHARE)
    lost = Q(Exists(shares.exclude(lost_at=None)))
    stolen = Q(Exists(shares.exclude(stolen_at=None)))
    refused = Q(Exists(shares.exclude(refused_at=None)))
    written_off = Q(Exists(shares.exclude(lost_at=None, stolen_at=None, refused_at=None)))
    late = _of(~Q(alarms=[]) & Q(alarms__contains=[Alarm.DELETIONS_OVERDUE.value]))
    erased = Q(state=Deletion.State.ERASED)
    replaced = ~erased & _of(Q(state__in=(State.COMMITTED, State.COMPLETE)))
    unproven = erased & Q(Exists(shares.filter(Q(is_old=True) | Q(key_absent=True), ended_at=None)))
    return {
        "overdue": ~erased & late & ~written_off,
        "due": replaced & ~late & ~written_off,
        "in_use": ~erased & _of(Q(state__in=(State.WAITING, State.RUNNING, State.VOTING))),
        "lost": (replaced | unproven) & lost,
        "stolen": (replaced | unproven) & stolen & ~lost,
        "refused": (replaced | unproven) & refused & ~stolen & ~lost,
        "unproven": unproven & ~written_off,
    }[reason]


def _of(reshares: Q) -> Q:
    in_hex = Func("rid", template="encode(%(expressions)s, 'hex')", output_field=CharField())
    return Q(attempt__in=Reshare.objects.filter(reshares, rid__isnull=False).values_list(in_hex))


def reasons_of(rows: Iterable[Deletion]) -> dict[Any, str]:
    """Return the key of `REMAINING` for each of these deletions that has one, by id."""
    found = Deletion.objects.filter(pk__in=[row.pk for row in rows])
    return {pk: kind for kind in REMAINING for pk in found.filter(remaining(kind)).values_list("pk", flat=True)}


def held_by(company: str) -> Q | None:
    """Return the condition for the old shares of this vertex, a peer or a removed one. None if none has the name."""
    if company.casefold() == settings.VERTEX_NAME.casefold():
        return Q(own=True)
    peer = find_company(company)
    return Q(own=False, party__in=peer.parties.values("party")) if peer else None


class CompanyFilter(admin.SimpleListFilter):
    """A filter by the verified holder of a share."""

    title, parameter_name = "company", "company"

    def lookups(self, request: HttpRequest, model_admin: Any) -> Iterable[tuple[str, str]]:
        present = Peer.objects.order_by("name").values_list("name", "name")
        peers = [*present, *removed_peers().values_list("name", "name")]
        return [(settings.VERTEX_NAME, f"{settings.VERTEX_NAME} (this vertex)"), *peers]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Deletion]) -> QuerySet[Deletion]:
        if not (company := self.value()):
            return queryset
        if (found := held_by(company)) is None:
            raise BadList("The company is neither this vertex nor one of its peers.")
        return queryset.filter(found)


class StateFilter(admin.ChoicesFieldListFilter):
    """A filter by state. All shares of an attempt that was given up count as `aborted`, as the list shows them."""

    def queryset(self, request: HttpRequest, queryset: QuerySet[Deletion]) -> QuerySet[Deletion] | None:
        if not self.lookup_val:
            return queryset
        # Such an attempt has erased nothing, unless it was committed.
        erased = Q(state=Deletion.State.ERASED)
        given_up = Q(state__in=(State.ABORTED, State.SUPERSEDED))
        kept = _of(given_up & Q(committed_at=None)) | (_of(given_up) & ~erased)
        chosen = Q(state__in=self.lookup_val)
        return queryset.filter(chosen | kept if Deletion.State.ABORTED in self.lookup_val else chosen & ~kept)


class RemainingFilter(admin.SimpleListFilter):
    """A filter that separates overdue shares from those that may still exist."""

    title, parameter_name = "erasure", "remaining"

    def lookups(self, request: HttpRequest, model_admin: Any) -> Iterable[tuple[str, str]]:
        return [(reason, words) for reason, (words, _) in REMAINING.items()]

    def queryset(self, request: HttpRequest, queryset: QuerySet[Deletion]) -> QuerySet[Deletion]:
        if not (reason := self.value()):
            return queryset
        if reason not in REMAINING:
            raise BadList(f"The filter “remaining” must be one of: {', '.join(REMAINING)}.")
        return queryset.filter(remaining(reason))
