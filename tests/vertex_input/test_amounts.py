"""Tests of the reader of amounts."""

from contextlib import suppress

import pytest
from hypothesis import given
from hypothesis import strategies as st
from vertex_input.amounts import MAX_AMOUNT, WEI_UNITS, Ambiguous, Misspelt, amount, written
from vertex_input.errors import InputError

USDC = {"USDC": 6}
ETH = {"ETH": 18, **WEI_UNITS}
UNDERSTOOD = {
    "12,500": 12_500_000_000,
    "12,500 USDC": 12_500_000_000,
    " 12500usdc ": 12_500_000_000,
    "12 500": 12_500_000_000,
    "12\u202f500\u00a0USDC": 12_500_000_000,
    "12500.50": 12_500_500_000,
    "1,250,000.5": 1_250_000_500_000,
    "1,250.500": 1_250_500_000,
    "1250.500": 1_250_500_000,
    "0.500": 500_000,
    "1.2340": 1_234_000,
    ".5": 500_000,
    "0.000001": 1,
    "0": 0,
}
READINGS = {
    "12.500": ("12.5", "12500"),
    "1.234 USDC": ("1.2340", "1234"),
    "1234,567": ("1234.567", "1234567"),
    "1,25,000": ("125000", "1250000"),
    "12 50": ("1250", "12500"),
}
MISSPELT = {
    "12,5": "12.5",
    "0,001": "0.001",
    "0,500": "0.5",
    "12 500,50": "12500.5",
    "1.250,50": "1250.5",
    "1.250.000": "1250000",
}
REFUSED = {
    **dict.fromkeys(("12k", "1e6", "-5", "+5", "−5", "$5", "05", "5.", "", "USDC", "NaN", "0x10"), "only the digits"),
    **dict.fromkeys(("١٢", "１２", "1²", "1_000", "12'500", "1\u200b2", "1\n2", "12,500,", "0,0"), "only the digits"),
    **dict.fromkeys(("5 ETH", "5 gwei", "5 million", "5 USDC.e", "5 UЅDC"), "unit USDC"),
    "0.0000001": "at most 6 digits",
    "9" * 72: "larger than any",
    "9" * 5000: "too long",
}


@pytest.mark.parametrize("text", UNDERSTOOD)
def test_usual_spelling_is_understood(text: str) -> None:
    assert amount(text, 6, USDC, grouped=True) == UNDERSTOOD[text]


@pytest.mark.parametrize("text", READINGS)
def test_ambiguous_amount_is_refused_with_two_readings_that_are_accepted(text: str) -> None:
    with pytest.raises(Ambiguous) as refused:
        amount(text, 6, USDC, grouped=True)
    assert refused.value.readings == READINGS[text]
    assert len({amount(each, 6, USDC) for each in refused.value.readings}) == 2


@pytest.mark.parametrize("text", MISSPELT)
def test_amount_in_another_notation_is_refused_with_its_only_reading(text: str) -> None:
    with pytest.raises(Misspelt) as refused:
        amount(text, 6, USDC, grouped=True)
    assert refused.value.reading == MISSPELT[text]


@pytest.mark.parametrize("text", REFUSED, ids=lambda text: ascii(text[:12]))
def test_other_text_is_refused(text: str) -> None:
    with pytest.raises(InputError, match=REFUSED[text]):
        amount(text, 6, USDC, grouped=True)


@pytest.mark.parametrize("text", ["12,500", "12 500", "1,250,000.5"])
def test_groups_of_digits_are_refused_by_default(text: str) -> None:
    with pytest.raises(InputError):
        amount(text, 6, USDC)


def test_unit_sets_the_decimals() -> None:
    assert [amount(each, 18, ETH) for each in ("2", "2 eth", "2.5 Gwei", "2wei")] == [*[2 * 10**18] * 2, 25 * 10**8, 2]
    with pytest.raises(InputError, match="no digits"):
        amount("0.5 wei", 18, ETH)


def test_name_of_a_token_is_not_taken_from_a_number() -> None:
    assert amount("12 500", 0, {"500": 0}, grouped=True) == 12_500
    assert amount("12 M", 0, {"M": 0}) == amount("12 1INCH", 0, {"1INCH": 0}) == 12
    for text, unit in (("12M", "M"), ("1e6", "E6"), ("121INCH", "1INCH")):
        with pytest.raises(InputError):
            amount(text, 0, {unit: 0})


@given(st.integers(0, MAX_AMOUNT) | st.integers(0, 10**7), st.integers(0, 36) | st.just(3))
def test_written_amount_is_read_back(value: int, decimals: int) -> None:
    text = written(value, decimals)
    whole, point, fraction = text.partition(".")
    assert amount(text, decimals, {}) == value
    assert amount(f"{int(whole):,}{point}{fraction} USDC", decimals, {"USDC": decimals}, grouped=True) == value


@given(st.text("0125,. ke-", max_size=12))
def test_accepted_text_keeps_its_digits_and_any_other_raises_the_readers_error(text: str) -> None:
    with suppress(InputError):
        value = amount(text, 12, {}, grouped=True)
        assert str(value).strip("0") == "".join(filter(str.isdigit, text)).strip("0")
