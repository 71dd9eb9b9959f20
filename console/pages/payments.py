"""Ethereum transactions in words, for the approver of a payment and for a key's page. No address is shortened."""

from collections.abc import Iterator, Mapping
from typing import Any

from coincurve import PublicKey
from django.template.defaultfilters import pluralize
from django.utils.html import format_html
from django.utils.safestring import SafeString
from django.utils.text import capfirst

from console.toolkit.labels import Fact, Text, whole
from console.toolkit.summaries import Summary
from keys.message_digest import digest_of
from keys.policies.payments import payment_of, transaction_in
from transactions.chains import CHAINS, ETHEREUM, amount, chain_name
from transactions.ethereum import Transaction, checksum_address

# The calls of ERC-20 that move tokens, by selector: the number of addresses before the amount, and the meaning.
_TOKEN_CALLS = {
    "a9059cbb": (1, "sends {amount} of its smallest units to {0}"),
    "095ea7b3": (1, "lets {0} take {amount} of its smallest units"),
    "23b872dd": (2, "sends {amount} of its smallest units from {0} to {1}"),
}
_WORD, _ADDRESS = 32, 20


def address_of(public_key: bytes) -> str:
    """Return the checksummed Ethereum address of a public key on secp256k1. Raise ValueError for other bytes."""
    return checksum_address(digest_of(PublicKey(public_key).format(compressed=False)[1:], "keccak256")[-_ADDRESS:])


def heading(payment: Mapping[str, Any]) -> SafeString:
    """Return the sentence for a result of `payment_of`. It names each chain except Ethereum."""
    return SafeString(capfirst(_payment_text(payment)))  # the first letter is not part of any HTML


def _payment_text(payment: Mapping[str, Any]) -> SafeString:
    chain = int(payment["chain"]) if payment["chain"] is not None else None
    value, size = amount(int(payment["value"]), [chain]), payment["bytes_of_data"]
    data, where = f"{size} byte{pluralize(size)}", "" if chain == ETHEREUM else f" on {chain_name(chain)}"
    if payment["to"] is None:
        return format_html("create a contract with {} and {} of code{}", value, data, where)
    to = _address(bytes.fromhex(payment["to"]))
    if size:
        return format_html("call {} with {} and {} of data{}", to, value, data, where)
    return format_html("send {} to {}{}", value, to, where)


def transaction_of(statement: Mapping[str, Any]) -> tuple[Transaction, bytes] | None:
    """Return the transaction that a decision is about, and its message. Return None for any other decision."""
    request = statement.get("request", {})
    if statement.get("action") != "sign" or "msg" not in request:
        return None
    message = bytes.fromhex(request["msg"])
    transaction = transaction_in(message, request.get("hash_algo"))
    return (transaction, message) if transaction is not None else None


def payment_summary(statement: Mapping[str, Any], key: Text) -> Summary | None:
    """Return the summary of a decision about a transaction. It is read from the message that would be signed.

    `key` are the words for the key that would sign. Return None if the decision is about anything else.
    """
    found = transaction_of(statement)
    if found is None:
        return None
    transaction, _ = found
    chain = transaction.chain_id
    extra = ", and the chain's fee for data" if chain in CHAINS and CHAINS[chain].rollup else ""
    facts: list[Fact] = [
        ("recipient", _address(transaction.to) if transaction.to is not None else "none: this creates a contract"),
        ("amount", _with_wei(transaction.value, chain)),
        ("chain", chain_name(chain)),
        ("highest fee", _with_wei(transaction.max_fee, chain) + extra),
        ("data", whole(f"0x{transaction.data.hex()}") if transaction.data else "none"),
    ]
    wish = format_html("{}, from {}", _payment_text(payment_of(transaction)), key)
    final = "A signed transaction can't be taken back."
    return Summary(wish, final, list(_warnings(transaction)), facts, replaces=["transaction"])


def _warnings(transaction: Transaction) -> Iterator[SafeString | str]:
    """Yield what the heading's amount and recipient don't show."""
    chain = transaction.chain_id
    if chain is None:
        yield "This transaction names no chain, so it is valid on every chain that accepts such transactions."
    if transaction.to is not None and transaction.data:
        yield _token_call(transaction.data) or "The data can move tokens or grant rights, whatever the amount is."
    if 0 < transaction.value < transaction.max_fee or (transaction.max_fee and not transaction.value):
        yield f"The fee can be {amount(transaction.max_fee, [chain])}, which is more than the amount."


def _token_call(data: bytes) -> SafeString | None:
    """Return the meaning of data that is exactly one of the `_TOKEN_CALLS`, else None."""
    addresses, meaning = _TOKEN_CALLS.get(data[:4].hex(), (0, ""))
    if not meaning or len(data) != 4 + (addresses + 1) * _WORD:
        return None
    *words, number = (data[start : start + _WORD] for start in range(4, len(data), _WORD))
    if any(any(word[:-_ADDRESS]) for word in words):
        return None
    shown = (_address(word[-_ADDRESS:]) for word in words)
    text = f"If the contract is an ERC-20 token, this call {meaning}."
    return format_html(text, *shown, amount=str(int.from_bytes(number, "big")))


def _address(address: bytes) -> SafeString:
    return whole(checksum_address(address))


def _with_wei(wei: int, chain: int | None) -> str:
    return f"{amount(wei, [chain])} ({wei} wei)"
