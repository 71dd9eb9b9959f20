"""Tests that the amounts in the CSV files of payments add up."""

import csv
from collections import defaultdict
from decimal import Decimal
from io import StringIO

import pytest

from tests.audit.console import client_of
from tests.keys.address_book.messages import USDC, fill_book, list_token, signing, token_call
from tests.wallets.test_history import TO, key, outcomes, step
from transactions.effects import Effect
from wallets.models import PaymentRecord

__all__ = ["key"]
pytestmark = [pytest.mark.check, pytest.mark.usefixtures("operators")]
FILES = {"payments": "/console/payments/all/csv/", "transfers": "/console/payments/transfers/csv/"}
COINS = {"ETH": Decimal("2.0019"), "BTC": Decimal("1.23400546"), "SOL": Decimal("0.5")}
UNITS = COINS | {"USDC": Decimal("12500.25"), "smallest units of Mint": Decimal(7)}


def pay(key):
    """Record payments that add up to `UNITS`, among them a speed-up, and others that have not paid."""
    for nonce, wei in enumerate((9 * 10**14, 10**15, 2 * 10**18)):
        step(key, "done", nonce=nonce, value=wei)
    step(key, "done", nonce=2, value=2 * 10**18, gas=30_000)
    step(key, "done", asked=signing(token_call(units=12_500_250_000)))
    assert outcomes() == ["signed"] * 4
    fill_book()
    list_token(key)
    common = PaymentRecord.objects.values("time", "user_id", "key_id", "share_id").first()
    unpaid = ("waiting", "refused", "failed", "abandoned", "reverted", "cancelled", "replaced")
    for chain, outcome, transfers in (
        ("bitcoin", "may_be_signed", [("", 123_400_000), ("", 546)]),
        ("solana", "signed", [("", 5 * 10**8), ("Mint", 7)]),
        *((1, each, [("", 10**18), (USDC, 1)]) for each in unpaid),
    ):
        effects = [Effect(kind="transfer", chain=chain, asset=x, amount=n, to=TO).to_json() for x, n in transfers]
        PaymentRecord.objects.create(chain=chain, outcome=outcome, effects=effects, **common)


def sums(rows, unit, amount):
    found = defaultdict(Decimal)
    for row in rows:
        found[row[unit]] += Decimal(row[amount])
    return found


def test_each_payment_counts_once_in_its_unit_and_released_columns_stay(key):
    pay(key)
    texts = (client_of("viewer").get(path).getvalue().decode("utf-8-sig") for path in FILES.values())
    payments, transfers = (list(csv.DictReader(StringIO(text, newline=""))) for text in texts)
    assert (sums(payments, "coin", "coin_amount"), sums(transfers, "unit", "amount")) == (COINS, UNITS)
    assert " ".join(payments[0]).startswith(
        "id time key public_key user caller chain sender effects recipients assets amounts max_fee signers approvers "
        "outcome is_final reason transaction_hash "
    )
    released = {("1", "900000000000000"), ("1", "'1000000000000000"), ("bitcoin", "123400000\n546")}
    assert released <= {(row["chain"], row["amounts"]) for row in payments}
    assert [row["coin_max_fee"] for row in payments if row["assets"] == USDC] == ["2E-3"]
    assert {(row["is_final"], row["time"].removeprefix(row["time_utc"])) for row in payments} == {("False", "Z")}
