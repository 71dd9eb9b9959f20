"""The commands of `vertex-client` and their common options.

Exit codes: 0 done, 1 a vertex refused or could not be reached, 2 wrong usage or configuration, 3 a reshare failed or
was aborted, 4 time-out, 5 operators rejected a request or paused a move.
"""

from collections.abc import Callable
from pathlib import Path
from typing import Annotated

import typer

from vertex_client.cli import (
    backups,
    custodians,
    decisions,
    keys,
    payments,
    peers,
    renewal,
    reports,
    reshares,
    signing,
    watching,
)
from vertex_client.cli.cancelling import cancel
from vertex_client.cli.importing import import_key
from vertex_client.cli.psbt import psbt
from vertex_client.cli.session import CommandGroup, NameLists, parse_seconds, session_of
from vertex_client.cli.users import users_create
from vertex_client.version import VERSION

app = typer.Typer(
    help="Generate threshold keys, sign with them, and reshare them.",
    no_args_is_help=True,
    cls=CommandGroup,
    add_completion=False,
    pretty_exceptions_enable=False,  # typer's tracebacks would print the values of variables, even tokens
)
users = typer.Typer(help="Manage API users at the vertices (admin).", no_args_is_help=True, cls=CommandGroup)
app.add_typer(users, name="users")
app.add_typer(backups.app, name="backup")
app.add_typer(peers.app, name="peers")
app.add_typer(renewal.app, name="renewal")
app.add_typer(custodians.app, name="custodians")
app.add_typer(custodians.kits, name="kits")
app.add_typer(payments.app, name="payments")
app.add_typer(decisions.app, name="decisions")
app.add_typer(decisions.standing, name="standing-approvals")
COMMANDS: tuple[Callable[..., None], ...] = (
    keys.keys,
    keys.keygen,
    keys.rename,
    signing.sign,
    psbt,
    cancel,
    reshares.refresh,
    reshares.reshare,
    reshares.move,
    watching.moves,
    watching.watch,
    reports.report,
    reports.proof,
    reshares.status,
    reshares.confirm,
    reshares.abort,
    reshares.waive,
    reshares.carry,
    peers.card,
)
for command in COMMANDS:
    app.command(cls=NameLists)(command)
app.command("import", cls=NameLists)(import_key)
app.command("continue", cls=NameLists)(watching.continue_move)
users.command("create", cls=NameLists)(users_create)


def _print_version(asked: bool) -> None:
    if asked:
        typer.echo(f"vertex-client {VERSION}")
        raise typer.Exit


@app.callback()
def options(
    context: typer.Context,
    config: Annotated[Path | None, typer.Option(help="TOML config file. Default: $VERTEX_CLIENT_CONFIG")] = None,
    cluster: Annotated[
        Path | None, typer.Option(help="Use the test cluster that `vertex cluster` runs in this folder (.cluster)")
    ] = None,
    json: Annotated[bool, typer.Option("--json", help="Print results and errors as JSON")] = False,
    retry_for: Annotated[
        float | None,
        typer.Option(
            help="How long to retry if a vertex is down or busy, e.g. 0 or 5min", parser=parse_seconds, metavar="TIME"
        ),
    ] = None,
    version: Annotated[
        bool, typer.Option("--version", help="Print the version", callback=_print_version, is_eager=True)
    ] = False,
) -> None:
    """Store the options that all commands share."""
    context.obj = session_of(config, cluster, json, retry_for)
