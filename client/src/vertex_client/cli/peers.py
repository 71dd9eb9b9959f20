"""The commands that show a vertex's card, and that list and change its peers."""

from collections.abc import Iterable, Iterator
from contextlib import contextmanager
from datetime import UTC
from typing import Annotated

import typer
from rich.table import Table
from rich.text import Text

from vertex_client.answers import Counts, Decision, FormerCard, Peer, PeerChange
from vertex_client.arguments import printable
from vertex_client.cli.failures import FAILED, NEXT_STEPS, print_failure
from vertex_client.cli.session import AtOne, CommandGroup, NameLists, Reason, Session, Yes, one_vertex
from vertex_client.cli.show import as_json, remaining_lines
from vertex_client.errors import VertexError
from vertex_client.vertex import Vertex

app = typer.Typer(help="Manage a vertex's peers.", no_args_is_help=True, cls=CommandGroup)

Name = Annotated[str, typer.Argument(help="The peer's name at this vertex")]
Holder = Annotated[str, typer.Argument(help="The peer's name at this vertex, or the keygen id of one party")]
STEPS = NEXT_STEPS | {
    "not_found": "check the name with `vertex-client peers list`",
    "unreachable": "start the vertex or correct its url, then see `vertex-client peers list`",
}


@contextmanager
def chosen_vertex(session: Session, at: str | None) -> Iterator[Vertex]:
    """Yield the client of the chosen vertex. If the `with` block fails, print the error and exit."""
    with session.quorum(only=at) as quorum:
        try:
            yield quorum.vertices[one_vertex(quorum, "--at", at)]
        except VertexError as error:
            print_failure(error, [STEPS[error.err_type]] if error.err_type in STEPS else [], session.json)
            raise typer.Exit(FAILED) from error


def card(context: typer.Context, at: AtOne = None) -> None:
    """Show a vertex's card and its fingerprint digits, which other operators verify over a separate channel."""
    session: Session = context.obj
    with chosen_vertex(session, at) as vertex:
        own = vertex.card()
        session.line(as_json(own) if session.json else f"{printable(own.card)}\ndigits {printable(own.digits)}")


@app.command("list", cls=NameLists)
def list_peers(context: typer.Context, at: AtOne = None) -> None:
    """List peers with their last contact and signature counts."""
    session: Session = context.obj
    with chosen_vertex(session, at) as vertex:
        peers = vertex.peers().results
        if session.json:
            session.line(as_json(peers))
        elif peers:
            session.console.print(_table(peers))
        else:
            session.line("no peers yet: accept a card with `vertex-client peers accept NAME CARD --digits DIGITS`")


@app.command(cls=NameLists)
def show(context: typer.Context, name: Name, at: AtOne = None) -> None:
    """Show what a peer, or a removed peer such as "c (removed)", can still do."""
    session: Session = context.obj
    with chosen_vertex(session, at) as vertex:
        peer = vertex.peer(name)
        for line in [as_json(peer)] if session.json else map(printable, remaining_lines(peer)):
            session.line(line)


@app.command("former-cards", cls=NameLists)
def former_cards(context: typer.Context, at: AtOne = None) -> None:
    """Print replaced cards and the cards of removed peers, which auditors need to verify earlier reshares."""
    session: Session = context.obj
    with chosen_vertex(session, at) as vertex:
        cards = vertex.peers().former_cards
        if session.json:
            session.line(as_json(cards))
        else:
            session.line("\n".join(map(_described, cards)) or "no card was replaced or removed")


def _described(former: FormerCard) -> str:
    fate = f"{'replaced' if former.replaced_by else 'removed'} on {former.ended_at.astimezone(UTC):%Y-%m-%d}"
    return "\n".join(map(printable, (f"former card of {former.name}, {fate}", former.card, f"digits {former.digits}")))


@app.command(cls=NameLists)
def accept(
    context: typer.Context,
    name: Annotated[str, typer.Argument(help="A name of your choice for the peer")],
    card: Annotated[str, typer.Argument(help="The peer's card, starting with vertex-card:")],
    digits: Annotated[
        str | None, typer.Option(help="The 30 digits that the peer's operators gave you over another channel")
    ] = None,
    replace: Annotated[
        bool, typer.Option("--replace", help="Replace this peer's card. The new card inherits its permissions")
    ] = False,
    at: AtOne = None,
) -> None:
    """Accept a card, or replace the card of a peer (admin, two operators)."""
    session: Session = context.obj
    with chosen_vertex(session, at) as vertex:
        if digits is not None and not digits.strip():
            raise ValueError("--digits is empty: give the 30 digits that the peer's operators see")
        _print_change(session, vertex.accept_peer(name, card, digits=digits, replace=replace))


@app.command(cls=NameLists)
def suspend(context: typer.Context, name: Name, at: AtOne = None, reason: Reason = None) -> None:
    """Suspend a peer, and end its open requests (admin)."""
    session: Session = context.obj
    with chosen_vertex(session, at) as vertex:
        _print_change(session, PeerChange(vertex.suspend_peer(name, reason=reason)))


