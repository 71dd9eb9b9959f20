"""A custodian's public key as text, its fingerprint, and the challenge by which a vertex enrols it."""

import re
import secrets

from cryptography.hazmat.primitives.asymmetric.x25519 import X25519PrivateKey
from vertex_input.errors import InputError
from vertex_input.values import unquoted

from mpc.hashing import TH
from mpc.sealing import SealError, is_public_key, seal, unseal
from vertex.kits.files import CHALLENGE, SECRET_KEY, block

PREFIX = "vertex-custodian-"
NO_FINGERPRINT = "is incomplete or mistyped. Type all eight groups of four hex digits"
_PURPOSE = "enrolment of a custodian"


def fingerprint(key: bytes) -> str:
    """Return 128 bits of a public key's hash, as eight groups of four hex digits."""
    return _hash(key)[:16].hex("-", 2)


def digits(typed: str) -> str:
    """Return a fingerprint or a code in the form for comparisons: in lower case, without quotes and separators."""
    return re.sub(r"[\s\ufeff:\u2010-\u2015-]", "", unquoted(typed)).lower()


def parse_fingerprint(typed: str) -> str | None:
    """Return a typed fingerprint in its usual form, or None if the text is none."""
    return bytes.fromhex(digits(typed)).hex("-", 2) if re.fullmatch("[0-9a-f]{32}", digits(typed)) else None


def public_text(key: bytes) -> str:
    """Return a public key as one word with a checksum. Its prefix keeps it apart from secrets and other keys."""
    return PREFIX + (key + _hash(key)[:4]).hex()


def parse_public(text: str) -> bytes:
    """Return the one public key in a text, such as the output of `vertex kit show`. Raises InputError."""
    if f"VERTEX {SECRET_KEY}" in text:
        raise InputError("this is a secret key, which must stay offline. `vertex kit show` prints its public key")
    found = set(re.findall(f"{digits(PREFIX)}([0-9a-f]{{0,72}})", digits(text)))
    if len(found) != 1:
        raise InputError(f"exactly one public key is needed. It begins with {PREFIX}, and `vertex kit show` prints it")
    given = found.pop()
    if len(given) != 72 or public_text(key := bytes.fromhex(given[:64])) != PREFIX + given:
        raise InputError("the public key is incomplete or mistyped: copy it again")
    if not is_public_key(key):
        raise InputError("this is not a valid X25519 public key: create a key with `vertex kit new`")
    return key


def new_code() -> str:
    """Return a random code of 80 bits. Compare a typed one by its `digits`."""
    return secrets.token_bytes(10).hex("-", 2)


def challenge(key: bytes, code: str) -> str:
    """Return a block from which only the holder of this key can read the code, with `vertex kit answer`."""
    return block(CHALLENGE, seal(key, code.encode(), _PURPOSE), custodian=fingerprint(key))


def answer(key: X25519PrivateKey, sealed: bytes) -> str:
    """Return the code in a challenge's data. Raises InputError. The purpose keeps this from decrypting a kit."""
    try:
        code = unseal(key, sealed, _PURPOSE)
    except SealError:
        own = fingerprint(key.public_key().public_bytes_raw())
        raise InputError(f"the challenge is damaged, or was not created for the key {own}") from None
    if not re.fullmatch(rb"[\w-]{1,64}", code):
        raise InputError("the challenge contains no code: ask the operator for a new one")
    return code.decode()


def _hash(key: bytes) -> bytes:
    return TH("kit/custodian", key)
