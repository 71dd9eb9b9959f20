"""The commands about keys."""

from collections.abc import Collection
from pathlib import Path
from typing import Annotated, cast

import typer

from vertex_client.answers import SCHEMES, Scheme, Signature
from vertex_client.cli.session import At, By, PublicKey, Session, split_names
from vertex_client.cli.show import as_json, keys_table
from vertex_client.routes.signing import HASH_ALGOS, HashAlgo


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
    threshold: Annotated[int, typer.Option("--threshold", "-t", help="How many vertices must sign")],
    at: At = None,
    scheme: Annotated[str, typer.Option(help=" | ".join(SCHEMES))] = "ecdsa",
) -> None:
    """Generate a key with a share at each named vertex, by default at all vertices."""
    session: Session = context.obj
    with session.quorum() as quorum:
        key = quorum.keygen(cast("Scheme", _one_of("scheme", scheme, SCHEMES)), threshold, at or None)
        if session.json:
            session.line(as_json(key))
        else:
            session.console.print(keys_table([key]))


def sign(
    context: typer.Context,
    public_key: PublicKey,
    message: Annotated[str | None, typer.Option(help="The message as text")] = None,
    hex: Annotated[str | None, typer.Option(help="The message in hex")] = None,
    file: Annotated[Path | None, typer.Option(help="The message in a file")] = None,
    by: By = None,
    hash: Annotated[str, typer.Option(help=f"For ECDSA: {' | '.join(HASH_ALGOS)}")] = "sha256",
    path: Annotated[str | None, typer.Option(help="The path of a derived key, such as 0/1")] = None,
    tweak: Annotated[str | None, typer.Option(help="For BIP340: the taproot tweak, 32 bytes in hex or empty")] = None,
) -> None:
    """Sign a message, by default with as many vertices as the key needs."""
    session: Session = context.obj
    with session.quorum() as quorum:
        key, signers = quorum.find(public_key), split_names(by)
        if signers is not None and len(signers) < key.threshold:
            raise ValueError(f"{key.threshold} vertices must sign. Name more of them: --by {' '.join(key.usable)}")
        signature = quorum.sign(
            key,
            _message(message, hex, file),
            by=signers,
            hash_algo=cast("HashAlgo", _one_of("hash", hash, HASH_ALGOS)),
            derivation_path=None if path is None else [int(step) for step in path.removeprefix("m/").split("/")],
            tweak=None if tweak is None else bytes.fromhex(tweak),
        )
        session.line(as_json(signature) if session.json else _signature_text(signature))


def _one_of(what: str, name: str, names: Collection[str]) -> str:
    """Return `name`. Raises ValueError if it is not among `names`."""
    if name not in names:
        raise ValueError(f"there is no {what} {name}. Use one of {', '.join(names)}")
    return name


def _message(text: str | None, digits: str | None, file: Path | None) -> bytes:
    given = [each for each in (text, digits, file) if each is not None]
    if len(given) != 1:
        raise ValueError("name one message, with --message, --hex or --file")
    if file is not None:
        return file.read_bytes()
    return text.encode() if text is not None else bytes.fromhex((digits or "").removeprefix("0x"))


def _signature_text(signature: Signature) -> str:
    return "\n".join(f"{name} {value}" for name, value in vars(signature).items())
