"""Requests through one vertex in words: what they change, and whose answer they wait for."""

from collections.abc import Iterable, Mapping, Sequence
from typing import Any, NamedTuple

from django.conf import settings
from django.utils.html import format_html, format_html_join
from django.utils.safestring import SafeString

from audit.names import ReportedName, names_of
from console.toolkit.wording.events import actor_name
from console.toolkit.wording.labels import Text, badge, counted, joined, quoted
from console.toolkit.wording.parties import change_text, quorum_text, vertex_label, vertex_labels
from keys.models import Scheme
from peers.former_names import with_removed_names
from peers.plans import facts
from peers.plans.causes import UNCERTAIN
from peers.plans.content import PlanContent
from peers.plans.members import STRANGER
from peers.plans.requests import SCHEDULE
from peers.plans.state import PlanState
from peers.selectors import NAME


class _Outcome(NamedTuple):
    words: str
    tone: str
    missing: str = ""  # what a request waits for, with a place for the vertices


_OUTCOMES = {
    "silent": _Outcome("no answer yet", "warn", "an answer from {}"),
    "not_asked": _Outcome("not asked yet", "warn", "this vertex's request to {}"),
    "unreachable": _Outcome("can't be reached", "bad", "an answer from {}"),
    "card_not_accepted": _Outcome("hasn't accepted your card", "bad", "the acceptance of this vertex's card at {}"),
    "suspended": _Outcome("suspended here", "bad", "the end of the suspension of {}"),
    "checked": _Outcome("has checked it", "busy"),
    "approval": _Outcome("operators must approve", "warn", "the approval of {}"),
    "paused": _Outcome("paused or stopped", "warn", "the end of the pause or stop at {}"),
    "ready": _Outcome("approved", "good"),
    "refused": _Outcome("refused", "bad"),
    "rejected": _Outcome("rejected", "bad"),
    "absent": _Outcome("absent", "gone"),
    "cancelled": _Outcome("has cancelled it", "gone"),
    "withdrawn": _Outcome("no longer asked", "gone"),
}
# The console's words for `peers.kits.decision.COST`, which can't change, because open decisions bind it.
KIT_COST = (
    "Enough custodians can take all funds with the kit, without any vertex, policy or approval. The only way to "
    "revoke a kit is to move the funds to a new key."
)
SKIPPED = "done without this vertex"
REPORTED = "reported as done"
NO_RESULT = "no result here"
# The causes of an end that is no failure.
_ENDS = {"cancelled": "cancelled", "went_on": SKIPPED, "finished": REPORTED}
UNERASED = "old shares remain"
LOST = "old share written off"
_PHASES = {
    "checking": "busy",
    "deciding": "warn",
    "running": "busy",
    "done": "good",
    "failed": "bad",
    SKIPPED: "warn",
    NO_RESULT: "warn",
    UNERASED: "warn",
    LOST: "gone",
    "aborted": "bad",
    "paused": "warn",
    "partly done": "warn",
}


def known(names: Iterable[str]) -> list[str | None]:
    """Return a plan's names as `console.toolkit.wording.parties` takes them."""
    return [None if name == STRANGER else name for name in names]


def listed(names: Iterable[str]) -> SafeString:
    """Return a plan's names as "a, b and c"."""
    return joined(vertex_labels(known(names)))


def with_reported_names(about: Mapping[str, Any], content: PlanContent) -> Mapping[str, Any]:
    """Return a result of `facts.quorums_of` in which absent vertices that are no peers have the initiator's names."""
    names = [name for name in content.absent_names.values() if NAME.fullmatch(name) and name not in about["absent"]]
    if not names or not len(names) == about["absent"].count(STRANGER) == about["leaving"].count(STRANGER):
        return about
    reported = [ReportedName.of(name, about["initiator"]) for name in names]
    named = {side: [*(name for name in about[side] if name != STRANGER), *reported] for side in ("leaving", "absent")}
    return {**about, **named}


def old_quorum(about: Mapping[str, Any]) -> SafeString:
    """Return the old quorum of a result of `facts.quorums_of`."""
    return quorum_text(about["old_threshold"], known([*about["staying"], *about["leaving"]]))


def new_quorum(about: Mapping[str, Any]) -> SafeString:
    """Return the new quorum of a result of `facts.quorums_of`."""
    return quorum_text(about["new_threshold"], known([*about["staying"], *about["joining"]]))


def move_text(about: Mapping[str, Any], titles: Sequence[str]) -> SafeString:
    """Return the keys of a move and its change, such as "3 keys: c leaves and d joins"."""
    keys = format_html("the key {}", quoted(titles[0])) if len(titles) == 1 else counted(len(titles), "key")
    if "renews" in about:
        return format_html("{}: {}", keys, renewal_text(about["renews"]))
    thresholds = [(about["old_threshold"], about["new_threshold"])]
    return format_html("{}: {}", keys, change_text(known(about["leaving"]), known(about["joining"]), thresholds))


def renewal_text(name: str) -> SafeString:
    """Return the change in which a vertex replaces its own party."""
    return format_html("{} renews its identity, and no vertex leaves or joins", listed([name]))


