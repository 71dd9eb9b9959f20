"""Capital letters for messages. A message may begin with an address or a name, which must stay as it is."""

import re

# A name can look like any word, so only the words with which the vertex's own messages begin get a capital.
_OPENINGS = """
    add all an another any ask at both change check choose confirm each every first for give if in it its leave more
    neither no nobody none not nothing one only remove several some such that the their there these they this too
    two type use with without write you your
""".split()  # noqa: SIM905
_AFTER_A_NAME = "and|can|cannot|did|does|doesn't|gave|has|holds|is|may|must|refused|sent|was|would"
_OWN_WORD = re.compile(rf"(?:{'|'.join(_OPENINGS)}) |a (?!(?:{_AFTER_A_NAME})\b)\w")  # a vertex may have the name `a`


def begins_with_own_word(message: str) -> bool:
    """Return whether a message begins with a word of the vertex in lower case, and not with a value."""
    return _OWN_WORD.match(message) is not None


def with_capital(message: str) -> str:
    """Return a message with a capital first letter, unless it may begin with a value."""
    return message[0].upper() + message[1:] if begins_with_own_word(message) else message
