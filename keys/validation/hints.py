"""The search for the field that an unknown name means: by its spelling, its words, and the form of its value.

They would often be wrong for fields like `name`, so they count only for fields on which protection depends.
"""

import re
from collections.abc import Iterable, Iterator, Mapping
from difflib import get_close_matches
from functools import lru_cache
from typing import Any

from vertex_input.names import LONGEST, letters, near_miss

from keys.validation.synonyms import FREE_FORM, OWN_FIRST_WORDS, OWN_LAST_WORDS, PROTECTING

MAX_WORDS = 8  # words of a name that are compared
_LONG_NAMES = [letters(name) for name in sorted(PROTECTING) if len(letters(name)) >= 12]
_WORD = re.compile(r"[A-Z]+\d*(?![a-z])|[A-Z]?[a-z]+\d*")
_UUID = re.compile(r"(?<![0-9a-f])[0-9a-f]{8}(-?[0-9a-f]{4}){4}[0-9a-f]{8}(?![0-9a-f])", re.IGNORECASE)
_PATH = re.compile(r"\s*m/\d")
_SWITCH = re.compile(r"\s*(true|yes|on|1)\s*", re.IGNORECASE)
# What a text or a number must look like to be meant for a field. `file_path` and `simulation_id` usually don't.
_FORMS = {"derivation_path": re.compile(r"[\s\dmMhH'/,.\[\]]+"), "dry_run": _SWITCH, "prehashed": _SWITCH}
_letters = lru_cache(maxsize=256)(letters)


class FieldNames:
    """A set of field names, which are also found by a near miss or a synonym."""

    def __init__(self, names: Iterable[str], synonyms: Mapping[str, str]) -> None:
        self.names = frozenset(names)
        self._plain = {letters(name): name for name in self.names}
        # One slip keeps the first or the last letter, and nearly the length. This spares most comparisons.
        self._outlines = {
            (len(spelling) + more, spelling[at]) for spelling in self._plain for more in (-1, 0, 1) for at in (0, -1)
        }
        self._synonyms = {
            letters(synonym): name for name in sorted(self.names) for synonym in synonyms.get(name, "").split()
        }
        hints = {letters(synonym): name for name in sorted(self.names) for synonym in PROTECTING.get(name, "").split()}
        self._hints = {
            spelling: name for spelling, name in (hints | self._synonyms | self._plain).items() if name in PROTECTING
        }

    def hinted(self, given: str, value: Any) -> str | None:
        """Return the name of a protecting field at which the words of `given`, or the value, hint."""
        return hinted(given, value, self._hints)

    def spelt(self, given: str) -> str | None:
        """Return the name that `given` is, or of which it is a near miss."""
        if given in self.names:
            return given
        typed = _letters(given[:LONGEST])
        possible = (len(typed), typed[:1]) in self._outlines or (len(typed), typed[-1:]) in self._outlines
        return near_miss(given, self.names) if possible else None

    def plain(self, given: str) -> str | None:
        """Return the name that differs from `given` at most in case and separators."""
        return self._plain.get(_letters(given[:LONGEST]))

    def meant(self, given: str) -> str | None:
        """Return the name that `given` is, or of which it is a near miss or a synonym."""
        return self.plain(given) or self._synonyms.get(_letters(given[:LONGEST])) or self.spelt(given)


@lru_cache(maxsize=256)
def _words(name: str) -> tuple[str, ...]:
    return tuple(word.lower() for word in _WORD.findall(name) if word not in ("x", "X"))[:MAX_WORDS]


def is_own_data(name: str) -> bool:
    """Return whether the name plainly is that of the caller's own data, like `trace_id` or `policy_comment`."""
    words = _words(name[:LONGEST])
    return bool(words) and (words[0] in OWN_FIRST_WORDS or words[-1] in OWN_LAST_WORDS)


@lru_cache(maxsize=256)
def _readings(name: str) -> tuple[str, ...]:
    """Return the letters of each run of words in a name, longest first, and of a long name with about two slips."""
    words = _words(name)
    runs = ("".join(words[at : at + n]) for n in range(len(words), 0, -1) for at in range(len(words) - n + 1))
    return (*runs, *get_close_matches(letters(name), _LONG_NAMES, n=1, cutoff=0.85))


def hinted(name: str, value: Any, spellings: dict[str, str]) -> str | None:
    """Return the field for which an unknown one may be meant. `spellings` maps names and synonyms to their fields."""
    if not spellings or value is None or is_own_data(name):
        return None
    text = str(value)[:LONGEST] if isinstance(value, str | int) else "1"
    if _PATH.match(text) and "derivationpath" in spellings:
        return "derivation_path"
    found = (spellings[reading] for reading in _readings(name[:LONGEST]) if reading in spellings)
    return next((field for field in found if field not in _FORMS or _FORMS[field].fullmatch(text)), None)


def may_refer(name: str, value: Any) -> bool:
    """Return whether an unknown field may name or describe stored objects: it has an id, a list or an object."""
    refers = _UUID.search(value[:LONGEST]) if isinstance(value, str) else isinstance(value, list | dict) and value
    return bool(refers) and not is_own_data(name)


def wrapped(name: str, value: Any, levels: int = 3) -> Iterator[tuple[str, Any]]:
    """Yield the fields inside the value of an unknown field. Of a list only the first item is searched."""
    if isinstance(value, list) and value:
        value = value[0]
    if levels and isinstance(value, dict) and letters(name) not in FREE_FORM:
        for inner in value.items():
            yield inner
            yield from wrapped(*inner, levels - 1)
