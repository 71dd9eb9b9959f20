"""Tests of the console's form and sentences for rules `transfers` on Bitcoin and Solana."""

from typing import Any

import pytest

from console.chains.table import hints_of
from console.pages.spending import daily_limits, rules_of
from console.toolkit.forms.rules import EthereumForm
from console.toolkit.wording.assets import NamedAsset
from console.toolkit.wording.rules import rule_sentences
from keys.models import NamedAddress
from tests.api import Api
from tests.console.pages import visible
from tests.console.test_transfer_sentences import OTHER, PAYROLL, book
from tests.console.test_transfers_form import Page, stored
from tests.keys.policed import Fields, bind, rule, validated_parameters
from tests.keys.policies.chains import BTC, SOL, SPL, stored_key
from tests.keys.policies.messages import COIN
from tests.transactions.bitcoin import samples as bitcoin
from tests.transactions.solana.samples import BOB, MINT, PROGRAM

pytestmark = pytest.mark.check

__all__ = ["book"]
KEY = f"solana_{MINT}_6"
TYPED: Fields = {
    "name": "Payouts",
    "max_amount_bitcoin": "0.5 BTC",
    f"max_amount_{KEY}": "12,500 USDC",
    **dict.fromkeys(("no_approve_above_bitcoin", f"no_approve_above_{KEY}", f"no_max_per_day_{KEY}"), "on"),
    "max_per_day_bitcoin": "1 BTC",
    "max_fee_bitcoin": "5000 sat",
    "max_fee_solana": "0.003",
    "fees_per_day_solana": "50000000 lamports",
    "recipients": f"payroll\r\n{BOB}",
    "calls": f"Solana {PROGRAM} 0x01",
    "durable_nonces": "on",
}
# What differs from `TYPED`, the only field with an error, and a part of that error.
MISTAKES: list[tuple[Fields, str, str]] = [
    ({"max_amount_bitcoin": "50000000"}, "max_amount_bitcoin", "looks like satoshi"),
    ({"max_fee_bitcoin": "30 gwei"}, "max_fee_bitcoin", "unit BTC or satoshi"),
    ({"recipients": bitcoin.BOB[:-1]}, "recipients", "wrong checksum"),
    ({"recipients": bitcoin.address(bitcoin.BOB_SCRIPT, "test")}, "recipients", "different Bitcoin network"),
    ({"recipients": BOB}, "recipients", "no Bitcoin recipient"),
    ({"named": [PAYROLL]}, "named", "only for Ethereum"),
    ({"calls": f"solana {OTHER} 0x01"}, "calls", "address of Ethereum, not of Solana"),
    ({"new_chain": "btc"}, "new_chain", "bitcoin, solana or an id"),
    ({"new_chain": "bitcoin", "new_contract": OTHER, "new_decimals": "6"}, "new_contract", "Bitcoin has no tokens"),
    ({"new_chain": "1", "new_contract": MINT, "new_decimals": "6"}, "new_contract", "address of Solana"),
]
# A rule, parts of its sentences, and words that they must not have.
STATED: dict[str, tuple[Fields, list[str], list[str]]] = {
    "Bitcoin": (
        {"assets": [BTC | {"max_amount": "50000000"}], "recipients": [bitcoin.BOB]},
        [
            "BTC on Bitcoin: at most 0.5 BTC per payment",
            "at most 0.00001 BTC",
            f"Payroll ({bitcoin.BOB})",
            "No text may",
        ],
        ["Solana", "contracts", "another network"],
    ),
    "received with another network": (
        {"assets": [BTC], "recipients": [bitcoin.address(bitcoin.BOB_SCRIPT, "test")]},
        ["of another network: tb1"],
        [],
    ),
    "token without SOL": (
        {"assets": [SPL | {"max_amount": "1500000"}], "recipients": [BOB], "texts": "any"},
        [
            "at most 1.5 USDC",
            "only if another account pays",
            "associated token account",
            "refuses a Solana transaction",
        ],
        ["Safe", "allowance", "Permits", "Bitcoin"],
    ),
    "permissions": (
        {
            "assets": [SOL],
            "durable_nonces": True,
            "calls": [{"chain": "solana", "contract": PROGRAM, "selector": "01"}],
        },
        ["Such a transaction never expires", f"0x01 on Solana, at the program ({PROGRAM})", "the priority fee"],
        ["carry coins"],
    ),
}


