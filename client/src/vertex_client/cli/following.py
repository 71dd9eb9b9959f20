"""The output about a request through one vertex: whose step is missing, the result, and the exit code."""

import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any, NoReturn

import typer
from vertex_input.estimates import rough_duration

from vertex_client import _error_codes as codes
from vertex_client import waiting
from vertex_client.answers import Move, Operation, PeerOutcome, RequestProgress
from vertex_client.arguments import printable
from vertex_client.calls import without_none
from vertex_client.cli.failures import (
    ENDED,
    FAILED,
    INTERRUPTED,
    PEER_STEPS,
    REJECTED,
    TIMEOUT,
    error_console,
    print_failure,
)
from vertex_client.cli.session import Session
from vertex_client.cli.show import as_json, remaining_lines
from vertex_client.cli.through import ChosenVertex
from vertex_client.errors import StillPending, VertexError
from vertex_client.watching import OperationProgress, is_over, missing_steps

# What to do about a vertex with this outcome, once the request has failed. The error has the cause of a refusal.
PLAN_PEER_STEPS = {
    "rejected": "ask its operators for the reason",
    "silent": "ask its operators whether it is running. If it is leaving the quorum, "
    "use --absent to continue without it",
} | {outcome: PEER_STEPS[outcome] for outcome in ("unreachable", "clock", "suspended")}
STAGE_NAMES = {"refused": "left out"}  # the API also says `refused` if a move was cancelled or has expired
UNHEARD = frozenset({"silent", "unreachable", "suspended"})
NEEDS_ALL = "a refresh needs all parties: if one is gone, cancel the refresh and use reshare with --absent"
ERASING = "waiting for the old shares to be deleted; `vertex-client status` shows which remain"
ERASING_AT = "waiting for the old shares to be deleted at {}; operators may have to confirm this in the console"


