"""Tests of the address book: the names that it refuses, its routes and its pages."""

from collections.abc import Callable
from typing import Any
from uuid import uuid4

import pytest

from audit.models import Event
from keys.address_book.names import name_problem
from keys.models import NamedAddress, Operator
from tests.api import Api, error_of
from tests.audit.console import client_of
from tests.console.pages import run_action, url, visible
from tests.keys.address_book.messages import BITCOIN_PAYROLL, PAYROLL, SAFE, USDC, fill_book
from tests.transactions.solana.samples import ALICE, BOB, MINT

OLD_BITCOIN = "1BvBMSEYstWetqTFn5Au4m4GFg7xJaNVN2"
RECIPIENTS = ("Payroll", "Payroll 2026", "Müller & Co.", "3M", "0x Protocol", "Oxford", "ETH treasury", "Банк 2")
NEAR_OTHER_CHAINS = ("Sol", "Satoshi", "Lamport", "Solar 2", "BTC treasury", "Solana", "Vault 2 Solana", "Tbilisi")
REFUSED = {
    "empty": ("", "1 to 64"),
    "zero-width space": ("Pay\u200broll", "U+200B"),
    "override": ("Pay\u202eroll", "U+202E"),
    "letters from right to left": ("שכר", "U+05E9"),
    "filler": ("급여\u1160", "U+1160"),
    "variation selector": ("Payroll\ufe0f", "U+FE0F"),
    "stacked accent": ("Payroll\u0336", "U+0336"),
    "wide letters": ("ＥＴＨ", "U+FF25"),
    "line end": ("Pay\nroll", "U+000A"),
    "brackets": ("Payroll (ours)", "U+0028"),
    "two spaces": ("Pay  roll", "extra space"),
    "Cyrillic letter": ("P\u0430yroll", "mixes alphabets"),
    "address": (PAYROLL, "like an address"),
    "address without 0x": (PAYROLL[2:], "like an address"),
    "start of an address": ("Bob 0xd8dA...6045", "like an address"),
    "address with the letter O": ("Oxd8dA", "like an address"),
    "ENS name": ("payroll.eth", "like an address"),
    "Bitcoin address": (BITCOIN_PAYROLL, "like an address"),
    "start of a Bitcoin address": ("Bob bc1qw508", "like an address"),
    "Bitcoin address with the letter l": ("bclqw508", "like an address"),
    "old Bitcoin address": (OLD_BITCOIN, "like an address"),
    "Solana address": (BOB, "like an address"),
    "Solana address without a digit": ("TokenkegQfeZyiNwAJbNbGKPFXCWuBvf", "like an address"),
    "both ends of an address": ("Bob EPjF...Dtxv", "like an address"),
    "Solana name": ("payroll.sol", "like an address"),
    "amount of Solana's coin": ("Bob 5 sol", "like an amount"),
    "amount of Bitcoin's unit": ("Bob and 500 sats", "like an amount"),
    "Bitcoin's coin": ("Btc", "native coin"),
    "Solana's coin": ("SOL", "native coin"),
    "Solana's coin with a digit": ("S0l", "native coin"),
    "Solana's unit": ("lamports", "native coin"),
    "number": ("12.500", "like an amount"),
    "number first": ("500 dollars", "like an amount"),
    "amount of a token": ("Bob and 5 USDC", "like an amount"),
    "amount of a coin": ("Bob 5eth", "like an amount"),
    "coin": ("eth", "native coin"),
    "coin with points": ("E.T.H", "native coin"),
    "coin with an accent": ("ÉTH", "native coin"),
    "coin with digits": ("P0L", "native coin"),
    "coin in Cyrillic": ("\u0415\u0422\u041d", "native coin"),
    "coin in Greek": ("\u0395\u03a4\u0397", "native coin"),
    "only signs": ("--", "one letter"),
}


@pytest.mark.parametrize(("name", "problem"), REFUSED.values(), ids=list(REFUSED))
def test_deceiving_name_is_refused(name: str, problem: str) -> None:
    assert problem in (name_problem(name, token=False) or "")


def test_ordinary_names_are_accepted() -> None:
    assert [
        name for name in (*RECIPIENTS, *NEAR_OTHER_CHAINS, "給与ウォレット", "वेतन") if name_problem(name, token=False)
    ] == []
    assert [
        name for name in ("USDC", "WETH", "1INCH", "USDC.e", "wSOL", "WBTC", "stETH") if name_problem(name, token=True)
    ] == []


