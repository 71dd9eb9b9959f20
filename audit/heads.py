"""Signed heads. A head is the number and the hash of a log's last event.

A vertex signs the heads of its own log (format `OWN`). Other vertices countersign heads that they receive (`SEEN`).

An exported head is the line ``{"head": statement, "signature": hex}``. The statement is canonical JSON. The signature
(DER) is ECDSA on P-256 with SHA-256.
"""

import json
from collections.abc import Collection
from dataclasses import dataclass
from datetime import datetime
from typing import Self

from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import load_pem_public_key

from audit import chain

PREFIX = '{"head":'
OWN = "vertex-audit-head/1"
SEEN = "vertex-audit-seen/1"
RENEWED = "node.renewed"  # the event that names the vertex's previous key
_FIELDS = {
    OWN: {"format", "vertex", "seq", "hash", "time"},
    SEEN: {"format", "vertex", "party", "number", "receipt", "seq", "hash", "time"},
}


def own_statement(*, vertex: str, seq: int, digest: bytes, time: datetime) -> str:
    """Return the text that a vertex signs about the last event of its own log."""
    return _statement(OWN, vertex, seq, digest, time)


def seen_statement(
    *, vertex: str, party: str, number: int, receipt: bytes, seq: int, digest: bytes, time: datetime
) -> str:
    """Return the text that `vertex` signs to confirm that it has received a head from another party.

    `receipt` is the fingerprint of the receipt that contained the head."""
    seen: dict[str, str | int] = {"party": party, "number": number, "receipt": receipt.hex()}
    return _statement(SEEN, vertex, seq, digest, time, **seen)


def _statement(form: str, vertex: str, seq: int, digest: bytes, time: datetime, **more: str | int) -> str:
    at = {"seq": seq, "hash": digest.hex(), "time": chain.time_text(time)}
    return chain.canonical({"format": form, "vertex": vertex, **at, **more})


@dataclass(frozen=True, slots=True)
class Head:
    """A signed statement about the last event of a log. The signature is not verified until `check` is called."""

    statement: str
    signature: bytes
    format: str
    vertex: str
    seq: int
    hash: bytes

    @classmethod
    def parse(cls, statement: str, signature: bytes) -> Self:
        """Parse a statement in the format `OWN` or `SEEN`. Raise ValueError for any other text."""
        try:
            fields = json.loads(statement)
            form, seq, digest = fields["format"], fields["seq"], bytes.fromhex(fields["hash"])
            if chain.canonical(fields) != statement or set(fields) != _FIELDS[form]:
                raise ValueError("not in canonical form")
        except (KeyError, TypeError, ValueError, RecursionError) as error:
            raise ValueError("not an exported head") from error
        if type(seq) is not int or seq < 0 or len(digest) != 32:
            raise ValueError("not an exported head")
        return cls(statement, signature, form, str(fields["vertex"]), seq, digest)

    @classmethod
    def from_line(cls, line: str) -> Self:
        """Parse a line that `to_line` made. Raise ValueError for any other line."""
        try:
            fields = json.loads(line)
            head = cls.parse(fields["head"], bytes.fromhex(fields["signature"]))
        except (KeyError, TypeError, ValueError, RecursionError) as error:
            raise ValueError("not an exported head") from error
        if head.to_line() != line:
            raise ValueError("not an exported head in canonical form")
        return head

    @classmethod
    def from_answer(cls, text: str) -> Self:
        """Parse an answer of `GET /audit/head`. Raise ValueError for anything else."""
        try:
            fields = json.loads(text)
            return cls.parse(fields["statement"], bytes.fromhex(fields["signature"]))
        except (KeyError, TypeError, ValueError, RecursionError) as error:
            raise ValueError("not an exported head") from error

    def to_line(self) -> str:
        return chain.canonical({"head": self.statement, "signature": self.signature.hex()})

    @property
    def claim(self) -> chain.Claim:
        who = "the head signed by" if self.format == OWN else "the head countersigned by"
        return chain.Claim(self.seq, self.hash, f"{who} {self.vertex!a}")

    def check(self, keys: Collection["PublicKey"]) -> None:
        """Raise Broken if none of the keys verifies the signature."""
        if not any(key.verifies(self.signature, self.statement.encode()) for key in keys):
            raise chain.Broken(self.seq, f"{self.claim.source} is not signed by this key")


@dataclass(frozen=True, slots=True)
class PublicKey:
    """A vertex's ES256 public key, which `GET /identity-pubkey` returns."""

    key: ec.EllipticCurvePublicKey

    @classmethod
    def from_pem(cls, pem: bytes) -> Self:
        """Parse a public key on P-256. Raise ValueError for anything else."""
        try:
            key = load_pem_public_key(pem)
        except (ValueError, UnsupportedAlgorithm) as error:
            raise ValueError("not a public key in PEM") from error
        if not isinstance(key, ec.EllipticCurvePublicKey) or not isinstance(key.curve, ec.SECP256R1):
            raise ValueError("not a public key on P-256")
        return cls(key)

    def verifies(self, signature: bytes, message: bytes) -> bool:
        try:
            self.key.verify(signature, message, ec.ECDSA(SHA256()))
        except InvalidSignature:
            return False
        return True


@dataclass(frozen=True, slots=True)
class KeyChange:
    """A renewal of the vertex's identity key in event `seq`. Heads of earlier events may be signed by `previous`.

    Anybody can write such an event, so it counts only if a head that the present key has signed covers it.
    """

    seq: int
    previous: PublicKey

    @classmethod
    def stated_in(cls, entry: chain.Entry) -> Self:
        """Read an event of the type `RENEWED`. Raise Broken if it names no key."""
        try:
            return cls(entry.seq, PublicKey.from_pem(str(entry.data.get("previous_key")).encode()))
        except ValueError as error:
            raise chain.Broken(entry.seq, "doesn't name the vertex's previous key") from error
