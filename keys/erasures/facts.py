"""The facts about an erased share, and a vertex's signed claim about them. The offline verifier imports this too."""

from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Annotated, Literal

import msgspec
from cryptography.hazmat.primitives.asymmetric import ec
from msgspec import Meta

from keys.receipts.signed import Receipt
from keys.receipts.signers import FIELD, signature_of, signer_of

_Time = Annotated[datetime, Meta(tz=True)]
_Id = Annotated[str, Meta(pattern=r"\A[0-9a-f]{64}\Z")]
NO_STATEMENT = "no statement received"


@dataclass(frozen=True)
class Fact:
    """The state of one protection. `reported` is like `done`, but the vertex could not check it. Both have a time."""

    state: Literal["done", "reported", "pending", "not_covered"] = "not_covered"
    time: _Time | None = None

    def __post_init__(self) -> None:
        if (self.state in ("done", "reported")) != (self.time is not None):
            raise ValueError("a fact must have a time exactly if it is done or reported")
        if self.time is not None and not 1970 <= self.time.year < 9999:  # converting it to UTC could overflow
            raise ValueError("a fact's time is out of range")

    def __str__(self) -> str:
        if self.time is None:
            return self.state.replace("_", " ")
        return f"{self.time.astimezone(UTC):%Y-%m-%d %H:%M:%S}" + ("" if self.state == "done" else ", only reported")


@dataclass(frozen=True)
class ErasureFacts:
    """The facts that the memory was cleared, and that no snapshot or other copy of the keystore has the share.

    The second is `done` by a rotation of the root key, and `reported` by a declaration that no such copy exists.
    """

    memory: Fact = Fact()
    snapshots: Fact = Fact()

    @property
    def is_pending(self) -> bool:
        return "pending" in (self.memory.state, self.snapshots.state)


class Claim(msgspec.Struct, frozen=True, omit_defaults=True):
    """The facts about one party's share of the generation `gid`. Of a vertex's claims, the latest `at` counts.

    The vertex's identity key signs it, because the party's key is in backups, and is destroyed by decommissioning.
    A vertex's current record about its own share has no signature.
    """

    gid: _Id
    party: _Id
    facts: ErasureFacts
    at: _Time
    signature: tuple[bytes, bytes] | None = None

    def signed(self, vertex: ec.EllipticCurvePrivateKey) -> "Claim":
        """Return this claim with a vertex's signature."""
        return msgspec.structs.replace(self, signature=signature_of(self._statement(), vertex))

    def signer(self) -> str | None:
        """Return the digits of the vertex that has signed this claim. The caller must check whose they are."""
        return signer_of(self._statement())

    def _statement(self) -> Receipt:
        """Return what the vertex signs. No real receipt has this kind."""
        gid, body = bytes.fromhex(self.gid), msgspec.to_builtins({"facts": self.facts, "at": self.at})
        return Receipt(1, "ERASURE FACTS", gid, gid, 0, b"", bytes.fromhex(self.party), body | {FIELD: self.signature})