def test_symbol_of_a_token_cannot_continue_its_amount() -> None:
    symbols = ("000USDC", "0usdc", "million", "k", "USDC to Bob", "Банк", "Sol", "satoshi", "Bitcoin")
    assert [symbol for symbol in symbols if name_problem(symbol, token=True) is None] == []


@pytest.mark.usefixtures("db")
def test_ideographic_space_is_stored_as_a_plain_one(admin: Api) -> None:
    assert (
        admin.call("POST /address-book", {"name": "給与\u3000口座", "address": PAYROLL}).json()["name"] == "給与 口座"
    )


@pytest.mark.usefixtures("db")
def test_operator_adds_lists_and_removes_names(admin: Api) -> None:
    added = admin.call(
        "POST /address-book", {"name": "USDC", "address": USDC.lower(), "chain": 1, "decimals": 6}
    ).json()
    assert [added[name] for name in ("address", "chain", "decimals", "named_by")] == [USDC, 1, 6, "admin"]
    assert admin.call("GET /address-book").json()["results"] == [added]
    assert admin.call(f"DELETE /address-book/{added['address_id']}").json() == {}
    assert error_of(admin.call(f"DELETE /address-book/{added['address_id']}")) == (404, "not_found")
    data = {"name": "USDC", "chain": "1", "decimals": 6}
    events = [(each.action, each.subject, data.items() <= each.data.items()) for each in Event.objects.order_by("seq")]
    assert events == [("address.named", USDC, True), ("address.removed", USDC, True)]


@pytest.mark.usefixtures("db")
def test_invalid_or_ambiguous_entry_is_refused(admin: Api) -> None:
    fill_book()
    cases: list[tuple[dict[str, Any], str, str]] = [
        ({"address": PAYROLL.replace("dA", "da", 1)}, "bad_request_params", "checksum"),
        ({"address": SAFE[:-2]}, "bad_request_params", "address"),
        ({"decimals": 6}, "bad_request_params", "chain"),
        ({"name": "ETH"}, "bad_request_params", "native coin"),
        ({"name": "PayroII"}, "unique_violation", PAYROLL),
        ({"name": "pay-roll", "chain": 10}, "unique_violation", PAYROLL),
        ({"name": "usdc"}, "unique_violation", USDC),
        ({"address": PAYROLL, "chain": 1}, "unique_violation", "Payroll"),
    ]
    for changed, err_type, text in cases:
        error = admin.call("POST /address-book", {"name": "Rent", "address": SAFE} | changed).json()
        assert (error["err_type"], text in error["err_msg"]) == (err_type, True), error
    assert NamedAddress.objects.count() == 2
    on_base = {"name": "USDC", "address": SAFE, "chain": 8453, "decimals": 6}
    assert admin.call("POST /address-book", on_base).status_code == 200


@pytest.mark.usefixtures("db")
def test_entry_gets_the_chain_of_its_address_and_a_name_holds_once_on_each(admin: Api) -> None:
    fill_book()
    cases: list[tuple[dict[str, Any], str, str]] = [
        ({"name": "Payroll", "address": BITCOIN_PAYROLL.upper()}, BITCOIN_PAYROLL, "bitcoin"),
        ({"name": "Rent", "address": OLD_BITCOIN, "chain": "bitcoin"}, OLD_BITCOIN, "bitcoin"),
        ({"name": "Payroll", "address": BOB, "chain": "solana"}, BOB, "solana"),
        ({"name": "USDC", "address": MINT, "decimals": 6}, MINT, "solana"),
    ]
    added = [admin.call("POST /address-book", body).json() for body, _, _ in cases]
    assert [(each["address"], each["chain"]) for each in added] == [case[1:] for case in cases]
    assert admin.call("GET /address-book").json()["results"][2:] == added
    assert admin.call("POST /address-book", {"name": "Rent", "address": SAFE}).json()["chain"] is None
    refused: list[tuple[dict[str, Any], str]] = [
        ({"name": "PayroII", "address": ALICE}, f"belongs to {BOB}"),
        ({"address": BITCOIN_PAYROLL}, "already named"),
        ({"address": BITCOIN_PAYROLL[:-1] + "5"}, "address: "),
        ({"address": ALICE, "chain": 1}, "chain: the address belongs to Solana"),
        ({"address": ALICE, "chain": "bitcoin"}, "chain: the address belongs to Solana"),
        ({"address": OLD_BITCOIN, "chain": "solana"}, "chain: the address belongs to Bitcoin"),
        ({"address": "0x" + "36" * 20, "chain": "solana"}, "chain: this is an Ethereum"),
        ({"address": ALICE, "chain": "solana-devnet"}, 'Write "solana"'),
        ({"address": OLD_BITCOIN, "decimals": 8}, "Bitcoin has no tokens"),
    ]
    for body, text in refused:
        assert text in admin.call("POST /address-book", {"name": "New"} | body).json()["err_msg"], body
    assert NamedAddress.objects.count() == 7


