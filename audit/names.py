"""Names of the things whose ids appear in events and on the console's pages.

Each app registers a function that knows the names of its own objects.
"""

import re
from collections.abc import Callable, Collection, Iterable, Mapping
from typing import Self

from audit.models import Decision, Deletion, Event
from audit.services.decisions import DECISION_KINDS

Namer = Callable[[Collection[str]], Mapping[str, str]]
_NAMERS: list[Namer] = []
NAMING_EVENTS = ("user.deleted", "user.retired", "policy.deleted", "rule.deleted")  # they keep their subject's name
_UUID = re.compile(r"[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}")


class TypedName(str):
    """A party's name that an operator typed. Pages mark it, so that it can't pass for the verified name of a peer."""


class ReportedName(TypedName):
    """The name of an absent party's vertex, which only the peer `reporter` vouches for."""

    reporter: str

    @classmethod
    def of(cls, name: str, reporter: str) -> Self:
        """Return the name that a peer reports."""
        made = cls(name)
        made.reporter = reporter
        return made


class RemovedName(TypedName):
    """The name of a removed peer, such as "c (removed)". Its party was verified, but is trusted no more."""


def is_removed(name: str) -> bool:
    """Return whether a verified name is that of a removed peer. No peer's name has a space."""
    return " (removed" in name


def uuids_in(ids: Collection[str]) -> list[str]:
    """Return those ids that are UUIDs. A query of a UUID column fails for any other text."""
    return [text for text in ids if _UUID.fullmatch(text)]


def register(namer: Namer) -> None:
    """Add a function that takes ids and returns the names that it knows."""
    _NAMERS.append(namer)


def names_of(ids: Iterable[str]) -> dict[str, str]:
    """Return a name for each id that has one. A decision or deletion has the name of the key that it is about.

    An API user's id may have the prefix `user:`, as in the event log. The ids in the result don't have this prefix.
    """
    wanted = {text.removeprefix("user:") for text in ids if text}
    keys = _keys_of(wanted)
    found: dict[str, str] = {}
    for namer in _NAMERS:
        found |= namer(wanted | set(keys.values()))
    return found | {about: found[key] for about, key in keys.items() if key in found and about not in found}


def former_names(ids: Iterable[str]) -> dict[str, str]:
    """Return the last names of the deleted API users, policies and rules among these ids."""
    if not (wanted := uuids_in({text.removeprefix("user:") for text in ids})):
        return {}
    return dict(Event.objects.filter(action__in=NAMING_EVENTS, subject__in=wanted).values_list("subject", "data__name"))


def describe_actor(actor: str) -> str:
    """Return an operator or API user of the event log as plain text for a message, such as "the API user shop"."""
    kind, _, who = actor.partition(":")
    if kind == "user":
        return f"the API user {names_of([who]).get(who) or who}"
    return f"the operator {who}" if kind == "operator" else actor


def _keys_of(ids: Collection[str]) -> dict[str, str]:
    """Map the ids of deletions, and of objects that decisions are about, to their keys' ids. Ignore other ids."""
    # Filter by `kind` too, so that PostgreSQL can use the index on `kind` and `subject`.
    decisions = Decision.objects.filter(kind__in=list(DECISION_KINDS), subject__in=ids)
    decided = decisions.values_list("subject", "statement__key_id")
    deleted = Deletion.objects.filter(id__in=uuids_in(ids)).values_list("id", "key_id")
    return {str(about): str(key) for about, key in (*decided, *deleted) if key}
