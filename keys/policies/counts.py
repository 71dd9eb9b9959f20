"""The counts of limits, and the record of the signing requests that each rule has counted.

Equal signing requests count once within `ONCE_WITHIN`, because the error `may_be_signed` demands their repetition.
"""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cached_property
from uuid import UUID

from keys.models import Rule
from keys.policies import queries
from keys.policies.builtin import DAY, Approval, Claim, Count
from keys.policies.request import GuardedCall
from mpc.hashing import TH

ONCE_WITHIN = 7 * DAY  # seconds after the first count; repetitions don't extend them
CountId = tuple[UUID, str, int]  # a count's rule, subject and period


@dataclass(frozen=True, eq=False)
class Usage:
    """The part of a limit, or the approval, that one call needs under one rule.

    ``now`` is the database's time in Unix seconds.
    """

    call: GuardedCall
    rule: Rule
    claim: Claim
    now: int

    @cached_property
    def mark(self) -> bytes:
        """The hash (32 bytes) by which this rule recognises a repeated signature. Empty for other actions.

        For an approval it names the user and any peer, because the operator has approved only that caller's call.
        """
        if self.call.action != "sign":
            return b""
        caller = self.call.key.user_id.bytes + self.call.peer.encode() if isinstance(self.claim, Approval) else b""
        return TH("counted", self.rule.id.bytes, caller, self.call.signature_id)

    def count_id(self, claim: Count) -> CountId:
        return self.rule.id, self.call.subject, self.now // claim.seconds * claim.seconds


@dataclass
class Planned:
    """The parts of limits that earlier requests of one batch will use up, and the marks of these requests."""

    amounts: Counter[CountId] = field(default_factory=Counter)
    marks: set[bytes] = field(default_factory=set)

    def add(self, usages: Sequence[Usage]) -> None:
        """Add the parts of limits that `check_limits` has returned for a call that has passed."""
        for usage in usages:
            if isinstance(usage.claim, Count):
                self.amounts[usage.count_id(usage.claim)] += usage.claim.amount
                self.marks |= {usage.mark} - {b""}


class LimitExceeded(Exception):
    """The error for a call that would exceed the limit of a rule."""

    def __init__(self, usage: Usage, claim: Count) -> None:
        unit = claim.unit.removesuffix("s") if claim.limit == 1 else claim.unit
        period = "a day" if claim.seconds == DAY else f"in {claim.seconds} seconds"
        ends = datetime.fromtimestamp((usage.now // claim.seconds + 1) * claim.seconds, UTC)
        again = f"the count begins again at {ends:%Y-%m-%d %H:%M:%S} UTC"
        super().__init__(f"this call would exceed the limit of {claim.limit} {unit} {period}; {again}")
        self.usage = usage


def is_repetition(usage: Usage) -> bool:
    """Return whether the rule has counted an equal signing request, or has used an approval for one."""
    return bool(usage.mark and queries.is_counted(usage.mark, usage.now))


def check_limits(usages: Sequence[Usage], planned: Planned) -> list[Usage]:
    """Return the parts of limits that a call would use up now. Raise LimitExceeded if one doesn't fit.

    Nothing is stored.
    """
    new = []
    for usage in usages:
        if not isinstance(claim := usage.claim, Count) or usage.mark in planned.marks:
            continue
        count_id = usage.count_id(claim)
        repeated, counted = queries.read_count(usage.mark, usage.now, *count_id)
        if not repeated:
            _check_total(usage, counted + planned.amounts[count_id] + claim.amount)
            new.append(usage)
    return new


def use_up(usages: Sequence[Usage]) -> list[Usage]:
    """Add calls about one key to their rules' counts, in one statement. Return the usages that are no repetitions.

    The caller must use up the approvals among them. The rows stay locked until the commit, so that simultaneous calls
    can't exceed a limit together. If this raises LimitExceeded, roll the transaction back.
    """
    distinct = list({usage.mark or index: usage for index, usage in enumerate(usages)}.values())
    rows = [_row(usage) for usage in distinct if usage.mark or isinstance(usage.claim, Count)]
    if not rows:
        return distinct
    now = usages[0].now
    first, totals = queries.add_to_counts(rows, now=now, marks_end=now + ONCE_WITHIN)
    new = [usage for usage in distinct if not usage.mark or usage.mark in first]
    for usage in new:
        _check_total(usage, totals.get(usage.rule.id, 0))
    return new


def _row(usage: Usage) -> dict[str, str | int]:
    if not isinstance(claim := usage.claim, Count):
        return {"hex": usage.mark.hex()}
    _check_total(usage, claim.amount)  # an amount above the limit may not fit in the column
    rule, subject, period = usage.count_id(claim)
    count: dict[str, str | int] = {"rule_id": str(rule), "subject": subject, "period": period}
    return count | {"hex": usage.mark.hex(), "ends": period + claim.seconds, "amount": claim.amount}


def _check_total(usage: Usage, total: int) -> None:
    if isinstance(usage.claim, Count) and total > usage.claim.limit:
        raise LimitExceeded(usage, usage.claim)
