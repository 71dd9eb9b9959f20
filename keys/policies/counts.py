"""The counts of limits, and the record of the signing requests that each rule has counted.

Equal signing requests count once within `ONCE_WITHIN`, because the error `may_be_signed` demands their repetition.
Claims with the same `Count.slot` count once too, by their largest amount.

Amounts are counted under locks, in the transaction that releases the signature share. If they were counted on arrival,
concurrent requests would all see the same total. An amount stays counted if the protocol then fails, because another
signer may already have the signature.
"""

from collections import Counter
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime
from functools import cached_property, partial
from uuid import UUID

from keys.models import Rule
from keys.policies import queries
from keys.policies.claims import DAY, Approval, Claim, Count
from keys.policies.replacements import Slots, lock_slots
from keys.policies.request import GuardedCall
from mpc.hashing import TH

ONCE_WITHIN = 7 * DAY  # seconds after the first count; repetitions don't extend them
CountId = tuple[UUID, str, int]  # a count's rule, subject and period


@dataclass(frozen=True, eq=False)
class Usage:
    """The part of a limit, or the approval, that one call needs under one rule.

    ``now`` is the database's time in Unix seconds. ``session`` deals a share, and counts once if it is run again.
    """

    call: GuardedCall
    rule: Rule
    claim: Claim
    now: int
    session: UUID | None = None
    common: frozenset[bytes] = frozenset()  # the common inputs of the claim's slot, once this call has joined it

    @cached_property
    def mark(self) -> bytes:
        """The hash (32 bytes) by which this rule recognises a repeated signature or session. Empty for other calls.

        For an approval it names the user and any peer, because the operator has approved only that caller's call.
        """
        if self.session is not None:
            return TH("counted session", self.rule.id.bytes, self.session.bytes)
        return self.mark_under(self.rule.id) if self.call.action == "sign" else b""

    def mark_under(self, rule_id: UUID, slot: bytes = b"") -> bytes:
        """Return the mark that this claim of a signature has under a rule, or would have in another slot."""
        call, claim, rule = self.call, self.claim, rule_id.bytes
        if isinstance(claim, Approval):
            return TH("counted", rule, call.share.user_id.bytes + call.peer.encode(), call.approval_id)
        if claim.subject:
            return TH("counted part", rule, claim.subject.encode(), slot or claim.slot or call.signature_id)
        return TH("counted", rule, b"", call.signature_id)

    @property
    def earlier_rules(self) -> list[UUID]:
        """The rules whose current counts this rule has taken over."""
        return [UUID(rule) for rule, ends in self.rule.took_over.items() if ends > self.now]

    @property
    def largest(self) -> int:
        """The amount to store with the mark. It is 0 unless calls with this mark can have different amounts."""
        return self.claim.amount if isinstance(self.claim, Count) and self.claim.slot else 0

    def count_id(self, claim: Count) -> CountId:
        subject = claim.subject or self.call.subject
        if self.call.counts_apart:  # or a peer could use up the limit that the owner's signatures need
            subject = TH("counted asker", subject.encode(), self.call.asker.encode()).hex()
        return self.rule.id, subject, self.now // claim.seconds * claim.seconds


@dataclass
class Planned:
    """The parts of limits and the approvals that earlier requests of one batch will use up.

    ``marks`` has the `Usage.largest` of each counted mark. ``payments`` has, by rule and `GuardedCall.digest`, the mark
    of the request that will use a payment's approval.
    """

    amounts: Counter[CountId] = field(default_factory=Counter)
    marks: dict[bytes, int] = field(default_factory=dict)
    payments: dict[tuple[UUID, bytes], bytes] = field(default_factory=dict)
    common: dict[bytes, frozenset[bytes]] = field(default_factory=dict)  # as in `Slots`

    def add(self, amounts: Mapping[Usage, int]) -> None:
        """Add the amounts that `check_limits` has returned for a call that has passed."""
        for usage, amount in amounts.items():
            if isinstance(usage.claim, Count):
                self.amounts[usage.count_id(usage.claim)] += amount
                if usage.mark:
                    self.marks[usage.mark] = max(usage.largest, self.marks.get(usage.mark, 0))
                if usage.common:
                    self.common[usage.claim.slot] = usage.common

    def add_approvals(self, usages: Sequence[Usage]) -> None:
        """Add the approvals that a call needs, after it has passed."""
        for usage in usages:
            if "payment" in usage.call.request and not is_repetition(usage):
                self.payments[usage.rule.id, usage.call.digest] = usage.mark

    def has_other_nonce(self, usage: Usage) -> bool:
        """Return whether an earlier request will use the approval of this call's payment with another nonce."""
        return self.payments.get((usage.rule.id, usage.call.digest), usage.mark) != usage.mark


