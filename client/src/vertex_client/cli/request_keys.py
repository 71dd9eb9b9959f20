"""The options by which `sign` and `psbt` sign their requests."""

from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import Annotated

import typer
from vertex_input.commands import CommandFailed, output_of, words_of
from vertex_input.errors import InputError
from vertex_input.files import decode
from vertex_input.signed_requests import MAX_LIFE

from vertex_client.request_keys import VALID_FOR, NeedsPassword, RequestKey, RequestSigner

KeyFiles = Annotated[
    list[Path] | None, typer.Option(help="Sign the request with this private key (PEM). Repeat it for more keys")
]
Commands = Annotated[
    list[str] | None,
    typer.Option(help="Sign the request with a program that reads its claims and prints a JWS", metavar="COMMAND"),
]


def request_signers(files: list[Path] | None, commands: list[str] | None) -> list[RequestSigner]:
    """Return the signers that the options name. Ask for the passwords of encrypted files."""
    if files and len(set(files)) < len(files):
        raise InputError(
            "the same file was passed to --request-key twice, but each key counts only once: use another caller's key"
        )
    return [*map(_key_in, files or ()), *(partial(_run, command) for command in commands or ())]


def lifetime(wait: float | None) -> float:
    """Return the seconds for which a request's signatures must last, if the command waits this long."""
    return min(MAX_LIFE, VALID_FOR + (wait or 0))


def _key_in(file: Path) -> RequestKey:
    try:
        return RequestKey.from_file(file)
    except NeedsPassword:
        with suppress(typer.Abort):
            return RequestKey.from_file(file, typer.prompt(f"Password for {file}", hide_input=True, err=True))
        raise


def _run(command: str, claims: bytes) -> str:
    try:
        words = words_of(command)
        output = output_of(words, claims)
    except CommandFailed as error:
        raise InputError(f"--request-command: {error}, so nothing was requested") from None
    except InputError as error:
        raise InputError(f"--request-command {error}") from None
    return decode(output, f"the output of {words[0]}").strip()
