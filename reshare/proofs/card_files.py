"""The files in which an auditor has saved the companies' cards."""

import re
from collections.abc import Iterable
from pathlib import Path

from keys.cards import pasting
from keys.cards.signed import MAX_CARD, PREFIX, BadCard, Card, card_at_start, parse_card
from vertex_input.errors import InputError
from vertex_input.inputs import name_of, read_input

MAX_BYTES = 1 << 20
_START = re.compile(r"[\s>]*".join(PREFIX))


def read_cards(paths: Iterable[Path]) -> dict[str, str]:
    """Return the names on the cards in these files, by their digits. Raise InputError.

    The cards may be wrapped, quoted, and among any other text.
    """
    cards = (card for path in paths for card in _cards_in(read_input(path, MAX_BYTES), name_of(path)))
    return {card.digits: card.name for card in cards}


def _cards_in(text: str, name: str) -> list[Card]:
    if '"vertex-moves/' in text:
        raise InputError(f"{name} is a proof: get each card from its company")
    try:
        return [parse_card(text)]
    except BadCard:
        cards = [card for start in _START.finditer(text) if (card := _card_at(start, name))]
    if not cards:
        raise InputError(f"{name} has no card: save the output of `vertex card`, with the line that has {PREFIX}")
    beside = pasting.card_and_digits(pasting.without_mail_marks(text))[1]
    if set(beside) - {pasting.bare_digits(card.digits) for card in cards}:
        raise InputError(f"{name} has digits that belong to none of its cards. Ask for the cards again")
    return cards


def _card_at(found: re.Match[str], name: str) -> Card | None:
    try:
        return card_at_start(found.string[found.start() : found.start() + 2 * MAX_CARD])
    except BadCard as error:
        if found.string[found.end() : found.end() + 1].isspace():  # a sentence that announces a card
            return None
        line = found.string.count("\n", 0, found.start()) + 1
        raise InputError(f"{name}, the card in line {line}: {error}") from error