class LimitExceeded(Exception):
    """The error for a call that would exceed the limit of a rule."""

    def __init__(self, usage: Usage, claim: Count) -> None:
        unit = claim.unit.removesuffix("s") if claim.limit == 1 else claim.unit
        limit = claim.limit_text or f"{claim.limit} {unit}"
        period = "a day" if claim.seconds == DAY else f"in {claim.seconds} seconds"
        ends = datetime.fromtimestamp((usage.now // claim.seconds + 1) * claim.seconds, UTC)
        advice = f"; the count starts again at {ends:%Y-%m-%d %H:%M:%S} UTC"
        if claim.amount > claim.limit:
            advice = " on its own, so waiting won't help"
        note = f" ({claim.note})" if claim.note else ""
        super().__init__(f"this request would exceed the limit of {limit} {period}{advice}{note}")
        self.usage = usage


def is_repetition(usage: Usage) -> bool:
    """Return whether the rule has counted an equal signing request, or has used an approval for one."""
    return bool(usage.mark and queries.is_counted(usage.mark, usage.now))


def inherit_marks(usages: Iterable[Usage]) -> None:
    """Let a request be a repetition under a rule that has taken over the count in which it is included."""
    for usage in _in_slots((usage for usage in usages if usage.earlier_rules), Slots(), {}):
        if usage.mark and isinstance(usage.claim, Count):
            queries.copy_mark([usage.mark_under(rule) for rule in usage.earlier_rules], to=usage.mark, now=usage.now)


def check_limits(usages: Sequence[Usage], planned: Planned) -> dict[Usage, int]:
    """Return the amounts that a call would add to counts now. Raise LimitExceeded if one doesn't fit.

    Nothing is stored.
    """
    usages = _in_slots(usages, Slots(dict(planned.common)), planned.marks)
    new = {usage: 0 for usage in usages if usage.common}
    claims = {
        usage: usage.claim
        for usage in usages
        if isinstance(usage.claim, Count) and planned.marks.get(usage.mark, -1) < usage.largest
    }
    found = queries.read_counts([(usage.mark, usage.now, *usage.count_id(claim)) for usage, claim in claims.items()])
    for (usage, claim), (stored, counted) in zip(claims.items(), found, strict=True):
        if stored is None or stored < usage.largest:
            new[usage] = claim.amount - max(stored or 0, planned.marks.get(usage.mark, 0))
            _check_total(usage, max(claim.amount, counted + planned.amounts[usage.count_id(claim)] + new[usage]))
    return new


def use_up(usages: Sequence[Usage]) -> list[Usage]:
    """Add calls about one key to their rules' counts, in one statement. Return the usages that are no repetitions.

    The caller must use up the approvals among them. The rows stay locked until the commit, so that simultaneous calls
    can't exceed a limit together. If this raises LimitExceeded, roll the transaction back.
    """
    if any(isinstance(usage.claim, Count) and usage.claim.inputs for usage in usages):
        slots, ends = Slots(), usages[0].now + ONCE_WITHIN
        lock_slots(usages[0].call.subject, ends)
        usages = _in_slots(usages, slots, {})
        slots.store(ends)
    ascending = sorted(usages, key=lambda usage: usage.largest)
    distinct = list({usage.mark or index: usage for index, usage in enumerate(ascending)}.values())
    rows = [_row(usage) for usage in distinct if usage.mark or isinstance(usage.claim, Count)]
    if not rows:
        return distinct
    now = usages[0].now
    first, totals = queries.add_to_counts(rows, now=now, marks_end=now + ONCE_WITHIN)
    new = [usage for usage in distinct if not usage.mark or usage.mark in first]
    for usage in new:
        if isinstance(usage.claim, Count):
            _check_total(usage, totals[usage.count_id(usage.claim)[:2]])
    return new


def _in_slots(usages: Iterable[Usage], slots: Slots, planned_marks: Mapping[bytes, int]) -> list[Usage]:
    """Return the usages, with a slot for each claim that has inputs."""
    placed, pending = [], dict(planned_marks)
    for usage in usages:
        if not isinstance(claim := usage.claim, Count) or not claim.inputs:
            placed.append(usage)
            continue
        slot = slots.join(usage.call.subject, claim, usage.now, partial(_counted_in, usage, pending))
        joined = replace(usage, claim=replace(claim, slot=slot), common=slots.common.get(slot, frozenset()))
        pending[joined.mark] = max(claim.amount, pending.get(joined.mark, 0))
        placed.append(joined)
    return placed


def _counted_in(usage: Usage, pending: Mapping[bytes, int], slots: list[bytes]) -> dict[bytes, int]:
    """Return the largest amount in each of these slots that a usage's rule has counted, or is about to."""
    slot_of = {usage.mark_under(rule, slot): slot for rule in (usage.rule.id, *usage.earlier_rules) for slot in slots}
    found = [*queries.amounts_of(list(slot_of), usage.now).items(), *pending.items()]
    return {slot_of[mark]: amount for mark, amount in sorted(found, key=lambda pair: pair[1]) if mark in slot_of}


def _row(usage: Usage) -> dict[str, str | int]:
    mark: dict[str, str | int] = {"hex": usage.mark.hex(), "largest": usage.largest}
    if not isinstance(claim := usage.claim, Count):
        return mark
    _check_total(usage, claim.amount)  # an amount above the limit may not fit in the column
    rule, subject, period = usage.count_id(claim)
    count: dict[str, str | int] = {"rule_id": str(rule), "subject": subject, "period": period}
    return mark | count | {"ends": period + claim.seconds, "amount": claim.amount}


def _check_total(usage: Usage, total: int) -> None:
    if isinstance(usage.claim, Count) and total > usage.claim.limit:
        raise LimitExceeded(usage, usage.claim)
