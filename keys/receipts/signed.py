"""Receipts: statements that a party has signed, for example that it has stored its share. This needs no Django.

Any party can pass on a receipt, because the signature proves its origin.

A receipt is encoded as ``msgpack([payload, signature])``. The Ed25519 signature covers the tag ``receipt`` and the
payload's exact bytes.
"""

from typing import Any

import msgspec

from mpc.identity import Identity, verify
from mpc.wire import MAX_K

TAG = "receipt"
MAX_BYTES = 262_144
STORED, FAILED, CONFIRMED, ABORTED = "STORED", "FAILED", "CONFIRMED", "ABORTED"
PROMISED, DELETED, COMPLETED = "PROMISED", "DELETED", "COMPLETED"
KINDS = frozenset({STORED, FAILED, CONFIRMED, ABORTED, PROMISED, DELETED, COMPLETED})
# A field in the body of CONFIRMED. A vertex whose share is already gone signs CONFIRMED without asking anybody, so the
# receipt alone doesn't mean consent. For a receipt without the field, the holder's signed decisions are used instead.
AUTOMATIC = "automatic"


class BadReceipt(ValueError):
    """The error for a malformed receipt, or one without a valid signature of the party that it names."""


class Receipt(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True, dict=True):
    """A party's statement about a key generation or a reshare. Its `__dict__` keeps the result of `signer_of`."""

    version: int
    kind: str
    subject: bytes  # 32 bytes: id of the key generation (sid) or the reshare (rid)
    gid: bytes  # 32 bytes: id of the set of shares that was generated, or that the reshare replaces
    k: int  # number of the reshare attempt (ballot); 0 for a key generation
    digest: bytes  # 32 bytes: hash of the key generation's or reshare's description; empty if there is none yet
    party: bytes  # 32 bytes: the signer's public identity key
    body: dict[str, Any]  # fields that only this kind of receipt has, such as the proof in `STORED`


class _Signed(msgspec.Struct, frozen=True, array_like=True, forbid_unknown_fields=True):
    payload: bytes
    signature: bytes


def issue(
    identity: Identity,
    *,
    kind: str,
    subject: bytes,
    gid: bytes,
    k: int,
    digest: bytes,
    body: dict[str, Any] | None = None,
) -> bytes:
    """Return a new receipt, signed with this party's identity key."""
    receipt = Receipt(1, kind, subject, gid, k, digest, identity.public, body or {})
    payload = msgspec.msgpack.encode(receipt, order="sorted")
    return msgspec.msgpack.encode(_Signed(payload, identity.sign(TAG, payload)))


def parse(encoded: bytes) -> Receipt:
    """Decode a receipt and verify its signature. Raises BadReceipt if the bytes or the signature are not valid."""
    if len(encoded) > MAX_BYTES:
        raise BadReceipt(f"a receipt must have at most {MAX_BYTES} bytes")
    try:
        signed = msgspec.msgpack.decode(encoded, type=_Signed)
        receipt = msgspec.msgpack.decode(signed.payload, type=Receipt)
    except (msgspec.DecodeError, msgspec.ValidationError, UnicodeError, RecursionError) as error:
        raise BadReceipt("these bytes are not a receipt") from error
    if receipt.version != 1 or receipt.kind not in KINDS:
        raise BadReceipt("unknown version or kind of receipt")
    fixed = (receipt.subject, receipt.gid, receipt.party)
    if any(len(field) != 32 for field in fixed) or len(receipt.digest) not in (0, 32) or not 0 <= receipt.k <= MAX_K:
        raise BadReceipt("a field of the receipt has a wrong length or value")
    if len(signed.signature) != 64 or not verify(receipt.party, TAG, (signed.payload,), signed.signature):
        raise BadReceipt("the receipt is not signed by the party that it names")
    return receipt


def parse_unverified(encoded: bytes) -> Receipt:
    """Decode a receipt that `parse` has accepted before."""
    return msgspec.msgpack.decode(msgspec.msgpack.decode(encoded, type=_Signed).payload, type=Receipt)
