"""The sentences for the rule `transfers`. Each names its asset, because pages compare policies sentence by sentence."""

from collections.abc import Collection, Iterator, Mapping
from typing import Any

from console.chains.table import HINTS, hints_of
from console.toolkit.wording.assets import NamedAsset
from console.toolkit.wording.rule_kinds import ONCE, Labelled, Listing, Parameters, counted_listing
from keys.address_book.book import Book
from keys.chains.allowed import Allowed
from keys.chains.table import families_in
from transactions.chains import CHAINS, chain_name
from transactions.effects import ChainId

TRANSFERS = "transfers"
_UNCONFIRMED = "The token's decimals are not confirmed in the address book, so check them. It has"
_TEXTS = {
    "readable": "Human-readable text may be signed, such as a website's sign-in message.",
    "none": "No text may be signed.",
    "any": "Any text or bytes may be signed. Such a signature can move a Safe's funds, whatever the limits are.",
}


def transfer_sentences(parameters: Parameters, book: Book) -> Iterator[str]:
    """Yield all that a rule with these valid parameters enforces. `book` has the names of its addresses."""
    assets, families = parameters["assets"], [HINTS[family.name] for family in families_in(Allowed.of(parameters))]
    chains = list(dict.fromkeys(asset["chain"] for asset in assets))
    per = "for all keys with this rule together" if parameters.get("daily_limit_of") == "policy" else "for each key"
    for stored in assets:
        yield from _asset(stored, book, per)
    for chain in chains:
        yield _fee(
            chain, next((asset for asset in assets if asset["chain"] == chain and "contract" not in asset), None)
        )
    yield "No other asset may be paid." if assets else "No asset may be paid."
    for family in families:
        yield from family.asset_sentences(parameters)
    yield from _recipients(parameters, chains, book)
    for family in families:
        yield from family.recipient_sentences(parameters)
    if any("max_per_day" in asset for asset in assets):
        yield f"Days are UTC days. A vertex counts only what it signs. {ONCE} counts once."
    for family in families:
        yield from family.other_sentences(parameters, book)
    passing = {family.texts(parameters.get("texts", "none")) for family in families}
    yield _TEXTS[min(passing, key=("any", "readable", "none").index)]


def _asset(stored: Mapping[str, Any], book: Book, per: str) -> Iterator[str]:
    asset = NamedAsset.of(stored, book)
    once, daily, above = (
        asset.amount(int(stored[name])) if name in stored else None
        for name in ("max_amount", "max_per_day", "approve_above")
    )
    fees = "" if asset.contract else ", fees included"
    limits = [
        f"at most {once} per payment" if once else "no limit per payment",
        f"at most {daily} a day {per}{fees}" if daily else "no daily limit",
        f"an operator approves each payment above {above}" if above else "no payment needs an approval",
    ]
    if not asset.contract and stored.get("max_amount") == "0":
        limits[:2] = ["only for fees", limits[1].removesuffix(fees)]
        limits = limits if above else limits[:2]
    sentence = f"{asset.title}: {'; '.join(limits)}."
    if not asset.contract:
        yield sentence
        return
    about = f"The token has {asset.decimals} decimals, and" if asset.is_confirmed else _UNCONFIRMED
    yield Listing(f"{sentence} {about} this contract:", [asset.contract])
    if stored["decimals"] != asset.decimals:
        differs = (
            f"The rule gives {asset.symbol} {stored['decimals']} decimals, but the address book has {asset.decimals}."
        )
        yield f"{differs} The amounts here follow the address book. Check that the rule's author meant them."


def _fee(chain: ChainId, coin: Mapping[str, Any] | None) -> str:
    if coin is None:
        return hints_of(chain).without_fee(chain)
    most = NamedAsset.coin(chain).amount(int(coin["max_fee"]))
    includes = hints_of(chain).fee_includes
    rollup = (
        " This chain also charges for data, which doesn't count towards any limit."
        if chain in CHAINS and CHAINS[chain].rollup
        else ""
    )
    return f"The fee of a transaction on {chain_name(chain)} may be at most {most}.{rollup} {includes}".rstrip()


def _recipients(parameters: Parameters, chains: Collection[ChainId], book: Book) -> Iterator[str]:
    own = parameters.get("own_accounts")
    if "recipients" not in parameters:
        yield f"Payments may go to any address{', including accounts of the same key' if own else ''}."
    elif parameters["recipients"]:
        lead = f"Payments may go only to {'accounts of the same key, and to' if own else ''}".strip()
        named = (_recipient(address, chains, book) for address in parameters["recipients"])
        yield counted_listing(lead, "this address", "these {} addresses", named)
    else:
        yield "Payments may go only to accounts of the same key." if own else "Payments may not go to any address."


def _recipient(address: str, chains: Collection[ChainId], book: Book) -> str:
    """Return an address with its name. A name that holds for only one of several chains names that chain."""
    for chain in chains:
        if (entry := book.entry(address, chain)) is not None:
            where = f" on {chain_name(chain)}" if entry.chain and len(chains) > 1 else ""
            return Labelled(f"{entry.name}{where}", address)
    return address
