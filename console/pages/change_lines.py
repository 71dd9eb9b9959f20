"""The lines of the list of reshares: who leaves and joins, the state, and for whom a change waits."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime

from django.db.models import Exists, OuterRef
from django.utils.html import format_html

from audit.names import names_of
from console.pages import moves, plans
from console.pages.policy_pages import page_url
from console.toolkit.lists.change_rows import Change
from console.toolkit.status.progress import wait_of
from console.toolkit.wording import plans as plan_words
from console.toolkit.wording.labels import Text, quoted
from console.toolkit.wording.parties import change_of, keygen_ids, quorum_text
from keys.models import KeyShare, Scheme
from peers.models import Plan
from peers.plans.state import PlanState
from reshare.models import Move, Reshare
from reshare.status.observing import phases_of
from reshare.status.phases import PHASES

_Words = tuple[Text, str, Text]  # a change's heading, its phase, and the sentence about what is missing
_IN_ROOM = "Missing: the other holders must join the room."
_PHASES: dict[str, str] = {
    Reshare.State.VOTING: plan_words.UNERASED,
    Reshare.State.COMMITTED: plan_words.UNERASED,
    Reshare.State.COMPLETE: plan_words.UNERASED,
    Reshare.State.CLEAN: "done",
}


@dataclass(frozen=True, slots=True)
class ChangeLine:
    """One change in words, and the address of its page."""

    heading: Text
    state: Text
    missing: Text
    since: datetime
    url: str


def lines_of(rows: Sequence[Change]) -> Iterator[ChangeLine]:
    """Yield the line of each change."""
    planned = plans.with_outcomes(Plan.objects.filter(id__in=[row.id for row in rows]).select_related("move"))
    states = {state.plan.id: state for state in plans.states_of(planned)}
    names = names_of(party for row in rows for party in _parties(row))
    for row in rows:
        if isinstance(row, Move):
            heading, phase, missing = _move(row, states.get(row.id))
        elif isinstance(row, Reshare):
            heading, phase, missing = _reshare(row, names)
        elif isinstance(row, KeyShare):
            heading, phase, missing = _new_key(row, names)
        elif row.id in states:
            heading, phase, missing = _plan(states[row.id])
        else:  # the plan has just been deleted
            continue
        yield ChangeLine(heading, plan_words.phase_badge(phase), missing, row.created_at, page_url(row))


def _parties(row: Change) -> list[str]:
    if isinstance(row, Reshare):
        return keygen_ids([*_old_quorum(row)[1], *row.new_parties])
    return keygen_ids(row.parties) if isinstance(row, KeyShare) else []


def _move(move: Move, state: PlanState | None) -> _Words:
    clean = Reshare.objects.filter(moved=OuterRef("pk"), state=Reshare.State.CLEAN)
    if state is not None and not move.keys.exclude(Exists(clean)).exists():
        return plan_words.heading_of(state), "done", ""
    return moves.summary_of(move, state)


def _plan(state: PlanState) -> _Words:
    if plans.is_finished(state.plan):
        return plan_words.heading_of(state), "done", ""
    live = plans.live_of(state)
    return live["heading"], live["phase"], live["missing"] or live["keys"][0].get("missing", "")


def _old_quorum(row: Reshare) -> tuple[int, list[str]]:
    """Return the old threshold and parties. A joining party doesn't know them before its room is full."""
    if not row.old_parties and row.old_share is not None:
        return row.old_share.threshold or 0, row.old_share.parties
    return row.old_threshold or 0, row.old_parties


def _reshare(row: Reshare, names: Mapping[str, str]) -> _Words:
    threshold, parties = _old_quorum(row)
    old, new, key = keygen_ids(parties), keygen_ids(row.new_parties), quoted(row.key_title)
    quorum = quorum_text(row.new_threshold, list(map(names.get, new)))
    if (threshold, set(old)) == (row.new_threshold, set(new)):
        heading = format_html("Refresh of the key {} with the quorum {}.", key, quorum)
    elif old:
        change = change_of(old, new, (threshold, row.new_threshold), names)
        heading = format_html("Reshare of the key {}: {}.", key, change)
    else:
        heading = format_html("Reshare of the key {} to the quorum {}.", key, quorum)
    missing = _IN_ROOM if row.state == Reshare.State.WAITING else wait_of(row)
    if row.state == Reshare.State.FAILED:
        return heading, PHASES[phases_of([row])[row]].label, missing
    is_lost = row.state == Reshare.State.COMPLETE and row.lost_at is not None
    return heading, plan_words.LOST if is_lost else _PHASES.get(row.state, row.state), missing


def _new_key(share: KeyShare, names: Mapping[str, str]) -> _Words:
    key = format_html("{} key {}", Scheme(share.scheme).label, quoted(share.name)) if share.name else share.title
    if share.gid is None:
        waits = share.sessions.filter(finished_at=None).exists()
        return format_html("New {}.", key), "waiting" if waits else "failed", _IN_ROOM if waits else ""
    quorum = quorum_text(share.threshold or 0, list(map(names.get, _parties(share))))
    heading = format_html("New {} with the quorum {}.", key, quorum)
    if share.state == KeyShare.State.QUARANTINED:
        return heading, "running", "Missing: receipts showing that all holders have stored their shares."
    return heading, "failed" if share.state == KeyShare.State.DISCARDED else "done", ""