def test_only_operators_see_names_and_only_their_group_changes_them(
    alice: Api, new_operator: Callable[..., tuple[Operator, Api]]
) -> None:
    approver, operator = new_operator("ann", "approver")[1], new_operator("olga", "operator")[1]
    entry = {"name": "Rent", "address": SAFE}
    assert error_of(alice.call("GET /address-book"))[1] == "you_have_to_be_admin"
    for caller in (alice, approver):
        assert error_of(caller.call("POST /address-book", entry))[1] == "you_have_to_be_admin"
        assert error_of(caller.call(f"DELETE /address-book/{uuid4()}"))[1] == "you_have_to_be_admin"
    assert operator.call("POST /address-book", entry).status_code == 200
    assert [each["named_by"] for each in approver.call("GET /address-book").json()["results"]] == ["operator:olga"]


@pytest.mark.usefixtures("operators")
def test_console_adds_finds_and_removes_names() -> None:
    fill_book()
    operator, approver, form = client_of("operator"), client_of("approver"), url(NamedAddress, "add")
    typed = {"kind": "recipient", "name": "Rent", "address": SAFE, "chain": "", "decimals": ""}
    assert approver.post(form, typed).status_code == 403
    for changed, error in (
        ({"name": "5 ETH"}, "like an amount"),
        ({"address": PAYROLL}, "already named"),
        ({"kind": ""}, "Choose the type"),
        ({"kind": "token", "chain": "1"}, "Enter the token's decimals"),
        ({"kind": "token", "decimals": "18"}, "Enter the id"),
        ({"chain": "1", "decimals": "18"}, "A recipient has no decimals"),
    ):
        assert error in visible(operator.post(form, typed | changed))
    assert f"Rent {SAFE} recipient all Ethereum chains operator" in visible(operator.post(form, typed, follow=True))
    for text in ("payr", PAYROLL.lower()):
        found = visible(approver.get(url(NamedAddress), {"q": text}), "table")
        assert (PAYROLL in found, SAFE in found) == (True, False)
    rent = NamedAddress.objects.get(name="Rent")
    assert f"Address {SAFE}" in visible(approver.get(url(NamedAddress, "change", rent.pk)))
    run_action(approver, NamedAddress, "remove", rent)
    assert NamedAddress.objects.count() == 3
    run_action(operator, NamedAddress, "remove", rent)
    assert NamedAddress.objects.count() == 2
    log = visible(approver.get("/console/audit/event/", {"q": SAFE}))
    assert f"operator removed the name “Rent” of the address {SAFE}" in log


@pytest.mark.usefixtures("operators")
def test_console_adds_a_token_without_digits_after_the_point() -> None:
    typed = {"kind": "token", "name": "DAI", "address": SAFE, "chain": "1", "decimals": "0"}
    page = client_of("operator").post(url(NamedAddress, "add"), typed, follow=True)
    assert f"DAI {SAFE} token, 0 decimals" in visible(page)


@pytest.mark.usefixtures("operators")
def test_console_adds_addresses_of_bitcoin_and_solana() -> None:
    operator, form = client_of("operator"), url(NamedAddress, "add")
    rent = {"kind": "recipient", "name": "Rent", "address": BITCOIN_PAYROLL}
    token = {"kind": "token", "name": "USDC", "address": MINT, "chain": "Solana", "decimals": "6"}
    for typed, text in (
        (rent | {"chain": "1"}, "belongs to Bitcoin"),
        (rent | {"chain": "testnet"}, "Enter the number"),
        (rent, f"Rent {BITCOIN_PAYROLL} recipient Bitcoin"),
        (token, f"USDC {MINT} token, 6 decimals Solana"),
    ):
        assert text in visible(operator.post(form, typed, follow=True))
