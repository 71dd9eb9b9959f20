"""The commands about reshares."""

import time
from typing import Annotated

import typer

from vertex_client.answers import Reshare
from vertex_client.arguments import printable
from vertex_client.cli import plans
from vertex_client.cli.failures import ENDED, FAILED, error_console, print_failures
from vertex_client.cli.session import (
    NAMES,
    AnyRid,
    IdempotencyKey,
    ProposedCallers,
    PublicKey,
    Reason,
    RequestReason,
    Rid,
    Seconds,
    Session,
    Through,
    Watch,
    Yes,
    refuse_without_through,
    split_names,
    typed_id,
)
from vertex_client.cli.show import (
    as_json,
    follow_progress,
    holder_text,
    move_text,
    open_waiver,
    progress_data,
    progress_table,
)
from vertex_client.cli.situations import effect_lines
from vertex_client.cli.through import chosen_key, chosen_keys
from vertex_client.errors import QuorumError
from vertex_client.quorum import MoveProgress, Progress, Quorum, Reshared
from vertex_client.quorum.together import Answers

POLL = 0.2  # seconds between two requests for the progress
CAST_WITHIN = 5.0  # seconds to wait until an accepted vote appears in the progress
_QUESTIONS = {"confirm": "Permanently delete the old shares of {}?", "reject": "Vote against this reshare at {}?"}
WAIVER_RISK = (
    "A silent holder then counts as having its share. If it doesn't, erasing the old shares can lose the key for good. "
    "In a move, this covers the same vertices in all keys."
)


def refresh(
    context: typer.Context,
    public_key: PublicKey,
    *,
    reason: RequestReason = None,
    through: Through = None,
    idempotency_key: IdempotencyKey = None,
    watch: Watch = True,
    timeout: Seconds = None,
) -> None:
    """Replace a key's shares without changing its quorum. Every party takes part, and the old shares are erased."""
    session: Session = context.obj
    with session.quorum(only=through) as quorum, chosen_key(session, quorum, public_key, through) as one:
        if one is not None:
            plans.refresh(plans.Request(session, one, idempotency_key, watch, timeout, reason=reason), one)
            return
        refuse_without_through("a refresh", {"--idempotency-key": idempotency_key, "--reason": reason})
        _follow(session, quorum, quorum.refresh(quorum.find(public_key)), watch, timeout, refresh=True)


def reshare(
    context: typer.Context,
    public_key: PublicKey,
    to: Annotated[str, typer.Option(help="Vertices in the new quorum, e.g. a,b,d or a b d", metavar=NAMES)],
    threshold: Annotated[int, typer.Option("--threshold", "-t", help="How many vertices must sign afterwards")],
    *,
    absent: Annotated[
        str | None, typer.Option(help="Leaving vertices that won't take part, e.g. b,c or b c", metavar=NAMES)
    ] = None,
    deletions: Annotated[
        int | None, typer.Option(help="How many old shares must be erased, by default n − t + 1")
    ] = None,
    kit: Annotated[
        list[str] | None, typer.Option(help="Let vertices join even though this recovery kit stays valid (repeatable)")
    ] = None,
    approve: Annotated[
        bool, typer.Option("--approve", help="In a room, first approve the new quorum at each old holder (admin)")
    ] = False,
    callers: ProposedCallers = None,
    reason: RequestReason = None,
    through: Through = None,
    idempotency_key: IdempotencyKey = None,
    watch: Watch = True,
    timeout: Seconds = None,
) -> None:
    """Reshare one key to other vertices. The new shares can sign once enough old ones are erased."""
    session: Session = context.obj
    with session.quorum(only=through) as quorum, chosen_key(session, quorum, public_key, through) as one:
        if one is not None:
            if deletions is not None:
                raise ValueError(
                    "--deletions needs a room, but this reshare goes through one vertex: remove the option"
                )
            if kit:
                raise ValueError(
                    "--kit needs a room. In a reshare through one vertex, operators accept the kits: remove the option"
                )
            if approve:
                raise ValueError(
                    "--approve needs a room. Through one vertex, operators approve after the request: remove the option"
                )
            plans.reshare(
                plans.Request(session, one, idempotency_key, watch, timeout, callers, reason),
                one,
                to,
                threshold,
                absent,
            )
            return
        refuse_without_through(
            "a reshare",
            {"--idempotency-key": idempotency_key, "--callers": callers, "--reason": None if approve else reason},
        )
        key, kits = quorum.find(public_key), [typed_id("a kit", each) for each in kit or ()]
        new, away = split_names(quorum, to), split_names(quorum, absent) if absent else ()
        if approve:
            quorum.approve_reshare(key, new, threshold, absent=away, reason=reason).all("approval")
        moved = quorum.reshare(key, new, threshold, absent=away, deletions_required=deletions, kits=kits)
        if not set(key.unanswered) <= set(away):
            session.warn_of_missing_parties(key)
        _follow(session, quorum, moved, watch, timeout)


