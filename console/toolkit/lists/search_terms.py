"""The terms of a search, and the rows of each list that belong to the keys which a term names.

A term also finds the rows that were decided with its words as a reason.

Ids are read first and then given to a list's query as values. With subqueries, PostgreSQL would read the whole list.
"""

from collections.abc import Callable
from functools import cached_property
from typing import Any
from uuid import UUID

from django.db.models import Q, QuerySet
from django.db.models.lookups import In
from django.http import HttpRequest

from audit.models import Decision, Deletion, Holding, Kit
from audit.models.decisions import ABOUT_PLAN, KEY_ID, PLANNED_NAMES
from audit.names import uuids_in
from audit.searching import has_words, stored_id, terms, whole_pattern
from audit.services.decisions import DECISION_KINDS
from console.toolkit.lists import reason_search
from console.toolkit.lists.shortened import whole_forms
from keys.models import KeyShare
from peers.models import Peer, Plan, PlannedKey
from peers.plans.members import fingerprint
from reshare.models import MovedKey, Reshare
from wallets.key_search import shares_for

MOST_KEYS = 100  # keys whose rows one term finds in other lists
MOST_FORMS = 20  # whole ids for which a shortened one can stand
TOO_MANY_KEYS = f"Over {MOST_KEYS} keys match, so only the newest are searched. Enter more of the name, or a key's id."
_MOST_GENERATIONS = 500  # shares that are read with one query


def _column(rows: QuerySet[Any], name: str = "pk") -> list[Any]:
    return [value for value in rows.values_list(name, flat=True) if value is not None]


class Term:
    """One name or id of a search. It makes each query once, however many lists are searched."""

    def __init__(self, text: str) -> None:
        self.text = text

    def rows_of(self, label: str) -> Q:
        """Return the condition for the rows of a model that belong to this term's keys, or have it in a reason."""
        of_keys = _ROWS[label](self) if label in _ROWS else Q(pk__in=[])
        return of_keys | _BY_REASON[label](self) if label in _BY_REASON else of_keys

    @cached_property
    def explained_decisions(self) -> list[reason_search.FoundDecision]:
        """The decisions with this term in a reason."""
        return reason_search.decisions_with_reason(self.text)

    @cached_property
    def explained_attempts(self) -> list[str]:
        """The `rid` (hex) of each reshare that was decided with this term in a reason."""
        return reason_search.attempts_with_reason(self.text, self.explained_decisions)

    @cached_property
    def explained_changes(self) -> list[UUID]:
        """The ids of the plans, moves and reshares that were requested or decided with this term in a reason."""
        reshares = Reshare.objects.filter(rid__in=list(map(bytes.fromhex, self.explained_attempts)))
        found = [decision.subject for decision in self.explained_decisions]
        found += reason_search.requests_with_reason(self.text)
        refreshes = PlannedKey.objects.filter(room__in=_column(reshares, "session__room"))
        about_attempts = *_column(reshares), *_column(reshares, "moved__move"), *_column(refreshes, "plan")
        return [*map(UUID, uuids_in(found)), *about_attempts]

    @property
    def has_too_many_keys(self) -> bool:
        """True if `keys` lacks some of the keys that match."""
        return len(self._matching_keys) > MOST_KEYS

    @cached_property
    def condition(self) -> Q:
        """The condition for the shares that match themselves."""
        return shares_for(self.text)

    @cached_property
    def _matching_keys(self) -> list[Any]:
        found: list[Any] = []
        while len(found) <= MOST_KEYS:
            others = KeyShare.objects.filter(self.condition).exclude(identity__in=found).order_by("-created_at")
            read = _column(others[:_MOST_GENERATIONS], "identity")
            found += dict.fromkeys(read)
            if len(read) < _MOST_GENERATIONS:
                break
        return found

    @property
    def keys(self) -> list[Any]:
        """The ids of the newest `Key`s of which a share matches."""
        return self._matching_keys[:MOST_KEYS]

    @cached_property
    def shares(self) -> list[Any]:
        """The ids of all generations of the keys."""
        return _column(KeyShare.objects.filter(identity__in=self.keys))

    @cached_property
    def attempts(self) -> list[str]:
        """The `rid` of each reshare of the keys, in hex."""
        return [bytes(rid).hex() for rid in _column(Reshare.objects.filter(identity__in=self.keys), "rid")]

    @cached_property
    def requests(self) -> list[str]:
        """The ids of the keys' moves and plans, also before this vertex has a share, and of a company's moves."""
        found = _column(MovedKey.objects.filter(share__in=self.shares), "move")
        found += _column(PlannedKey.objects.filter(share__in=self.shares), "plan")
        if not (self.has_too_many_keys or stored_id(self.text)):
            found += _column(Decision.objects.filter(ABOUT_PLAN, has_words(PLANNED_NAMES, self.text)), "subject")
            for pem in _column(Peer.objects.filter(name__regex=whole_pattern(self.text)), "identity_key"):
                moves = Plan.objects.filter(kind="move", text__contains=fingerprint(pem))
                found += _column(moves)
        return uuids_in([str(identifier) for identifier in found])

    @cached_property
    def subjects(self) -> list[str]:
        """The subjects of the events and decisions about the keys."""
        shares = KeyShare.objects.filter(identity__in=self.keys)
        holdings = Holding.objects.filter(key_id__in=self.keys).values_list("id", "origin")
        reshares = Reshare.objects.filter(identity__in=self.keys).values_list("id", "gid")
        found = [*self.shares, *self.attempts, *self.requests, *_column(shares, "gid")]
        found += [value for row in (*holdings, *reshares) for value in row if value]
        found += _column(Deletion.objects.filter(_ROWS["audit.Deletion"](self)))
        found += _column(Kit.objects.filter(public_key__in=_column(shares, "public_key")))
        return sorted(
            {
                identifier.hex() if isinstance(identifier, bytes | memoryview) else str(identifier)
                for identifier in found
            }
        )

    @property
    def calls(self) -> Q:
        """The condition for the decisions whose statement names one of the shares."""
        return Q(In(KEY_ID, [str(share_id) for share_id in self.shares]))


