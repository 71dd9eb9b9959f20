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
from mpc.sealing import KEY_BYTES, SealError, seal, unseal
from server.core_dumps import forbid_core_dumps
from vertex.kits import passphrases
from vertex.kits.backup_container import BACKUP, FORMAT, NOT_IMPORTABLE, TO_VERTEX, Container
from vertex.kits.files import SECRET_KEY
from vertex.kits.writing import check_new, write_new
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
    parser.add_argument("--key", type=Path, required=True, help="file containing the private backup key")
    parser.add_argument(
        "--passphrase-file", type=Path, help="read the passphrase for --key from this file instead of prompting"
    )
    parser.add_argument("--no-passphrase", action="store_true", help="with --new, store the key unencrypted")
    parser.add_argument(
        "--vertex", help="the vertex's box key in hex, shown in the error that it returns for an encrypted backup"
    )
    parser.add_argument(
        "--out", type=Path, help="new file for the re-encrypted backup or the new public key (default: standard output)"
    )


def perform(
    *,
    backup: Path,
    new: bool,
    key: Path,
    vertex: str | None,
    passphrase_file: Path | None = None,
    no_passphrase: bool = False,
    out: Path | None = None,
    **options: Any,
) -> Iterator[str]:
    """Yield the backup for the vertex or the public half of a new key, unless it goes to `out`. Raise Failed."""
    try:
        if out:
            check_new(out)
        if new:
            text = _new_key(key, passphrase_file, no_passphrase=no_passphrase)
        else:
            text = _reseal(backup, key, passphrase_file, vertex)
        if out:
            write_new(out, f"{text}\n", secret=False)
        else:
            yield text
    except (InputError, Malformed, SealError) as error:
        failure = "the key could not be created" if new else "the backup could not be opened"
        raise Failed(f"{failure}: {error}") from error


def _new_key(path: Path, passphrase_file: Path | None, *, no_passphrase: bool) -> str:
    check_new(path)
    passphrase = passphrases.choose_unless_declined(passphrase_file, declined=no_passphrase)
    key = X25519PrivateKey.generate()
    secret = key.private_bytes_raw()
    write_new(path, (secret if passphrase is None else passphrases.encrypt(secret, passphrase)).hex())
    return key.public_key().public_bytes_raw().hex()


def _reseal(backup: Path, key: Path, passphrase_file: Path | None, vertex: str | None) -> str:
    if not vertex:
        raise InputError(
            "--vertex is missing: send the backup to the vertex first, and copy the box key from its error message"
        )
    if len(box := _bytes_in(vertex)) != KEY_BYTES:
        raise InputError("--vertex must be 64 hex digits")
    private = read_backup_key(key, passphrase_file)
    container = Container.parse(backup_in(read_input(backup), name_of(backup)))
    if container.kind == "rescue":
        raise Failed(NOT_IMPORTABLE)
    if container.kind != "encrypted":
        raise Failed("this backup is not encrypted to a backup key: send it to the vertex as it is")
    body = box + seal(box, unseal(private, container.body, BACKUP), TO_VERTEX)
    return Container(format=FORMAT, kind="vertex", body=body).text()


def read_backup_key(
    path: Path, passphrase_file: Path | None = None, option: str = "--passphrase-file"
) -> X25519PrivateKey:
    """Return the key that `--new` has written: in hex, the 32 bytes or the result of `passphrases.encrypt`.

    Ask at the terminal if it has a passphrase and `option` named no file. Raise InputError.
    """
    text, name = read_input(path), name_of(path)
    if f"VERTEX {SECRET_KEY}" in text:
        advice = "use the backup key created by `vertex backup_open --new`"
        raise InputError(f"{name} is a custodian's or a recovering machine's key: {advice}")
    if passphrases.is_encrypted(data := _bytes_in(text)):
        data = passphrases.decrypt(data, name, passphrase_file, option)
    if len(data) != KEY_BYTES:
        raise InputError(f"{name} is damaged, or is not a backup key: use another copy")
    return X25519PrivateKey.from_private_bytes(data)


def _bytes_in(text: str) -> bytes:
    """Return the bytes that a text has in hex, or none if it is not hex."""
    found = re.fullmatch(r"(?:0x)?((?:[0-9a-f]{2})+)", "".join(unquoted(text).lower().split()))
    return bytes.fromhex(found[1]) if found else b""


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
