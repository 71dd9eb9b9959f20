"""The report for auditors: a verdict, what may still exist, what signatures prove, and what the file only claims."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from reshare.proofs import period_report
from reshare.proofs.card_report import CardReport, Source, distinct
from reshare.proofs.erasure_report import erasure_blocks
from reshare.proofs.evidence import Evidence
from reshare.proofs.holder_report import holder_blocks, holder_warnings
from reshare.proofs.key_report import KeyReport
from reshare.proofs.lines import GivenReason, MoveLine, ReshareLine, Start
from reshare.proofs.outcomes import DecisionRecord
from reshare.proofs.words import Block, Cards, Section, claimed, decision_text, when

_LEGEND = (
    "Text in [brackets] is claimed by the file but not proven. Times are in UTC, according to each vertex's own "
    "clock. A reshare moves a key to new shares. A party is the holder of one share, and digits are a card's "
    "fingerprint."
)
_NO_LEDGER = (
    "Format 1 doesn't include the ledger, so parked shares and other copies may exist. Run `vertex-client report` to "
    "see them."
)
_LOSS = (
    "Losses, thefts and refusals are claimed by the vertex that wrote this file and are not proven by any signature. "
    "Such a share may still exist. It can sign only with enough other shares of its own generation."
)
_CAUSES = {"lost": "lost", "stolen": "stolen", "refused": "erasure refused"}
_COPIES = (
    "Erasing a share doesn't remove it from earlier snapshots or backups of the keystore. Once these are gone, each "
    "holder's operators can state that under “Old shares” in their console. Then export a new proof."
)
_LIMITS = (
    "Signatures can't prove that the file includes a key's first and last reshares, every failed attempt and every "
    "copy. Compare it with another company's proof.",
    "The evidence for an erasure is the holder's signed statement. No protocol can prove that data was really erased.",
)


@dataclass(frozen=True)
class Report:
    """A proof in words.

    `is_settled`: each key has new shares, and no old share, parked share, old backup, whole key or kit is left.
    `only_kits_stand`: the keys would be settled without their recovery kits.
    `only_lost_shares_stand`: besides any kits, all that is left are lost, stolen or refused shares, too few to sign.
    `keystore_copies_could_sign`: erased shares may survive in copies of enough keystores. All three are then false.
    `is_final`: no holder has anything left to erase.
    `unproven`: the claimed names of the parties that no card names.
    `is_refused`: the reader has given cards, and they don't name all parties.
    """

    verdict: str
    is_settled: bool
    unproven: Sequence[str]
    warnings: Sequence[str]
    sentences: Sequence[str]
    sections: Sequence[Section]
    only_kits_stand: bool = False
    only_lost_shares_stand: bool = False
    keystore_copies_could_sign: bool = False
    is_final: bool = False
    is_refused: bool = False


def report_of(evidence: Evidence, cards: Cards, source: Source = "reader") -> Report:
    """Return the report about a verified proof. `cards` must come from the `source`, and never from the file.

    The worst finding is the verdict, and the warnings have all findings.
    """
    cards = distinct(cards, evidence)
    keys = [KeyReport(key, cards) for key in evidence.keys.values()]
    identities = CardReport(evidence, keys, cards, source)
    unsettled = [f"Key {key.title}: {text}" for key in keys if (text := " ".join(key.problems()))]
    kits, has_losses = [block for key in keys for block in key.kit_blocks()], any(key.lost_shares for key in keys)
    in_copies = any(key.in_copies for key in keys)
    could_sign = bool(unsettled) or in_copies or not keys  # without a reshare, nothing is proven
    verdict = _verdict(evidence, keys, len(unsettled))
    if kits and not could_sign:
        verdict += ", but a recovery kit stands"
    if current_shares := period_report.headline(evidence.starts):
        verdict = f"Old shares: {verdict}. {current_shares}"
    if any(key.key.missing for key in keys):
        verdict += ". Current shares are reported as MISSING"
    warnings = [*unsettled, *(f"Key {key.title}: {text}" for key in keys if (text := " ".join(key.remarks())))]
    warnings += dict.fromkeys(text for key in keys for text in holder_warnings(key))
    warnings += period_report.warnings(evidence.starts, evidence.keys.keys())
    if in_copies:
        warnings.append(_COPIES)
    if has_losses:
        warnings.append(_LOSS)
    if kits:
        warnings.append(f"Recovery kits exist: {len(kits)}. Resharing doesn't revoke them.")
    current = (remnant for key in keys for remnant in key.standing if remnant.is_current)
    if backups := sum(remnant.count for remnant in current if remnant.kind != "stolen"):
        warnings.append(f"Backups of the current shares exist: {backups}.")
    if identities.refusal and unsettled:
        warnings.append(f"Also {identities.refusal}.")
    warnings += identities.warnings()
    if identities.refusal and not unsettled:
        warnings.append(f"If the parties are real, {verdict}.")
        verdict = identities.refusal
    if evidence.lacks_ledger:
        warnings.append(_NO_LEDGER)
    written = dict.fromkeys(
        f"About {claimed(start.scope)}, written by {claimed(start.vertex)} at {claimed(when(start.time))}."
        for start in evidence.starts
    )
    standing = [key.standing_block() for key in keys if key.standing or key.in_copies] + kits
    sections = [
        *period_report.sections(evidence.starts),
        *([Section("What may still exist", (), standing)] if standing else []),
        *identities.sections(),
        *(key.proven() for key in keys),
        Section("What the file only claims", _LIMITS, list(dict.fromkeys(_claims(evidence, keys)))),
    ]
    return Report(
        verdict=verdict,
        is_settled=not (could_sign or has_losses or kits),
        unproven=identities.unproven,
        warnings=warnings,
        sentences=[*written, identities.origin, _LEGEND],
        sections=sections,
        only_kits_stand=bool(kits) and not (could_sign or has_losses),
        only_lost_shares_stand=has_losses and not could_sign,
        keystore_copies_could_sign=in_copies,
        is_final=bool(keys) and not unsettled,
        is_refused=bool(identities.refusal),
    )


def _verdict(evidence: Evidence, keys: Sequence[KeyReport], unsettled: int) -> str:
    if not keys:
        return "no key was reshared, so NOTHING is proven"
    has_others = any(key.public_key not in evidence.keys for start in evidence.starts for key in start.keys)
    number, total = len(keys), f"{len(keys)} reshared" if has_others else len(keys)
    if unsettled:
        return f"{unsettled} of {total} keys are NOT settled"
    moved = all(any(not attempt.is_refresh for attempt in key.completed) for key in evidence.keys.values())
    done = "have moved" if moved or evidence.lacks_ledger else "have new shares"
    if any(key.in_copies for key in keys):
        kinds = {remnant.kind for key in keys for quorum in key.in_copies for remnant in quorum.holdings}
        places = "backup directories" if kinds == {"automatic"} else "keystores"
        return f"{number} of {total} keys {done}, but erased shares MAY SURVIVE in copies of {places}"
    if losses := [key.lost_shares for key in keys if key.lost_shares]:
        causes = [words for cause, words in _CAUSES.items() if any(cause in key.write_offs for key in keys)]
        shares = "one obsolete share" if sum(losses) == 1 else f"{sum(losses)} obsolete shares"
        fate = "lost" if causes == ["lost"] else f"not erased ({', '.join(causes)})"
        left = f"{shares} {fate}, too few of any one generation to sign"
        return f"{len(losses)} of {total} keys: {left}. All other old shares are erased"
    return f"{number} of {total} keys {done}, and all their old shares are erased"


def _claims(evidence: Evidence, keys: Sequence[KeyReport]) -> Iterator[Block]:
    complete = {(key.key.public_key, attempt.statement.rid.hex()) for key in keys for attempt in key.key.completed}
    titles = {key.key.public_key: key.title for key in keys}
    for move in evidence.moves:
        yield _move(move, complete, titles)
    for key in keys:
        undealt = [
            f"Reshare {rid[:12]} of {when(line.time)} is {claimed(line.state)}, and its new shares have not all been "
            "distributed."
            for rid, line in key.key.undealt.items()
        ]
        decided = [f"Reshare {rid[:12]}: {_unsigned(decision)}" for decision, rid in key.key.unsigned_decisions.items()]
        decided += [text for start, line in key.key.explained for text in _explanation(start, line)]
        if undealt or decided:
            yield Block(f"Key {key.title}", (*undealt, *decided))
        yield from holder_blocks(key)
        yield from erasure_blocks(key)


def _explanation(start: Start, line: ReshareLine) -> Iterator[str]:
    where = f"Reshare {line.rid[:12]} at {claimed(start.vertex)}:"
    if line.asked_by:
        yield f"{where} asked for by {claimed(line.asked_by)}."
    yield from (f"{where} {_reason(given)}" for given in line.reasons)


def _reason(given: GivenReason) -> str:
    return f"{claimed(given.actor.removeprefix('operator:'))} gave the reason {claimed(given.text)}."


def _move(move: MoveLine, complete: set[tuple[str, str]], titles: dict[str, str]) -> Block:
    """Return a move. Its result follows from the receipts, because the writer's approval alone moves no key."""
    left = [moved_key for moved_key in move.keys if (moved_key.public_key, moved_key.rid) not in complete]
    moved = len(move.keys) - len(left)
    result = f"{moved} of {len(move.keys)} keys reshared" if moved else "NOT carried out"
    reasons = [
        f"Not reshared: {titles[moved_key.public_key]}. {claimed(moved_key.reason or 'not finished')}"
        for moved_key in left
    ]
    if (given := move.request_reason) is not None:
        reasons.append(f"The reason, in the words of {claimed(given.given_by)}: {claimed(given.text)}")
    decisions = list(map(_unsigned, move.unsigned_decisions)) or [
        "The writer's operators have neither approved nor rejected it."
    ]
    decisions += map(_reason, move.reasons)
    return Block(f"Request {claimed(move.move_id)} of {when(move.time)}: {result}", (*reasons, *decisions))


def _unsigned(record: DecisionRecord) -> str:
    statement = f", statement {record.statement_hash}" if record.statement_hash else ""
    return f"At the writer's vertex: {claimed(decision_text(record.public(b''), record) + statement)}"
