"""`vertex verify_moves FILE…` checks proofs for auditors and prints one report, without settings or Django.

The exit status is 0 if every key is settled, and the given cards name all parties. It is 1 if not, or if the file is
forged. It is 2 if nothing was checked, because the file or a card can't be read, or the file has a newer format.
Instead of 0, it is 5 if erased shares may survive in copies of enough keystores, else 4 if shares are written off
and are too few to sign, and else 3 if a recovery kit stands.
"""

import json
import re
import sys
from argparse import ArgumentParser
from collections.abc import Iterable, Iterator
from itertools import chain
from pathlib import Path
from typing import Any

from vertex_input.errors import InputError
from vertex_input.inputs import MAX_PIPED, Lines, is_json, name_of, not_json, read_input
from vertex_input.values import unquoted

from keys.cards import pasting
from keys.cards.signed import MAX_CARD, PREFIX, BadCard, Card, card_at_start, parse_card
from reshare.proofs.evidence import Evidence
from reshare.proofs.lines import BadProof, Mismatch, NewerProof
from reshare.proofs.reading import read_numbered
from reshare.proofs.rendering import as_lines, as_page, visible
from reshare.proofs.report import Report, report_of
from vertex.standalone import Failed, run

HELP = "Verify an audit proof and report who left, joined, approved and erased, and which shares may still exist."
MAX_BYTES = 1 << 20
_START = re.compile(r"[\s>]*".join(PREFIX))


def add_arguments(parser: ArgumentParser) -> None:
    proofs = "proof files from the console or the client, or - for standard input; several are checked together"
    parser.add_argument("files", type=Path, nargs="*", metavar="PROOF", help=proofs)
    cards = "files containing the companies' cards; fail unless every party matches one of the cards"
    parser.add_argument("--cards", type=Path, nargs="+", action="extend", metavar="FILE", help=cards)
    parser.add_argument("--key", metavar="PUBLIC_KEY", help="fail unless the proof covers this key")
    parser.add_argument("--page", type=Path, metavar="FILE", help="also write the report to this new HTML file")


def check(
    *,
    files: list[Path],
    cards: list[Path] | None = None,
    key: str | None = None,
    page: Path | None = None,
    **options: Any,
) -> Iterator[str]:
    """Yield the lines of the report. Raise Failed unless all keys are settled, and `cards` name all parties."""
    if not files and cards and len(cards) > 1:  # `--cards` has taken the proof that follows it
        *cards, last = cards
        files = [last]
    if not files:
        raise _unchecked("name at least one proof, as in `vertex verify_moves proof.jsonl --cards cards.txt`")
    try:
        known = read_cards(cards or ())
    except InputError as error:
        raise _unchecked(error) from error
    evidence = _verified(files)
    if key is not None and unquoted(key).lower().removeprefix("0x") not in evidence.keys:
        raise Failed(visible(f"the proof doesn't cover the key {key}: it covers {', '.join([*evidence.keys][:3])}"))
    report = report_of(evidence, known)
    yield from as_lines(report)
    if page is not None:
        _write_page(report, page)
    faults = [] if report.is_final else [f"the proof is incomplete: {report.verdict}"]
    if not known:
        faults.append("no company was verified: get each company's card from that company, and add --cards FILE")
    elif report.is_refused:
        faults.append(
            f"your cards don't prove who is behind {', '.join(report.unproven[:10])}: see the report for details"
        )
    if faults:
        raise Failed(visible(", and ".join(faults)))
    if report.keystore_copies_could_sign:
        raise Failed(
            "too few holders have ruled out copies of their keystores or backups: see the report for details", 5
        )
    if report.only_lost_shares_stand:
        raise Failed(f"{report.verdict}. Losses are not proven by any signature", 4)
    if report.only_kits_stand:
        raise Failed("the old shares are erased, but the custodians of a recovery kit can still recover a key", 3)


def _write_page(report: Report, path: Path) -> None:
    try:
        with path.open("x", encoding="utf-8") as out:
            out.write(as_page(report))
    except OSError as error:
        raise Failed(f"{path} can't be written: {error.strerror}", 2) from error


def _verified(files: list[Path]) -> Evidence:
    """Verify each proof alone, so that an error names its file, and then all of them together."""
    proofs = [_opened(file) for file in files]
    if len(proofs) == 1:
        return _verified_alone(proofs[0], "the file")
    for lines in proofs:
        _verified_alone(lines, lines.name)
    try:
        return read_numbered(chain(*proofs))
    except BadProof as error:
        raise Failed(visible(f"the proofs contradict each other: {error}")) from error