def move(
    context: typer.Context,
    leaving: Annotated[str, typer.Option("--from", help="The vertex to move the keys from")],
    joining: Annotated[str, typer.Option("--to", help="The vertex that gets new shares")],
    public_keys: Annotated[list[str] | None, typer.Argument(help="Public keys. Default: all keys at --from")] = None,
    *,
    absent: Annotated[bool, typer.Option(help="The --from vertex is gone or refuses to take part")] = False,
    callers: ProposedCallers = None,
    reason: RequestReason = None,
    through: Through = None,
    idempotency_key: IdempotencyKey = None,
    watch: Watch = True,
    timeout: Seconds = None,
) -> None:
    """Reshare many keys to replace one vertex with another, with one approval at each vertex.

    A move through one vertex continues even if you exit. If you call several vertices, rerun the command to resume.
    """
    session: Session = context.obj
    with session.quorum(only=through) as quorum, chosen_keys(session, quorum, public_keys or (), through) as found:
        if found is not None:
            request = plans.Request(session, found, idempotency_key, watch, timeout, callers, reason)
            plans.move(request, leaving, joining, found.key_ids, absent=absent)
            return
        refuse_without_through(
            "a move",
            {
                "--idempotency-key": idempotency_key,
                "--callers": callers,
                "--reason": reason,
                "--no-watch": None if watch else True,
            },
        )
        leaving, joining = _one_name(quorum, "--from", leaving), _one_name(quorum, "--to", joining)
        keys = quorum.keys_at(leaving, public_keys or (), absent=absent)
        if not keys:
            raise ValueError(f"{leaving} has no keys that can sign")
        last: MoveProgress | None = None
        for last in quorum.move(keys, leaving, joining, absent=absent, timeout=timeout):
            session.line(as_json(last) if session.json else move_text(last))
        if last is None or last.failures:
            raise typer.Exit(FAILED)


def status(
    context: typer.Context,
    rid: AnyRid = None,
    watch: Watch = False,
    timeout: Seconds = None,
) -> None:
    """Show the progress of one reshare, or of all open ones."""
    session: Session = context.obj
    with session.quorum() as quorum:
        if rid is not None and watch:
            _watch(session, quorum, rid, timeout)
            return
        rids = [rid] if rid is not None else quorum.unfinished_reshares()
        if not rids and not session.json:
            session.line("no open reshares")
        for name in rids:
            _print(session, quorum.progress(name))


def confirm(
    context: typer.Context,
    rid: Rid,
    at: Annotated[list[str], typer.Argument(help="The vertices whose old shares are to be deleted")],
    reason: Reason = None,
    exports_destroyed: Annotated[
        bool, typer.Option(help="Declare that all exported copies of the shares are destroyed")
    ] = False,
    yes: Yes = False,
) -> None:
    """Confirm the deletion of old shares (admin). This can't be undone."""
    session: Session = context.obj
    with session.quorum() as quorum:
        at = split_names(quorum, at)
        if not yes:
            _ask(session, quorum.progress(rid, as_admin=True), "confirm", at)
        answered = quorum.confirm(rid, at, reason=reason, exports_destroyed=exports_destroyed or None)
        _report_votes(session, quorum, rid, answered)


def abort(
    context: typer.Context,
    rid: Rid,
    at: Annotated[list[str], typer.Argument(help="The vertices that vote against the reshare")],
    reason: Reason = None,
    yes: Yes = False,
) -> None:
    """Reject a reshare (admin). If it is aborted, the old shares stay in use."""
    session: Session = context.obj
    with session.quorum() as quorum:
        at = split_names(quorum, at)
        if not yes:
            _ask(session, quorum.progress(rid, as_admin=True), "reject", at)
        answered = quorum.abort(rid, at, reason=reason)
        _report_votes(session, quorum, rid, answered)


def waive(
    context: typer.Context,
    rid: Rid,
    at: Annotated[list[str], typer.Argument(help="The vertices that are to stop waiting")],
    reason: Reason = None,
    checked_with_holders: Annotated[
        bool,
        typer.Option("--checked-with-holders", help="Declare that you have asked the holders about their new shares"),
    ] = False,
    yes: Yes = False,
) -> None:
    """Stop waiting for new holders that are lost or not responding (admin). A mistake can lose the key."""
    session: Session = context.obj
    with session.quorum() as quorum:
        at = split_names(quorum, at)
        if yes and not checked_with_holders:
            raise ValueError(
                "ask the holders whether they still have their new shares, then add --checked-with-holders"
            )
        hashes = {} if yes else _ask_to_waive(quorum.progress(rid, as_admin=True), at)
        answered = quorum.waive(rid, at, checked_with_holders=True, reason=reason, statement_hashes=hashes)
        for name, view in () if session.json else answered.answers.items():
            is_proposed = (option := open_waiver(view)) is not None and option.proposed_by is not None
            session.line(f"{name}: {'another operator must approve it in the console' if is_proposed else 'waived'}")
        _print(session, _progress_after(quorum, rid, answered))
        if answered.failures:
            print_failures(error_console(), answered.failures, session.json)
            raise typer.Exit(FAILED)


