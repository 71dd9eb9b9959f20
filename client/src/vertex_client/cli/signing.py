"""The command `sign`: its options, and the choice between one vertex and a room."""

import re
from collections.abc import Callable
from pathlib import Path
from typing import Annotated, Any, cast

import typer
from vertex_input.errors import InputError
from vertex_input.files import read_bytes

from vertex_client import arguments
from vertex_client.answers import Signature
from vertex_client.cli import through as one
from vertex_client.cli.request_keys import Commands, KeyFiles, lifetime, request_signers
from vertex_client.cli.session import (
    By,
    IdempotencyKey,
    Session,
    Signers,
    Through,
    Wait,
    one_of,
    refuse_without_through,
    split_names,
)
from vertex_client.cli.show import as_json
from vertex_client.quorum import Quorum
from vertex_client.request_keys import RequestSigner
from vertex_client.routes.signing import HASH_ALGOS, HashAlgo, ToSign

MAX_MESSAGE = 65_536  # bytes that a vertex signs with Ed25519 and BIP340
MAX_ECDSA_FILE = 16 << 20  # bytes; a vertex's VERTEX_MAX_BODY may allow less
TWEAK_BYTES = 32


def sign(
    context: typer.Context,
    public_key: Annotated[
        str, typer.Argument(help="The public key or a prefix of it, or the key id if you call one vertex")
    ],
    *,
    message: Annotated[str | None, typer.Option(help="The message as text")] = None,
    hex: Annotated[str | None, typer.Option(help="The message in hex")] = None,
    file: Annotated[Path | None, typer.Option(help="A file containing the exact bytes to sign")] = None,
    by: By = None,
    hash: Annotated[str | None, typer.Option(help=f"For ECDSA: {' | '.join(HASH_ALGOS)}. By default sha256")] = None,
    path: Annotated[str | None, typer.Option(help="The path of a derived key, such as m/0/1")] = None,
    tweak: Annotated[str | None, typer.Option(help="For BIP340: the taproot tweak, 32 bytes in hex or empty")] = None,
    through: Through = None,
    signer: Signers = None,
    wait: Wait = None,
    idempotency_key: IdempotencyKey = None,
    request_key: KeyFiles = None,
    request_command: Commands = None,
) -> None:
    """Sign a message.

    With --through or a single configured vertex, that vertex invites its peers. Otherwise each signer is called.
    """
    session: Session = context.obj

    def fields(scheme: str) -> dict[str, Any]:
        return {
            "msg": _message(scheme, message, hex, file),
            "hash_algo": _hash_algo(scheme, hash),
            "derivation_path": None if path is None else _path(path),
            "tweak": None if tweak is None else _tweak(scheme, tweak),
        }

    with session.quorum(only=through) as quorum, one.chosen_key(session, quorum, public_key, through, by) as key:
        callers = request_signers(request_key, request_command)
        if callers and not re.fullmatch("(0x)?[0-9a-f]{64,66}", public_key.strip().lower()):
            raise InputError(
                "a signed request needs the full public key, because a vertex could match a prefix to another key"
            )
        if key is not None:
            asked = fields(key.scheme)
            signed = ToSign(public_key, **asked).signed(key.scheme, *callers, valid_for=lifetime(wait))
            asked["request_signatures"] = signed.request_signatures
            signature = one.sign(session, key, asked, signer, wait, idempotency_key)
        else:
            options = {"--signer": signer, "--wait": wait, "--idempotency-key": idempotency_key}
            refuse_without_through("a signature", options)
            signature = _sign_in_a_room(quorum, public_key, by, fields, callers)
        session.line(as_json(signature) if session.json else _signature_text(signature))


def _sign_in_a_room(
    quorum: Quorum,
    public_key: str,
    by: str | None,
    fields: Callable[[str], dict[str, Any]],
    callers: list[RequestSigner],
) -> Signature:
    key = quorum.find(public_key)
    signers = None if by is None else split_names(quorum, by)
    if signers is not None and len(set(signers)) < key.threshold:
        raise ValueError(f"{key.threshold} vertices must sign. Add more signers: --by {' '.join(key.usable)}")
    options = fields(key.scheme)
    return quorum.sign(key, options.pop("msg"), by=signers, request_keys=callers, **options)


def _message(scheme: str, text: str | None, digits: str | None, file: Path | None) -> bytes:
    given = [each for each in (text, digits, file) if each is not None]
    if len(given) != 1:
        raise ValueError("specify exactly one of --message, --hex or --file")
    if file is None:
        return text.encode() if text is not None else arguments.from_hex("--hex", digits or "")
    try:
        return read_bytes(file, MAX_ECDSA_FILE if scheme == "ecdsa" else MAX_MESSAGE)
    except InputError as error:
        if isinstance(error.__cause__, OSError):
            raise
        options = "--hash none --hex DIGEST" if scheme == "ecdsa" else "--hex DIGEST, if its verifiers expect that"
        raise InputError(f"{error}: hash it yourself, and sign with {options}") from None


def _hash_algo(scheme: str, typed: str | None) -> HashAlgo:
    name = "sha256" if typed is None else one_of("hash", typed, HASH_ALGOS)
    if typed is not None and name != "none" and scheme != "ecdsa":
        raise ValueError(f"--hash is only for ecdsa, and {scheme} signs the message itself: omit it")
    return cast("HashAlgo", name)


def _path(typed: str) -> str:
    """Return the path for the vertex, which reads it. Its `m/` may be left out."""
    if not (path := typed.strip()):
        raise ValueError("--path is empty: use m for the key itself, or a path such as m/0/1")
    return path if path[0] in "mM" else f"m/{path}"


def _tweak(scheme: str, typed: str) -> bytes:
    if scheme != "bip340":
        raise ValueError(f"--tweak is only for bip340, and this key is {scheme}: omit it")
    tweak = arguments.from_hex("--tweak", typed)
    if len(tweak) not in (0, TWEAK_BYTES):
        raise ValueError(f"--tweak must have {TWEAK_BYTES} bytes or be empty, but has {len(tweak)}")
    return tweak


def _signature_text(signature: Signature) -> str:
    return "\n".join(f"{name} {value}" for name, value in vars(signature).items())
