"""The key of a custodian or of a recovering machine: the commands `new`, `show` and `answer` of `vertex kit`."""

import os
from argparse import Namespace
from collections.abc import Iterator
from itertools import islice
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey

from keys.kits import custodians
from keys.kits.files import CHALLENGE, SECRET_KEY, block, blocks_at, blocks_in
from keys.kits.writing import write_new
from mpc.sealing import KEY_BYTES, SealError, unseal
from vertex_input.errors import InputError
from vertex_input.files import read_text
from vertex_input.inputs import name_of, read_input


def new(options: Namespace) -> Iterator[str]:
    """Write a new key, and yield its public half."""
    write_new(options.key, secret_text(X25519PrivateKey.generate()))
    yield from show(options)


def show(options: Namespace) -> Iterator[str]:
    """Yield a key's public half and fingerprint."""
    public = _public(read_key(options.key))
    yield f"Public key:  {custodians.public_text(public)}"
    yield f"Fingerprint: {custodians.fingerprint(public)}"


def answer(options: Namespace) -> Iterator[str]:
    """Yield the code in each challenge."""
    key = read_key(options.key)
    for sealed in blocks_in(read_input(options.challenge), CHALLENGE, name_of(options.challenge)):
        yield custodians.answer(key, sealed)


def secret_text(key: X25519PrivateKey) -> str:
    """Return the text of a key's file. It includes the public half, because any 32 damaged bytes are a key too."""
    return block(SECRET_KEY, key.private_bytes_raw() + _public(key), fingerprint=custodians.fingerprint(_public(key)))


def read_key(path: Path) -> X25519PrivateKey:
    """Return the key in a file. Raises InputError."""
    data, *more = islice(blocks_at(path, SECRET_KEY), 2)
    if more:
        raise InputError(f"{path} has several secret keys: keep each in a file of its own")
    key = X25519PrivateKey.from_private_bytes(data[:KEY_BYTES].ljust(KEY_BYTES))
    if _public(key) != data[KEY_BYTES:]:
        raise InputError(f"the secret key in {path} is damaged. Use another copy")
    return key


def read_public(given: str, option: str) -> bytes:
    """Return a public key that is given as text, or as the name of a file. Raises InputError."""
    is_file = os.path.exists(given)
    try:
        return custodians.parse_public(read_text(Path(given)) if is_file else given)
    except InputError as error:
        raise InputError(f"{option} {given}: {error}" if is_file else f"{option} names no file, and {error}") from None


def confirmed_machine(options: Namespace) -> bytes:
    """Return the key in `--to`, if it has the `--fingerprint`. No error shows the fingerprint that would pass."""
    if not (options.to and options.fingerprint):
        raise InputError("--to and --fingerprint are needed: `vertex kit new` prints both on the recovering machine")
    public = read_public(options.to, "--to")
    if custodians.digits(options.fingerprint) != custodians.digits(custodians.fingerprint(public)):
        raise InputError(
            "the key in --to does not have this fingerprint, so nothing was opened. "
            "Have the fingerprint read to you again. If it still differs, the key was replaced on its way"
        )
    return public


def unsealed(key: X25519PrivateKey, sealed: bytes, purpose: str, name: str) -> bytes:
    """Return a secret that was sealed to the recovering machine. Raises InputError."""
    try:
        return unseal(key, sealed, purpose)
    except SealError:
        own = custodians.fingerprint(_public(key))
        remedy = "give the recovering machine's key as --key, or have it opened again"
        raise InputError(f"{name} is damaged, or is sealed to another key than {own}: {remedy}") from None


def _public(key: X25519PrivateKey) -> bytes:
    return key.public_key().public_bytes_raw()
