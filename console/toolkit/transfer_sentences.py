"""The sentences for the rule `transfers`. Each names its asset, because pages compare policies sentence by sentence."""

import json
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from console.toolkit.assets import Asset
from console.toolkit.kind_sentences import ONCE, Labelled, Listing, Parameters, counted_listing, joined
from keys.address_book.book import Book
from transactions.chains import CHAINS, chain_name

TRANSFERS = "transfers"
_TEXTS = {
    "readable": "Texts that a person can read may be signed, such as a website's sign-in.",
    "none": "No text may be signed.",
    "any": "Any text or bytes may be signed. Such a signature can move a Safe's funds, whatever the limits are.",
}


def transfer_sentences(parameters: Parameters, book: Book) -> Iterator[str]:
    """Yield all that a rule with these valid parameters enforces. `book` has the names of its addresses."""
    assets = parameters["assets"]
    chains = list(dict.fromkeys(each["chain"] for each in assets))
    per = "for all keys with this rule together" if parameters.get("daily_limit_of") == "policy" else "for each key"
    for stored in assets:
        yield from _asset(stored, book, per)
    for chain in chains:
        yield _fee(chain, next((each for each in assets if each["chain"] == chain and "contract" not in each), None))
    yield "No other asset may be paid." if assets else "No asset may be paid."
    if any("contract" in each for each in assets):
        yield "An allowance, with which another address can take tokens, counts as a payment to that address."
    yield from _recipients(parameters, chains, book)
    if any("max_per_day" in each for each in assets):
        yield f"Days are UTC days. A vertex counts only what it signs. {ONCE} counts once."
    yield from _others(parameters, book)
    yield _TEXTS[parameters.get("texts", "readable")]


def _asset(stored: Mapping[str, Any], book: Book, per: str) -> Iterator[str]:
    asset = Asset.of(stored, book)
    once, daily, above = (
        asset.amount(int(stored[name])) if name in stored else None
        for name in ("max_amount", "max_per_day", "approve_above")
    )
    fees = "" if asset.contract else ", fees included"
    limits = [
        f"at most {once} a payment" if once else "no limit for a payment",
        f"at most {daily} a day {per}{fees}" if daily else "no limit for a day",
        f"an operator approves each payment above {above}" if above else "no payment needs an approval",
    ]
    if not asset.contract and stored.get("max_amount") == "0":
        limits[:2] = ["only for fees", limits[1].removesuffix(fees)]
        limits = limits if above else limits[:2]
    sentence = f"{asset.title}: {'; '.join(limits)}."
    if not asset.contract:
        yield sentence
        return
    yield Listing(f"{sentence} The token has {asset.decimals} decimals, and this contract:", [asset.contract])
    if stored["decimals"] != asset.decimals:
        differs = f"The rule gives {asset.symbol} {stored['decimals']} decimals, but the address book {asset.decimals}."
        yield f"{differs} The amounts here follow the address book. Check that the rule's author meant them."


def _fee(chain: int, coin: Mapping[str, Any] | None) -> str:
    if coin is None:
        return f"No transaction is signed for {chain_name(chain)}, because no fee is allowed. Permits need none."
    most = Asset.coin(chain).amount(int(coin["max_fee"]))
    rollup = " This chain also charges for data, which no limit counts." * (chain in CHAINS and CHAINS[chain].rollup)
    return f"The fee of a transaction on {chain_name(chain)} may be at most {most}.{rollup}"


def _recipients(parameters: Parameters, chains: Collection[int], book: Book) -> Iterator[str]:
    own = parameters.get("own_accounts")
    if "recipients" not in parameters:
        yield f"Payments may go to any address{', also to the accounts of the same key' if own else ''}."
    elif parameters["recipients"]:
        lead = f"Payments may go only to {'accounts of the same key, and to' if own else ''}".strip()
        named = (_recipient(address, chains, book) for address in parameters["recipients"])
        yield counted_listing(lead, "this address", "these {} addresses", named)
    else:
        yield "Payments may go only to accounts of the same key." if own else "Payments may go to no address."


def _recipient(address: str, chains: Collection[int], book: Book) -> str:
    """Return an address with its name. A name that holds for only one of several chains names that chain."""
    for chain in chains:
        if (entry := book.entry(address, chain)) is not None:
            where = f" on {chain_name(chain)}" if entry.chain and len(chains) > 1 else ""
            return Labelled(f"{entry.name}{where}", address)
    return address


def _others(parameters: Parameters, book: Book) -> Iterator[str]:
    calls = [
        Labelled(f"{each['selector']} on {chain_name(each['chain'])}{_at(each, book)}", each["contract"])
        for each in parameters.get("calls", ())
    ]
    typed = [_typed_data(each, book) for each in parameters.get("typed_data", ())]
    deploys = parameters.get("deploys", ())
    if calls:
        lead = "A call may have any arguments and carry coins. No limit counts the tokens that it moves. It allows"
        yield counted_listing(lead, "this function", "these {} functions", calls)
    if typed:
        lead = "Typed data may be signed with any values, and no limit counts what it moves. It allows"
        yield counted_listing(lead, "this type", "these {} types", typed)
    if deploys:
        yield counted_listing("Contracts may be created from code with", "this hash", "one of these {} hashes", deploys)
    kinds = {"other calls of contracts": calls, "other typed data": typed, "new contracts": deploys}
    if refused := [words for words, allowed in kinds.items() if not allowed]:
        yield f"It refuses {joined(refused)}."


def _typed_data(allowed: Mapping[str, Any], book: Book) -> str:
    type_, domain = (json.dumps(allowed.get(name), ensure_ascii=False) for name in ("type", "domain"))
    named = f"in the domain {domain}" if "domain" in allowed else "in a domain without a name"
    where = f"on {chain_name(allowed['chain'])}" if "chain" in allowed else "without a chain"
    if "contract" not in allowed:
        return Labelled(f"{type_} {named}, {where}, without a contract", "")
    return Labelled(f"{type_} {named}, {where}{_at(allowed, book)}", allowed["contract"])


def _at(allowed: Mapping[str, Any], book: Book) -> str:
    entry = book.entry(allowed["contract"], allowed.get("chain"))
    return f", at {entry.name if entry is not None else 'the contract'}"
