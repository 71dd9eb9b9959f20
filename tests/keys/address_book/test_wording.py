"""Tests of the words for effects."""

from datetime import timedelta
from typing import Any

import pytest
from django.utils.html import strip_tags

from console.toolkit.wording.effects import html
from keys.address_book.book import Book
from keys.address_book.vocabulary import Vocabulary, vocabulary_of
from keys.address_book.wording import Wording
from keys.chains.phrases import made_visible, plain, quoted
from keys.effects import reading_of
from keys.models import KeyShare, NamedAddress, Policy
from tests.keys.address_book.messages import (
    PAID,
    PAYROLL,
    SAFE,
    USDC,
    fill_book,
    list_token,
    signing,
    token_call,
    typed,
)
from tests.keys.policed import NOON
from tests.keys.policies.messages import FRIEND, permit2
from tests.transactions.ethereum_encoding import dynamic, legacy
from transactions.ethereum import keccak256, text_message

TO = bytes.fromhex(PAYROLL[2:])
NAMED, IS_TOKEN = f"Payroll ({PAYROLL})", f"(USDC is the token {USDC})"
FEE, TOKEN_FEE = "on Ethereum, fee at most 0.000042 ETH", f"on Ethereum, fee at most 0.002 ETH {IS_TOKEN}"
LONG_AGO = NOON - timedelta(days=3000)
KNOWN = Vocabulary(
    Book(
        [
            NamedAddress(name="Payroll", address=PAYROLL, created_at=LONG_AGO),
            NamedAddress(name="USDC", address=USDC, chain="1", decimals=6, created_at=LONG_AGO),
        ]
    ),
    {(1, USDC): {6}},
)


def safe(to: str, value: int = 0, data: str = "0x", price: int = 0) -> dict[str, Any]:
    call = [("to", "address", to), ("value", "uint256", value), ("data", "bytes", data), ("operation", "uint8", 0)]
    gas = [("safeTxGas", "uint256", 0), ("baseGas", "uint256", 0), ("gasPrice", "uint256", price)]
    rest = [("gasToken", "address", USDC), ("refundReceiver", "address", PAYROLL), ("nonce", "uint256", 0)]
    return typed("SafeTx", [*call, *gas, *rest], chainId=1, verifyingContract=SAFE)


PERMIT = [("owner", "address", SAFE), ("spender", "address", PAYROLL), ("value", "uint256", 1)]
PERMIT += [("nonce", "uint256", 0), ("deadline", "uint256", 0)]
# A request, its sentence, and a part of each warning.
CASES: dict[str, tuple[dict[str, Any], str, list[str]]] = {
    "token": (signing(token_call()), f"Pay {PAID}", []),
    "coin": (signing(dynamic(to=TO, value=10**21 + 1)), f"Pay 1,000.000000000000000001 ETH to {NAMED} {FEE}", []),
    "fee above the amount": (signing(dynamic(value=0)), f"Pay 0 ETH to {SAFE} {FEE}", ["more than the amount"]),
    "rollup": (
        signing(dynamic(chain=8453)),
        f"Pay 1 ETH to {SAFE} on Base, fee at most 0.000042 ETH plus the chain's fee for data",
        [],
    ),
    "no chain": (
        signing(legacy(value=10**18, price=0)),
        f"Pay 1 × 10¹⁸ wei to {SAFE} on any chain, fee at most 0 × 10¹⁸ wei",
        ["valid on every chain"],
    ),
    "approval": (signing(token_call("095ea7b3", 1)), f"Let {NAMED} take 0.000001 USDC {TOKEN_FEE}", []),
    "unlimited approval": (
        signing(token_call("095ea7b3", 2**256 - 1)),
        f"Let {NAMED} take an unlimited amount of USDC {TOKEN_FEE}",
        ["now and later"],
    ),
    "trailing bytes": (
        signing(token_call(more=b"abc")),
        f"Pay 12,500 USDC to {NAMED} with 3 bytes of further data {TOKEN_FEE}",
        ["after its arguments"],
    ),
    "tokens to their contract": (
        signing(token_call(to=USDC)),
        f"Pay 12,500 USDC to USDC ({USDC}) {TOKEN_FEE}",
        ["usually lost"],
    ),
    "unknown token": (
        signing(dynamic(value=0, data=bytes.fromhex("a9059cbb") + TO.rjust(32, b"\0") + (1500).to_bytes(32))),
        f"Pay 1,500 smallest units of the token {SAFE} to {NAMED} {FEE} "
        "(no rule lists the token, so it may not be an ERC-20)",
        ["not an ERC-20"],
    ),
    "call with value": (
        signing(dynamic(data=b"\1\2\3\4\5")),
        f"Call the function 0x01020304 of the contract {SAFE}, and pay 1 ETH to {SAFE} {FEE}",
        ["could move tokens"],
    ),
    "deployment": (
        signing(dynamic(to=b"", data=b"\x60")),
        f"Create a contract whose code has the hash 0x{keccak256(b'`').hex()}, and pay 1 ETH to the new contract {FEE}",
        [],
    ),
    "text": (signing(text_message(b'Hi"\n<b>')), r'''Sign the caller's text "Hi\u{22}\n\u{3c}b\u{3e}"''', []),
    "hash": (signing(text_message(bytes(32))), "Sign data that is not readable text", ["could move tokens"]),
    "permit": (
        typed("Permit", PERMIT, name="USD Coin", chainId=1, verifyingContract=USDC),
        f"Let {NAMED} take 0.000001 USDC from the account {SAFE} on Ethereum {IS_TOKEN}",
        [],
    ),
    "Safe with a refund": (
        safe(PAYROLL, 10**18, price=4),
        f"Pay 1 ETH from the account {SAFE} to {NAMED} on Ethereum, "
        f"fee at most 1 USDC from the account {SAFE} to {NAMED} {IS_TOKEN}",
        [],
    ),
    "Safe that calls itself": (
        safe(SAFE, data="0x0d582f13"),
        f"Call the function 0x0d582f13 of the contract {SAFE} as the account {SAFE} on Ethereum",
        ["change its owners", "could move tokens"],
    ),
    "other typed data": (
        typed("Order", [("id", "uint8", 1)], name='x" on Sepolia\u202e'),
        r'Sign typed data that the caller names "Order" in the domain "x\u{22} on Sepolia\u{202e}" on any chain',
        ["valid on every chain", "could move tokens"],
    ),
}


