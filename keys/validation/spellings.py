"""The search for the field that a name in a request means."""

from collections.abc import Iterable, Mapping
from functools import lru_cache
from typing import Any

from keys.validation.hints import hinted
from keys.validation.synonyms import PROTECTING
from vertex_input.names import LONGEST, letters, near_miss

_letters = lru_cache(maxsize=256)(letters)


class Names:
    """A set of field names, which are also found by a near miss or a synonym."""

    def __init__(self, names: Iterable[str], synonyms: Mapping[str, str]) -> None:
        self.names = frozenset(names)
        self._plain = {letters(name): name for name in self.names}
        # One slip keeps the first or the last letter, and nearly the length. This spares most comparisons.
        self._outlines = {(len(each) + more, each[at]) for each in self._plain for more in (-1, 0, 1) for at in (0, -1)}
        self._synonyms = {letters(each): name for name in sorted(self.names) for each in synonyms.get(name, "").split()}
        hints = {letters(each): name for name in sorted(self.names) for each in PROTECTING.get(name, "").split()}
        self._hints = {
            each: name for each, name in (hints | self._synonyms | self._plain).items() if name in PROTECTING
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
