"""Comparison of typed or pasted text with stored ids and names.

Names are compared by regular expressions that list each letter's forms. A database with the C locale knows no capital
letters outside ASCII, and no database compares composed with decomposed accents by itself.
"""

import re
from typing import Any
from unicodedata import category, normalize
from uuid import UUID

from django.contrib.postgres.search import SearchQuery, SearchVector, SearchVectorExact
from django.db.models import F, Func, Q, TextField
from django.db.models.lookups import Regex
from vertex_input.values import items, unquoted

MAX_SEARCH = 1_000  # maximum number of characters in a search

_UUID = re.compile(r"(?:urn:uuid:)?\{?((?:[0-9a-f]{4}-?){7}[0-9a-f]{4})\}?")
_FORMATS = "[\u180e\u200b-\u200d\U000e0061-\U000e007f]*"  # a name may have these, and `cleaned` removes them
_HEX = re.compile(r"(?:0x)?([0-9a-f]{16,})")
_ID_LENGTHS = (36, 40, 64, 66, 76)  # of a UUID, an address, a hash, a public key and a keygen id
_WORD = re.compile("[A-Za-z0-9]+")
_OTHER_ID = re.compile(r"vtx1[0-9a-f]+|[0-9a-f-]{36}:[0-9a-f-]{36}")  # a party, or a policy with one of its rules


def cleaned(text: str) -> str:
    """Return pasted text without invisible characters, and without quotes and white space around it."""
    return unquoted(
        "".join(character for character in text if character.isspace() or category(character) not in ("Cc", "Cf", "Cs"))
    )


def stored_id(text: str) -> str | None:
    """Return an id as it is stored: a UUID with dashes, hex without `0x`, all in lower case. None for other text."""
    text = cleaned(text).lower()
    if found := _UUID.fullmatch(text):
        return str(UUID(found[1]))
    if found := _HEX.fullmatch(text):
        return found[1]
    return text if _OTHER_ID.fullmatch(text) else None


def spellings(text: str) -> list[str]:
    """Return the forms in which this id or name may be stored."""
    plain = cleaned(text)
    forms = [stored_id(text) or plain, plain, normalize("NFC", plain), normalize("NFD", plain), text.replace("\0", "")]
    return list(dict.fromkeys(forms))


def terms(text: str) -> list[str]:
    """Return the ids in a list that commas or white space separate. Any other text is one term.

    An address, hash or public key in hex may be broken by spaces or line ends.
    """
    text = re.sub(r"\A\s*“(.+)”\s*\Z", r"\1", text)  # as pages and messages quote a name
    listed = [item for item in items(cleaned(text)) if item]
    found = listed if listed and all(stored_id(item) for item in listed) else [cleaned(text)]
    joined = "".join(cleaned(text).split())
    return [*found, joined] if joined not in found and len(stored_id(joined) or "") in _ID_LENGTHS else found


def bytes_of(text: str) -> bytes | None:
    """Return the bytes of an id in hex, or None if the text is no such id."""
    found = re.fullmatch(r"([0-9a-f]{2})+", stored_id(text) or "")
    return bytes.fromhex(found[0]) if found else None


def pattern(text: str) -> str:
    """Return a regular expression for PostgreSQL that matches this text in any case, with either form of accents."""
    gap = "" if text.isascii() else _FORMATS
    return gap + "".join(_letter(character) + gap for character in normalize("NFC", " ".join(text.split())))


def whole_pattern(text: str) -> str:
    """Return a regular expression like `pattern` that matches no longer text."""
    return f"^{pattern(text)}$"


def words_of(column: Any) -> SearchVector:
    """Return the expression for an index of a text's words. It has only ASCII, so that no locale changes it."""
    spaced = "regexp_replace(%(expressions)s, '[^A-Za-z0-9]+', ' ', 'g')"
    return SearchVector(Func(column, template=spaced, output_field=TextField()), config="simple")


def is_plain(text: str) -> bool:
    """Return whether an index of `words_of` can find this text."""
    return "".join(text.split()).isascii() and _WORD.search(text) is not None


def has_words(column: Any, text: str, *, is_whole: bool = False) -> Q:
    """Return the condition that a column or expression has all words of `text`.

    In a plain text only the last word's end may be missing, because PostgreSQL would otherwise read each row with the
    most common word. With `is_whole`, it may not.
    """
    if is_plain(text):
        query = " & ".join(_WORD.findall(text)) + ("" if is_whole else ":*")
        words = SearchQuery(query, search_type="raw", config="simple")
        return Q(SearchVectorExact(words_of(column), words))
    value = F(column) if isinstance(column, str) else column
    return Q(*(Regex(value, pattern(word)) for word in set(text.replace(",", " ").split()) or [text]))


def _letter(letter: str) -> str:
    cases = {letter, letter.lower(), letter.upper(), letter.upper().lower()}
    if letter.upper() == "\N{GREEK CAPITAL LETTER SIGMA}":
        cases.add("\N{GREEK SMALL LETTER FINAL SIGMA}")
    forms = sorted({normalize(form, spelling) for spelling in cases for form in ("NFC", "NFD")})
    return r"\s+" if letter == " " else f"(?:{'|'.join(map(re.escape, forms))})"
