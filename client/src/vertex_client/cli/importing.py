"""The command that imports a private key."""

import os
import sys
from pathlib import Path
from typing import Annotated, cast

import typer
from vertex_input.errors import InputError
from vertex_input.files import decode, read_text

from vertex_client.answers import SCHEMES, Scheme
from vertex_client.cli.keys import print_key
from vertex_client.cli.session import At, KeyName, Session, Threshold, one_of
from vertex_client.quorum.importing import importing_parties
from vertex_client.wallets import WalletKey, read_wallet_key
from vertex_client.wallets.key import KeyFormat
from vertex_client.wallets.reading import MAX_EXPORT


def import_key(
    context: typer.Context,
    threshold: Threshold,
    at: At = None,
    file: Annotated[
        str | None, typer.Option(help="File containing the private key. Default: standard input or a hidden prompt")
    ] = None,
    scheme: Annotated[
        str | None, typer.Option(help=f"{' | '.join(SCHEMES)}, if the key's format doesn't determine it")
    ] = None,
    key_format: Annotated[
        str | None, typer.Option(help="For a 32-byte Ed25519 key: seed (from a wallet) | scalar (from a vertex)")
    ] = None,
    expect: Annotated[
        str | None, typer.Option(help="Skip the prompt, and import only if the key has this address or public key")
    ] = None,
    name: KeyName = None,
    again: Annotated[
        bool, typer.Option("--again", help="Import the key even if a vertex can already sign with it")
    ] = False,
) -> None:
    """Import a hex key, WIF, xprv, Solana key pair or Vertex export. The first vertex receives and splits the key."""
    session: Session = context.obj
    with session.quorum() as quorum:
        names = importing_parties(list(quorum.vertices), threshold, at or None)
        piped = file in (None, "-") and not _is_terminal()
        key = read_wallet_key(
            _secret(file, piped=piped),
            cast("Scheme | None", scheme and one_of("scheme", scheme, SCHEMES)),
            cast("KeyFormat | None", key_format and one_of("key format", key_format, ("seed", "scalar"))),
        )
        typer.echo(_description(key), err=session.json)
        if expect is None:
            if piped:
                raise InputError(
                    "nothing was imported. The key came from standard input, so confirm its address with --expect"
                )
            typer.confirm(
                f"Send this private key to {names[0]}, and share it as {threshold} of {', '.join(names)}?",
                abort=True,
                err=session.json,
            )
        typer.echo(
            f"Afterwards, restart the web processes of {names[0]}, which keep this key in memory.", err=session.json
        )
        print_key(session, quorum.import_key(key, threshold, names, expected=expect, name=name, again=again))
        typer.echo("Every other copy of this private key can still sign alone.", err=session.json)


def _is_terminal() -> bool:
    return sys.stdin is not None and sys.stdin.isatty()


def _secret(file: str | None, *, piped: bool) -> str:
    if piped:
        data = b"" if sys.stdin is None else sys.stdin.buffer.read(MAX_EXPORT + 1)
        if not data:
            raise InputError("no private key was given: use --file, or type it in a terminal without redirection")
        if len(data) > MAX_EXPORT:
            raise InputError(f"standard input is larger than the limit of {MAX_EXPORT:,} bytes")
        return decode(data, "standard input")
    if file is None or file == "-":
        return str(typer.prompt("Private key (hidden)", hide_input=True, err=True))
    path = os.path.expanduser(file)
    if not os.path.exists(path):  # the name is not repeated, because it may be the private key
        raise InputError("the file given with --file does not exist: pass a file name, not the private key itself")
    return read_text(Path(path), MAX_EXPORT)


def _description(key: WalletKey) -> str:
    rows = {"form": key.form, "scheme": key.scheme, "public key": key.public_key}
    if "extended" in key.other_forms:
        rows["extended public key"] = key.other_forms["extended"]
    rows |= key.addresses
    width = max(map(len, rows))
    return "\n".join([*(f"{label:{width}}  {value}" for label, value in rows.items()), *key.notes])
