"""The console's words for Ethereum, and for all other chains that have a number."""

import json
from collections.abc import Iterator, Mapping
from typing import Any

from vertex_input.amounts import WEI_UNITS

from console.chains.hints import Hints, called, named_at
from console.toolkit.wording.assets import NamedAsset
from console.toolkit.wording.effects import callers_box
from console.toolkit.wording.labels import Fact, Text, whole
from console.toolkit.wording.rule_kinds import Labelled, Parameters, counted_listing, joined
from keys.address_book.book import Book
from keys.address_book.wording import Wording
from keys.policies.statements import coverage_of
from transactions.addresses import ETHEREUM_FAMILY
from transactions.amounts import number
from transactions.chains import chain_name
from transactions.effects import ChainId
from transactions.ethereum import Unsigned

_LEAST_GAS = 21_000  # of a plain transfer
_LOW_PRICE = 10**8  # wei for one gas. Rollups can be cheaper, so a fee below it gets only a warning.


class EthereumHints(Hints):
    """The words for gas, allowances, calls and typed data."""

    name, small_units, usual_fee = ETHEREUM_FAMILY, WEI_UNITS, "0.002"
    fee_hint = "The total fee, not the gas price."

    def fee_warning(self, coin: NamedAsset, fee: int) -> str:
        if not 0 < fee < _LEAST_GAS * _LOW_PRICE:
            return ""
        typed_fee, price = (number(wei, WEI_UNITS["gwei"]) for wei in (fee, fee // _LEAST_GAS))
        return (
            f"a payment needs at least {_LEAST_GAS:,} gas, so all are refused while gas costs more than {price} gwei. "
            f"Only the cheapest chains charge so little. If {typed_fee} gwei is the gas price, enter the total fee: "
            f"{coin.amount(fee * _LEAST_GAS)} for a plain transfer, and several times as much for tokens."
        )

    def without_fee(self, chain: ChainId) -> str:
        return f"{super().without_fee(chain)} Permits don't need a fee."

    def asset_sentences(self, parameters: Parameters) -> Iterator[str]:
        if any("contract" in asset and isinstance(asset["chain"], int) for asset in parameters["assets"]):
            yield "An allowance, which lets another address spend tokens, counts as a payment to that address."

    def other_sentences(self, parameters: Parameters, book: Book) -> Iterator[str]:
        own = [call for call in parameters.get("calls", ()) if isinstance(call["chain"], int)]
        calls = called(own, book, "the contract")
        typed = [_typed_data(entry, book) for entry in parameters.get("typed_data", ())]
        deploys = parameters.get("deploys", ())
        if calls:
            lead = (
                "A contract call may have any arguments and carry coins. Tokens that it moves don't count towards "
                "any limit. The rule allows"
            )
            yield counted_listing(lead, "this function", "these {} functions", calls)
        if typed:
            lead = (
                "Typed data may be signed with any values, and what it moves doesn't count towards any limit. The "
                "rule allows"
            )
            yield counted_listing(lead, "this type", "these {} types", typed)
        if deploys:
            yield counted_listing(
                "Contracts may be created from code with", "this hash", "one of these {} hashes", deploys
            )
        kinds = {"other contract calls": calls, "other typed data": typed, "new contracts": deploys}
        if refused := [words for words, allowed in kinds.items() if not allowed]:
            yield f"It refuses {joined(refused)}."

    def texts(self, allowed: str) -> str:
        return allowed

    def message_facts(self, statement: Mapping[str, Any], wording: Wording) -> Iterator[Fact]:
        request = statement["request"]
        if wording.text is not None:
            yield "the requester's text", callers_box(wording.text)
        elif "document" in request:
            yield "the requester's document", callers_box(_laid_out(request["document"]))
        elif "payment" in request:
            yield "data", _data(statement["data"])
            yield "the approval covers", coverage_of(statement)
            yield "the requester's reference", whole(request["payment"]["id"])
        elif wording.effects[-1].kind == "fee":
            transaction = Unsigned.decode(bytes.fromhex(request["msg"]))
            yield "data", _data(f"0x{transaction.data.hex()}")
            yield "nonce", str(transaction.nonce)


def _typed_data(allowed: Mapping[str, Any], book: Book) -> str:
    type_, domain = (json.dumps(allowed.get(name), ensure_ascii=False) for name in ("type", "domain"))
    named = f"in the domain {domain}" if "domain" in allowed else "in a domain without a name"
    where = f"on {chain_name(allowed['chain'])}" if "chain" in allowed else "without a chain"
    if "contract" not in allowed:
        return Labelled(f"{type_} {named}, {where}, without a contract", "")
    return Labelled(f"{type_} {named}, {where}{named_at(allowed, book, 'the contract')}", allowed["contract"])


def _laid_out(document: str) -> str:
    """Return typed data with its values first, and then its types on one line. Needless escapes can't hide a letter."""
    values = json.loads(document)
    types = json.dumps(values.pop("types"), ensure_ascii=False)
    return f'{json.dumps(values, indent=2, ensure_ascii=False).removesuffix("}").rstrip()},\n  "types": {types}\n}}'


def _data(data: str) -> Text:
    return whole(data) if data != "0x" else "none"