@app.command(cls=NameLists)
def limit(context: typer.Context, name: Name, at: AtOne = None, reason: Reason = None) -> None:
    """Limit a peer that has left every key to exchanging receipts, and end its permissions (admin)."""
    session: Session = context.obj
    with chosen_vertex(session, at) as vertex:
        _print_change(session, PeerChange(vertex.limit_peer(name, reason=reason)))


@app.command("relay-revoked", cls=NameLists)
def relay_revoked(context: typer.Context, name: Name, at: AtOne = None, reason: Reason = None) -> None:
    """Record that a company's API keys for your relays have been deleted (admin)."""
    session: Session = context.obj
    with chosen_vertex(session, at) as vertex:
        peer = vertex.record_relay_revoked(name, reason=reason)
        session.line(as_json(peer) if session.json else printable(f"the relay access of {name} is recorded as revoked"))


@app.command(cls=NameLists)
def resume(
    context: typer.Context,
    name: Name,
    at: AtOne = None,
    reason: Reason = None,
    receipts_only: Annotated[bool, typer.Option("--receipts-only", help="Only exchange receipts with it")] = False,
) -> None:
    """Resume a suspended or limited peer (admin, two operators)."""
    session: Session = context.obj
    with chosen_vertex(session, at) as vertex:
        _print_change(session, vertex.resume_peer(name, reason=reason, receipts_only=receipts_only))


@app.command(cls=NameLists)
def remove(
    context: typer.Context,
    name: Name,
    at: AtOne = None,
    yes: Yes = False,
    despite_keys: Annotated[bool, typer.Option("--despite-keys", help="Remove it even if it holds keys")] = False,
) -> None:
    """Remove a peer and end its open requests (admin). Keys are not deleted."""
    session: Session = context.obj
    with chosen_vertex(session, at) as vertex:
        if not yes:
            peer = vertex.peer(name)
            found = printable(peer.name)
            for line in remaining_lines(peer):
                typer.echo(printable(line), err=True)
            typer.confirm(
                f"Remove {found}? Accepting it again will require its card and two operators.", abort=True, err=True
            )
        vertex.remove_peer(name, despite_keys=despite_keys)
        session.line("{}" if session.json else f"{printable(name)} was removed")


@app.command(cls=NameLists)
def lost(context: typer.Context, holder: Holder, at: AtOne = None, reason: Reason = None) -> None:
    """Record that a vertex and all its shares are permanently lost (admin, two operators)."""
    session: Session = context.obj
    with chosen_vertex(session, at) as vertex:
        _print_decision(session, vertex.record_holder_lost(holder, reason=reason), f"{holder} is recorded as lost")


@app.command(cls=NameLists)
def found(context: typer.Context, holder: Holder, at: AtOne = None, reason: Reason = None) -> None:
    """Record that a lost vertex has been found (admin, two operators)."""
    session: Session = context.obj
    with chosen_vertex(session, at) as vertex:
        _print_decision(session, vertex.record_holder_found(holder, reason=reason), f"{holder} is recorded as found")


@app.command(cls=NameLists)
def stolen(context: typer.Context, holder: Holder, at: AtOne = None, reason: Reason = None) -> None:
    """Record for ever that a vertex's current and old shares were stolen (admin, two operators)."""
    session: Session = context.obj
    with chosen_vertex(session, at) as vertex:
        decision = vertex.record_holder_stolen(holder, reason=reason)
        _print_decision(session, decision, f"the shares of {holder} are recorded as stolen")


@app.command(cls=NameLists)
def refuses(context: typer.Context, holder: Holder, at: AtOne = None, reason: Reason = None) -> None:
    """Record that a vertex refuses to erase its old shares and backups (admin, two operators)."""
    session: Session = context.obj
    with chosen_vertex(session, at) as vertex:
        decision = vertex.record_holder_refused(holder, reason=reason)
        _print_decision(session, decision, f"{holder} is recorded as refusing to erase")


def _print_decision(session: Session, decision: Decision, done: str) -> None:
    waits = f"another operator must approve decision {decision.decision_id} in the console"
    session.line(as_json(decision) if session.json else printable(done if decision.state == "taken" else waits))


def _print_change(session: Session, change: PeerChange) -> None:
    if session.json:
        session.line(as_json(change))
    elif change.peer is None:
        session.line(printable(f"another operator must approve decision {change.decision_id} in the console"))
    else:
        session.line(printable(f"{change.peer.name} is {change.peer.state}; its digits are {change.peer.digits}"))


def _table(peers: Iterable[Peer]) -> Table:
    columns = ("name", "state", "digits", "last contact (UTC)", "invited", "asked", "letters refused")
    table = Table(*columns, box=None, header_style="dim")
    for peer in peers:
        cells = (
            peer.name,
            peer.state + (", leaves signatures unfinished" if peer.leaves_unfinished else ""),
            peer.digits,
            "never" if peer.last_contact is None else f"{peer.last_contact.astimezone(UTC):%Y-%m-%d %H:%M}",
            _counts(peer.invited),
            _counts(peer.asked),
            ", ".join(f"{count} {reason}" for reason, count in peer.letters_refused.items()),
        )
        table.add_row(*(Text(printable(cell), overflow="fold") for cell in cells))
    return table


def _counts(counts: Counts) -> str:
    return f"{counts.done} done, {counts.refused} refused, {counts.failed} failed"
