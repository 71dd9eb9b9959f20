"""The commands that list, generate and name keys."""

from typing import Annotated, cast

import typer

from vertex_client.answers import SCHEMES, Scheme
from vertex_client.cli.session import At, KeyName, PublicKey, Session, Threshold, one_of, split_names
from vertex_client.cli.show import as_json, keys_table
from vertex_client.quorum import Key


def keys(context: typer.Context) -> None:
    """List all keys of the vertices."""
    session: Session = context.obj
    with session.quorum() as quorum:
        found = quorum.keys()
        if session.json:
            session.line(as_json(found))
        else:
            session.console.print(keys_table(found))


def keygen(
    context: typer.Context,
    threshold: Threshold,
    at: At = None,
    scheme: Annotated[str, typer.Option(help=" | ".join(SCHEMES))] = "ecdsa",
    name: KeyName = None,
) -> None:
    """Generate a key with a share at each named vertex, by default at all vertices."""
    session: Session = context.obj
    with session.quorum() as quorum:
        chosen = cast("Scheme", one_of("scheme", scheme, SCHEMES))
        print_key(session, quorum.keygen(chosen, threshold, split_names(quorum, at) if at else None, name=name))


def rename(
    context: typer.Context, public_key: PublicKey, name: Annotated[str, typer.Argument(help="The new name")]
) -> None:
    """Give a key another name at all its vertices."""
    session: Session = context.obj
    with session.quorum() as quorum:
        key = quorum.find(public_key)
        print_key(session, quorum.rename(key, name))
        session.warn_of_missing_parties(key)


def print_key(session: Session, key: Key) -> None:
    """Print one key, as a table or as JSON."""
    if session.json:
        session.line(as_json(key))
    else:
        session.console.print(keys_table([key]))
