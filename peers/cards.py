"""This vertex's card, and the cards that operators paste. `keys.cards.signed` defines their format."""

import re

from keys import clock
from keys.cards import pasting
from keys.cards.signed import BadCard, Card, parse_card
from peers.models import FormerCard, OwnCard, Peer
from vertex.errors import ApiError


def read_card(text: str) -> Card:
    """Verify a card that may have come by mail. Raise ApiError `bad_request_params`."""
    try:
        return parse_card(text)
    except BadCard as error:
        raise ApiError("bad_request_params", f"card: {error}") from error


def check_digits(card: Card, digits: str) -> None:
    """Raise `bad_request_params` unless these are the card's digits. Separators between them are ignored."""
    given, own = pasting.bare_digits(digits), pasting.bare_digits(card.digits)
    if other := re.search("[^0-9]", given):
        raise ApiError(
            "bad_request_params", f"digits: the character {pasting.named(other[0])} is not a digit. Check for a typo"
        )
    if len(given) != len(own):
        text = f"digits: you entered {len(given)} digits, but a fingerprint has {len(own)}. Check for a typo"
        raise ApiError("bad_request_params", text)
    if given != own:
        text = (
            "digits: they don't match the card's fingerprint. Ask the other company to read it out again. If it still "
            "differs, don't use this card"
        )
        raise ApiError("bad_request_params", text)


def keep_card(peer: Peer, *, replaced_by: Card | None = None) -> None:
    """Keep the card of a peer that gets another one, or is removed."""
    digits, next_digits = read_card(peer.card).digits, replaced_by.digits if replaced_by else None
    FormerCard.objects.create(
        name=peer.name, card=peer.card, digits=digits, replaced_by=next_digits, ended_at=clock.now()
    )


def own_card() -> Card:
    """Return this vertex's card. This needs no keystore. Raise ApiError `not_ready` if no worker has made it yet."""
    text = OwnCard.objects.values_list("text", flat=True).first()
    if text is None:
        raise ApiError("not_ready", "this vertex has no card yet: start a worker to create it")
    return read_card(text)
