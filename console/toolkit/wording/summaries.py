"""A decision in words: who asks, what happens, what can't be undone, and until when operators can decide.

A summary is computed from a decision's statement when a page is shown. It is no part of the statement or of its hash.
It may add names, and what can't change about the statement's ids. Anything else about the present is `advice`.
The package `console.summaries` has a summariser for each kind of decision.
"""

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from typing import Any, NamedTuple, Self

import structlog
from django.utils import dateformat
from django.utils.html import format_html
from django.utils.safestring import SafeString

from audit.models import Decision
from audit.names import names_of
from audit.peer_names import keygen_ids_in
from audit.prospects import warnings_about
from audit.risks import Risk, ranked
from audit.services.decisions import DECISION_KINDS, LIFE, REQUEST_REASON
from console.toolkit.wording.labels import Change, Fact, Text, bold, facts

log = structlog.get_logger()
# The entries of statements that identify something for programs. A page folds them away, under these labels.
_IDS = {
    "key_id": "key id",
    "gid": "id of the shares (gid)",
    "rid": "id of the reshare (rid)",
    "reshare": "id of the reshare here",
    "k": "ballot",
    "digest": "digest",
    "all_facts": "hash of the facts about all keys",
    "decision": "kind of decision",
}
_OTHER_FORM = (LookupError, TypeError, ValueError)  # the errors of a summariser whose statement has an unknown form


@dataclass(frozen=True, slots=True)
class Case:
    """A decision as a summariser gets it.

    `asked_by` is an actor of the event log, or empty if nothing is proposed yet. `until` is the end of the proposal.
    `loaded` is what the summariser's loader returned for this subject, or None. `names` has the names of the subject,
    the statement's key, and all parties in `statement` and `loaded`.
    """

    kind: str
    subject: str
    statement: Mapping[str, Any]
    asked_by: str = ""
    until: datetime | None = None
    is_open: bool = True
    loaded: Any = None
    names: Mapping[str, str] = field(default_factory=dict)
    prospects: Sequence[Risk] = ()  # the ledger's warnings

    @classmethod
    def of(cls, decision: Decision) -> Self:
        """Return the case of a stored decision."""
        is_open, until = decision.state == Decision.State.PROPOSED, decision.created_at + LIFE
        return cls(decision.kind, decision.subject, decision.statement, decision.asked_by, until, is_open)


@dataclass(frozen=True, slots=True)
class Summary:
    """A summariser's result. Make each HTML text with `format_html`; a plain `str` is escaped.

    `wish` continues "… asks to", without a full stop. `final` is a sentence about what can't be undone. `warnings` must
    be read with them. Only the decision's own page reads `changes`, `facts`, `advice`, and the folded `unchanged`
    and `ids`, so generators may make queries for them. That page also shows each entry of the statement that is not in
    `replaces`. `asked_by` replaces the case's actor, and `until` can shorten its time.
    """

    wish: Text
    final: Text
    warnings: Sequence[Risk] = ()
    facts: Iterable[Fact] = ()
    ids: Iterable[Fact] = ()
    replaces: Collection[str] = ()
    asked_by: str = ""
    until: datetime | None = None
    advice: Iterable[Risk] = ()
    changes: Iterable[Change] = ()
    unchanged: Iterable[Fact] = ()
    heading: Text = ""  # replaces the sentence about who asks for the `wish`


class Sections(NamedTuple):
    """The parts of a decision's page that cover its statement. The page folds `unchanged` and `ids` away."""

    changes: list[Change]
    facts: list[Fact]
    unchanged: list[Fact]
    ids: list[Fact]


Summariser = Callable[[Case], Summary]
# A loader reads what the statements lack, with a fixed number of queries. It returns plain data by subject.
Loader = Callable[[Sequence[Case]], Mapping[str, Any]]


class _Entry(NamedTuple):
    summariser: Summariser
    load: Loader | None
    having: str


_ENTRIES: defaultdict[str, list[_Entry]] = defaultdict(list)


def register(kind: str, summariser: Summariser, *, load: Loader | None = None, having: str = "") -> None:
    """Set the summariser of a kind of decision. With `having`, it gets only the statements that have this entry."""
    _ENTRIES[kind].insert(0 if having else len(_ENTRIES[kind]), _Entry(summariser, load, having))


def summarised_kinds() -> set[str]:
    """Return the kinds of decisions that have a summariser for all of their statements."""
    return {kind for kind, entries in _ENTRIES.items() if any(not entry.having for entry in entries)}