@dataclass
class Follower:
    """A printer of progress. Text goes to standard error, so that standard output has only the result.

    With `--json`, each change is a line on standard output, unless `only_result` is set. `admin`: the advice needs
    `--admin`.
    """

    session: Session
    chosen: ChosenVertex
    timeout: float | None
    only_result: bool = False
    admin: bool = False
    _shown: str = field(default="", init=False)

    def operation(self, operation_id: str) -> None:
        """Print an operation's progress until its end, then its result. Exit unless all has succeeded."""
        last, advice, started = None, self.ways_on(operation_id), time.monotonic()
        try:
            for last in self.chosen.vertex.watch(operation_id, timeout=self.timeout):
                if last.operation.finished_at is None:
                    if not self._shown and not self.session.json:
                        self._say(
                            f"operation {operation_id} is in progress, and continues even if you exit this command",
                            *advice,
                        )
                        self._say(*([NEEDS_ALL] if last.operation.action.endswith(".refresh") else []))
                    self._show(_operation_data(last))
                elif last.moves and "rid" in (last.operation.result or ()) and not self.session.json:
                    self._show(_operation_data(last))  # the result of one key's reshare lacks the count
            if last is not None and last.operation.action.endswith(".refresh") and last.operation.result:
                advice = advice[:1]  # it can't be cancelled any more
                last = replace(last, operation=self._wait_for_new_share(last.operation, started))
        except VertexError as error:
            steps = ["check the id and the vertex"] if last is None else _steps(error)
            self._fail(error, steps, FAILED if last is None else _code(error.peers, last.moves), operation_id)
        except (StillPending, KeyboardInterrupt) as stopped:
            self._leave(stopped, [*self._without_leavers(last.moves if last else ()), *advice], operation_id)
        if last is not None:
            self._say_what_remains(last.moves)
            self.print_result(last.operation.result, _operation_data(last))

    def _wait_for_new_share(self, operation: Operation, started: float) -> Operation:
        """Wait until a refreshed share can sign, and return its operation as it is then. That has ended earlier."""
        pause, state = waiting.FIRST_POLL, "quarantined"
        while True:
            try:
                state = self.chosen.vertex.key(operation.result["key_id"]).state
                if operation.result.get("awaited"):
                    operation = self.chosen.vertex.operation(operation.operation_id)
            except VertexError as error:
                if not waiting.is_passing(error):
                    raise StillPending(f"the new shares are stored, but their state can't be read ({error})") from error
            if state in ("parked", "discarded"):
                aborted = VertexError("failed", "the refresh was aborted, and the old shares stay in use")
                self._fail(aborted, [], ENDED, None)
            if state != "quarantined":
                return operation
            names = ", ".join(operation.result.get("awaited", ()))
            waits = ERASING_AT.format(names) if names else ERASING
            if self.timeout is not None and time.monotonic() - started >= self.timeout:
                raise StillPending(f"the refresh is {waits}")
            if not self.session.json and self._shown != waits:
                self._shown = waits
                self._say(waits)
            time.sleep(pause)
            pause = min(waiting.LONGEST_POLL, pause * 2)

    def print_result(self, result: Any, data: Mapping[str, Any] | None = None) -> None:
        """Print an operation's result. `data` is its last progress. Exit if the result names keys that have failed."""
        fields = result if isinstance(result, dict) else {}
        if self.session.json:
            self.session.line(as_json(result if self.only_result else data or {"state": "done", "result": result}))
        else:
            for line in _result_lines(fields) if fields else ["the operation is done"]:
                self.session.line(printable(line))
        if "old_shares_erased" in fields and not self.session.json:
            remain = f"old shares remain at {', '.join(fields['awaited']) or 'some vertices'}"
            remain += ", and are written off as lost, stolen or refused" if fields.get("old_shares_lost") else ""
            if fields.get("reshare_state") == "clean":
                remain += ": only restored copies were erased there, or the receipts may be forged"
            self._say("all old shares are erased" if fields["old_shares_erased"] else remain)
        for name in fields.get("without_grant", ()) if not self.session.json else ():
            warning = f"{name} won't sign your requests until its operators add this vertex to the key's callers"
            typer.echo(printable(f"warning: {warning}"), err=True)
        for plan_id in fields.get("plan_ids", ()) if not self.session.json else ():
            command = self.session.command("kits", "download", "FILE", "--plan", plan_id, at=self.chosen.at)
            self._say(f"download the kits and store them outside the vertices: {command}")
        if fields.get("failed") or (data is not None and data["failures"]):
            raise typer.Exit(FAILED)

    def move(self, move_id: str) -> None:
        """Print a move's progress until its end. Exit unless all its keys have moved."""
        last, watch = None, f"to watch it again: {self._command('watch', move_id)}"
        try:
            for last in self.chosen.vertex.watch_move(move_id, timeout=self.timeout):
                self._show(_move_data(last))
        except (StillPending, KeyboardInterrupt) as stopped:
            operation_id = last.plan.operation_id if last is not None and last.plan is not None else None
            cancel = self.ways_on(operation_id)[1:] if operation_id else []
            self._leave(stopped, [*self._without_leavers([last] if last else ()), watch, *cancel], operation_id)
        if last is None:
            return
        plan, failures = last.plan, _failures([last])
        if not self.session.json:
            for line in [_counts(last.stages), *(f"{key}: {reason}" for key, reason in failures.items())]:
                self.session.line(printable(line))
        self._say_what_remains([last])
        if plan is not None and plan.state == "failed":
            error = VertexError("failed", plan.reason or "the move has failed", peers=plan.vertices)
            self._fail(error, [], _code((), [last]), plan.operation_id)
        if last.state == "rejected" or failures:
            raise typer.Exit(REJECTED if last.state == "rejected" else FAILED)

    def ways_on(self, operation_id: str) -> list[str]:
        """Return the advice with the commands that watch and cancel an operation."""
        return [f"to {verb} it: {self._command(verb, operation_id)}" for verb in ("watch", "cancel")]

    def _say_what_remains(self, moves: Iterable[Move]) -> None:
        """Print what each company that has left in these moves can still do at the chosen vertex."""
        plans = [move.plan for move in moves if move.plan is not None and move.plan.state == "done"]
        for name in sorted({name for plan in plans for name in plan.leaving}) if not self.session.json else ():
            with suppress(VertexError):  # the leaver is this vertex, or is no peer
                self._say(*remaining_lines(self.chosen.vertex.peer(name)))

    def _without_leavers(self, moves: Iterable[Move]) -> Iterator[str]:
        """Yield the advice for each move that waits for an answer of leaving vertices."""
        for move in moves:
            if move.plan is not None and not is_over(move):
                lagging = (each.name for each in move.plan.vertices if each.outcome in UNHEARD)
                if names := ",".join(name for name in lagging if name in move.plan.leaving):
                    yield f"if {names} is gone: {self._command('continue', move.move_id, '--absent', names)}"

    def _command(self, *words: str) -> str:
        return self.session.command(*words, *(["--admin"] if self.admin else []), at=self.chosen.at)

    def _show(self, data: Mapping[str, Any]) -> None:
        """Print the progress, if it differs from that printed before."""
        text = as_json(data) if self.session.json else _progress_text(data)
        news = text if self.session.json else _milestone(data) or text
        if news != self._shown:
            self._shown = news
            if not self.session.json:
                self._say(text)
            elif not self.only_result:
                self.session.line(text)

    def _say(self, *lines: str) -> None:
        for line in lines:
            error_console().print(printable(line))

    def _leave(self, stopped: BaseException, advice: Sequence[str], operation_id: str | None) -> NoReturn:
        """Exit after a timeout or Ctrl-C. The request goes on."""
        error = VertexError(
            "pending", str(stopped) or "the command was interrupted, but the request is still in progress"
        )
        self._fail(error, advice, TIMEOUT if isinstance(stopped, StillPending) else INTERRUPTED, operation_id)

    def _fail(self, error: VertexError, steps: Sequence[str], code: int, operation_id: str | None) -> NoReturn:
        json, at = self.session.json, self.chosen.at
        print_failure(error, steps, json, peer_steps=PLAN_PEER_STEPS, operation_id=operation_id, at=at)
        raise typer.Exit(code)


