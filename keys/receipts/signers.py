"""The format of a vertex's signature in a receipt. This needs no Django, so the offline verifier can check it."""

from collections.abc import Iterable
from functools import lru_cache

import msgspec
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat

from keys.cards.signed import digits_of
from keys.receipts.signed import Receipt
from mpc.hashing import TH

FIELD = "vertex"  # of a receipt's body: the vertex's identity key (P-256, 33 bytes) and its signature
_PREFIX = b"vertex-receipt:"


def signature_of(receipt: Receipt, vertex: ec.EllipticCurvePrivateKey) -> tuple[bytes, bytes]:
    """Return the value of `FIELD` for a receipt."""
    public = vertex.public_key().public_bytes(Encoding.X962, PublicFormat.CompressedPoint)
    return public, vertex.sign(_message(receipt), ec.ECDSA(SHA256()))


def first_signers(signed: Iterable[Receipt]) -> dict[bytes, str]:
    """Return the digits of the vertex that has signed each party's first receipt, if one has."""
    first: dict[bytes, Receipt] = {}
    for receipt in signed:
        first.setdefault(receipt.party, receipt)
    return {party: signer for party, receipt in first.items() if (signer := signer_of(receipt)) is not None}


def signer_of(receipt: Receipt) -> str | None:
    """Return the digits of the vertex that has signed a receipt. Return None if it has no valid signature of one."""
    known: dict[str, str | None] = vars(receipt)  # each pass of the commit rule asks many times
    if "signer" not in known:
        known["signer"] = _verified_signer(receipt)
    return known["signer"]


def _verified_signer(receipt: Receipt) -> str | None:
    try:
        public, signature = msgspec.convert(receipt.body.get(FIELD), tuple[bytes, bytes])
        return verified_digits(public, signature, _message(receipt))
    except (msgspec.MsgspecError, TypeError, ValueError, OverflowError, RecursionError, InvalidSignature):
        return None


def _message(receipt: Receipt) -> bytes:
    body = {name: value for name, value in receipt.body.items() if name != FIELD}
    unsigned = msgspec.structs.replace(receipt, body=body)
    return _PREFIX + TH("receipt of a vertex", msgspec.msgpack.encode(unsigned, order="sorted"))


@lru_cache(maxsize=4096)
def verified_digits(public: bytes, signature: bytes, message: bytes) -> str:
    """Return the digits of the vertex with this key. Raise ValueError or InvalidSignature unless it has signed.

    Cached, because every snapshot of an attempt has the same receipts.
    """
    key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), public)
    key.verify(signature, message, ec.ECDSA(SHA256()))
    return digits_of(key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode())