def _opened(file: Path) -> Lines:
    try:
        lines = Lines(file)
        if file.is_file() and file.stat().st_size > MAX_PIPED:
            raise InputError(f"{file} exceeds the limit of {MAX_PIPED:,} bytes: request a proof for a shorter period")
        if cause := _why_no_proof(lines):
            raise InputError(f"{lines.name} {cause}: use a proof from the console or `vertex-client report`")
    except InputError as error:
        raise _unchecked(error) from error
    return lines


def _verified_alone(lines: Lines, name: str) -> Evidence:
    readable = _JsonLines(lines)
    try:
        result = read_numbered(readable)
    except NewerProof as error:
        raise _unchecked(error) from error
    except BadProof as error:
        if isinstance(error, Mismatch) and readable.may_lack_lines:
            readable.refuse_damage()
        raise Failed(visible(f"{name} failed verification: {error}")) from error
    readable.refuse_damage()
    return result


def _why_no_proof(lines: Lines) -> str | None:
    if lines.contains('"move_id"', '"vertex-moves/'):
        return _other_json(lines)
    if lines.contains('"vertex-receipts/'):
        return "is a receipts file meant for a vertex"
    if lines.contains('"preimage"'):
        return None
    return "is not a proof of moves" if next(iter(lines), None) else "is empty"


def _other_json(lines: Lines) -> str | None:
    """Return the kind of a file whose lines are all JSON, and none a proof's. Such a file is no forgery."""
    fields: set[str] = set()
    try:
        for _, line in lines:
            fields = set(entry) if isinstance(entry := json.loads(line), dict) else set()
            if {"line", "preimage"} & fields or {"move_id", "vertex"} <= fields or {"key", "receipts"} <= fields:
                return None
            if '"vertex-moves/' in line and "format" in fields:
                return None
    except (ValueError, RecursionError):  # the reader names the damage
        return None
    return (
        "is a full GET /report response, with the proof in its `proof` field"
        if "proof" in fields
        else "is not a proof of moves"
    )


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
                    self._damage = self._damage or not_json(self._lines, number)
                    self.may_lack_lines |= "{" in line or not line.isascii()
        except InputError as error:
            self._damage, self.may_lack_lines = self._damage or str(error), True

    def refuse_damage(self) -> None:
        """Raise Failed if a line was skipped."""
        if self._damage:
            raise _unchecked(f"{self._damage}. The proof was NOT verified: get a new copy")


def _unchecked(error: Exception | str) -> Failed:
    return Failed(f"the file was not checked: {error}\nnothing was verified: don't rely on this proof", 2)


def main(arguments: list[str] | None = None, prog: str = "python -m reshare.verify_moves") -> int:
    parser = ArgumentParser(prog=prog, description=HELP)
    add_arguments(parser)
    return run(check, parser, arguments)


def read_cards(paths: Iterable[Path]) -> dict[str, str]:
    """Return the names on the cards in these files, by their digits. Raise InputError.

    The cards may be wrapped, quoted, and among any other text.
    """
    cards = (card for path in paths for card in _cards_in(read_input(path, MAX_BYTES), name_of(path)))
    return {card.digits: card.name for card in cards}


def _cards_in(text: str, name: str) -> list[Card]:
    if '"vertex-moves/' in text:
        raise InputError(
            f"{name} is a proof, not a card file: name proofs before --cards, and get each card from its company"
        )
    try:
        return [parse_card(text)]
    except BadCard:
        cards = [card for start in _START.finditer(text) if (card := _card_at(start, name))]
    if not cards:
        raise InputError(f"{name} contains no card: save the output of `vertex card`, including the line with {PREFIX}")
    beside = pasting.card_and_digits(pasting.without_mail_marks(text))[1]
    if set(beside) - {pasting.bare_digits(card.digits) for card in cards}:
        raise InputError(f"{name} contains a fingerprint that matches none of its cards. Ask for the cards again")
    return cards


def _card_at(found: re.Match[str], name: str) -> Card | None:
    try:
        return card_at_start(found.string[found.start() : found.start() + 2 * MAX_CARD])
    except BadCard as error:
        if found.string[found.end() : found.end() + 1].isspace():  # a sentence that announces a card
            return None
        line = found.string.count("\n", 0, found.start()) + 1
        raise InputError(f"{name}, the card in line {line}: {error}") from error


if __name__ == "__main__":
    sys.exit(main())
