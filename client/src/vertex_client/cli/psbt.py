"""The command `psbt`, which signs the Bitcoin payment in a wallet's file."""

import hashlib
import sys
from base64 import b64decode, b64encode
from dataclasses import replace
from functools import partial
from pathlib import Path
from typing import Annotated

import typer
from vertex_input.errors import InputError
from vertex_input.files import MAX_FILE, read_bytes

from vertex_client import arguments
from vertex_client.answers import SignedPsbt
from vertex_client.cli import through as one
from vertex_client.cli.failures import USAGE, error_console
from vertex_client.cli.psbt_files import PsbtFile, check_writable, signed_name, write_new
from vertex_client.cli.request_keys import Commands, KeyFiles, lifetime, request_signers
from vertex_client.cli.session import IdempotencyKey, Session, Signers, Through, Wait
from vertex_client.cli.show import as_json
from vertex_client.quorum import Key
from vertex_client.request_keys import sign_request
from vertex_client.vertex import Vertex

STANDARD = "-"  # as a file's name: standard input or output
NEXT_STEP = "→ load it in your wallet, and broadcast it there"


def psbt(
    context: typer.Context,
    file: Annotated[str, typer.Argument(help="The PSBT file (binary, base64 or hex), or - for standard input")],
    *,
    key: Annotated[
        str | None, typer.Option(help="The public key, a prefix of it, or the key id. Default: the key in the PSBT")
    ] = None,
    output: Annotated[
        str | None,
        typer.Option("--output", "-o", help="The file to create, or -. Default: pay-signed.psbt for pay.psbt"),
    ] = None,
    through: Through = None,
    signer: Signers = None,
    wait: Wait = None,
    idempotency_key: IdempotencyKey = None,
    request_key: KeyFiles = None,
    request_command: Commands = None,
) -> None:
    """Sign a Bitcoin PSBT through one vertex, and save it to a new file in the same format."""
    session: Session = context.obj
    with session.quorum(only=through) as quorum:
        unsigned, target = _read(file), _target(file, output)
        if key is None:
            key = _key_in(unsigned.psbt, one.listed_keys(one.chosen_vertex(quorum, "--through", through).vertex))
        with one.chosen_key(session, quorum, key, through) as chosen:
            if chosen is None:
                raise ValueError(
                    f"several vertices are configured: choose one of {', '.join(quorum.vertices)} with --through"
                )
            call = partial(Vertex.sign_psbt, chosen.key_id, unsigned.psbt, signers=one.signer_names(signer))
            body = {"key_id": key, "psbt": b64encode(unsigned.psbt).decode()}
            callers = request_signers(request_key, request_command)
            call = partial(
                call, request_signatures=sign_request(chosen.scheme, body, callers, valid_for=lifetime(wait))
            )
            signed = one.send(session, chosen, lambda name: call(idempotency_key=name), wait, idempotency_key)
        _hand_over(session, signed, replace(unsigned, psbt=b64decode(signed.psbt)), target)


def _read(file: str) -> PsbtFile:
    if file != STANDARD:
        return PsbtFile.of(read_bytes(Path(file)), file)
    if len(data := sys.stdin.buffer.read(MAX_FILE + 1)) > MAX_FILE:
        raise InputError(f"standard input is larger than the limit of {MAX_FILE:,} bytes")
    return PsbtFile.of(data, "standard input")


def _target(file: str, output: str | None) -> Path | None:
    """Return the file for the signed PSBT, or None for standard output. Raises InputError before anything is signed."""
    if output == STANDARD or (output is None and (file == STANDARD or not Path(file).is_file())):
        return None
    target = signed_name(Path(file)) if output is None else Path(output)
    check_writable(target)
    return target


def _key_in(psbt: bytes, keys: list[Key]) -> str:
    """Return the public key whose fingerprint a PSBT has. This only chooses a key: the vertex checks each input."""
    public_keys = dict.fromkeys(key.public_key for key in keys if key.scheme != "ed25519")
    found = [each for each in public_keys if any(mark in psbt for mark in _fingerprints(each))]
    if len(found) > 1:
        raise ValueError(arguments.printable(f"the PSBT matches several of your keys: add --key {' or '.join(found)}"))
    if not found:
        fault = "the PSBT's fingerprints match none of your keys at this vertex: specify the key with --key"
        raise ValueError(f"{fault}, or save the file again if it may be truncated")
    return found[0]


def _fingerprints(public_key: str) -> list[bytes]:
    """Return the possible fingerprints (BIP32) of a public key. That of a BIP340 key doesn't show its parity."""
    points = [public_key] if len(public_key) == 66 else [f"02{public_key}", f"03{public_key}"]
    hashes = [hashlib.sha256(bytes.fromhex(point)).digest() for point in points]
    try:
        return [hashlib.new("ripemd160", each).digest()[:4] for each in hashes]
    except ValueError:
        raise ValueError(
            "this Python lacks RIPEMD-160, which is needed to find the PSBT's key: specify the key with --key"
        ) from None


def _hand_over(session: Session, signed: SignedPsbt, file: PsbtFile, target: Path | None) -> None:
    """Save or print the signed PSBT. If its file can't be written after all, print it, so that it isn't lost."""
    fault = None
    if target is not None:
        try:
            write_new(target, file.saved())
        except OSError as error:
            fault, target = (
                f"{target} can't be written ({error.strerror}), so the PSBT was printed to standard output",
                None,
            )
    done = arguments.printable(f"signed all inputs of transaction {signed.txid}")
    if session.json:
        session.line(as_json({"txid": signed.txid, "psbt": signed.psbt, "file": target and str(target)}))
    elif target is not None:
        for line in (done, f"saved as {arguments.printable(str(target))}", NEXT_STEP):
            session.line(line)
    else:
        typer.echo((PsbtFile(file.psbt, "base64", b"\n") if fault or sys.stdout.isatty() else file).saved(), nl=False)
        error_console().print(f"{done}\n{NEXT_STEP}")
    if fault:
        error_console().print(arguments.printable(fault))
        raise typer.Exit(USAGE)