def carry(context: typer.Context, rid: Rid) -> None:
    """Copy a reshare's receipts from each vertex to all the others."""
    session: Session = context.obj
    with session.quorum() as quorum:
        new = {name: each.new for name, each in quorum.copy_receipts(rid).all("carry").items()}
        session.line(as_json(new) if session.json else "\n".join(f"{name}: {count} new" for name, count in new.items()))


def _one_name(quorum: Quorum, option: str, typed: str) -> str:
    first, *others = split_names(quorum, typed)
    if others:
        raise ValueError(f"{option} takes one vertex: rerun the command for each")
    return first


def _print(session: Session, progress: Progress) -> None:
    if session.json:
        session.line(as_json(progress_data(progress)))
    else:
        session.console.print(progress_table(progress))


def _follow(
    session: Session, quorum: Quorum, moved: Reshared, watch: bool, timeout: float | None, *, refresh: bool = False
) -> None:
    if watch:
        _watch(session, quorum, moved.rid, timeout, refresh=refresh)
    else:
        session.line(as_json(moved) if session.json else moved.rid)


def _watch(session: Session, quorum: Quorum, rid: str, timeout: float | None, *, refresh: bool = False) -> None:
    last = follow_progress(
        session.console, quorum.watch(rid, timeout=timeout), json_lines=session.json, refresh=refresh
    )
    if last is None or not last.complete:
        raise typer.Exit(ENDED)


def _ask(session: Session, progress: Progress, action: str, at: list[str]) -> None:
    """Show the reshare and what the action would do, and ask for a confirmation."""
    session.console.print(progress_table(progress), *effect_lines(progress, action, at), sep="\n")
    typer.confirm(_QUESTIONS[action].format(", ".join(at)), abort=True)


def _ask_to_waive(progress: Progress, at: list[str]) -> dict[str, str]:
    """Show whom each vertex would waive, and ask for a confirmation. Return the hashes of what was shown, by vertex."""
    names, hashes = {party.keygen_id: party.name for party in progress.parties}, {}
    for name in at:
        if (view := progress.views.get(name)) is None:
            raise ValueError(
                f"nothing was waived, because {name} did not show this reshare: run `vertex-client status`"
            )
        if (option := open_waiver(view)) is None:
            reasons = (each.why_not for each in view.decisions if each.decision == "waive")
            raise ValueError(printable(f"{name} can't waive a proof: {next(reasons, 'it offers no waiver')}"))
        hashes[name] = option.statement_hash
        for holder in view.new_holders:
            if holder.is_blocking and (holder.loss or not holder.here):
                typer.echo(f"{name} stops waiting for {names[holder.keygen_id]}: {holder_text(holder)}", err=True)
    typer.echo(WAIVER_RISK, err=True)
    typer.confirm("Have you checked with these holders, and do you want to go ahead?", abort=True, err=True)
    return hashes


def _progress_after(quorum: Quorum, rid: str, answered: Answers[Reshare]) -> Progress:
    """Return the progress after a vote. A failed reading must not make an accepted vote look like a failure."""
    try:
        return quorum.progress(rid, as_admin=True)
    except QuorumError as error:
        if not answered.answers:
            raise
        return Progress.from_views(rid, answered.answers, error.failures)


def _report_votes(session: Session, quorum: Quorum, rid: str, answered: Answers[Reshare]) -> None:
    """Wait until the accepted votes appear in the reshare's progress, then print it and the failures."""
    deadline = time.monotonic() + CAST_WITHIN
    while True:
        now = _progress_after(quorum, rid, answered)
        missing = [each for each in now.parties if each.vertex in answered.answers and each.vote is None]
        if not missing or time.monotonic() > deadline:
            break
        time.sleep(POLL)
    if not session.json and answered.answers:
        session.line(f"{', '.join(answered.answers)}: accepted")
        if uncast := [each.name for each in missing if each.vertex not in (*now.failures, *now.held)]:
            session.line(
                f"{', '.join(uncast)}: vote not cast yet; another operator may have to approve it in the console"
            )
    _print(session, now)
    if answered.failures:
        print_failures(error_console(), answered.failures, session.json)
        raise typer.Exit(FAILED)
