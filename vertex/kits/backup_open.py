"""`vertex backup_open` decrypts a backup with the backup key, and encrypts it again for one vertex.

Run it on the host that has the backup key. It needs neither settings nor Django.
"""

import re
import sys
from argparse import ArgumentParser
from collections.abc import Iterator
from pathlib import Path
from typing import Any

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from vertex_input.errors import InputError
from vertex_input.inputs import STANDARD_INPUT, name_of, parse_json, read_input
from vertex_input.values import unquoted

from mpc.errors import Malformed
from mpc.sealing import SealError, seal, unseal
from server.core_dumps import forbid_core_dumps
from vertex.kits.backup_container import BACKUP, FORMAT, NOT_IMPORTABLE, TO_VERTEX, Container
from vertex.kits.files import SECRET_KEY
from vertex.kits.writing import write_new
from vertex.standalone import Failed, run

HELP = "Decrypt a backup with the backup key and encrypt it for one vertex. Use --new to create a backup key."


def add_arguments(parser: ArgumentParser) -> None:
    parser.add_argument(
        "backup",
        type=Path,
        nargs="?",
        default=STANDARD_INPUT,
        help="file containing the backup or the full API response (default: standard input)",
    )
    parser.add_argument("--new", action="store_true", help="write a new backup key to --key and print its public key")
    parser.add_argument(
        "--key", type=Path, required=True, help="file containing the private backup key, as 32 bytes in hex"
    )
    parser.add_argument(
        "--vertex", help="the vertex's box key in hex, shown in the error that it returns for an encrypted backup"
    )


def perform(*, backup: Path, new: bool, key: Path, vertex: str | None, **options: Any) -> Iterator[str]:
    """Yield the backup for the vertex, or the public half of a new key. Raise Failed."""
    try:
        yield _new_key(key) if new else _reseal(backup, key, vertex)
    except (InputError, Malformed, SealError) as error:
        raise Failed(f"the backup could not be opened: {error}") from error


def _new_key(path: Path) -> str:
    key = X25519PrivateKey.generate()
    try:
        write_new(path, key.private_bytes_raw().hex())
    except InputError as error:
        raise Failed(f"the key could not be created: {error}") from error
    return key.public_key().public_bytes_raw().hex()


def _reseal(backup: Path, key: Path, vertex: str | None) -> str:
    if not vertex:
        raise InputError(
            "--vertex is missing: send the backup to the vertex first, and copy the box key from its error message"
        )
    box = _key_in(vertex, "--vertex")
    private = read_backup_key(key)
    container = Container.parse(backup_in(read_input(backup), name_of(backup)))
    if container.kind == "rescue":
        raise Failed(NOT_IMPORTABLE)
    if container.kind != "encrypted":
        raise Failed("this backup is not encrypted to a backup key: send it to the vertex as it is")
    body = box + seal(box, unseal(private, container.body, BACKUP), TO_VERTEX)
    return Container(format=FORMAT, kind="vertex", body=body).text()


def read_backup_key(path: Path) -> X25519PrivateKey:
    """Return the key that `--new` has written. Raise InputError."""
    text, name = read_input(path), name_of(path)
    if f"VERTEX {SECRET_KEY}" in text:
        advice = "use the backup key created by `vertex backup_open --new`"
        raise InputError(f"{name} is a custodian's or a recovering machine's key: {advice}")
    return X25519PrivateKey.from_private_bytes(_key_in(text, name))


def _key_in(text: str, name: str) -> bytes:
    found = re.fullmatch(r"(?:0x)?([0-9a-f]{64})", "".join(unquoted(text).lower().split()))
    if not found:
        raise InputError(f"{name} must be 64 hex digits")
    return bytes.fromhex(found[1])


def backup_in(text: str, name: str) -> str:
    """Return the backup in the API's answer. Return any other text unchanged."""
    if not text.lstrip().startswith("{"):
        return text
    backup = parse_json(text, name).get("key_share")
    if not isinstance(backup, str):
        raise InputError(f"{name} has no key_share field: only the first response to a successful export includes it")
    return backup


def main(arguments: list[str] | None = None, prog: str = "python -m vertex.kits.backup_open") -> int:
    parser = ArgumentParser(prog=prog, description=HELP)
    add_arguments(parser)
    forbid_core_dumps()
    return run(perform, parser, arguments)


if __name__ == "__main__":
    sys.exit(main())