def only_asks_itself(about: Mapping[str, Any]) -> bool:
    """Return whether this vertex has made a request, and has proposed itself as the only caller."""
    return bool(about.get("proposed_callers") == [about["initiator"]] == [settings.VERTEX_NAME])


def absent_text(about: Mapping[str, Any], *, joins: bool) -> Text:
    """Return the warning about the absent vertices, or empty text. A vertex that `joins` can't verify their names."""
    if not about["absent"]:
        return ""
    source = format_html(", as {} reports", listed([about["initiator"]])) if joins else ""
    text = "Absent{}: {}. An absent vertex keeps its old share, which can't sign with the new shares."
    return format_html(text, source, listed(about["absent"]))


def new_key_text(about: Mapping[str, Any], scheme: str, title: str) -> SafeString:
    """Return a new key and its quorum. A key without a name has its scheme as its title."""
    kind = f"{Scheme(scheme).label} key"
    name = format_html(" {}", quoted(title)) if title != kind else ""
    return format_html("{}{} with the quorum {}", kind, name, new_quorum(about))


def kit_text(titles: Sequence[str], threshold: int, custodians: int) -> SafeString:
    """Return the words after "recovery kit": its keys, and who can open it."""
    keys = format_html("the key {}", quoted(titles[0])) if len(titles) == 1 else f"each of {len(titles)} keys"
    return format_html("of {}, for {} of {}", keys, threshold, counted(custodians, "custodian"))


def heading_of(state: PlanState) -> SafeString:
    """Return the sentence about what a plan changes."""
    state = with_removed_names(state)
    about, keys = with_reported_names(facts.quorums_of(state), state.content), state.content.keys
    titles = facts.titles_of(state.content)
    if state.plan.kind == "move":
        return format_html("Reshare of {}.", move_text(about, titles))
    if state.plan.kind == "kit":
        plan = state.content
        return format_html("Recovery kit {}.", kit_text(titles, plan.kit_threshold, len(plan.custodians)))
    if state.plan.kind == "key":
        return format_html("New {}.", new_key_text(about, keys[0].scheme, titles[0]))
    return format_html("Refresh of the key {} with the quorum {}.", quoted(titles[0]), new_quorum(about))


def end_of(stop: Mapping[str, Any] | None, failure: str = "failed") -> str:
    """Return the words for a plan that has ended with no key done here, given its `Plan.stop`."""
    return _ENDS.get(stop["cause"]["code"], failure) if stop else failure


def phase_badge(phase: str) -> SafeString:
    """Return a result of `progress.phase_of` or `end_of` as a label."""
    return badge(phase, _PHASES.get(phase, ""))


def missing_answers(outcomes: Iterable[Mapping[str, str]]) -> list[Text]:
    """Return whose answer or approval is missing, given the result of `progress.outcomes_of`."""
    names: dict[str, list[str]] = {}
    for outcome in outcomes:
        words = (
            "the statement that old backups are destroyed at {}" if "until" in outcome else _outcome(outcome).missing
        )
        if words and outcome["name"] not in names.get(words, ()):
            names.setdefault(words, []).append(outcome["name"])
    return [format_html(words, listed(vertices)) for words, vertices in names.items()]


def missing_text(parts: Sequence[Text]) -> Text:
    """Return the sentence about all that is missing, or empty text."""
    return format_html("Missing: {}.", format_html_join("; ", "{}", zip(parts))) if parts else ""


def vertex_rows(state: PlanState, outcomes: Iterable[Mapping[str, str]]) -> list[dict[str, Any]]:
    """Return each vertex with its part and its answer. `reported` is true if only the driver has received that."""
    own, driver = state.members.name(state.own), state.members.name(state.plan.driver)
    roles = {state.members.name(vertex): facts.role_of(state.content, vertex) for vertex in state.content.members}
    return [
        {
            "vertex": vertex_label(known([outcome["name"]])[0]),
            "here": outcome["name"] == own,
            "role": roles[outcome["name"]] if state.plan.kind == "move" else "",
            "answer": badge(_outcome(outcome).words, _outcome(outcome).tone),
            "reported": not state.drives and outcome["name"] not in (own, driver) and outcome["outcome"] != "suspended",
        }
        for outcome in outcomes
    ]


def _outcome(vertex: Mapping[str, str]) -> _Outcome:
    return _OUTCOMES.get(vertex.get("err_type", vertex["outcome"])) or _Outcome(vertex["outcome"], "gone")


def asker(actor: str, names: Mapping[str, str]) -> Text:
    """Return an actor with its role, so that no name can pass for another role."""
    if actor == SCHEDULE:
        return "this vertex's schedule"
    role = {"operator": "the operator ", "user": "the API user "}.get(actor.partition(":")[0], "")
    return format_html("{}{}", role, actor_name(actor, names))


def with_canceller(reason: str) -> Text:
    """Return the reason for a plan's end. If the stored text has a canceller's id, show the name."""
    before, by, actor = reason.removesuffix(UNCERTAIN).partition("it was cancelled by ")
    if before or not actor.startswith(("operator:", "user:")):
        return reason
    return format_html("{}{}{}", by, asker(actor, names_of([actor])), UNCERTAIN if reason.endswith(UNCERTAIN) else "")
