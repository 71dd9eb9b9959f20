"""Tests of the sentences for the rule `transfers`."""

from typing import Any

import pytest
from pytest_django import DjangoAssertNumQueries

from console.summaries.words import merged_policies_text, policies_text
from console.toolkit.wording.number_words import in_words
from console.toolkit.wording.policy_change import change_warnings
from console.toolkit.wording.rules import policy_html, rule_sentences
from keys.models import NamedAddress
from tests.console.test_rule_sentences import text_of
from transactions.ethereum import checksum_address

pytestmark = pytest.mark.usefixtures("book")
Fields = dict[str, Any]
USDC, PAYROLL, SAFE, OTHER = (checksum_address(bytes([byte]) * 20) for byte in (0xA1, 0xB2, 0xC3, 0xD4))
TOKEN = {"chain": 1, "contract": USDC, "decimals": 6}
LIMITS = {"max_amount": "12500000000", "max_per_day": "50000000000", "approve_above": "5000000000"}
FEES = {"chain": 1, "max_amount": "0", "max_fee": str(2 * 10**15)}
PAYOUTS = {"assets": [TOKEN | LIMITS, FEES], "recipients": [PAYROLL]}
# What differs from `PAYOUTS`, and parts of the sentences.
STATED: dict[str, tuple[Fields, list[str]]] = {
    "limits and defaults": (
        {},
        [
            "USDC on Ethereum (chain 1): at most 12,500 USDC per payment; at most 50,000 USDC a day for each key; "
            f"an operator approves each payment above 5,000 USDC. The token has 6 decimals, and this contract: {USDC}",
            "ETH on Ethereum (chain 1): only for fees; no daily limit.",
            "fee of a transaction on Ethereum (chain 1) may be at most 0.002 ETH.",
            f"only to this address: Payroll ({PAYROLL})",
            "It refuses other contract calls, other typed data and new contracts.",
            "No text may be signed.",
            "Exports and backups could bypass",
        ],
    ),
    "readable texts": ({"texts": "readable"}, ["Human-readable text may"]),
    "token without limits or fees": (
        {"assets": [TOKEN]},
        ["no limit per payment; no daily limit; no payment needs an approval", "No transaction is signed for"],
    ),
    "coin of a rollup, counted together": (
        {"assets": [{"chain": 8453, "max_fee": "1", "max_per_day": str(10**18)}], "daily_limit_of": "policy"},
        ["at most 1 ETH a day for all keys with this rule together, fees included", "also charges for data"],
    ),
    "token's address on another chain": (
        {"assets": [TOKEN | LIMITS | {"chain": 10}]},
        ["A token without a name on OP Mainnet (chain 10): at most 12,500,000,000 smallest units (12,500 tokens if"],
    ),
    "decimals that hide a large limit": (
        {"assets": [TOKEN | {"decimals": 18, "max_amount": str(10**18)}]},
        ["at most 1,000,000,000,000 USDC per payment", "gives USDC 18 decimals, but the address book has 6"],
    ),
    "name for one of two chains": (
        {"assets": [FEES, FEES | {"chain": 8453}], "recipients": [SAFE, OTHER], "own_accounts": True},
        [f"accounts of the same key, and to these 2 addresses: Safe on Base (chain 8453) ({SAFE}), {OTHER}"],
    ),
    "name for another chain": ({"recipients": [SAFE]}, [f"only to this address: {SAFE}"]),
    "own accounts": ({"recipients": [], "own_accounts": True}, ["only to accounts of the same key."]),
    "rare permissions": (
        {
            "calls": [{"chain": 1, "contract": USDC, "selector": "0x12345678"}],
            "typed_data": [{"type": "Mail"}, {"type": "Order", "chain": 1, "contract": OTHER, "domain": "A B"}],
            "deploys": [f"0x{'ab' * 32}"],
            "texts": "any",
        },
        [
            f"0x12345678 on Ethereum (chain 1), at USDC ({USDC})",
            '"Mail" in a domain without a name, without a chain, without a contract',
            f'"Order" in the domain "A B", on Ethereum (chain 1), at the contract ({OTHER})',
            f"this hash: 0x{'ab' * 32}",
            "can move a Safe's funds",
        ],
    ),
}
WORDS = {
    "0": "zero",
    "12500": "twelve thousand five hundred",
    "1.2340": "one point two three four",
    "1000021.05": "one million twenty-one point zero five",
    "1" * 16: "a number of 16 digits",
}


@pytest.fixture
def book(db: None) -> None:
    NamedAddress.objects.create(name="USDC", address=USDC, chain="1", decimals=6)
    NamedAddress.objects.create(name="Payroll", address=PAYROLL)
    NamedAddress.objects.create(name="Safe", address=SAFE, chain="8453")


def policy(parameters: Fields) -> Fields:
    rules = [{"name": "r", "kind": "transfers", "parameters": parameters}]
    return {"name": "p", "rules": rules, "allows": [], "confirms_deletion": False}


@pytest.mark.parametrize(("changed", "parts"), STATED.values(), ids=STATED)
def test_sentences_state_the_rule(changed: Fields, parts: list[str]) -> None:
    text = " ".join(rule_sentences("transfers", PAYOUTS | changed))
    assert [part for part in parts if part not in text] == []


def test_rule_without_recipients_says_that_any_address_may_be_paid() -> None:
    assert "may go to any address" in " ".join(rule_sentences("transfers", {"assets": [FEES]}))


def test_names_stay_text() -> None:
    NamedAddress.objects.exclude(name="Safe").filter(decimals=None).update(name="<i>\u202e")
    NamedAddress.objects.filter(name="USDC").update(name="<u>\u202e")
    html = policy_html(policy(PAYOUTS))
    assert [each for each in ("<i>", "<u>", "\u202e") if each in html] == []
    assert f"<i>\\u202e {PAYROLL}" in text_of(html)


def test_many_policies_need_one_query(django_assert_num_queries: DjangoAssertNumQueries) -> None:
    policies = [policy(PAYOUTS | {"recipients": [PAYROLL, f"0x{number:040}"]}) for number in range(1, 6)]
    for as_text in (policies_text, merged_policies_text):
        with django_assert_num_queries(1):
            assert as_text(policies).count("Payroll") == len(policies)


def test_change_of_a_policy_warns_only_of_the_asset_whose_limit_ends() -> None:
    looser = policy(PAYOUTS | {"assets": [TOKEN, FEES | {"max_per_day": str(10**18)}]})
    (warning,) = change_warnings(policy(PAYOUTS), looser, of_key=True)
    assert ("at most 12,500 USDC per payment" in warning.text, "Payroll" in warning.text) == (True, False)


def test_numbers_in_words() -> None:
    assert {number: in_words(number) for number in WORDS} == WORDS
