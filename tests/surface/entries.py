"""Entries of the surface: their files, and the comparison of two surfaces."""

import re
import tomllib
from collections.abc import Iterable, Iterator
from pathlib import Path

FOLDER = Path(__file__).resolve().parent
LIST = FOLDER / "list"
REQUIRES = " requires"

Surface = dict[str, set[str]]  # the words of each subject
Line = tuple[str, Iterable[str]]


def collect(lines: Iterable[Line]) -> Surface:
    """Return the surface of these lines. The words of lines with the same subject are united."""
    surface: Surface = {}
    for subject, words in lines:
        surface.setdefault(subject, set()).update(words)
    return {subject: words for subject, words in surface.items() if words or subject.endswith(REQUIRES)}


def read(area: str) -> Surface:
    """Return the listed surface of an area."""
    path = LIST / f"{area}.txt"
    lines = path.read_text().splitlines() if path.exists() else []
    return collect((subject, words.split()) for subject, _, words in (f"{line} ".partition(": ") for line in lines))


def write(area: str, surface: Surface) -> None:
    lines = (" ".join([f"{subject}:", *sorted(surface[subject], key=_natural)]) for subject in sorted(surface))
    (LIST / f"{area}.txt").write_text("".join(f"{line}\n" for line in lines))


def _natural(word: str) -> str:
    return re.sub(r"^\d+", lambda digits: digits[0].zfill(9), word)


def merge(listed: Surface, offered: Surface) -> Surface:
    """Return a surface that promises all that either of these promises."""
    merged = listed | offered
    for subject in listed.keys() & offered.keys():
        old, new = listed[subject], offered[subject]
        merged[subject] = old & new if subject.endswith(REQUIRES) else old | new
    return merged


def broken(listed: Surface, offered: Surface) -> list[str]:
    """Return the listed entries that are no longer offered, and the words that are newly required."""
    return sorted(_broken(listed, offered))


def _broken(listed: Surface, offered: Surface) -> Iterator[str]:
    for subject, words in listed.items():
        now = offered.get(subject, set())
        yield from (f"{subject}: {word}" for word in (now - words if subject.endswith(REQUIRES) else words - now))


def unlisted(listed: Surface, offered: Surface) -> list[str]:
    """Return the subjects whose lines `merge` would add or change."""
    return sorted(subject for subject, words in merge(listed, offered).items() if listed.get(subject) != words)


def exceptions() -> dict[str, str]:
    """Return the reason for each entry that was removed on purpose."""
    tables = tomllib.loads((FOLDER / "exceptions.toml").read_text())["removed"]
    return {entry: table["reason"] for table in tables for entry in table["entries"]}
