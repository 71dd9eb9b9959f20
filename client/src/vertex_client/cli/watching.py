"""The commands that list, watch and continue moves at one vertex."""

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from typing import Annotated, Any

import typer

from vertex_client.answers import MoveLine
from vertex_client.calls import Call
from vertex_client.cli.failures import FAILED, NEXT_STEPS, print_failure
from vertex_client.cli.following import PLAN_PEER_STEPS, Follower, stage_counts
from vertex_client.cli.plans import names
from vertex_client.cli.session import NAMES, AtOne, Seconds, Session, Watch, typed_id
from vertex_client.cli.show import as_json, text_table, utc
from vertex_client.cli.through import ChosenVertex, chosen_vertex
from vertex_client.config import example_of
from vertex_client.errors import VertexError
from vertex_client.vertex import Vertex

Admin = Annotated[bool, typer.Option("--admin", help="Use the admin token to access all users' requests")]
STEPS = {name: NEXT_STEPS[name] for name in ("unreachable", "bad_answer", "access_denied", "vertex_stopped")} | {
    "not_found": "check the id and the vertex (vertex-client moves). Another user's request needs --admin"
}


def moves(context: typer.Context, at: AtOne = None, admin: Admin = False) -> None:
    """List a vertex's reshare requests (moves), oldest first."""
    session: Session = context.obj
    with _vertex(session, at, admin) as chosen:
        listed = chosen.vertex.each(Vertex.moves(limit=1000))
        if session.json:
            session.line(as_json(list(listed)))
            return
        lines: list[MoveLine] = []
        try:
            lines.extend(listed)
        finally:  # a later page's failure loses no earlier page
            if lines:
                _print_moves(session, lines)
        if not lines:
            session.line("no moves" if admin else "this user has no moves; add --admin to list all users' moves")


def watch(
    context: typer.Context,
    id: Annotated[str, typer.Argument(help="An operation id or a move id")],
    at: AtOne = None,
    admin: Admin = False,
    timeout: Seconds = None,
) -> None:
    """Follow a request sent through one vertex, and show what it is waiting for. `--timeout 0` checks once."""
    session: Session = context.obj
    with _vertex(session, at, admin) as chosen:
        wanted = typed_id("an operation or a move", id)
        operation, move = Vertex.operation(wanted), Vertex.move(wanted)
        with _owner(session, chosen, [operation, move]) as (owner, found):
            follower = Follower(session, owner, timeout, admin=admin)
            (follower.operation if found is operation else follower.move)(wanted)


def continue_move(
    context: typer.Context,
    move: Annotated[str, typer.Argument(help="The move's id, which `vertex-client moves` lists")],
    *,
    absent: Annotated[
        str | None, typer.Option(help="Leaving vertices that won't take part, e.g. b,c or b c", metavar=NAMES)
    ] = None,
    at: AtOne = None,
    admin: Admin = False,
    watch: Watch = True,
    timeout: Seconds = None,
) -> None:
    """Have an old holder take over a reshare that another vertex started, for example because that one is gone."""
    session: Session = context.obj
    with _vertex(session, at, admin) as chosen:
        move_id, away = typed_id("a move", move), names("--absent", [absent]) if absent else None
        with _owner(session, chosen, [Vertex.move(move_id)]) as (owner, _):
            continued = owner.vertex.continue_move(move_id, absent=away)
            if watch:
                Follower(session, owner, timeout, admin=admin).move(move_id)
            else:
                session.line(as_json(continued) if session.json else f"this vertex is now coordinating move {move_id}")


@contextmanager
def _vertex(session: Session, at: str | None, admin: bool) -> Iterator[ChosenVertex]:
    """Yield the chosen vertex. With `admin`, all calls have the admin token. If one fails, print the error and exit."""
    with session.quorum(only=at) as quorum:
        chosen = chosen_vertex(quorum, "--at", at)
        if admin and chosen.vertex.access.admin_token is not None:
            chosen.vertex.access = replace(chosen.vertex.access, api_key=None)
        try:
            yield chosen
        except VertexError as error:
            steps = [STEPS[error.err_type]] if error.err_type in STEPS else []
            print_failure(error, steps, session.json, peer_steps=PLAN_PEER_STEPS, at=chosen.at)
            raise typer.Exit(FAILED) from error


@contextmanager
def _owner(
    session: Session, chosen: ChosenVertex, reads: Sequence[Call[Any]]
) -> Iterator[tuple[ChosenVertex, Call[Any]]]:
    """Yield the first of these reads that finds its subject, with its caller. Raises VertexError if none does.

    In a test cluster, the subject may belong to the owner of the example keys.
    """
    with ExitStack() as stack:
        callers = [chosen.vertex]
        if session.cluster is not None and (example := example_of(session.cluster)):
            owner = stack.enter_context(example[0])
            callers += [owner] if owner.url == chosen.vertex.url else []
        for caller, call in ((caller, call) for caller in callers for call in reads):
            if _finds(caller, call):
                yield replace(chosen, vertex=caller), call
                return
    raise VertexError("not_found", "no request with this id is visible to this token", 404)


def _finds(vertex: Vertex, call: Call[Any]) -> bool:
    try:
        vertex.send(call)
    except VertexError as error:
        if error.err_type != "not_found":
            raise
        return False
    return True


def _print_moves(session: Session, lines: Sequence[MoveLine]) -> None:
    def row(line: MoveLine) -> tuple[str, ...]:
        vertices = ", ".join(sorted(line.peer_names.get(name, name) for name in line.vertices))
        # The API also says `rejected` if a move was cancelled, or has expired, before operators decided.
        decision = "rejected or ended" if line.state == "rejected" else line.state
        return line.move_id, utc(line.created_at), decision, vertices, stage_counts(line.stages)

    table = text_table(("move", "asked (UTC)", "decision here", "vertices", "keys"), map(row, lines))
    table.columns[0].no_wrap = True  # people copy the id
    session.console.print(table)
