"""Outcomes: a vertex's signed statement that a party is its own, and of what it has decided about a reshare.

An outcome travels in that party's receipt. The vertex signs the party, and the party signs the vertex's key, so neither
can claim the other alone. The relay can read receipts, so an outcome has only a salted hash of the operators' names.

Receipts already reach every party, but a rejection can't be proved unless a reshare
follows. Encrypting the names under the chain code would reveal them to a relay that has the `xpub`.
"""

from collections.abc import Sequence
from datetime import datetime
from typing import Annotated, Literal

import msgspec
from cryptography.exceptions import InvalidSignature
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding, PublicFormat
from msgspec import Meta, Struct

from keys.cards.signed import digits_of
from keys.receipts import signed as receipts
from keys.receipts.signers import verified_digits
from mpc.hashing import TH

FIELD = "outcome"  # of a receipt's body
MAX_DECISIONS = 8
_PREFIX = b"vertex-outcome:"

# A `request` is any move of the same old shares. An absent leaver can't know whether this reshare belongs to it.
About = Literal["move", "deletion", "request"]
By = Literal["two operators", "one operator", "the admin token", "an API user", "its policy"]
Time = Annotated[datetime, Meta(tz=True)]


class BadOutcome(ValueError):
    """The error for an outcome that is malformed, or not signed for the party and the reshare of its receipt."""


class PublicDecision(Struct, frozen=True):
    """The public part of a decision. `time` is in Unix seconds, and `record` is the hash of the `DecisionRecord`."""

    about: About
    approved: bool
    by: By
    time: Annotated[int, Meta(ge=0, lt=1 << 36)]
    record: bytes


class DecisionRecord(Struct, frozen=True):
    """A decision with its operators' names. Only the deciding vertex's own proofs have it.

    `id` is that of the decision or of the deletion in the event log. It is random, and so salts the hash.
    """

    id: str
    about: About
    approved: bool
    proposed_by: str | None
    decided_by: str
    time: Time
    statement_hash: str | None

    @property
    def actors(self) -> list[str]:
        """The actors that made this decision. An operator whose proposal was rejected is none of them."""
        first = [self.proposed_by] if self.approved and self.proposed_by else []
        return list(dict.fromkeys([*first, self.decided_by]))

    def public(self, party: bytes) -> PublicDecision:
        """Return what the vertex of this party signs about the decision."""
        others: dict[str, By] = {"system": "its policy", "admin": "the admin token", "user": "an API user"}
        by = others.get(self.decided_by.partition(":")[0], "two operators" if len(self.actors) > 1 else "one operator")
        hidden = TH("decision record", party, msgspec.msgpack.encode(self))
        return PublicDecision(self.about, self.approved, by, int(self.time.timestamp()), hidden)


class VertexOutcome(Struct, frozen=True):
    """The signed content. `vertex` is the identity key (P-256, 33 bytes).

    `signs_receipts` says that the vertex signs every receipt. The reader of a backup can remove those signatures, but
    needs an outcome for the party to match a card. A stored outcome may lack this field.
    """

    vertex: bytes
    decisions: Annotated[tuple[PublicDecision, ...], Meta(max_length=MAX_DECISIONS)]
    signs_receipts: bool = False

    @property
    def digits(self) -> str:
        """The digits on the vertex's card."""
        key = ec.EllipticCurvePublicKey.from_encoded_point(ec.SECP256R1(), self.vertex)
        return digits_of(key.public_bytes(Encoding.PEM, PublicFormat.SubjectPublicKeyInfo).decode())


def belongs_in(kind: str, *, joins: bool) -> bool:
    """Return whether a receipt of this kind should have an outcome. A stored one may lack it."""
    return kind in ((receipts.STORED,) if joins else (receipts.CONFIRMED, receipts.ABORTED, receipts.DELETED))


def issue(
    vertex: ec.EllipticCurvePrivateKey, *, party: bytes, rid: bytes, records: Sequence[DecisionRecord]
) -> list[bytes]:
    """Return the payload and the signature of an outcome with the last of these decisions."""
    public = vertex.public_key().public_bytes(Encoding.X962, PublicFormat.CompressedPoint)
    decisions = tuple(record.public(party) for record in records[-MAX_DECISIONS:])
    payload = msgspec.msgpack.encode(VertexOutcome(public, decisions, signs_receipts=True))
    return [payload, vertex.sign(_message(party, rid, payload), ec.ECDSA(SHA256()))]


def carried_by(receipt: receipts.Receipt) -> VertexOutcome | None:
    """Return the verified outcome in a verified receipt, or None if it has none. Raise BadOutcome."""
    if FIELD not in receipt.body:
        return None
    try:
        payload, signature = msgspec.convert(receipt.body[FIELD], tuple[bytes, bytes])
        outcome = msgspec.msgpack.decode(payload, type=VertexOutcome)
        verified_digits(outcome.vertex, signature, _message(receipt.party, receipt.subject, payload))
    except (msgspec.MsgspecError, ValueError, RecursionError, InvalidSignature) as error:
        raise BadOutcome from error
    return outcome


def _message(party: bytes, rid: bytes, payload: bytes) -> bytes:
    return _PREFIX + TH("outcome", party, rid, payload)
