"""The journal's record of the evidence on which a party first accepted an attempt, which its DELETED receipts state.

It is never computed again, so a receipt that is signed again after a crash or a restore says the same.
"""

import msgspec

from keystore import keystore
from reshare.proofs.erasure_evidence import ErasureEvidence


def write(identity: bytes, rid: bytes, evidence: ErasureEvidence) -> None:
    """Store the evidence durably. Call this before the acceptor record is changed, so that no crash can lose it."""
    keystore().journal.replace(_name(identity, rid), msgspec.msgpack.encode(evidence))


def read(identity: bytes, rid: bytes) -> ErasureEvidence | None:
    """Return the stored evidence, or None if the party accepted without recording any."""
    data = keystore().journal.read(_name(identity, rid))
    return None if data is None else msgspec.msgpack.decode(data, type=ErasureEvidence)


def _name(identity: bytes, rid: bytes) -> str:
    return f"evidence/{identity.hex()}/{rid.hex()}"
