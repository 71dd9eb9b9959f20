"""The removal of what mail programs, people and the commands that print a card put around a card or its digits."""

import re
from unicodedata import category

_AROUND = "\"'`“”„‘’‚«»‹›<>().,; "
_DIGITS = re.compile(r"(?<!\S)digits:? ([0-9](?:[ .-]*[0-9]){0,29}[0-9]*)[ .-]*")  # other numbers may follow
_LABELS = re.compile(r"\A(name: .* )?card: ")


def without_mail_marks(text: str) -> str:
    """Return the text without invisible characters and the marks of quoted lines. White space becomes one space."""
    lines = "".join(character for character in text if category(character) != "Cf").splitlines()
    return " ".join(word for line in lines for word in re.sub(r"\A[\s>|]+", "", line).split())


def card_and_digits(text: str) -> tuple[str, list[str]]:
    """Split a result of `without_mail_marks` into the card, which has no spaces, and the digits printed beside it."""
    text = text.strip(_AROUND)
    line = _LABELS.sub("", _DIGITS.sub("", text).strip(_AROUND))
    return line.strip(_AROUND).replace(" ", ""), [bare_digits(digits) for digits in _DIGITS.findall(text)]


def bare_digits(text: str) -> str:
    """Return digits without white space, dashes, dots and invisible characters."""
    return "".join(
        character
        for character in text
        if not (character.isspace() or character == "." or category(character) in ("Pd", "Cf"))
    )


def named(character: str) -> str:
    """Return a character for an error. Its code point distinguishes it from those that look like it."""
    code = f"U+{ord(character):04X}"
    return f'"{character}" ({code})' if character.isprintable() else code
