"""Tests of cards, and of the keys from which a vertex makes its own."""

import base64
from pathlib import Path
from typing import Any

import pytest

from keys import vertex_identity
from keys.services.party_lists import digits_of
from peers.cards import MAX_CARD, PREFIX, own_card, read_card, write_card
from peers.own_keys import OwnKeys, ensure_card, own_keys
from tests.peers.made import new_keys
from vertex.errors import ApiError

KEYS = new_keys()
CARD = KEYS.card("beta")
HEAD = f"{PREFIX}beta:"
DATA = base64.urlsafe_b64decode(CARD.removeprefix(HEAD) + "==")


def with_data(data: bytes) -> str:
    return HEAD + base64.urlsafe_b64encode(data).decode().rstrip("=")


@pytest.mark.parametrize(
    ("name", "shown"),
    [
        pytest.param("beta", "beta", id="plain"),
        pytest.param("Bank: Zürich 100%", "Bank: Zürich 100%", id="punctuation"),
        pytest.param("be\0ta\n\N{RIGHT-TO-LEFT OVERRIDE}", "beta", id="invisible characters"),
    ],
)
def test_card_has_the_name_and_the_keys(name: str, shown: str) -> None:
    card = read_card(KEYS.card(name))
    assert (card.name, card.letter_key) == (shown, KEYS.letter.public_key().public_bytes_raw())
    assert card.digits == read_card(CARD).digits != read_card(new_keys().card(name)).digits


def test_card_survives_line_breaks() -> None:
    assert read_card(f"  {CARD[:60]}\r\n\t{CARD[60:]}\n") == read_card(CARD)


BAD = {
    "empty": ("", "not a card"),
    "without its prefix": (CARD.removeprefix(PREFIX), "not a card"),
    "two cards": (f"{CARD} {CARD}", "not a card"),
    "too long": (KEYS.card("x" * MAX_CARD), "not a card"),
    "another name": (CARD.replace(HEAD, f"{PREFIX}gamma:"), "changed or cut off"),
    "another letter key": (with_data(DATA[:33] + bytes(range(32)) + DATA[65:]), "changed or cut off"),
    "no point of the curve": (with_data(b"\2" + b"\xff" * 32 + DATA[33:]), "changed or cut off"),
    "bytes after the signature": (with_data(DATA + b"\0"), "changed or cut off"),
    "weak letter key": (write_card("beta", KEYS.identity, bytes(32)), "changed or cut off"),
}


@pytest.mark.parametrize("case", BAD)
def test_bad_card_is_refused(case: str) -> None:
    text, error = BAD[case]
    with pytest.raises(ApiError, match=error) as refusal:
        read_card(text)
    assert refusal.value.err_type == "bad_request_params"


def test_card_that_is_cut_off_anywhere_is_refused() -> None:
    for length in range(len(CARD)):
        with pytest.raises(ApiError, match="card: "):
            read_card(CARD[:length])


def test_identity_key_and_name_determine_the_card() -> None:
    assert OwnKeys.of(KEYS.identity).card("beta") == CARD


def test_own_card_has_the_identity_key_and_follows_the_name(db: None, settings: Any, tmp_path: Path) -> None:
    settings.VERTEX_KEYSTORE = str(tmp_path / "keystore")
    node = vertex_identity.ensure_node()
    for name in ("alpha", "renamed"):
        settings.VERTEX_NAME = name
        ensure_card()
        card = own_card()
        assert (card.name, card.identity_key, card.digits) == (name, node.public_pem, digits_of(node.public_pem))
        assert card.letter_key == own_keys().letter.public_key().public_bytes_raw()
