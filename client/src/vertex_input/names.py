"""The recognition of a known name in a mistyped one."""

import unicodedata
from collections.abc import Iterable
from functools import lru_cache

SHORTEST_WITH_SLIP = 4  # in shorter names one letter makes another word
LONGEST = 200  # characters of a name that are compared


def near_miss(name: str, known: Iterable[str]) -> str | None:
    """Return the known name that `name` probably means. Return None if `name` is known, or is like no known name.

    A near miss differs in case and separators, and by at most one added, dropped, changed or swapped letter.
    """
    candidates = sorted(known)
    if name in candidates:
        return None
    typed = letters(name)
    same = (each for each in candidates if _known_letters(each) == typed)
    slipped = (each for each in candidates if _is_one_slip(typed, _known_letters(each)))
    return next(same, None) or next(slipped, None)


def letters(name: str) -> str:
    """Return the letters and digits of a name, in lower case. `keyId`, `key-id` and `KEY_ID ` give the same."""
    return "".join(filter(str.isalnum, unicodedata.normalize("NFKC", name[:LONGEST]).casefold()))


_known_letters = lru_cache(maxsize=1024)(letters)


def _is_one_slip(one: str, other: str) -> bool:
    short, long = (one, other) if len(one) <= len(other) else (other, one)
    if len(long) < SHORTEST_WITH_SLIP or len(long) - len(short) > 1:
        return False
    at = next((i for i, (a, b) in enumerate(zip(short, long, strict=False)) if a != b), len(short))
    if len(short) < len(long):
        return short[at:] == long[at + 1 :]
    swapped = short[at : at + 2] == long[at : at + 2][::-1] and short[at + 2 :] == long[at + 2 :]
    return swapped or short[at + 1 :] == long[at + 1 :]