@pytest.fixture
def names(book: None) -> None:
    NamedAddress.objects.create(name="USDC", address=MINT, chain="solana", decimals=6)
    NamedAddress.objects.create(name="Payroll", address=bitcoin.BOB, chain="bitcoin")


@pytest.fixture
def page(operators: None, names: None) -> Page:
    empty = Page()
    assert all(f'<option value="{each}"' in empty.answer.content.decode() for each in ("bitcoin", "solana", KEY))
    return empty.send({"new_asset": "bitcoin"}).send({"new_chain": "solana", "new_contract": MINT})


def test_operator_writes_a_rule_in_btc_sol_and_tokens(page: Page) -> None:
    page.send(TYPED).send({"new_asset": "1"}).send({"remove": "1"})  # these steps must lose no input
    assert "0.00005 BTC, zero point zero zero zero zero five 5,000 satoshi" in visible(page.send({}).answer)
    page.store()
    fees = {"chain": "solana", "max_amount": "0", "max_fee": "3000000", "max_per_day": "50000000"}
    assert stored() == validated_parameters(
        "transfers",
        {
            "assets": [
                BTC | {"max_amount": "50000000", "max_per_day": "100000000", "max_fee": "5000"},
                SPL | {"max_amount": "12500000000"},
                fees,
            ],
            "recipients": [bitcoin.BOB, BOB],
            "calls": [{"chain": "solana", "contract": PROGRAM, "selector": "0x01"}],
            "durable_nonces": True,
        },
    )


def test_mistake_is_refused_beside_its_field(page: Page) -> None:
    fresh = page.values
    for changed, field, text in MISTAKES:
        page.values = fresh
        page.send(TYPED | changed)
        assert (list(page.errors), text in page.errors.get(field, "")) == ([field], True), (changed, page.errors)


@pytest.mark.parametrize(
    ("chain", "fee", "warning"),
    [
        ("bitcoin", 20, "not the fee rate"),
        ("bitcoin", 5000, ""),
        ("bitcoin", 5000 * 10**8, "If you mean satoshi"),
        ("solana", 4999, "only if another account pays"),
        ("solana", 5000, ""),
    ],
)
def test_fee_in_another_unit_gets_a_warning(chain: str, fee: int, warning: str) -> None:
    found = hints_of(chain).fee_warning(NamedAsset.coin(chain), fee)
    assert warning in found if warning else not found


@pytest.mark.usefixtures("names")
def test_sentences_state_only_what_concerns_the_rules_chains() -> None:
    for name, (parameters, parts, absent) in STATED.items():
        text = " ".join(rule_sentences("transfers", parameters))
        assert ([each for each in parts if each not in text], [each for each in absent if each in text]) == ([], []), (
            name
        )


def test_keys_page_has_the_limits_of_the_assets_that_it_can_hold(alice: Api) -> None:
    key = stored_key(alice, "bip340")
    bind(key, rule("transfers", assets=[COIN, SOL, BTC | {"max_per_day": "50000000"}]))
    [row] = daily_limits(key, rules_of(key))
    assert (row.asset, row.limit) == ("BTC on Bitcoin", "0.5 BTC")


def test_limit_of_one_chain_does_not_lower_what_is_left_on_all(alice: Api) -> None:
    key, one = stored_key(alice, "ecdsa"), COIN | {"max_per_day": str(10**18)}
    both = rule("ethereum", chain_ids=[1, 10], max_value_per_day=str(10**19))
    bind(key, both, rule("transfers", assets=[one, COIN | {"chain": 10}]))
    key.threshold, key.parties = 2, ["aa", "bb", "cc"]
    assert [row.left for row in daily_limits(key, rules_of(key))[:2]] == ["10 ETH", "1 ETH"]


def test_form_of_the_rule_ethereum_offers_only_its_chains() -> None:
    assert {type(chain) for chain, _ in EthereumForm.base_fields["chains"].choices} == {int}  # type: ignore[attr-defined]


def test_refusal_shows_the_address_as_it_was_typed(page: Page, settings: Any) -> None:
    settings.VERTEX_BITCOIN_NETWORK, address = "regtest", "bc1qw508d6qejxtdg4y5r3zarvary0c5xw7kv8f3t4"
    answer = page.send(TYPED | {"recipients": f"{address}\n{BOB}"}).answer
    assert f"{address} belongs to a different Bitcoin network" in visible(answer)
