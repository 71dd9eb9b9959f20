"""The names under which finished records show removed peers, such as "c (removed)".

No peer's name has a space, so these can't pass for one. If several companies have had one name, the later ones also
get the first digits of their cards. A name never changes, so the ledger can store it.
"""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from datetime import datetime
from functools import lru_cache
from typing import Any, NamedTuple

from peers.cards import read_card
from peers.models import FormerCard, Plan
from peers.plans import facts, progress
from peers.plans.members import Members, fingerprint
from peers.plans.state import PlanState, read
from reshare.models import Move


class Removal(NamedTuple):
    """A former card, and the name and time of the removal that has ended it or one of its successors."""

    card: FormerCard
    name: str
    at: datetime


def removals() -> list[Removal]:
    """Return each card of a removed peer, the oldest first."""
    cards, first_digits = list(FormerCard.objects.order_by("ended_at")), dict[str, str]()
    for card in cards:
        if card.replaced_by is None:
            first_digits.setdefault(card.name.lower(), card.digits)
    found: dict[str, Removal] = {}
    in_order = []
    for card in reversed(cards):
        if card.replaced_by is None:
            remark = "removed" if first_digits[card.name.lower()] == card.digits else f"removed, {card.digits[:11]}"
            removal = Removal(card, f"{card.name} ({remark})", card.ended_at)
        elif card.replaced_by in found:
            removal = found[card.replaced_by]._replace(card=card)
        else:
            continue
        found[card.digits] = removal
        in_order.append(removal)
    return in_order[::-1]


def names_by_digits() -> dict[str, str]:
    """Return the names of removed peers by the digits of their cards. Operators may have accepted one again since."""
    return {removal.card.digits: removal.name for removal in removals()}


@lru_cache(maxsize=1024)
def _fingerprint_of(card: str) -> str:
    return fingerprint(read_card(card).identity_key)


@dataclass(frozen=True)
class _MembersWithRemoved(Members):
    """The vertices that this one knows, and the names of those that it has `removed`, by fingerprint."""

    removed: Mapping[str, str]

    def name(self, vertex: str) -> str:
        is_known = vertex == self.own or vertex in self.peers
        return super().name(vertex) if is_known or vertex not in self.removed else self.removed[vertex]


def with_removed_names(state: PlanState) -> PlanState:
    """Return a plan's state in which removed peers have names. It is only for display, and must not be stored."""
    plan, known = state.content, {state.own, *state.members.peers}
    has_names = known.issuperset((plan.initiator, *plan.old, *plan.new)) or isinstance(
        state.members, _MembersWithRemoved
    )
    if has_names or not (removed := removals()):
        return state
    names = {_fingerprint_of(removal.card.card): removal.name for removal in removed}
    members = _MembersWithRemoved(**vars(state.members), removed=names)
    if state.plan.unseated:  # it has the names from the time when operators were asked
        later = [removal for removal in removed if removal.at > (state.plan.opened_at or state.plan.created_at)]
        renamed = {removal.card.name: removal.name for removal in reversed(later)}
        state.plan.unseated["names"] = [renamed.get(name, name) for name in state.plan.unseated["names"]]
    return replace(state, members=members)


def plan_of_move(move: Move) -> dict[str, Any] | None:
    """Return the quorums and progress of a move's plan, or None if the move uses rooms."""
    if (detail := progress.plan_of_move(move)) is None or not removals():
        return detail
    state = with_removed_names(read(Plan.objects.get(move=move)))
    names = {"driver": state.members.name(state.plan.driver), "vertices": progress.outcomes_of(state)}
    return detail | facts.quorums_of(state) | names
