"""The command `vertex kit sign`. Solana's wallets need a seed, which a key of Vertex does not have."""

import base64
import hashlib
import json
import os
import re
from argparse import Namespace
from collections.abc import Iterator

from solders.message import from_bytes_versioned
from solders.signature import Signature
from solders.transaction import VersionedTransaction
from vertex_input.errors import InputError
from vertex_input.inputs import name_of, read_input
from vertex_input.values import unquoted

from mpc.ed25519 import ED25519
from mpc.hashing import XOF
from transactions import solana
from transactions.solana.messages import decode
from vertex.kits.whole_key import WholeKey, read_path, read_whole_key

_MAX_FILE = 1 << 16
_PRINTED = re.compile(r"Transaction Message:(.*(?:\n[^:\n]+$)*)", re.MULTILINE)  # by --dump-transaction-message


def sign(options: Namespace) -> Iterator[str]:
    """Yield the effects of a transaction's message, its signature, and the transaction if it has no other signer."""
    key = read_whole_key(options.key, "ed25519").child(read_path(options.path))
    address, name = solana.address_of(key.public_key), name_of(options.message)
    text = unquoted(read_input(options.message, _MAX_FILE))
    if printed := _PRINTED.findall(text):
        if len(printed) > 1:
            raise InputError(f"{name} contains several messages: sign one at a time")
        text = printed[0]
    try:
        message = base64.b64decode("".join(text.split()), validate=True)
        signers = decode(message).signers
    except ValueError as error:
        raise InputError(f"{name} must contain a Solana transaction message in base64: {error}") from None
    if address not in signers:
        raise InputError(
            f"the account at this --path is {address}, but the message must be signed by {', '.join(signers)}"
        )
    try:
        for effect in solana.read(message, key.public_key).effects:
            yield f"Effect: {json.dumps(effect.to_json())}"
    except solana.Unreadable as error:
        yield f"Effects unknown: {error}"
    signature = Signature(ed25519_signature(key, message))
    yield f"Signer: {address}={signature}"
    if len(signers) == 1:
        transaction = VersionedTransaction.populate(from_bytes_versioned(message), [signature])
        yield f"Transaction: {base64.b64encode(bytes(transaction)).decode()}"


def ed25519_signature(key: WholeKey, message: bytes) -> bytes:
    """Return a signature (RFC 8032, section 5.1.6). Its nonce stays secret and unique even if the randomness fails."""
    nonce = ED25519.reduce(XOF(64, "kit/nonce", key.secret.reveal(), key.public_key, message, os.urandom(32)))
    point = ED25519.base_mul(nonce).to_bytes()
    challenge = ED25519.reduce(hashlib.sha512(point + key.public_key + message).digest()[::-1])
    return point + ED25519.encode_scalar(ED25519.mul_add(challenge, key.scalar, nonce))
