"""The vertices that can get signatures with one key before and after a plan, by their statements. This does no I/O.

A vertex gets a signature if t - 1 other holders sign for it. A holder without a statement may sign for anybody.

Holders report an absent party's last statement under their own signatures, since a joining vertex may lack its card.
Spending counts aren't passed on, because they could be false, late or missing.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field
from functools import cached_property
from typing import Annotated

from msgspec import Meta, Struct

from keys.models import Policy
from keys.policies.schedules import shortest
from peers.plans.content import PlanContent
from reshare.quorum_risks import StatedRule

MAX_ACCOUNTS = 1_000  # paths that a key passes on


class Grant(Struct, frozen=True, omit_defaults=True):
    """One vertex's statement about one key. It names vertices by their positions in `PlanContent.members`.

    * `callers`: those for which it signs. A joining vertex states those that its default owner's policy or a
      standing approval adds.
    * `adds`: the joining ones for which it will sign too.
    * `reports`: the `callers` that leaving vertices have last stated to it.
    * `judges`: whether it passes on a rule that judges what is signed.
    * `former`, `threshold`: the number of further parties that have held the key today, and today's smallest t.
    * `refused`: those that are missing in the last statement of a holder that the plan doesn't name.
    * `refresh_days`, `confirms_refresh`: its schedule, and whether a refresh deletes its share without an operator.
    * `knows_signed_by`: set by every joining vertex. Without it, a peer on 0.7.0 refuses a new key with that rule.
    * `rules`: its rules if a vertex leaves, or None if they are not stated. Only a leaving vertex names them.
    * `accounts`: its registered derivation paths if a vertex joins. With `more_accounts`, some didn't fit.
    """

    callers: list[int] = []
    adds: list[int] = []
    reports: dict[int, list[int]] = {}
    judges: bool = False
    former: Annotated[int, Meta(ge=0, le=1_000_000)] = 0
    threshold: Annotated[int, Meta(ge=2, le=1_000_000)] | None = None
    refused: list[int] = []
    refresh_days: Annotated[int, Meta(ge=1, le=Policy.MAX_REFRESH_DAYS)] | None = None
    confirms_refresh: bool = False
    knows_signed_by: bool = False
    rules: list[StatedRule] | None = None
    accounts: Annotated[list[list[Annotated[int, Meta(ge=0, lt=1 << 32)]]], Meta(max_length=MAX_ACCOUNTS)] = []
    more_accounts: bool = False


@dataclass(frozen=True)
class Access:
    """A plan with the statements about one key, by vertex. `chosen` has the known terms of joining vertices."""

    plan: PlanContent
    stated: Mapping[str, Grant]
    chosen: Mapping[str, Collection[str]] = field(default_factory=dict)

    @cached_property
    def _number(self) -> dict[str, int]:
        return {vertex: number for number, vertex in enumerate(self.plan.members)}

    def schedule(self, present: Collection[str]) -> tuple[int | None, bool]:
        """Return the old holders' shortest schedule, and whether all present ones follow it without operators."""
        stated = [self.stated.get(holder, Grant()) for holder in self.plan.old if holder in present]
        days = shortest(*(grant.refresh_days for grant in stated))
        return days, days is not None and all(grant.confirms_refresh for grant in stated)

    def signs_now(self, holder: str, caller: str) -> bool | None:
        """Return whether an old holder signs for a vertex, or None without a statement. Its own word is ignored."""
        if holder in self.stated:
            return self._number[caller] in self.stated[holder].callers
        witnesses = (self.stated[witness] for witness in self.plan.old if witness in self.stated and witness != caller)
        reports = [
            witness.reports[self._number[holder]] for witness in witnesses if self._number[holder] in witness.reports
        ]
        known = reports and holder in self.plan.leaving
        return all(self._number[caller] in callers for callers in reports) if known else None

    @cached_property
    def default_callers(self) -> set[str]:
        """The vertices for which a joining one signs by default, wherever a rule judges what is signed."""
        if self.plan.callers is not None:
            return set(self.plan.callers)
        return {vertex for vertex in self.plan.new if self.plan.kind == "key" or self._all_sign_for(vertex)}

    def _all_sign_for(self, caller: str) -> bool:
        if any(
            self._number[caller] in self.stated[holder].refused for holder in self.plan.old if holder in self.stated
        ):
            return False
        answers = {self.signs_now(holder, caller) for holder in self.plan.old if holder != caller} - {None}
        return all(answers) if answers else caller == self.plan.initiator

    def signs_afterwards(self, holder: str, caller: str) -> bool | None:
        """Return whether a holder of the new quorum will sign for a vertex, or None without a statement."""
        if holder in self.chosen:
            return caller in self.chosen[holder]
        if (grant := self.stated.get(holder)) is None:
            return None if holder in self.plan.old else True  # a driver can withhold a joiner's statement
        is_default = holder not in self.plan.old and caller in self.default_callers
        return is_default or self._number[caller] in (*grant.callers, *grant.adds)

    def new_callers(self, *, without: str | None = None) -> list[str]:
        """Return the vertices that may get signatures afterwards and not now, if the vertex `without` takes no part."""
        return [vertex for vertex in self.plan.new if vertex != without and self._may_gain(vertex, without)]

    def _may_gain(self, caller: str, without: str | None) -> bool:
        old_holders = [holder for holder in self.plan.old if holder not in (caller, without)]
        willing_now = [holder for holder in old_holders if self.signs_now(holder, caller)]
        willing, unknown = self._signers_afterwards(caller, without)
        # The fewest holders without a statement that must sign for it. They stay, so they do the same now.
        unstated = max(0, self.plan.new_threshold - 1 - len(willing))
        can_now = caller in self.plan.old and len(willing_now) + unstated >= self.plan.old_threshold - 1
        return unstated <= len(unknown) and not can_now

    def without_quorum(self) -> list[str]:
        """Return the vertices of the new quorum for which too few others will sign."""
        signers = {vertex: self._signers_afterwards(vertex, None) for vertex in self.plan.new}
        needed = self.plan.new_threshold - 1
        return [vertex for vertex, (willing, unknown) in signers.items() if len(willing) + len(unknown) < needed]

    def _signers_afterwards(self, caller: str, without: str | None) -> tuple[list[str], list[str]]:
        """Return the other holders of the new quorum that will sign for a vertex, and those without a statement."""
        holders = [holder for holder in self.plan.new if holder not in (caller, without)]
        willing = [holder for holder in holders if self.signs_afterwards(holder, caller)]
        unknown = [holder for holder in holders if self.signs_afterwards(holder, caller) is None]
        return willing, unknown

    @property
    def former(self) -> int:
        """The number of today's holders that are in neither quorum. A false statement can only raise it."""
        return max((grant.former for grant in self.stated.values()), default=0)

    @property
    def smallest_threshold(self) -> int:
        """The smallest t of both quorums and of today's earlier ones. A false statement can only lower it."""
        earlier = filter(None, (grant.threshold for grant in self.stated.values()))
        return min(self.plan.old_threshold, self.plan.new_threshold, *earlier)
