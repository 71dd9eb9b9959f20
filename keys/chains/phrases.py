"""Phrases: texts whose parts know their origin, so that plain text and HTML come from the same words."""

import unicodedata

MAX_QUOTED = 60  # characters of a caller's text that a sentence shows
_MARKUP = '"\\<>`'  # these could end a quotation, also in a chat that shows a webhook's sentence
_RIGHT_TO_LEFT = ("R", "AL", "AN")


class Address(str):
    """A whole address or hash."""


class InBrackets(str):
    """A whole address in round brackets, as it follows a name."""


class Name(str):
    """A name from the address book."""


class Quoted(str):
    """A text that a caller or a contract has chosen, as `quoted` returns it."""


Phrase = tuple[str, ...]


def plain(phrase: Phrase) -> str:
    """Return a phrase as plain text."""
    return "".join(phrase)


def capitalized(phrase: Phrase) -> Phrase:
    """Return a phrase that begins with a capital letter. Its first part must be this vertex's own words."""
    return (phrase[0][:1].upper() + phrase[0][1:], *phrase[1:])


def joined(phrases: list[Phrase], between: str) -> Phrase:
    """Return phrases as one."""
    return tuple(part for phrase in phrases for part in (between, *phrase))[1:]


def quoted(text: str) -> Quoted:
    """Return the start of a caller's text in quotation marks. It can't end the quotation or reorder the sentence."""
    shown = "".join(character if _is_harmless(character) else _escaped(character) for character in text[:MAX_QUOTED])
    return Quoted(f'"{shown}"{"…" if len(text) > MAX_QUOTED else ""}')


def made_visible(text: str) -> str:
    """Return a caller's whole text for a box of its own. Invisible characters, except line ends, are written out."""
    return "".join(character if character == "\n" or _has_ink(character) else _escaped(character) for character in text)


def _has_ink(character: str) -> bool:
    if character.isascii():
        return character.isprintable()
    name = unicodedata.name(character, "")
    return character.isprintable() and not any(word in name for word in ("FILLER", "VARIATION", "JOINER", "BLANK"))


def _is_harmless(character: str) -> bool:
    if character.isascii():
        return character.isprintable() and character not in _MARKUP
    is_letter = unicodedata.category(character) in ("Lu", "Ll", "Lo")
    return is_letter and _has_ink(character) and unicodedata.bidirectional(character) not in _RIGHT_TO_LEFT


def _escaped(character: str) -> str:
    return "\\n" if character == "\n" else f"\\u{{{ord(character):x}}}"
