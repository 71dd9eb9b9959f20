"""A warning for operators: how grave it is, what could go wrong, and what to do about it."""

from collections.abc import Iterable
from enum import IntEnum
from typing import NamedTuple


class Rank(IntEnum):
    """The gravity of a warning. Pages show the lowest value first."""

    DANGER = 1  # funds could be taken or lost
    CAUTION = 2  # protection shrinks, or something won't work
    NOTE = 3  # a usual consequence


class Risk(NamedTuple):
    """One warning. `can_change` is true if it is about the present, which a decision's statement doesn't bind."""

    rank: Rank
    text: str
    advice: str
    can_change: bool = False


def danger(text: str, advice: str) -> Risk:
    """Return a warning that funds could be taken or lost."""
    return Risk(Rank.DANGER, text, advice)


def caution(text: str, advice: str) -> Risk:
    """Return a warning that protection shrinks, or that something won't work."""
    return Risk(Rank.CAUTION, text, advice)


def note(text: str, advice: str) -> Risk:
    """Return a warning about a usual consequence."""
    return Risk(Rank.NOTE, text, advice)


def ranked(risks: Iterable[Risk]) -> list[Risk]:
    """Return each warning once, the gravest first."""
    return sorted(dict.fromkeys(risks), key=lambda risk: risk.rank)