def _events(term: Term) -> Q:
    """Return the condition for a term's events. Those about a call's decision have the call's hash as their subject."""
    return Q(subject__in=[*term.subjects, *_column(Decision.objects.filter(term.calls), "subject")])


_ROWS: dict[str, Callable[[Term], Q]] = {
    "audit.Decision": lambda term: Q(kind__in=list(DECISION_KINDS), subject__in=term.subjects) | term.calls,
    "audit.Deletion": lambda term: Q(key_id__in=term.shares) | Q(attempt__in=term.attempts),
    "audit.Event": _events,
    "keys.KeyShare": lambda term: term.condition if term.has_too_many_keys else Q(identity__in=term.keys),
    "keys.ProtocolSession": lambda term: Q(share__in=term.shares),
    "peers.Plan": lambda term: Q(pk__in=term.requests),
    "reshare.Move": lambda term: Q(pk__in=term.requests),
    "reshare.Reshare": lambda term: Q(identity__in=term.keys),
}
_BY_REASON: dict[str, Callable[[Term], Q]] = {
    "audit.Decision": lambda term: Q(pk__in=[decision.id for decision in term.explained_decisions]),
    "audit.Deletion": lambda term: Q(attempt__in=term.explained_attempts),
    "audit.Event": lambda term: Q(seq__in=reason_search.events_with_reason(term.text)),
    "peers.Plan": lambda term: Q(pk__in=term.explained_changes),
    "reshare.Move": lambda term: Q(pk__in=term.explained_changes),
    "reshare.Reshare": lambda term: Q(rid__in=list(map(bytes.fromhex, term.explained_attempts))),
}


def terms_of(request: HttpRequest, text: str) -> list[Term]:
    """Return the terms of a search, with whole ids in place of a shortened one. The request keeps them."""
    known: dict[str, list[Term]] = vars(request).setdefault("search_terms", {})
    if text not in known:
        known[text] = [
            Term(whole) for word in terms(text) if word for whole in whole_forms(word)[:MOST_FORMS] or [word]
        ]
    return known[text]


def is_incomplete(request: HttpRequest, text: str, label: str) -> bool:
    """Return whether a search in a model's list leaves out the rows of some keys that match."""
    by_keys = label in _ROWS and label != "keys.KeyShare"
    return by_keys and any(term.has_too_many_keys for term in terms_of(request, text))
