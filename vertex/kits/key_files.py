"""The key of a custodian or of a recovering machine: the commands `new`, `encrypt`, `show` and `answer`."""

import os
from argparse import Namespace
from collections.abc import Iterator
from itertools import islice
from pathlib import Path

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from vertex_input.errors import InputError
from vertex_input.files import read_text
from vertex_input.inputs import name_of, read_input

from mpc.sealing import KEY_BYTES, SealError, unseal
from mpc.secret import Secret
from vertex.kits import custodians, passphrases
from vertex.kits.files import CHALLENGE, SECRET_KEY, block, blocks_at, blocks_in
from vertex.kits.writing import check_new, write_new


def new(options: Namespace) -> Iterator[str]:
    """Write a new key, and yield its public half."""
    check_new(options.key)
    passphrase = passphrases.choose_unless_declined(options.passphrase_file, declined=options.no_passphrase)
    key = X25519PrivateKey.generate()
    write_new(options.key, secret_text(key, passphrase))
    yield from _described(key)


def encrypt(options: Namespace) -> Iterator[str]:
    """Write a copy of a key with a new passphrase."""
    check_new(options.out)
    key = read_key(options.key, options.passphrase_file)
    passphrase = passphrases.choose(options.new_passphrase_file, "--new-passphrase-file")
    write_new(options.out, secret_text(key, passphrase))
    yield f"Wrote {options.out}. Test it with a drill, then destroy {options.key} and its copies."


def show(options: Namespace) -> Iterator[str]:
    """Yield a key's public half and fingerprint."""
    yield from _described(read_key(options.key, options.passphrase_file))


def _described(key: X25519PrivateKey) -> Iterator[str]:
    public = _public(key)
    yield f"Public key:  {custodians.public_text(public)}"
    yield f"Fingerprint: {custodians.fingerprint(public)}"


def answer(options: Namespace) -> Iterator[str]:
    """Yield the code in each challenge."""
    key = read_key(options.key, options.passphrase_file)
    for sealed in blocks_in(read_input(options.challenge), CHALLENGE, name_of(options.challenge)):
        yield custodians.answer(key, sealed)


def secret_text(key: X25519PrivateKey, passphrase: Secret | None = None) -> str:
    """Return the text of a key's file. A plain one has the public half too, because any 32 damaged bytes are a key."""
    fingerprint = custodians.fingerprint(_public(key))
    if passphrase is None:
        return block(SECRET_KEY, key.private_bytes_raw() + _public(key), fingerprint=fingerprint)
    encrypted = passphrases.encrypt(key.private_bytes_raw(), passphrase)
    return block(SECRET_KEY, encrypted, needs="its passphrase, and Vertex 0.4.0 or newer", fingerprint=fingerprint)


def read_key(path: Path, passphrase_file: Path | None = None) -> X25519PrivateKey:
    """Return the key in a file. Ask at the terminal if it has a passphrase and no file names it. Raises InputError."""
    data, *more = islice(blocks_at(path, SECRET_KEY), 2)
    if more:
        raise InputError(f"{path} contains several secret keys: keep each in its own file")
    if passphrases.is_encrypted(data):
        return X25519PrivateKey.from_private_bytes(passphrases.decrypt(data, str(path), passphrase_file))
    key = X25519PrivateKey.from_private_bytes(data[:KEY_BYTES].ljust(KEY_BYTES))
    if _public(key) != data[KEY_BYTES:]:
        raise InputError(f"the secret key in {path} is damaged. Use another copy")
    if passphrase_file is not None:
        raise InputError(
            f"{path} has no passphrase: omit --passphrase-file, or add a passphrase with `vertex kit encrypt`"
        )
    return key


def read_public(given: str, option: str) -> bytes:
    """Return a public key that is given as text, or as the name of a file. Raises InputError."""
    is_file = os.path.exists(given)
    try:
        return custodians.parse_public(read_text(Path(given)) if is_file else given)
    except InputError as error:
        raise InputError(
            f"{option} {given}: {error}" if is_file else f"{option} is not an existing file, and {error}"
        ) from None


def confirmed_machine(options: Namespace) -> bytes:
    """Return the key in `--to`, if it has the `--fingerprint`. No error shows the fingerprint that would pass."""
    if not (options.to and options.fingerprint):
        raise InputError("--to and --fingerprint are required: `vertex kit new` prints both on the recovering machine")
    public = read_public(options.to, "--to")
    if (typed := custodians.parse_fingerprint(options.fingerprint)) is None:
        raise InputError(f"--fingerprint {custodians.NO_FINGERPRINT}")
    if typed != custodians.fingerprint(public):
        raise InputError(
            "the key in --to doesn't match this fingerprint, so nothing was opened. Have the fingerprint read to you "
            "again. If it still differs, the key was replaced in transit"
        )
    return public


def unsealed(key: X25519PrivateKey, sealed: bytes, purpose: str, name: str) -> bytes:
    """Return a secret that was sealed to the recovering machine. Raises InputError."""
    try:
        return unseal(key, sealed, purpose)
    except SealError:
        own = custodians.fingerprint(_public(key))
        remedy = "pass the recovering machine's key with --key, or ask the sender for a new file"
        raise InputError(f"{name} is damaged, or was not sealed to the key {own}: {remedy}") from None


def _public(key: X25519PrivateKey) -> bytes:
    return key.public_key().public_bytes_raw()
