"""The recognition of a known name in a mistyped one."""

from collections.abc import Iterable

SHORTEST_WITH_SLIP = 4  # in shorter names one letter makes another word


def near_miss(name: str, known: Iterable[str]) -> str | None:
    """Return the known name that `name` probably means. Return None if `name` is known, or is like no known name.

    A near miss differs in case and separators, and by at most one added, dropped, changed or swapped letter.
    """
    candidates = sorted(known)
    if name in candidates:
        return None
    typed = _letters(name)
    same = (each for each in candidates if _letters(each) == typed)
    slipped = (each for each in candidates if _is_one_slip(typed, _letters(each)))
    return next(same, None) or next(slipped, None)


def _letters(name: str) -> str:
    return "".join(filter(str.isalnum, name.casefold()))


def _is_one_slip(one: str, other: str) -> bool:
    short, long = sorted((one, other), key=len)
    if len(long) < SHORTEST_WITH_SLIP or len(long) - len(short) > 1:
        return False
    at = next((i for i, (a, b) in enumerate(zip(short, long, strict=False)) if a != b), len(short))
    if len(short) < len(long):
        return short[at:] == long[at + 1 :]
    swapped = short[at : at + 2] == long[at : at + 2][::-1] and short[at + 2 :] == long[at + 2 :]
    return swapped or short[at + 1 :] == long[at + 1 :]
