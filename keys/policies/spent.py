"""The parts of limits that a key has used up, and their transfer to the key's new rules.

Counts belong to the key. Otherwise a new rule would start a day again, even if it lowers the limit.
"""

from collections import Counter, defaultdict
from collections.abc import Iterable
from uuid import UUID

from django.db.models import QuerySet

from keys import clock
from keys.models import KeyShare, Rule, RuleCount
from keys.policies import queries
from keys.policies.builtin import KINDS
from keys.policies.changes import lock_rules
from keys.policies.claims import Limit, asset_subject
from keys.policies.counts import ONCE_WITHIN, CountId


def limits_of(rule: Rule, holder: str) -> list[Limit]:
    """Return a rule's limits for the key with this subject."""
    return KINDS[rule.kind].limits(rule.parameters, holder) if rule.kind in KINDS else []


def used_limits(share: KeyShare, rules: Iterable[Rule]) -> list[tuple[Limit, int]]:
    """Return each limit of these rules, with the part of it that is used up at this vertex in its present period."""
    now, holder = int(clock.now().timestamp()), bytes(share.public_key or b"").hex()
    limits = {
        _count_id(rule, limit.shared or limit.subject, limit, now): limit
        for rule in rules
        for limit in limits_of(rule, holder)
    }
    rows = RuleCount.objects.filter(
        rule__in=[count_id[0] for count_id in limits], subject__in=[count_id[1] for count_id in limits]
    )
    used = {(row.rule_id, row.subject, row.period): int(row.amount) for row in rows}
    return [(limit, used.get(count_id, 0)) for count_id, limit in limits.items()]


def take_over_counts(rules: Iterable[Rule], shares: QuerySet[KeyShare]) -> None:
    """Raise the counts of these keys' new rules to the most that any other rule has counted for the same key.

    The caller must have locked the shares, their user or their policy, so that they sign nothing meanwhile.
    """
    limiting = [rule for rule in rules if limits_of(rule, "")]
    if not limiting:
        return
    now = int(clock.now().timestamp())
    public_keys = shares.values_list("public_key", flat=True).distinct()
    holders = [bytes(public_key).hex() for public_key in public_keys if public_key is not None]
    wanted = [(holder, rule, limit) for holder in holders for rule in limiting for limit in limits_of(rule, holder)]
    counts, usages = _counts_by_holder(wanted, now), []
    sources = defaultdict[UUID, set[str]](set)
    for holder, rule, limit in wanted:
        period = _count_id(rule, limit.subject, limit, now)[2]
        by_rule = Counter[str]()
        for counting, row in counts[holder]:
            same = (candidate for candidate in limits_of(counting, holder) if candidate.subject == row.subject)
            if row.period >= period and any(other.covers & limit.covers for other in same):
                by_rule[str(counting.id)] += int(row.amount)
        if missing := max(by_rule.values(), default=0) - by_rule[str(rule.id)]:
            sources[rule.id].update(by_rule.keys() - {str(rule.id)})
            usage: dict[str, str | int] = {"hex": "", "largest": 0, "rule_id": str(rule.id), "amount": missing}
            usage |= {"period": period, "ends": period + limit.seconds}
            usages += [usage | {"subject": subject} for subject in (limit.subject, limit.shared) if subject]
    for rule in lock_rules(sources):
        running = {rule_id: ends for rule_id, ends in rule.took_over.items() if ends > now}
        rule.took_over = running | dict.fromkeys(sources[rule.id], now + ONCE_WITHIN)
        rule.save(update_fields=["took_over"])
    if usages:
        queries.add_to_counts(usages, now=now, marks_end=now)


def _count_id(rule: Rule, subject: str, limit: Limit, now: int) -> CountId:
    return rule.id, subject, now // limit.seconds * limit.seconds


def _counts_by_holder(
    wanted: Iterable[tuple[str, Rule, Limit]], now: int
) -> defaultdict[str, list[tuple[Rule, RuleCount]]]:
    """Return the running counts that may cover the same as these limits, each with its rule, by the key's subject."""
    holders: dict[str, str] = {}
    for holder, _, limit in wanted:
        assets = (asset_subject(holder, *asset) for asset in limit.covers if not isinstance(asset, str))
        holders |= dict.fromkeys((holder, *assets), holder)
    found = defaultdict(list)
    for row in RuleCount.objects.filter(ends__gt=now, subject__in=holders).prefetch_related("rule"):
        found[holders[row.subject]].append((row.rule or Rule(**row.deleted_rule or {}), row))
    return found
