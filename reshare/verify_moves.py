"""`vertex verify_moves FILE` checks a file that `vertex-client proof` has written, without settings or Django.

The exit status is 0 if every approved key has moved and every old share is erased. It is 1 if not, or if the file is
forged. It is 2 if the file was not checked, because it can't be read, is no proof or has a newer format.
"""

import sys
from argparse import ArgumentParser
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from reshare.services.verify_moves import BadProof, Decided, Mismatch, NewerProof, Verdict, verify_numbered
from vertex.standalone import Failed, run
from vertex_input.errors import InputError
from vertex_input.inputs import Lines, is_json, not_json

HELP = "Check the decisions and receipts of moved keys. Name each key with an old share that may still exist."
_MARKS = ('"move_id"', '"vertex-moves/')  # a file without any of these is no proof


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument("file", type=Path, help="the output of `vertex-client proof`; - is standard input")


def check(*, file: Path, **options: Any) -> Iterator[str]:
    """Yield the result as text for people. Raise Failed unless all keys have moved and all old shares are erased."""
    decisions, keys = _verified(file)
    left = [key for key in keys if not key.moved or key.missing]
    for key in left:
        state = "has moved" if key.moved else "has not moved"
        yield _visible(f"{key.name} {state}. Old shares may exist at {', '.join(key.missing)}")
    yield f"{len(keys) - len(left)} of {len(keys)} keys have moved, and all their old shares are erased"
    yield "Decisions are not signed. Compare them with the event log (`decision.taken`):"
    for each in decisions:
        state = f"{each.state} by {each.decided_by}" if each.decided_by else each.state
        yield _visible(f"move {each.move}: {state}, statement {each.statement_hash}")
    if left:
        raise Failed(f"the proof is incomplete for {len(left)} of {len(keys)} keys")


def _verified(file: Path) -> tuple[list[Decided], list[Verdict]]:
    try:
        lines = Lines(file)
        if not lines.contains(*_MARKS):
            cause = "is not a proof of moves" if next(iter(lines), None) else "is empty"
            raise InputError(f"{lines.name} {cause}: name the output of `vertex-client proof`")
    except InputError as error:
        raise _unchecked(error) from error
    readable = _JsonLines(lines)
    try:
        result = verify_numbered(readable)
    except NewerProof as error:
        raise _unchecked(error) from error
    except BadProof as error:
        if isinstance(error, Mismatch) and readable.may_lack_lines:
            readable.refuse_damage()
        raise Failed(_visible(f"the file is not correct: {error}")) from error
    readable.refuse_damage()
    return result


class _JsonLines:
    """The lines of a proof that are JSON. They are checked in any case, so that other lines hide no forgery in them."""

    def __init__(self, lines: Lines) -> None:
        self.may_lack_lines = False
        self._lines, self._damage = lines, ""

    def __iter__(self) -> Iterator[tuple[int, str]]:
        try:
            for number, line in self._lines:
                if is_json(line):
                    yield number, line
                else:
                    self._damage = self._damage or not_json(self._lines.name, number)
                    self.may_lack_lines |= "{" in line or not line.isascii()
        except InputError as error:
            self._damage, self.may_lack_lines = self._damage or str(error), True

    def refuse_damage(self) -> None:
        """Raise Failed if a line was skipped."""
        if self._damage:
            raise _unchecked(f"{self._damage}. So the proof was NOT verified: get a new copy")


def _unchecked(error: Exception | str) -> Failed:
    return Failed(f"the file was not checked: {error}\nnothing was verified: don't rely on this proof", 2)


def _visible(text: str) -> str:
    """Escape control characters, with which text from the file could add lines to the result or hide some."""
    return "".join(each if each.isprintable() else ascii(each)[1:-1] for each in text)


def main(arguments: list[str] | None = None, prog: str = "python -m reshare.verify_moves") -> int:
    parser = ArgumentParser(prog=prog, description=HELP)
    add_arguments(parser)
    return run(check, parser, arguments)


if __name__ == "__main__":
    sys.exit(main())