def wording(request: dict[str, Any], key: KeyShare | None = None) -> Wording:
    reading = reading_of(request)
    assert reading is not None
    return Wording(reading.effects, vocabulary_of(str(key.id), reading.effects) if key else KNOWN, reading.text)


@pytest.mark.parametrize(("fields", "sentence", "warnings"), CASES.values(), ids=list(CASES))
def test_effects_are_put_into_words(fields: dict[str, Any], sentence: str, warnings: list[str]) -> None:
    words = wording(fields).to_json()
    assert words["sentence"] == sentence
    assert [part in warning for part, warning in zip(warnings, words["warnings"], strict=True)] == [True] * len(
        warnings
    )


def test_html_has_the_same_words_and_marks_the_text_of_the_caller() -> None:
    phrase = wording(signing(token_call())).phrase()
    assert strip_tags(html(phrase)) == plain(phrase)
    shown = html(wording(signing(text_message(b"a & b"))).phrase())
    assert shown.endswith('title="The caller has chosen this text">&quot;a &amp; b&quot;</bdi>')


def test_text_of_a_caller_is_bounded_and_hides_nothing() -> None:
    assert quoted("a" * 500) == f'"{"a" * 60}"…'
    assert quoted("ü”\u05d0\u3164\\") == r'"ü\u{201d}\u{5d0}\u{3164}\u{5c}"'
    assert made_visible("a\n\u202eb\r\u3164") == "a\n" + r"\u{202e}b\u{d}\u{3164}"


UNITS = f"Pay 12,500,000,000 smallest units of the token USDC ({USDC}) to"
# The decimals in the key's rules and in the book, the start of the sentence, and a part of the warning.
DECIMALS = {
    "all agree": ((6, 6), 6, "Pay 12,500 USDC to", ""),
    "not in the book": ((6,), None, f"Pay 12,500,000,000 smallest units of the token {USDC} to", "not confirmed"),
    "rules disagree": ((6, 18), 6, UNITS, "disagree"),
    "book disagrees": ((6,), 9, UNITS, "disagree"),
    "only in the book": ((), 6, UNITS, "No rule of this key"),
}


@pytest.mark.parametrize(("rules", "book", "start", "warning"), DECIMALS.values(), ids=list(DECIMALS))
def test_decimals_come_from_the_rules_of_the_key(
    key: KeyShare, rules: tuple[int, ...], book: int | None, start: str, warning: str
) -> None:
    if book is not None:
        fill_book(decimals=book)
    other = Policy.objects.create(name="of another key")
    other.rules.create(
        name="other", kind="transfers", parameters={"assets": [{"chain": 1, "contract": USDC, "decimals": 2}]}
    )
    for number, decimals in enumerate(rules):
        if number:  # the first rule becomes that of the user
            key.user.default_policy, key.policy = key.policy, Policy.objects.create(name="second")
            key.user.save()
            key.save()
        list_token(key, decimals=decimals)
    words = wording(signing(token_call()), key).to_json()
    assert words["sentence"].startswith(start)
    assert [warning in each for each in words["warnings"]] == [True] * bool(warning)


ONE = (USDC, 10**6)
# A Permit2 batch, and the start of its sentence.
ALLOWANCES = {
    "four": (permit2(*[ONE] * 4), f"Let {FRIEND} take 4 USDC in all on Ethereum"),
    "one is unlimited": (permit2(*[ONE] * 3, (USDC, 2**256 - 1)), f"Let {FRIEND} take an unlimited amount of USDC on"),
    "two tokens": (
        permit2(ONE, (SAFE, 7), ONE, ONE),
        f"Let {FRIEND} take 3 USDC in all, and let {FRIEND} take 7 smallest units of the token {SAFE} on",
    ),
    "with a witness": (permit2(*[ONE] * 3, witness=True), f"Let {FRIEND} take 3 USDC in all, and sign typed data"),
}


@pytest.mark.parametrize(("fields", "start"), ALLOWANCES.values(), ids=list(ALLOWANCES))
def test_many_allowances_are_summed_up(fields: dict[str, Any], start: str) -> None:
    assert wording(fields).to_json()["sentence"].startswith(start)
