"""The daily limits on a key's page."""

from collections.abc import Callable, Iterator, Sequence
from functools import partial

from django.utils.html import format_html

from console.toolkit.labels import Text
from console.toolkit.phrases import html
from keys.address_book.book import Book
from keys.address_book.phrases import capitalized
from keys.address_book.vocabulary import Vocabulary
from keys.address_book.wording import Wording
from keys.models import KeyShare, Rule
from keys.policies.conflicts import FAMILIES
from transactions.addresses import family_of
from transactions.chains import ETHEREUM, amount, chain_name
from transactions.effects import ChainId, Effect

_DIGITS = 5


def daily_limits(share: KeyShare) -> list[Text]:
    """Return the most that this key can send in a day, as text, for each asset that a rule limits or lists."""
    policies = [policy for policy in (share.policy, share.user.default_policy) if policy is not None]
    rules = [rule for policy in policies for rule in policy.rules.all()]
    lines: list[Text] = []
    if limits := [rule.parameters for rule in rules if rule.parameters.get("max_value_per_day") is not None]:
        lowest = min(limits, key=lambda each: int(each["max_value_per_day"]))
        chains = lowest.get("chain_ids", [ETHEREUM])
        lines += _totals(share, int(lowest["max_value_per_day"]), lambda wei: amount(wei, chains))
    return [*lines, *_asset_limits(share, [rule for rule in rules if rule.kind == "transfers"])] or ["no limit"]


def _asset_limits(share: KeyShare, rules: Sequence[Rule]) -> Iterator[Text]:
    """Yield a heading and the totals for each of the key's assets that all of these rules `transfers` list."""
    listed = [{(each["chain"], each.get("contract", "")): each for each in rule.parameters["assets"]} for rule in rules]
    common = [asset for asset in (listed[0] if listed else ()) if all(asset in each for each in listed)]
    assets = [asset for asset in common if family_of(asset[0]) in FAMILIES[share.scheme]]
    if common and not assets:
        yield "nothing, because its rules list only assets that a key of this scheme can't hold"
    decimals = {asset: {each[asset]["decimals"] for each in listed} for asset in assets if asset[1]}
    wording = Wording((), Vocabulary(Book.of(contract for _, contract in assets), decimals))
    for asset in assets:
        chain, contract = asset
        name = ("the token ", *wording.party(contract, chain)) if contract else ("the coin",)
        yield format_html(
            '<span class="vx-limit-of">{}</span>', html(capitalized((*name, f" on {chain_name(chain)}:")))
        )
        limits = [
            (int(each[asset]["max_per_day"]), rule.parameters.get("daily_limit_of") == "policy")
            for rule, each in zip(rules, listed, strict=True)
            if each[asset].get("max_per_day") is not None
        ]
        if not limits:
            yield "no limit"
            continue
        here, is_shared = min(limits)
        yield from _totals(share, here, partial(_amount, wording, chain, contract))
        if is_shared:
            yield "Other keys with this rule use up the same limit"


def _amount(wording: Wording, chain: ChainId, contract: str, units: int) -> Text:
    return html(wording.amount(Effect(kind="transfer", chain=chain, asset=contract, amount=units)))


def _totals(share: KeyShare, here: int, shown: Callable[[int], Text]) -> list[Text]:
    """Return what a limit at each vertex allows in all: first if all vertices are honest, then if some are not.

    It can be more than the limit at one vertex. A transaction needs only some of the vertices, and each vertex counts
    only the transactions that it signs. A vertex that was taken over counts nothing.
    """
    if not (threshold := share.threshold):
        return [format_html("{} at this vertex. The total depends on the key's quorum", shown(here))]
    parties = len(share.parties)
    total = {f: shown(_divided(here * (parties - f), threshold - f)) for f in (0, 1, 2, threshold - 1) if f < threshold}
    return [
        format_html("{} in all, if each of the {} vertices allows {}", total.pop(0), parties, shown(here)),
        *(
            format_html("{} if {} of them {} taken over", most, f, "is" if f == 1 else "are")
            for f, most in total.items()
        ),
    ]


def _divided(wei: int, by: int) -> int:
    """Return a quotient. If it isn't exact, round it up to `_DIGITS` digits, so that it fits on a line."""
    if wei % by == 0:
        return wei // by
    step: int = 10 ** max(len(str(wei // by)) - _DIGITS, 0)
    return (wei // (by * step) + 1) * step