@dataclass(frozen=True, slots=True)
class DecisionTexts:
    """The texts of a decision for templates. Without a `summary`, they are its kind's title and its whole statement."""

    case: Case
    summary: Summary | None

    @property
    def heading(self) -> Text:
        """The sentence about who asks for what."""
        case = self.case
        if self.summary is None:
            title = DECISION_KINDS[case.kind].title if case.kind in DECISION_KINDS else case.kind
            return f"{title}: {case.names[case.subject]}" if case.subject in case.names else title
        if self.summary.heading:
            return self.summary.heading
        if not (actor := self.summary.asked_by or case.asked_by):
            return format_html("Do you want to {}?", self.summary.wish)
        verb = "asks" if case.is_open else "asked"
        return format_html("{} {} to {}.", asker(actor, case.names), verb, self.summary.wish)

    @property
    def stakes(self) -> Text:
        """The sentences about what can't be undone, and until when operators can decide. Empty once they have."""
        if not self.case.is_open:
            return ""
        final, until = (self.summary.final, self.summary.until) if self.summary else ("", None)
        if (until := min(filter(None, (until, self.case.until)), default=None)) is None:
            return final
        return format_html("{} Deadline: {} UTC.", final, dateformat.format(until.astimezone(UTC), "j M Y, H:i"))

    @property
    def warnings(self) -> list[Risk]:
        """The warnings that a list shows with the heading, the gravest first."""
        return ranked([*(self.summary.warnings if self.summary else ()), *_unbound(self.case.prospects)])

    def page_warnings(self) -> list[Risk]:
        """Return all warnings for the decision's page, the gravest first. Call this once."""
        risks = ranked([*self.warnings, *_unbound(self.summary.advice if self.summary else ())])
        return risks if self.case.is_open else [risk._replace(advice="") for risk in risks]

    @property
    def reason(self) -> Mapping[str, str] | None:
        """The reason that the asking company has given, if any."""
        return self.case.statement.get(REQUEST_REASON)

    def sections(self) -> Sections:
        """Return the rest of the page. Call this once."""
        page = Sections([], [], [], [])
        rest = {name: value for name, value in self.case.statement.items() if name != REQUEST_REASON}
        if (summary := self.summary) is not None:
            try:
                rows = list(summary.changes)
                same = [(row.label, row.after) for row in rows if row.before == row.after]
                changes = [row for row in rows if row.before != row.after]
                page = Sections(changes, list(summary.facts), [*same, *summary.unchanged], list(summary.ids))
                rest = {name: value for name, value in rest.items() if name not in summary.replaces}
            except _OTHER_FORM:
                log.exception("statement_not_summarised", kind=self.case.kind)
        labels = {"user": "owner" if "key_id" in rest else "API user"}
        others = {labels.get(name, name): rest[name] for name in rest if name not in _IDS}
        page.facts.extend(facts(others, "", self.case.names))
        page.ids.extend(facts({label: rest[name] for name, label in _IDS.items() if name in rest}))
        return page


def _unbound(risks: Iterable[Risk]) -> list[Risk]:
    return [risk._replace(can_change=True) for risk in risks]


def readings_of(cases: Sequence[Case], ids: Iterable[str] = ()) -> list[DecisionTexts]:
    """Return the texts of these decisions. The number of queries depends on their kinds, not on their number.

    The `names` of each result's case also cover `ids`.
    """
    entries = [_entry_of(case) for case in cases]
    to_load: defaultdict[Loader, list[Case]] = defaultdict(list)
    for case, entry in zip(cases, entries, strict=True):
        if entry is not None and entry.load is not None:
            to_load[entry.load].append(case)
    loaded = {load: load(its_cases) for load, its_cases in to_load.items()}
    cases = [
        replace(case, loaded=loaded[entry.load].get(case.subject)) if entry and entry.load else case
        for case, entry in zip(cases, entries, strict=True)
    ]
    names = names_of([*ids, *(identifier for case in cases for identifier in _ids_in(case))])
    warned = warnings_about((case.kind, case.subject, case.statement) for case in cases if case.is_open)
    cases = [
        replace(case, prospects=warned.get((case.kind, case.subject), ())) if case.is_open else case for case in cases
    ]
    return [_reading(replace(case, names=names), entry) for case, entry in zip(cases, entries, strict=True)]


def _entry_of(case: Case) -> _Entry | None:
    return next((entry for entry in _ENTRIES.get(case.kind, ()) if entry.having in ("", *case.statement)), None)


def _ids_in(case: Case) -> Iterable[str]:
    values = [*case.statement.values(), *(case.loaded.values() if isinstance(case.loaded, Mapping) else ())]
    texts = (value for value in values if isinstance(value, str))
    return case.subject, case.asked_by, *texts, *keygen_ids_in([case.statement, case.loaded])


def _reading(case: Case, entry: _Entry | None) -> DecisionTexts:
    """Summarise a case. A statement of an unknown form gets no summary, so that its page and all lists still open."""
    try:
        return DecisionTexts(case, entry.summariser(case) if entry is not None else None)
    except _OTHER_FORM:
        log.exception("statement_not_summarised", kind=case.kind)
        return DecisionTexts(case, None)


def asker(actor: str, names: Mapping[str, str]) -> SafeString | str:
    """Return an actor as the subject of a sentence. Its role comes first, so that no name can pass for another role."""
    role, _, who = actor.partition(":")
    if role == "user":
        return format_html("The API user {}", bold(names[who])) if who in names else "A deleted API user"
    if role in ("operator", "peer"):
        return format_html("The {} {}", role, bold(who))
    return {"admin": "The admin token", "system": "This vertex"}.get(role, actor)
