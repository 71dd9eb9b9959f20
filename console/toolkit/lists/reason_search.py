"""The search for events, decisions and reshares by words of the reasons that people have given.

Each query has no order and no limit, so that PostgreSQL uses the index of words instead of reading every reason.
"""

from collections.abc import Collection
from typing import Any, NamedTuple
from uuid import UUID

from django.db.models import Q

from audit.models import Decision, Deletion, Event
from audit.models.decisions import REASONS
from audit.models.deletions import DECIDED
from audit.models.events import REASON, WITH_REASON
from audit.names import uuids_in
from audit.searching import has_words, stored_id
from audit.services import DeleteShare
from reshare.models import BulkDeletionItem, Reshare
from reshare.orders import bulk_deletions

_COVERED = (BulkDeletionItem.State.WAITING, BulkDeletionItem.State.CONFIRMED)
_SHORTEST = 3  # characters; a shorter search is a name such as "a", which begins a word in most reasons


class FoundDecision(NamedTuple):
    id: UUID
    kind: str
    subject: str


def _with_words(column: Any, text: str) -> Q:
    """Return the condition for the reasons with all words of `text`. A number must be whole, as a ticket's is."""
    if len(text) < _SHORTEST:
        return Q(pk__in=[])
    return has_words(column, text, is_whole=text[-1].isdecimal() or stored_id(text) is not None)


def events_with_reason(text: str) -> list[int]:
    """Return the numbers of the events in which a person's or a request's reason has these words."""
    return list(Event.objects.filter(WITH_REASON, _with_words(REASON, text)).values_list("seq", flat=True))


def requests_with_reason(text: str) -> list[str]:
    """Return the ids of the plans that were requested or cancelled with these words."""
    found = Event.objects.filter(WITH_REASON, _with_words(REASON, text)).values_list("action", "subject")
    return [subject for action, subject in found if action.startswith("plan.")]


def decisions_with_reason(text: str) -> list[FoundDecision]:
    """Return the decisions in which the reason of either operator, or of the request, has these words."""
    found = Decision.objects.filter(_with_words(REASONS, text))
    return list(map(FoundDecision._make, found.values_list(*FoundDecision._fields)))


def subjects_of(kind: str, decisions: Collection[FoundDecision]) -> list[UUID]:
    """Return the ids of the rows that the decisions of this kind are about."""
    return list(map(UUID, uuids_in([decision.subject for decision in decisions if decision.kind == kind])))


def attempts_with_reason(text: str, decisions: Collection[FoundDecision]) -> list[str]:
    """Return the `rid` (hex) of each reshare that was decided with these words. Pass `decisions_with_reason(text)`."""
    single = Deletion.objects.filter(id__in=subjects_of(DeleteShare.name, decisions))
    found = set(single.values_list("attempt", flat=True))
    in_bulk = BulkDeletionItem.objects.filter(bulk__in=subjects_of(bulk_deletions.KIND, decisions))
    found.update(in_bulk.filter(state__in=_COVERED).values_list("deletion__attempt", flat=True))
    # A rejection without a proposal has no `Decision`.
    found.update(Deletion.objects.filter(DECIDED, _with_words("reason", text)).values_list("attempt", flat=True))
    moved = Reshare.objects.filter(moved__move__in=subjects_of("move", decisions)).values_list("rid", flat=True)
    return sorted(found.union(bytes(rid).hex() for rid in moved if rid))
