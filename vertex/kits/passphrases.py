"""The passphrase of a key's file, and the encryption with it.

    encrypted = 0x01 ‖ salt (16 B) ‖ AES-256-GCM of the secret (48 B) ‖ checksum (4 B)

docs/internals/kit-format.md has the parameters. The checksum tells a damaged file from a wrong passphrase.
"""

import getpass
import hashlib
import os
import sys
import unicodedata
import warnings
from contextlib import suppress
from pathlib import Path

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from vertex_input.errors import InputError
from vertex_input.files import read_text

from mpc.secret import Secret

_VERSION, _SALT, _CHECKSUM = b"\x01", 16, 4
_LENGTH = 1 + _SALT + 48 + _CHECKSUM
_NONCE = bytes(12)  # each salt gives a new key


def choose(file: Path | None, remedy: str) -> Secret:
    """Return the passphrase for a new key: that in a file, or else one typed at a terminal.

    Raises InputError. `remedy` names the options with which the command needs no typed passphrase.
    """
    if file is not None:
        passphrase = _in_file(file)
        _reject_control_characters(passphrase.reveal(), f"remove it from {file}")
        return passphrase
    if not (sys.stdin and sys.stdin.isatty() and sys.stdout.isatty()):  # a script must not wait for an answer
        raise InputError(f"a passphrase is required: run this in a terminal without redirection, or use {remedy}")
    typed = _ask("New passphrase, without which the key is lost: ")
    _reject_control_characters(typed, "check Num Lock, and type it again without Tab, Esc or arrow keys")
    if _ask("Confirm passphrase: ") != typed:
        raise InputError("the passphrases don't match, so nothing was written: run the command again")
    if not typed:
        raise InputError(f"the passphrase is empty, so nothing was written: enter one, or use {remedy}")
    return Secret(typed)


def choose_unless_declined(file: Path | None, *, declined: bool) -> Secret | None:
    """Do `choose` for the options `--passphrase-file` and `--no-passphrase`. Return None for the latter."""
    if declined and file:
        raise InputError("use either --passphrase-file or --no-passphrase, not both")
    return None if declined else choose(file, "--passphrase-file or --no-passphrase")


def _reject_control_characters(passphrase: bytes, advice: str) -> None:
    """Check a new passphrase. Existing ones are never checked, because their keys must still open."""
    if any(unicodedata.category(character) == "Cc" for character in passphrase.decode()):
        fault = "contains a control character, which you may be unable to type in a recovery"
        raise InputError(f"the new passphrase {fault}, so nothing was written: {advice}")


def encrypt(secret: bytes, passphrase: Secret) -> bytes:
    """Return the encrypted form of a secret of 32 bytes."""
    salt = os.urandom(_SALT)
    return _with_checksum(_VERSION + salt + _cipher(passphrase, salt).encrypt(_NONCE, secret, None))


def is_encrypted(data: bytes) -> bool:
    """Return whether data is an intact result of `encrypt`."""
    return len(data) == _LENGTH and data.startswith(_VERSION) and data == _with_checksum(data[:-_CHECKSUM])


def decrypt(data: bytes, name: str, file: Path | None, option: str = "--passphrase-file") -> bytes:
    """Return the secret in intact data, with the passphrase from the terminal or from the file that `option` names.

    Raises InputError.
    """
    prompts = f"Passphrase for {name}: ", "Wrong passphrase. Try again: ", "Wrong passphrase. Try once more: "
    for passphrase in (Secret(_ask(prompt, option)) for prompt in prompts) if file is None else [_in_file(file)]:
        with suppress(InvalidTag):
            return _cipher(passphrase, data[1 : 1 + _SALT]).decrypt(_NONCE, data[1 + _SALT : -_CHECKSUM], None)
    raise InputError(
        f"the passphrase for {name} is wrong. The file is intact, so try again with a different passphrase"
    )


def _cipher(passphrase: Secret, salt: bytes) -> AESGCM:
    return AESGCM(hashlib.scrypt(passphrase.reveal(), salt=salt, n=2**17, r=8, p=1, dklen=32, maxmem=2**28))


def _with_checksum(data: bytes) -> bytes:
    return data + hashlib.sha256(data).digest()[:_CHECKSUM]


def _in_file(path: Path) -> Secret:
    passphrase = _normalised(read_text(path, 1_024))
    if not passphrase or b"\n" in passphrase:
        raise InputError(f"{path} must contain a passphrase on one line")
    return Secret(passphrase)


def _ask(prompt: str, option: str = "--passphrase-file") -> bytes:
    try:
        with warnings.catch_warnings(action="error", category=getpass.GetPassWarning):  # it would show the typed text
            return _normalised(getpass.getpass(prompt))
    except (getpass.GetPassWarning, EOFError, UnicodeError):
        raise InputError(f"the key's passphrase could not be read: type it at a terminal, or use {option}") from None


def _normalised(text: str) -> bytes:
    """Return the same bytes for a passphrase, whichever keyboard or editor has written it."""
    return unicodedata.normalize("NFKC", text).strip().encode()
