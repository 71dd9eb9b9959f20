"""The report for auditors: a verdict, what may still exist, what signatures prove, and what the file only claims."""

from collections import Counter, defaultdict
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from reshare.proofs.evidence import Evidence
from reshare.proofs.key_report import KeyReport
from reshare.proofs.lines import MoveLine
from reshare.proofs.outcomes import Record
from reshare.proofs.words import Block, Cards, Section, claimed, decision_text, when

_LEGEND = "Text in [brackets] is only claimed by the file. Times are in UTC, by each vertex's own clock."
_NO_LEDGER = "Format 1 has no ledger, so parked shares and further copies may exist. `vertex-client report` shows them."
_LIMITS = (
    "No signature shows that the file has every reshare and every copy. Compare it with another company's proof.",
    "An erasure is its holder's signed statement. No protocol can prove that data was forgotten.",
)


@dataclass(frozen=True)
class Report:
    """A proof in words.

    `is_settled`: each key has new shares, and no old share, parked share, old backup, whole key or kit is left.
    `only_kits_stand`: the keys would be settled without their recovery kits.
    `unproven`: the claimed names of the parties that no card names.
    """

    verdict: str
    is_settled: bool
    unproven: Sequence[str]
    warnings: Sequence[str]
    sentences: Sequence[str]
    sections: Sequence[Section]
    only_kits_stand: bool = False


def report_of(evidence: Evidence, cards: Cards) -> Report:
    """Return the report about a verified proof. `cards` must come from the reader, and never from the file."""
    cards = _distinct(cards)
    keys = [KeyReport(key, cards) for key in evidence.keys.values()]
    unsettled = [f"Key {key.title}: {text}" for key in keys if (text := " ".join(key.problems()))]
    unproven = sorted({name for key in keys for name in key.unproven()})
    warnings = list(unsettled)
    if kits := [block for key in keys for block in key.kit_blocks()]:
        warnings.append(f"Recovery kits stand: {len(kits)}. No reshare revokes them.")
    if backups := sum(each.count for key in keys for each in key.standing if each.is_current):
        warnings.append(f"Backups of the current shares exist: {backups}.")
    if unproven:
        more = f" and {len(unproven) - 10} more" if len(unproven) > 10 else ""
        warnings.append(f"No card proves which company is behind {', '.join(unproven[:10])}{more}.")
    if evidence.lacks_ledger:
        warnings.append(_NO_LEDGER)
    written = [
        f"About {claimed(each.scope)}, written by {claimed(each.vertex)} at {claimed(when(each.time))}."
        for each in dict.fromkeys(evidence.starts)
    ]
    standing = [key.standing_block() for key in keys if key.standing] + kits
    sections = [
        *([Section("What may still exist", (), standing)] if standing else []),
        *_vertices(keys, cards),
        *(key.proven() for key in keys),
        Section("What the file only claims", _LIMITS, list(dict.fromkeys(_claims(evidence, keys)))),
    ]
    only_kits = bool(kits) and not unsettled
    verdict = _verdict(evidence, len(unsettled)) + ", but a recovery kit stands" * only_kits
    return Report(verdict, not (unsettled or kits), unproven, warnings, [*written, _LEGEND], sections, only_kits)


def _verdict(evidence: Evidence, unsettled: int) -> str:
    total = len(evidence.keys)
    if unsettled:
        return f"{unsettled} of {total} keys are NOT settled"
    moved = all(any(not each.is_refresh for each in key.completed) for key in evidence.keys.values())
    done = "have moved" if moved or evidence.lacks_ledger else "have new shares"
    return f"{total} of {total} keys {done}, and all their old shares are erased"


def _distinct(cards: Cards) -> Cards:
    """Add digits to the names that several cards have, because each vertex chooses its own name."""
    count = Counter(cards.values())
    return {digits: name if count[name] == 1 else f"{name} ({digits})" for digits, name in cards.items()}


def _vertices(keys: Sequence[KeyReport], cards: Cards) -> Iterator[Section]:
    names = defaultdict(set)
    for key in keys:
        for party, vertices in key.key.vertices().items():
            for digits in vertices:
                names[digits].add(cards.get(digits) or key.names.of(party))
    rows = [
        (", ".join(sorted(found)[:3]), digits, "matches" if digits in cards else "NONE")
        for digits, found in names.items()
    ]
    if rows:
        text = "Each of these vertices and its parties have signed each other. Compare the digits with each company."
        table = Block("", (), ("Vertex", "Digits", "Card"), sorted(rows))
        yield Section("What signatures prove: the vertices", [text], [table])


def _claims(evidence: Evidence, keys: Sequence[KeyReport]) -> Iterator[Block]:
    complete = {(key.key.public_key, each.statement.rid.hex()) for key in keys for each in key.key.completed}
    titles = {key.key.public_key: key.title for key in keys}
    for move in evidence.moves:
        yield _move(move, complete, titles)
    for key in keys:
        undealt = [
            f"Reshare {rid[:12]} of {when(line.time)} is {claimed(line.state)}, and its dealing has not finished."
            for rid, line in key.key.undealt.items()
        ]
        decided = [f"Reshare {rid[:12]}: {_unsigned(each)}" for each, rid in key.key.unsigned_decisions.items()]
        if undealt or decided:
            yield Block(f"Key {key.title}", (*undealt, *decided))


def _move(move: MoveLine, complete: set[tuple[str, str]], titles: dict[str, str]) -> Block:
    """Return a move. Its result follows from the receipts, because the writer's approval alone moves no key."""
    left = [each for each in move.keys if (each.public_key, each.rid) not in complete]
    moved = len(move.keys) - len(left)
    result = f"{moved} of {len(move.keys)} keys moved" if moved else "NOT carried out"
    reasons = [f"Not moved: {titles[each.public_key]}. {claimed(each.reason or 'not finished')}" for each in left]
    decisions = list(map(_unsigned, move.unsigned_decisions)) or ["The writer's operators have not decided."]
    return Block(f"Move {claimed(move.move_id)} of {when(move.time)}: {result}", (*reasons, *decisions))


def _unsigned(record: Record) -> str:
    statement = f", statement {record.statement_hash}" if record.statement_hash else ""
    return f"At the writer's vertex: {claimed(decision_text(record.public(b''), record) + statement)}"
