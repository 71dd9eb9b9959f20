"""The part of a report about new holders, waivers and missing shares.

It has only the writer's claims about the present. `evidence_report` has what each holder signed at its erasure.
"""

from collections.abc import Iterator

from reshare.proofs.key_report import KeyReport
from reshare.proofs.lines import HolderClaims, HolderState, MissingShares, Start
from reshare.proofs.words import Block, claimed, short, survival_text, when

_LOSSES = {
    "missing": "share missing",
    "unproved": "share was reported missing, and has not been proved since",
    "recorded": "recorded as lost",
}


def holder_warnings(report: KeyReport) -> Iterator[str]:
    """Yield a warning for each claim that a current share is missing, or that an open reshare is held."""
    for start, missing in report.key.missing:
        yield f"Key {report.title}: {_missing(report, start, missing)}"
    for start, rid, claims in report.key.holders:
        if claims.held and _is_open(report, rid):
            yield f"Key {report.title}: In reshare {rid[:12]}, {_held(start, claims.held)}"


def holder_blocks(report: KeyReport) -> Iterator[Block]:
    """Yield the missing shares, the waivers of each reshare, and the new holders of those that are open."""
    for start, missing in report.key.missing:
        yield Block(f"Key {report.title}: missing shares", (_missing(report, start, missing),))
    for start, rid, claims in report.key.holders:
        sentences, rows = list(_waivers(report, start, claims)), []
        if _is_open(report, rid):
            sentences += [f"Here {_held(start, claims.held)}"] if claims.held else []
            for holder in claims.holders:
                proof = claimed(when(holder.proved_at)) if holder.proved_at else "none"
                rows.append((report.names.of(bytes.fromhex(holder.party)), claimed(_status(holder)), proof))
        if sentences or rows:
            title = f"Key {report.title}: new holders in reshare {rid[:12]}"
            sentences.insert(0, f"According to {_writer(start)}.")
            yield Block(title, tuple(sentences), ("Holder", "Status", "Last proof"), tuple(rows))


def _is_open(report: KeyReport, rid: str) -> bool:
    """Return False if receipts, possibly from a later proof, show that the attempt has ended."""
    attempts = (attempt for attempt in report.key.attempts.values() if attempt.statement.rid.hex() == rid)
    return not any(attempt.is_complete or attempt.is_aborted for attempt in attempts)


def _writer(start: Start) -> str:
    return f"{claimed(start.vertex)} at {claimed(when(start.time))}"


def _held(start: Start, step: str) -> str:
    return f"{claimed(start.vertex)} is holding its {claimed(step)}, which has had no effect yet."


def _waivers(report: KeyReport, start: Start, claims: HolderClaims) -> Iterator[str]:
    for waiver in claims.waivers:
        yield (
            f"The operators of {claimed(start.vertex)} waived the proof of "
            f"{report.names.of(bytes.fromhex(waiver.party))}, which was {claimed(waiver.status)}, "
            f"at {claimed(when(waiver.time))}."
        )


def _status(holder: HolderState) -> str:
    text = holder.status.replace("_", " ")
    if holder.loss is not None:
        text = _LOSSES.get(holder.loss, text)
    elif holder.is_unresponsive:
        text = f"not responding since {when(holder.asked_since)}" if holder.asked_since else "can't be asked"
    elif holder.status == "silent":
        text = "no recent proof"
    warning = holder.warning and holder.warning.replace("_", " ")
    return ", ".join(filter(None, (text, "waived" if holder.is_waived else None, warning)))


def _missing(report: KeyReport, start: Start, missing: MissingShares) -> str:
    parties = {bytes.fromhex(party): name for party, name in missing.holders.items()}
    names = sorted(
        claimed(name) if name and not report.names.is_proven(party) else report.names.of(party)
        for party, name in parties.items()
    )
    survival = survival_text(missing.condition, by_shares=missing.by_shares, in_all=missing.lost_vertices)
    return (
        f"According to {_writer(start)}, the current share (generation {short(bytes.fromhex(missing.gid))}) is "
        f"MISSING, and not erased, at {', '.join(names)}. {claimed(survival)}"
    )
