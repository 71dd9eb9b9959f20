"""The output of the commands, as tables and as JSON."""

import json
from collections.abc import Iterable, Iterator
from dataclasses import asdict
from datetime import UTC, datetime
from typing import Any

from rich.console import Console, Group
from rich.live import Live
from rich.table import Table
from rich.text import Text

from vertex_client.answers import DecisionOption, NewHolder, Peer, Reshare
from vertex_client.answers.common import backups_step
from vertex_client.arguments import printable
from vertex_client.cli.situations import has_situations, situation_lines
from vertex_client.quorum import Key, MoveProgress, PartyProgress, Progress

NO_SUCH_STEP = Text("·", style="dim")
STYLES = {"clean": "bold green", "complete": "bold green", "aborted": "bold red", "failed": "bold red"}
_LOSSES = {
    "missing": "share missing",
    "unproved": "reported its share as missing, and has not proved it since",
    "recorded": "recorded as lost",
}


def as_json(value: Any) -> str:
    """Return one line of JSON, with times in ISO 8601."""
    return json.dumps(value, default=_plain, ensure_ascii=False)


def _plain(value: Any) -> Any:
    return value.isoformat() if isinstance(value, datetime) else asdict(value)


def utc(time: datetime) -> str:
    """Return a time in UTC, to the minute."""
    return f"{time.astimezone(UTC):%Y-%m-%d %H:%M}"


def text_table(columns: Iterable[str], rows: Iterable[Iterable[str]]) -> Table:
    """Return a table whose cells are plain text, without markup and control characters."""
    table = Table(*columns, box=None, header_style="dim")
    for row in rows:
        table.add_row(*(Text(printable(cell), overflow="fold") for cell in row))
    return table


def keys_table(keys: Iterable[Key]) -> Table:
    """Return a table with a line for each generation of a key."""
    table = Table("scheme", "public key", "quorum", "generation", "shares", "name", box=None, header_style="dim")
    for key in keys:
        states = ", ".join(f"{share.vertex} {share.state}" for share in key.shares)
        quorum = f"{key.threshold} of {len(key.parties) or len(key.shares)}"
        public_key, name = Text(key.public_key, overflow="fold"), Text(printable(key.name), overflow="fold")
        table.add_row(key.scheme, public_key, quorum, str(key.generation), Text(states), name)
    return table


def progress_data(progress: Progress) -> dict[str, Any]:
    """Return the progress as data for `--json`."""
    return {
        "rid": progress.rid,
        "state": progress.state,
        "complete": progress.complete,
        "clean": progress.clean,
        "lost": progress.lost,
        "deletions_required": progress.deletions_required,
        "confirmed": progress.confirmed,
        "deleted": progress.deleted,
        "waits": progress.waiting_for,
        "held": progress.held,
        "situations": {name: view.situation for name, view in progress.views.items() if view.situation},
        "vote_deadline": progress.vote_deadline,
        "new_holders": {party.name: holder for party in progress.parties if (holder := progress.holder_of(party))},
        "parties": [
            asdict(party) | {"name": party.name, "position": progress.position_of(party)} for party in progress.parties
        ],
        "failures": {name: error.err_type for name, error in progress.failures.items()},
    }


def progress_table(progress: Progress, *, refresh: bool = False) -> Group:
    """Return a table with each party's steps, and a line that names the missing step."""
    table = Table("", "", "stored", "voted", "erased", "knows", box=None, header_style="dim")
    for party in progress.parties:
        voted = _voted(party, progress.position_of(party))
        if party.vote is None and progress.held.get(party.vertex or "") in ("confirmation", "rejection"):
            voted = Text("held", style="yellow")
        is_lost = (holder := progress.holder_of(party)) is not None and holder.status == "lost"
        stored = Text("lost", style="red") if is_lost else _mark(party.stored)
        erased = Text("missing", style="red") if _was_absent(progress, party) else _mark(party.deleted)
        cells = [stored, voted, erased, _mark(party.knows)]
        table.add_row(Text(party.name, style="bold"), Text(party.role, style="dim"), *cells)
    failures = (Text(f"{name}: {error}", style="red") for name, error in progress.failures.items())
    notes = *_holders(progress), *_old_losses(progress), *failures, *_standing(progress, refresh), *_commands(progress)
    return Group(_headline(progress), table, *notes)


def _was_absent(progress: Progress, party: PartyProgress) -> bool:
    holders = (holder for view in progress.views.values() for holder in view.old_holders)
    return any((holder.keygen_id, holder.old_share) == (party.keygen_id, "absent") for holder in holders)


def _old_losses(progress: Progress) -> Iterator[Text]:
    """Yield whose old shares are lost, and whether the key depends on the new ones."""
    causes = {loss.keygen_id: loss.cause for view in progress.views.values() for loss in view.old_losses}
    for party in progress.parties:
        if _was_absent(progress, party):
            yield Text(f"old holder {party.name}: share was missing at its erasure, so it may still exist", style="red")
        elif (cause := causes.get(party.keygen_id)) in _LOSSES and not progress.complete:
            yield Text(f"old holder {party.name}: {_LOSSES[cause]}", style="red")
    if _depends_on_new_shares(progress):
        yield Text("too few old shares are left to sign: complete this reshare, or rescue its new shares", style="red")
        yield Text("  the reshare's page in the console shows which of these is possible")


def _depends_on_new_shares(progress: Progress) -> bool:
    is_short = any(view.old_quorum_short and view.state == progress.state for view in progress.views.values())
    return is_short and progress.state in ("running", "voting", "aborted")


