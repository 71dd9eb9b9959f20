"""The most that all holders of a key sign in one day, if each of them counts up to the same limit."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Any

from console.toolkit.wording.assets import NamedAsset
from console.toolkit.wording.labels import Change
from console.toolkit.wording.rules import book_for
from keys.address_book.book import Book
from keys.policies.builtin import KINDS
from keys.policies.received_rules import why_unusable
from transactions.chains import amount

_DIGITS = 5
_LISTED = 5  # limits that a decision converts


def day_total(limit: int, holders: int, threshold: int) -> int:
    """Return limit × holders ÷ threshold. Unless that is exact, round it up to `_DIGITS` digits."""
    quotient, rest = divmod(limit * holders, threshold)
    step: int = 10 ** max(len(str(quotient)) - _DIGITS, 0)
    return (quotient // step + 1) * step if rest else quotient


def totals_of_move(
    policies: Iterable[Mapping[str, Any] | None],
    *,
    before: tuple[int, int],
    that_day: tuple[int, int],
    afterwards: tuple[int, int],
) -> Iterator[Change]:
    """Yield the totals of a move, if a statement's policies have daily limits. Each pair has holders and threshold."""
    rules = [rule for policy in policies if policy for rule in policy["rules"] if "parameters" in rule]
    book, rows = book_for(rules), dict[Change, None]()
    for limit, text in (found for rule in rules for found in _daily_limits(rule, book)):
        old, first_day, new = (text(day_total(limit, *quorum)) for quorum in (before, that_day, afterwards))
        label = f"most that all holders together can pay in a day, if each signs up to {text(limit)}"
        rows[Change(label, old, new if first_day == new else f"{new}, but {first_day} on the day of the change")] = None
    yield from list(rows)[:_LISTED]
    if len(rows) > _LISTED:
        yield Change(f"{len(rows) - _LISTED} more daily limits", "as in the rules", "changed in the same proportion")


def _daily_limits(rule: Mapping[str, Any], book: Book) -> Iterator[tuple[int, Callable[[int], str]]]:
    if rule["kind"] not in ("ethereum", "transfers") or why_unusable(rule):
        return
    given = KINDS[rule["kind"]].validated(rule["parameters"])
    if "max_value_per_day" in given:
        yield int(given["max_value_per_day"]), lambda wei: amount(wei, given["chain_ids"])
    for stored in given.get("assets", ()):
        if "max_per_day" in stored:
            yield int(stored["max_per_day"]), partial(_amount, NamedAsset.of(stored, book))


def _amount(asset: NamedAsset, units: int) -> str:
    if asset.contract:
        return f"{asset.amount(units)} of the token {asset.contract}"
    return asset.amount(units) if asset.symbol else f"{asset.amount(units)} of chain {asset.chain}"
