"""The daily limits on a key's page."""

from collections.abc import Callable, Collection, Iterator, Sequence
from functools import partial
from typing import NamedTuple

from django.utils.html import format_html

from console.toolkit.wording.day_totals import day_total
from console.toolkit.wording.effects import html
from console.toolkit.wording.labels import Text
from keys.address_book.book import Book
from keys.address_book.vocabulary import Vocabulary
from keys.address_book.wording import Wording
from keys.chains.phrases import capitalized
from keys.chains.table import family_of
from keys.models import KeyShare, Rule
from keys.policies.claims import Limit
from keys.policies.spent import used_limits
from peers.day_holders import DayHolders, day_holders
from transactions.chains import ETHEREUM, amount, chain_name
from transactions.effects import ChainId, Effect


class _Day(NamedTuple):
    """A key with today's holders, and with each of its limits and the part of it that is used."""

    share: KeyShare
    holders: DayHolders
    used: list[tuple[Limit, int]]

    def lines(self, here: int, assets: Collection[tuple[ChainId, str]], shown: Callable[[int], Text]) -> list[Text]:
        """Return the totals for this vertex's lowest limit of some assets, and what is spent and left under it."""
        if not self.share.threshold:
            return [format_html("{} at this vertex. The total depends on the key's quorum", shown(here))]
        lines, usual = _totals(self.holders, here, shown), DayHolders(len(self.share.parties), self.share.threshold)
        if self.holders != usual:
            text = "That is for today, whose former holders count too. From midnight (UTC) on: {} in all"
            lines.append(format_html(text, shown(day_total(here, *usual))))
        left, spent = min((limit.most - used, used) for limit, used in self.used if limit.covers.intersection(assets))
        today = format_html("<b>Today at this vertex: {} spent, {} left</b>", shown(spent), shown(max(0, left)))
        return [*lines, today]


def daily_limits(share: KeyShare) -> list[Text]:
    """Return the most that this key can send in a day, as text, for each asset that a rule limits or lists."""
    policies = [policy for policy in (share.policy, share.user.default_policy) if policy is not None]
    rules = [rule for policy in policies for rule in policy.rules.all()]
    lines: list[Text] = []
    day = _Day(share, day_holders([share])[share.id], used_limits(share, rules))
    if limits := [rule.parameters for rule in rules if rule.parameters.get("max_value_per_day") is not None]:
        lowest = min(limits, key=lambda limit: int(limit["max_value_per_day"]))
        chains = lowest.get("chain_ids", [ETHEREUM])
        coins = [(chain, "") for chain in chains]
        lines += day.lines(int(lowest["max_value_per_day"]), coins, lambda wei: amount(wei, chains))
    return [*lines, *_asset_limits(day, [rule for rule in rules if rule.kind == "transfers"])] or ["no limit"]


def _asset_limits(day: _Day, rules: Sequence[Rule]) -> Iterator[Text]:
    """Yield a heading and the totals for each of the key's assets that all of these rules `transfers` list."""
    listed = [
        {(entry["chain"], entry.get("contract", "")): entry for entry in rule.parameters["assets"]} for rule in rules
    ]
    common = [asset for asset in (listed[0] if listed else ()) if all(asset in by_asset for by_asset in listed)]
    assets = [asset for asset in common if day.share.scheme in family_of(asset[0]).schemes]
    if common and not assets:
        yield "nothing, because its rules list only assets that a key of this scheme can't hold"
    decimals = {asset: {by_asset[asset]["decimals"] for by_asset in listed} for asset in assets if asset[1]}
    wording = Wording((), Vocabulary(Book.of(contract for _, contract in assets), decimals))
    for asset in assets:
        chain, contract = asset
        name = ("the token ", *wording.party(contract, chain)) if contract else ("the coin",)
        yield format_html(
            '<span class="vx-limit-of">{}</span>', html(capitalized((*name, f" on {chain_name(chain)}:")))
        )
        limits = [
            (int(by_asset[asset]["max_per_day"]), rule.parameters.get("daily_limit_of") == "policy")
            for rule, by_asset in zip(rules, listed, strict=True)
            if by_asset[asset].get("max_per_day") is not None
        ]
        if not limits:
            yield "no limit"
            continue
        here, is_shared = min(limits)
        yield from day.lines(here, [asset], partial(_amount, wording, chain, contract))
        if is_shared:
            yield "Other keys with this rule use up the same limit"


def _amount(wording: Wording, chain: ChainId, contract: str, units: int) -> Text:
    return html(wording.amount(Effect(kind="transfer", chain=chain, asset=contract, amount=units)))


def _totals(holders: DayHolders, here: int, shown: Callable[[int], Text]) -> list[Text]:
    """Return what a limit at each vertex allows in all: first if all vertices are honest, then if some are not.

    It can be more than the limit at one vertex. A transaction needs only some of the vertices, and each vertex counts
    only the transactions that it signs. A vertex that was taken over counts nothing.
    """
    parties, threshold = holders
    total = {f: shown(day_total(here, parties - f, threshold - f)) for f in (0, 1, 2, threshold - 1) if f < threshold}
    return [
        format_html("{} in all, if each of the {} vertices allows {}", total.pop(0), parties, shown(here)),
        *(
            format_html("{} if {} of them {} taken over", most, f, "is" if f == 1 else "are")
            for f, most in total.items()
        ),
    ]
