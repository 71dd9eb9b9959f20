"""The counts of limits, and the record of the signing requests that each rule has counted (ADR 37).

Equal signing requests count once within `ONCE_WITHIN`, because the error `may_be_signed` demands their repetition.
"""

import json
from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field
from datetime import UTC, datetime
from functools import cached_property
from uuid import UUID

from keys.models import Rule
from keys.policies.builtin import DAY, Approval, Claim, Count
from keys.policies.request import GuardedCall
from mpc.hashing import TH
from vertex.postgres.rows import execute, fetch

ONCE_WITHIN = 7 * DAY  # seconds after the first count; repetitions don't extend them
CountId = tuple[UUID, str, int]  # a count's rule, subject and period

_KNOWN = "SELECT FROM keys_countedrequest WHERE mark = %s AND ends > %s"
# One snapshot must show both. Otherwise an equal request could commit in between, and count against its repetition.
_COUNTED = f"""
    SELECT EXISTS ({_KNOWN}), (SELECT amount FROM keys_rulecount WHERE rule_id = %s AND subject = %s AND period = %s)
"""  # noqa: S608 - both parts are constants
# All marks are locked before the first count, and both in a fixed order, so that two calls can't deadlock.
_USE_UP = """
    WITH usage AS (
        SELECT decode(hex, 'hex') AS mark, * FROM json_to_recordset(%s::json)
            AS given (hex text, rule_id uuid, subject text, period bigint, ends bigint, amount numeric)
    ), first AS (
        INSERT INTO keys_countedrequest AS known (mark, ends) SELECT mark, %s FROM usage WHERE hex <> '' ORDER BY mark
        ON CONFLICT (mark) DO UPDATE SET ends = excluded.ends WHERE known.ends <= %s RETURNING mark
    ), total AS (
        INSERT INTO keys_rulecount AS counted (rule_id, subject, period, ends, amount)
        SELECT rule_id, subject, period, ends, sum(amount) FROM usage
         WHERE amount IS NOT NULL AND (hex = '' OR mark IN (SELECT mark FROM first))
         GROUP BY rule_id, subject, period, ends ORDER BY rule_id
        ON CONFLICT (rule_id, subject, period) DO UPDATE SET amount = counted.amount + excluded.amount
        RETURNING rule_id, amount
    )
    SELECT mark, NULL, NULL FROM first UNION ALL SELECT NULL, rule_id, amount FROM total
"""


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

        It names the user for an approval, because the operator has approved only that user's call.
        """
        if self.call.action != "sign":
            return b""
        user = self.call.key.user_id.bytes if isinstance(self.claim, Approval) else b""
        return TH("counted", self.rule.id.bytes, user, self.call.signature_id)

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
    return bool(usage.mark and execute(_KNOWN, [usage.mark, usage.now]))


def check_limits(usages: Sequence[Usage], planned: Planned) -> list[Usage]:
    """Return the parts of limits that a call would use up now. Raise LimitExceeded if one doesn't fit.

    Nothing is stored.
    """
    new = []
    for usage in usages:
        if not isinstance(claim := usage.claim, Count) or usage.mark in planned.marks:
            continue
        count_id = usage.count_id(claim)
        [(repeated, counted)] = fetch(_COUNTED, [usage.mark, usage.now, *count_id])
        if not repeated:
            # An int, because a sum of Decimals would be rounded to 28 digits.
            _check_total(usage, int(counted or 0) + planned.amounts[count_id] + claim.amount)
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
    found = fetch(_USE_UP, [json.dumps(rows), now + ONCE_WITHIN, now])
    first, totals = {mark for mark, _, _ in found}, {rule: total for _, rule, total in found}
    new = [usage for usage in distinct if not usage.mark or usage.mark in first]
    for usage in new:
        _check_total(usage, int(totals.get(usage.rule.id, 0)))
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