def _steps(error: VertexError) -> list[str]:
    """Return what to do after an operation has failed. The same Idempotency-Key would get the same failure."""
    look = "ask the other companies to check the current quorum with `vertex-client keys`"
    if error.err_code == codes.DONE_ELSEWHERE:
        return [look]
    condition = "if you still want it" if error.err_code == codes.CANCELLED else "once the cause is fixed"
    again = f"the request has ended: {condition}, send a new request, without reusing an --idempotency-key"
    return [look, again] if error.err_code == codes.MAY_BE_DONE_ELSEWHERE else [again]


def _code(vertices: Iterable[PeerOutcome], moves: Sequence[Move]) -> int:
    """Return the exit code for a request that has failed."""
    planned = [each for move in moves if move.plan is not None for each in move.plan.vertices]  # with this vertex
    if any(each.outcome == "rejected" for each in [*vertices, *planned]):
        return REJECTED
    return ENDED if any(key.rid for move in moves for key in move.keys) else FAILED


def _failures(moves: Iterable[Move]) -> dict[str, str]:
    """Return the reasons why keys were refused or have failed, by public key."""
    keys = (key for move in moves for key in move.keys if key.stage in ("refused", "failed"))
    return {key.public_key: key.reason or key.stage for key in keys}


def _operation_data(progress: OperationProgress) -> dict[str, Any]:
    operation = progress.operation
    return {
        "operation_id": operation.operation_id,
        "state": operation.state,
        "waits": progress.waiting_for,
        "peers": [without_none(**vars(each)) for each in operation.peers],
        "decision_id": operation.decision_id,
        "move_ids": [move.move_id for move in progress.moves],
        "progress": operation.progress,
        "stages": progress.stages,
        "failures": _failures(progress.moves),
        "result": operation.result,
    }


def _move_data(move: Move) -> dict[str, Any]:
    own = move.decision_id if move.state in ("waiting", "paused") and not is_over(move) else None
    backups = move.backups_decision
    return {
        "move_id": move.move_id,
        "state": move.state if move.plan is None else move.plan.state,
        "waits": missing_steps([move], decision_id=own),
        "peers": [without_none(**vars(each)) for each in move.plan.vertices] if move.plan is not None else [],
        "decision_id": own or (backups.decision_id if backups is not None else None),
        "stages": move.stages,
        "failures": _failures([move]),
    }


def stage_counts(stages: Mapping[str, int]) -> str:
    return ", ".join(f"{number} {STAGE_NAMES.get(stage, stage)}" for stage, number in sorted(stages.items())) or "none"


def _counts(stages: Mapping[str, int]) -> str:
    return f"keys: {stage_counts(stages)}"


def _milestone(data: Mapping[str, Any]) -> str | None:
    """Return the percentage of a request that runs steadily. A line for each change would flood the terminal."""
    progress: RequestProgress | None = data.get("progress")
    if progress is None or progress.seconds_left is None:
        return None
    return f"{100 * progress.moved // progress.total}%, {progress.failed} failed"


def _progress_text(data: Mapping[str, Any]) -> str:
    progress: RequestProgress | None = data.get("progress")
    if progress is None or progress.total == 1:
        counts = [_counts(data["stages"])] if data["stages"].keys() - {"waiting"} else []
    else:
        counts = [f"keys: {progress.moved:,} moved, {progress.failed:,} failed, {progress.remaining:,} remaining"]
        if progress.seconds_left is not None:
            return f"{counts[0]}; {rough_duration(progress.seconds_left)} left"
    waits = [f"waiting for {data['waits']}"] if data["waits"] else []
    return "; ".join([*counts, *waits]) or str(data["state"])


def _result_lines(result: Mapping[str, Any]) -> Iterator[str]:
    if "old_shares_erased" in result:  # scripts read this line alone, so the old shares go to standard error
        yield f"key_id {result['key_id']}"
        return
    if "kits" in result:
        yield from (f"{key}: kit {kit_id}" for key, kit_id in result["kits"].items())
        yield from (f"{key}: no kit, because {reason}" for key, reason in result["failed"].items())
        yield from (f"kit {kit_id} from a failed attempt may also exist" for kit_id in result["unfinished"])
        return
    if "moved" not in result:
        yield from (f"{name} {value}" for name, value in result.items() if isinstance(value, str))
        return
    failed = result.get("failed") or {}
    yield _counts({"moved": len(result["moved"])} | ({"failed": len(failed)} if failed else {}))
    yield from (f"{key}: {reason}" for key, reason in failed.items())
