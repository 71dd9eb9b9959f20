"""The sentences for the rule `transfers`. Each names its asset, because pages compare policies sentence by sentence."""

import json
from collections.abc import Collection, Iterable, Iterator, Mapping
from typing import Any

from django.conf import settings

from console.toolkit.assets import Asset
from console.toolkit.kind_sentences import ONCE, Labelled, Listing, Parameters, counted_listing, joined
from keys.address_book.book import Book
from keys.chains.allowed import Allowed
from keys.chains.table import families_in
from transactions.addresses import ETHEREUM_FAMILY, family_of_address
from transactions.bitcoin import networks_of
from transactions.chains import BITCOIN, CHAINS, SOLANA, chain_name
from transactions.effects import ChainId

TRANSFERS = "transfers"
_TEXTS = {
    "readable": "Texts that a person can read may be signed, such as a website's sign-in.",
    "none": "No text may be signed.",
    "any": "Any text or bytes may be signed. Such a signature can move a Safe's funds, whatever the limits are.",
}


def transfer_sentences(parameters: Parameters, book: Book) -> Iterator[str]:
    """Yield all that a rule with these valid parameters enforces. `book` has the names of its addresses."""
    assets, families = parameters["assets"], [each.name for each in families_in(Allowed.of(parameters))]
    chains = list(dict.fromkeys(each["chain"] for each in assets))
    per = "for all keys with this rule together" if parameters.get("daily_limit_of") == "policy" else "for each key"
    for stored in assets:
        yield from _asset(stored, book, per)
    for chain in chains:
        yield _fee(chain, next((each for each in assets if each["chain"] == chain and "contract" not in each), None))
    yield "No other asset may be paid." if assets else "No asset may be paid."
    if any("contract" in each and each["chain"] != SOLANA for each in assets):
        yield "An allowance, with which another address can take tokens, counts as a payment to that address."
    yield from _recipients(parameters, chains, book)
    if BITCOIN in families:
        yield from _bitcoin(parameters)
    if any("max_per_day" in each for each in assets):
        yield f"Days are UTC days. A vertex counts only what it signs. {ONCE} counts once."
    if ETHEREUM_FAMILY in families:
        yield from _others(parameters, book)
    if SOLANA in families:
        yield from _solana(parameters, book)
    yield _texts(parameters.get("texts", "readable"), families)


def _texts(texts: str, families: Collection[str]) -> str:
    if ETHEREUM_FAMILY in families:
        return _TEXTS[texts]
    return _TEXTS["readable" if SOLANA in families and texts != "none" else "none"]


def _bitcoin(parameters: Parameters) -> Iterator[str]:
    yield "Bitcoin is paid only through a PSBT. Its change to the same key always passes, and no limit counts it."
    network = settings.VERTEX_BITCOIN_NETWORK
    own = (each for each in parameters.get("recipients", ()) if family_of_address(each) == BITCOIN)
    if foreign := [each for each in own if network not in networks_of(each)]:
        lead = f"This vertex is set to Bitcoin's network “{network}”, so no payment passes to"
        yield counted_listing(lead, "this address of another one", "these {} addresses of another one", foreign)


def _solana(parameters: Parameters, book: Book) -> Iterator[str]:
    if "recipients" in parameters and any(
        "contract" in each for each in parameters["assets"] if each["chain"] == SOLANA
    ):
        yield "A token on Solana may go to a recipient's associated token account."
    if calls := _calls([each for each in parameters.get("calls", ()) if each["chain"] == SOLANA], book):
        lead = "On Solana, an instruction that doesn't get the signer's account passes if its data begins with"
        yield counted_listing(lead, "these bytes", "one of these {} selectors", calls)
    else:
        yield "It refuses instructions on Solana that this vertex doesn't know."
    if parameters.get("durable_nonces"):
        yield (
            "A Solana transaction may have a durable nonce. Such a transaction never expires, "
            "so signatures of many days can be collected and sent at once."
        )
    else:
        yield "It refuses a Solana transaction with a durable nonce, which never expires."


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


def _fee(chain: ChainId, coin: Mapping[str, Any] | None) -> str:
    if coin is None and chain == SOLANA:
        return "A transaction on Solana is signed only if another account pays its fee, because no fee is allowed."
    if coin is None:
        return f"No transaction is signed for {chain_name(chain)}, because no fee is allowed. Permits need none."
    most = Asset.coin(chain).amount(int(coin["max_fee"]))
    rollup = " This chain also charges for data, which no limit counts." * (chain in CHAINS and CHAINS[chain].rollup)
    rent = " It includes the priority fee, and the rent of new token accounts." * (chain == SOLANA)
    return f"The fee of a transaction on {chain_name(chain)} may be at most {most}.{rollup}{rent}"


def _recipients(parameters: Parameters, chains: Collection[ChainId], book: Book) -> Iterator[str]:
    own = parameters.get("own_accounts")
    if "recipients" not in parameters:
        yield f"Payments may go to any address{', also to the accounts of the same key' if own else ''}."
    elif parameters["recipients"]:
        lead = f"Payments may go only to {'accounts of the same key, and to' if own else ''}".strip()
        named = (_recipient(address, chains, book) for address in parameters["recipients"])
        yield counted_listing(lead, "this address", "these {} addresses", named)
    else:
        yield "Payments may go only to accounts of the same key." if own else "Payments may go to no address."


def _recipient(address: str, chains: Collection[ChainId], book: Book) -> str:
    """Return an address with its name. A name that holds for only one of several chains names that chain."""
    for chain in chains:
        if (entry := book.entry(address, chain)) is not None:
            where = f" on {chain_name(chain)}" if entry.chain and len(chains) > 1 else ""
            return Labelled(f"{entry.name}{where}", address)
    return address


def _calls(calls: Iterable[Mapping[str, Any]], book: Book) -> list[str]:
    return [
        Labelled(f"{each['selector']} on {chain_name(each['chain'])}{_at(each, book)}", each["contract"])
        for each in calls
    ]


def _others(parameters: Parameters, book: Book) -> Iterator[str]:
    calls = _calls([each for each in parameters.get("calls", ()) if each["chain"] != SOLANA], book)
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
    unnamed = "the program" if allowed.get("chain") == SOLANA else "the contract"
    return f", at {entry.name if entry is not None else unnamed}"