def _headline(progress: Progress) -> Text:
    needed = progress.deletions_required
    line = Text.assemble("reshare ", (progress.rid, "dim"), "  ")
    line.append(progress.state, style=STYLES.get(progress.state, "bold yellow"))
    confirmed = [party for party in progress.parties if progress.position_of(party) == "confirmed"]
    line.append(f"  confirmed {_count(len(confirmed), needed)}, erased {_count(progress.deleted, needed)}")
    return line


def _count(done: int, needed: int | None) -> str:
    if needed is None:
        return f"{done} of ?"
    return f"{done} of {needed}" if done <= needed else f"{done} ({needed} needed)"


def holder_text(holder: NewHolder) -> str:
    """Return a new holder's status and its last proof."""
    words = []
    if holder.status == "lost":
        words.append(_LOSSES.get(holder.loss or "", "share lost"))
    elif holder.unresponsive:
        words.append(f"not responding since {utc(holder.asked_since)} UTC" if holder.asked_since else "can't be asked")
    elif holder.status in ("not_checked", "pair_state_missing"):
        words.append(holder.status.replace("_", " "))
    words.append(f"last proved its share at {utc(holder.proved_at)} UTC" if holder.proved_at else "no proof")
    words += ["waived"] if holder.waived else []
    words += [f"can't sign yet ({holder.warning.replace('_', ' ')})"] if holder.warning else []
    return printable("; ".join(words))


def _holders(progress: Progress) -> Iterator[Text]:
    for party in progress.parties:
        if holder := progress.holder_of(party):
            yield Text(f"new holder {party.name}: {holder_text(holder)}", style="red" if holder.is_blocking else "dim")


def _standing(progress: Progress, refresh: bool) -> Iterator[Text]:
    """Yield what the reshare waits for."""
    if progress.lost:
        yield Text("finished: the remaining shares are written off as lost, stolen or refused", style="yellow")
    elif refresh and progress.state == "voting" and progress.waiting_for and not (progress.held or progress.blocking):
        yield Text("waiting for the vertices, which confirm a refresh automatically unless the key's policy forbids it")
    elif has_situations(progress):
        yield from situation_lines(progress)
    elif progress.waiting_for:
        yield Text(f"waiting for {progress.waiting_for}", style="yellow")


def _commands(progress: Progress) -> Iterator[Text]:
    """Yield what operators can do other than wait, if a new holder blocks the reshare."""
    if not progress.blocking or _depends_on_new_shares(progress):
        return
    unvoted = (party for party in progress.parties if party.deleted is False and party.vote is None)
    rejecting = [party.vertex for party in unvoted if party.vertex] if progress.state == "voting" else []
    waiving = [name for name in progress.held if open_waiver(progress.views[name])]
    for action, command, names in (("reject", "abort", rejecting), ("stop waiting", "waive", waiving)):
        if names:
            yield Text(f"  to {action}: vertex-client {command} {progress.rid} {' '.join(names)}")
    if not rejecting:
        yield Text("  to replace this reshare: supersede it in the console")


def open_waiver(view: Reshare) -> DecisionOption | None:
    """Return the `waive` decision of a vertex, if its operators can choose it now."""
    return next((option for option in view.decisions if option.decision == "waive" and option.open), None)


def _mark(done: bool | None) -> Text:
    return NO_SUCH_STEP if done is None else Text("✓", style="green") if done else Text("–", style="yellow")


def _voted(party: PartyProgress, position: str | None) -> Text:
    if position is not None:
        return Text(position, style={"confirmed": "green", "followed": "dim"}.get(position, "red"))
    return NO_SUCH_STEP if party.deleted is None else Text("–", style="yellow")


def move_text(progress: MoveProgress) -> str:
    """Return the progress of a move as text, with the reason for each failure."""
    if progress.undecided:
        return f"waiting for the operators of {', '.join(progress.undecided)}"
    counts = ", ".join(f"{number} {stage}" for stage, number in sorted(progress.stages.items()))
    if progress.held_for:
        counts += printable(f"; held until the new shares at {', '.join(progress.held_for)} are proved")
    elif progress.waits_for:
        counts += f"; waiting for deletions at {', '.join(progress.waits_for)}"
    statements = [
        "waiting for " + backups_step(f"{name}'s", each.decision_id, each.until)
        for name, decisions in progress.backups_decisions.items()
        for each in decisions
    ]
    return "\n".join([counts, *statements, *(f"{key}: {reason}" for key, reason in progress.failures.items())])


def follow_progress(
    console: Console, steps: Iterable[Progress], *, json_lines: bool, refresh: bool = False
) -> Progress | None:
    """Print a reshare's progress after each change, as a table or as a line of JSON. Return the last progress."""
    last: Progress | None = None
    if json_lines:
        for last in steps:
            console.print(as_json(progress_data(last)), soft_wrap=True, markup=False, highlight=False)
    elif console.is_terminal:
        with Live(console=console, auto_refresh=False) as live:
            for last in steps:
                live.update(progress_table(last, refresh=refresh), refresh=True)
    else:
        for last in steps:
            console.print(progress_table(last, refresh=refresh))
    return last


def remaining_lines(peer: Peer) -> list[str]:
    """Return the lines about what a company can still do, or none if the answer has no such list."""
    if (remaining := peer.remaining) is None:
        return []
    lines = [remaining.summary if remaining.is_final else f"{peer.name} still has:"]
    for item in remaining.items:
        names = f" ({'; '.join(entry.name for entry in item.entries)})" if item.entries else ""
        lines.append(f"  {item.text}{names}. {item.advice}")
    return lines
