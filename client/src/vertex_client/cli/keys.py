"""The commands that list, generate and name keys, and sign with them."""

from pathlib import Path
from typing import Annotated, cast

import typer

from vertex_client import arguments
from vertex_client.answers import SCHEMES, Scheme, Signature
from vertex_client.cli.session import At, By, KeyName, PublicKey, Session, Threshold, one_of, split_names
from vertex_client.cli.show import as_json, keys_table
from vertex_client.quorum import Key
from vertex_client.routes.signing import HASH_ALGOS, HashAlgo
from vertex_input.errors import InputError
from vertex_input.files import read_bytes

MAX_MESSAGE = 65_536  # bytes that a vertex signs with Ed25519 and BIP340
MAX_ECDSA_FILE = 16 << 20  # bytes; a vertex's VERTEX_MAX_BODY may allow less
TWEAK_BYTES = 32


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


def sign(
    context: typer.Context,
    public_key: PublicKey,
    message: Annotated[str | None, typer.Option(help="The message as text")] = None,
    hex: Annotated[str | None, typer.Option(help="The message in hex")] = None,
    file: Annotated[Path | None, typer.Option(help="The message in a file, byte for byte")] = None,
    by: By = None,
    hash: Annotated[str | None, typer.Option(help=f"For ECDSA: {' | '.join(HASH_ALGOS)}. By default sha256")] = None,
    path: Annotated[str | None, typer.Option(help="The path of a derived key, such as m/0/1")] = None,
    tweak: Annotated[str | None, typer.Option(help="For BIP340: the taproot tweak, 32 bytes in hex or empty")] = None,
) -> None:
    """Sign a message, by default with as many vertices as the key needs."""
    session: Session = context.obj
    with session.quorum() as quorum:
        key = quorum.find(public_key)
        signers = None if by is None else split_names(quorum, by)
        if signers is not None and len(set(signers)) < key.threshold:
            raise ValueError(f"{key.threshold} vertices must sign. Name more of them: --by {' '.join(key.usable)}")
        signature = quorum.sign(
            key,
            _message(key, message, hex, file),
            by=signers,
            hash_algo=_hash_algo(key, hash),
            derivation_path=None if path is None else _path(path),
            tweak=None if tweak is None else _tweak(key, tweak),
        )
        session.line(as_json(signature) if session.json else _signature_text(signature))


def print_key(session: Session, key: Key) -> None:
    """Print one key, as a table or as JSON."""
    if session.json:
        session.line(as_json(key))
    else:
        session.console.print(keys_table([key]))


def _message(key: Key, text: str | None, digits: str | None, file: Path | None) -> bytes:
    given = [each for each in (text, digits, file) if each is not None]
    if len(given) != 1:
        raise ValueError("name one message, with --message, --hex or --file")
    if file is None:
        return text.encode() if text is not None else arguments.from_hex("--hex", digits or "")
    try:
        return read_bytes(file, MAX_ECDSA_FILE if key.scheme == "ecdsa" else MAX_MESSAGE)
    except InputError as error:
        if isinstance(error.__cause__, OSError):
            raise
        options = "--hash none --hex DIGEST" if key.scheme == "ecdsa" else "--hex DIGEST, if its verifiers expect that"
        raise InputError(f"{error}: hash it yourself, and sign with {options}") from None


def _hash_algo(key: Key, typed: str | None) -> HashAlgo:
    name = "sha256" if typed is None else one_of("hash", typed, HASH_ALGOS)
    if typed is not None and name != "none" and key.scheme != "ecdsa":
        raise ValueError(f"--hash is only for ecdsa, and {key.scheme} signs the message itself: leave it out")
    return cast("HashAlgo", name)


def _path(typed: str) -> str:
    """Return the path for the vertex, which reads it. Its `m/` may be left out."""
    if not (path := typed.strip()):
        raise ValueError("--path is empty: write m for the key itself, or a path such as m/0/1")
    return path if path[0] in "mM" else f"m/{path}"


def _tweak(key: Key, typed: str) -> bytes:
    if key.scheme != "bip340":
        raise ValueError(f"--tweak is only for bip340, and this key is {key.scheme}: leave it out")
    tweak = arguments.from_hex("--tweak", typed)
    if len(tweak) not in (0, TWEAK_BYTES):
        raise ValueError(f"--tweak must have {TWEAK_BYTES} bytes or be empty, but has {len(tweak)}")
    return tweak


def _signature_text(signature: Signature) -> str:
    return "\n".join(f"{name} {value}" for name, value in vars(signature).items())
