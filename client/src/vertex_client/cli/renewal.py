"""The commands that renew a vertex's identity."""

import time
from collections.abc import Iterator
from typing import Annotated

import typer

from vertex_client.answers import RemainingKey, Renewal
from vertex_client.arguments import printable
from vertex_client.cli.peers import chosen_vertex
from vertex_client.cli.session import AtOne, CommandGroup, NameLists, Reason, Session, Yes
from vertex_client.cli.show import as_json
from vertex_client.vertex import Vertex

app = typer.Typer(help="Give a vertex a new card and new parties.", no_args_is_help=True, cls=CommandGroup)

_POLLS, _PAUSE = 40, 0.25  # while a worker takes the step
_STATES = {
    "none": "no renewal has begun: change all other secrets, then run `vertex-client renewal prepare`",
    "preparing": "no worker has made the new card yet: check again with `vertex-client renewal status`",
    "prepared": "the card is prepared: give its public key to rule servers, then run `vertex-client renewal switch`",
    "switching": "the switch is approved, but no worker has made it yet: see `vertex-client renewal status`",
    "moving": "the vertex uses its new card",
    "retiring": "every key has a new party, and the old parties are destroyed once nobody needs their receipts",
    "done": "the renewal is finished",
}
_STAGES = {
    "peers": "waits for {peers}",
    "busy": "can't be reshared now",
    "due": "will be requested within a minute",
    "moving": "is in the move {move}, which operators approve at each holder",
    "stopped": "waits for `vertex-client renewal continue`",
    "room": "has a holder that is no peer or has several shares, so replace this vertex's party in a room",
}


@app.command(cls=NameLists)
def status(context: typer.Context, at: AtOne = None) -> None:
    """Show the new card, and the peers and keys that remain (admin)."""
    with chosen_vertex(context.obj, at) as vertex:
        _print(context.obj, vertex.renewal())


@app.command(cls=NameLists)
def prepare(context: typer.Context, at: AtOne = None) -> None:
    """Prepare a new card. Nothing uses it before the switch (admin)."""
    with chosen_vertex(context.obj, at) as vertex:
        _print(context.obj, _after_worker(vertex, vertex.prepare_renewal()))


@app.command(cls=NameLists)
def switch(
    context: typer.Context,
    stolen: Annotated[
        bool, typer.Option("--stolen/--not-stolen", help="Whether somebody may have copied the vertex's shares")
    ],
    at: AtOne = None,
    reason: Reason = None,
    yes: Yes = False,
) -> None:
    """Switch to the prepared card. Each peer is unreachable until it accepts it (admin, two operators)."""
    session: Session = context.obj
    with chosen_vertex(session, at) as vertex:
        if not yes:
            question = "Have you changed all other secrets, and given the new public key to your rule servers?"
            typer.confirm(f"No peer is reachable until it accepts the new card. {question}", abort=True, err=True)
        answer = vertex.switch_card(was_stolen=stolen, reason=reason)
        if answer.renewal is not None:
            _print(session, _after_worker(vertex, answer.renewal))
        else:
            waits = f"another operator must approve decision {answer.decision_id} in the console"
            session.line(as_json(answer) if session.json else printable(waits))


@app.command("continue", cls=NameLists)
def continue_renewal(context: typer.Context, at: AtOne = None) -> None:
    """Request moves again for the keys whose last one has ended without them (admin)."""
    with chosen_vertex(context.obj, at) as vertex:
        _print(context.obj, vertex.continue_renewal())


def _after_worker(vertex: Vertex, renewal: Renewal) -> Renewal:
    for _ in range(_POLLS):
        if renewal.state not in ("preparing", "switching"):
            break
        time.sleep(_PAUSE)
        renewal = vertex.renewal()
    return renewal


def _print(session: Session, renewal: Renewal) -> None:
    session.line(as_json(renewal) if session.json else "\n".join(map(printable, _lines(renewal))))


def _lines(renewal: Renewal) -> Iterator[str]:
    yield _STATES.get(renewal.state, renewal.state)
    if renewal.card is not None and (renewal.state == "prepared" or renewal.peers):
        yield from (renewal.card, f"digits {renewal.digits}")
    if renewal.state == "prepared":
        yield from (renewal.public_key or "").splitlines()
    if renewal.decision_id is not None:
        yield f"decision {renewal.decision_id} about the switch waits for operators"
    if renewal.peers:
        yield f"waiting for {', '.join(renewal.peers)} to run `vertex-client peers accept NAME CARD --replace`"
    yield from map(_key_line, renewal.keys)


def _key_line(key: RemainingKey) -> str:
    text = _STAGES.get(key.stage, "remains").format(peers=", ".join(key.waits_for), move=key.move_id)
    return f"{key.name} {text}" + (f": {key.reason}" if key.reason else "")
