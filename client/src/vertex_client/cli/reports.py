"""The commands that write proofs and reports for auditors."""

from contextlib import ExitStack
from pathlib import Path
from typing import Annotated

import typer

from vertex_client.arguments import printable
from vertex_client.cli.session import AtOne, Session, one_vertex, typed_id
from vertex_client.cli.show import as_json

NewFile = Annotated[Path, typer.Argument(help="The proof file to create. It must not exist yet")]


def report(
    context: typer.Context,
    file: NewFile,
    *,
    move: Annotated[str | None, typer.Option(help="Only this move")] = None,
    key: Annotated[str | None, typer.Option(help="Only this key: its full public key, or a share's id")] = None,
    start: Annotated[str | None, typer.Option("--from", help="Start date or time in UTC, e.g. 2026-01-01")] = None,
    until: Annotated[str | None, typer.Option(help="End date or time")] = None,
    page: Annotated[Path | None, typer.Option(help="Also write the report to this new HTML file")] = None,
    at: AtOne = None,
) -> None:
    """Print the audit report and save its proof. With an admin token, it covers all users' keys."""
    session: Session = context.obj
    with session.quorum(only=at) as quorum:
        answer = quorum.vertices[one_vertex(quorum, "--at", at)].report(
            move_id=None if move is None else typed_id("a move", move),
            key_id=None if key is None else typed_id("a key", key),
            start=start,
            until=until,
        )
        _write_new([(file, answer.proof), *([(page, answer.page)] if page else [])])
        if session.json:
            shown = ("verdict", "settled", "only_kits_stand", "only_lost_shares_stand", "keystore_copies_could_sign")
            session.line(as_json({name: getattr(answer, name) for name in (*shown, "text")}))
        else:
            session.line("\n".join(map(printable, answer.text.splitlines())))


def proof(context: typer.Context, file: NewFile, at: AtOne = None) -> None:
    """Save a vertex-moves/1 proof of your moves. Use `report` to include refreshes, copies and parked shares."""
    session: Session = context.obj
    with session.quorum(only=at) as quorum:
        text = "".join(as_json(entry) + "\n" for entry in quorum.proof(one_vertex(quorum, "--at", at)))
        if not text:
            raise ValueError(
                "no file was written, because your API user has no move to prove at this vertex. For other reshares, "
                f"and with an admin token for all users' keys, run: {session.command('report', str(file), at=at)}"
            )
        _write_new([(file, text)])


def _write_new(files: list[tuple[Path, str]]) -> None:
    """Write all these files, or none. Raises OSError if one exists."""
    with ExitStack() as undo:
        for path, text in files:
            with path.open("x", encoding="utf-8") as out:
                undo.callback(path.unlink)
                out.write(text)
        undo.pop_all()
