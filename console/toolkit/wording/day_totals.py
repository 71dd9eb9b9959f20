"""The most that all holders of a key sign in one day, if each of them counts up to the same limit."""

from collections.abc import Callable, Iterable, Iterator, Mapping
from functools import partial
from typing import Any

from console.toolkit.wording.assets import NamedAsset
from console.toolkit.wording.labels import Fact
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
    policies: Iterable[Mapping[str, Any] | None], *, that_day: tuple[int, int], afterwards: tuple[int, int]
) -> Iterator[Fact]:
    """Yield the totals of a move, if a statement's policies have daily limits. Each pair has holders and threshold."""
    rules = [rule for policy in policies if policy for rule in policy["rules"] if "parameters" in rule]
    book = book_for(rules)
    totals = {
        f"If each holder allows {text(limit)}: {text(day_total(limit, *that_day))} on the day of the move, "
        f"and {text(day_total(limit, *afterwards))} on later days.": None
        for rule in rules
        for limit, text in _daily_limits(rule, book)
    }
    if totals:
        more = [f"Likewise under {len(totals) - _LISTED} more limits."] if len(totals) > _LISTED else []
        why = f"That day has {that_day[0]} holders, each with its own count. Holders with higher limits allow more."
        yield "can be spent in a day", " ".join([*list(totals)[:_LISTED], *more, why])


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
