"""The most that all holders of a key sign in one day, if each of them counts up to the same limit."""

from collections import Counter, defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import partial
from typing import Any, NamedTuple

import msgspec
from vertex_input.repeated_rules import RepeatedRules

from console.toolkit.wording.assets import NamedAsset
from console.toolkit.wording.labels import Change, counted
from console.toolkit.wording.rule_kinds import joined
from console.toolkit.wording.rules import book_for
from keys.address_book.book import Book
from keys.chains.table import family_of
from keys.policies.builtin import KINDS
from keys.policies.received_rules import why_unusable
from transactions.chains import amount, chain_name

_DIGITS = 5
_LISTED = 10  # limits that a decision converts
Policies = Iterable[Mapping[str, Any] | None]


@dataclass(frozen=True)
class _DailyLimit:
    """A limit of `units`, which a rule counts `times` over: once for each chain on which it has this limit."""

    words: str
    units: int
    text: Callable[[int], str] = field(compare=False)
    times: int = 1
    is_shared: bool = False  # by all keys with the rule
    schemes: tuple[str, ...] = ()  # of the keys that can pay the asset


class RuledKey(NamedTuple):
    """A key of a move, with the policies that it has at this vertex."""

    scheme: str
    policies: Sequence[Mapping[str, Any] | None]


def day_total(limit: int, holders: int, threshold: int) -> int:
    """Return limit × holders ÷ threshold. Unless that is exact, round it up to `_DIGITS` digits."""
    quotient, rest = divmod(limit * holders, threshold)
    step: int = 10 ** max(len(str(quotient)) - _DIGITS, 0)
    return (quotient // step + 1) * step if rest else quotient


def totals_of_move(
    policies: Policies,
    *,
    keys: Sequence[RuledKey],
    before: tuple[int, int],
    that_day: tuple[int, int],
    afterwards: tuple[int, int],
) -> Iterator[Change]:
    """Yield the total of each daily limit in a statement's policies. Each pair has holders and threshold.

    A limit counts for those of the `keys` that have it, and that can pay its asset. A row says so if other keys can
    pay that asset too, because they may have no limit at all.
    """
    limits = _limits(policies)
    limited = _keys_by_limit(keys) if limits else Counter()
    for limit, rules in list(limits.items())[:_LISTED]:
        if not (counters := min(limited[limit], rules) if limit.is_shared else limited[limit]):
            continue
        units = limit.units * limit.times * counters
        old, first_day, new = (limit.text(day_total(units, *quorum)) for quorum in (before, that_day, afterwards))
        label = f"most that all holders together can pay in a day, if each signs up to {limit.words}"
        if counters > 1:
            label += f" for each of {counters} {'shared limits' if limit.is_shared else 'keys'}"
        elif limit.is_shared:
            label += " for all keys that share this limit"
        if others := len([key for key in keys if key.scheme in limit.schemes]) - limited[limit]:
            label += f", not counting {counted(others, 'key')} without this limit"
        yield Change(label, old, new if first_day == new else f"{new}, but {first_day} on the day of the reshare")
    if len(limits) > _LISTED:
        label = f"{counted(len(limits) - _LISTED, 'more daily limit')}, which may be higher"
        yield Change(label, "see the rules below", "changed in the same proportion")


def lists_every_limit(policies: Policies) -> bool:
    """Return whether `totals_of_move` has a row for each daily limit. If not, the page must not fold the rules."""
    return len(_limits(policies)) <= _LISTED


def _keys_by_limit(keys: Sequence[RuledKey]) -> Counter[_DailyLimit]:
    """Return how many keys have each limit and can pay its asset. Keys with the same policies are read once."""
    repeated = RepeatedRules(policy for key in keys for policy in key.policies if policy)
    alike = defaultdict[tuple[str, bytes], list[RuledKey]](list)
    for key in keys:
        alike[key.scheme, msgspec.json.encode([repeated.brief(policy) for policy in key.policies if policy])].append(
            key
        )
    found = Counter[_DailyLimit]()
    for (scheme, _), group in alike.items():
        limits = _limits(repeated.whole(policy) for policy in group[0].policies if policy)
        found.update({limit: len(group) for limit in limits if scheme in limit.schemes})
    return found


def _limits(policies: Policies) -> dict[_DailyLimit, int]:
    """Return each daily limit with the number of different rules that have it."""
    given = [policy for policy in policies if policy]
    repeated, book = RepeatedRules(given), book_for(given)
    rules = {}
    for rule in (rule for policy in given for rule in policy["rules"] if repeated.knows(rule)):
        [written] = repeated.whole({"rules": [rule]})["rules"]
        rules[written["name"], written["kind"], id(written["parameters"])] = written  # equal parameters are one object
    return Counter(limit for rule in rules.values() for limit in _daily_limits(rule, book))


def _daily_limits(rule: Mapping[str, Any], book: Book) -> Iterator[_DailyLimit]:
    if rule["kind"] not in ("ethereum", "transfers") or why_unusable(rule):
        return
    given = KINDS[rule["kind"]].validated(rule["parameters"])
    if "max_value_per_day" in given:
        wei, chains = int(given["max_value_per_day"]), given["chain_ids"]
        where = f"{'across' if len(chains) > 1 else 'on'} {joined([chain_name(chain) for chain in chains])}"
        yield _DailyLimit(
            f"{amount(wei, chains)} {where}", wei, partial(amount, chains=chains), schemes=family_of(chains[0]).schemes
        )
    alike = defaultdict[tuple[int, str], list[NamedAsset]](list)
    for stored in given.get("assets", ()):
        if "max_per_day" in stored:
            asset, units = NamedAsset.of(stored, book), int(stored["max_per_day"])
            alike[units, _amount(asset, units)].append(asset)
    for (units, words), assets in alike.items():
        where = f"{'on each of' if len(assets) > 1 else 'on'} {joined([chain_name(asset.chain) for asset in assets])}"
        is_shared = given["daily_limit_of"] == "policy"
        schemes = tuple(scheme for asset in assets for scheme in family_of(asset.chain).schemes)
        yield _DailyLimit(f"{words} {where}", units, partial(_amount, assets[0]), len(assets), is_shared, schemes)


def _amount(asset: NamedAsset, units: int) -> str:
    if asset.contract:
        return f"{asset.amount(units)} of the token {asset.contract}"
    return asset.amount(units) if asset.symbol else f"{asset.amount(units)} of chain {asset.chain}"
