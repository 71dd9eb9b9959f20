"""The format of a vertex's signature in a declaration about an automatic backup. This needs no Django.

Every backup contains its party's identity key. Without this signature, the reader of an old one could claim that a new
file exists, and so make the other holders delete the last files that can recover the key. It could also make a proof
say that a file is deleted.
"""

import msgspec
from cryptography.hazmat.primitives.asymmetric import ec
from msgspec.structs import replace

from audit.declarations import Declaration
from keys.receipts.signed import Receipt
from keys.receipts.signers import FIELD, signature_of, signer_of


def with_file_signature(declared: Declaration, vertex: ec.EllipticCurvePrivateKey) -> Declaration:
    """Return a declaration about an automatic backup with the signature of this identity key."""
    signature = signature_of(_statement(declared), vertex)
    return replace(declared, file=declared.file and replace(declared.file, vertex=signature))


def file_signer(declared: Declaration) -> str | None:
    """Return the digits of the vertex that has signed a declaration, or None. The caller must check whose they are."""
    return signer_of(_statement(declared))


def _statement(declared: Declaration) -> Receipt:
    """Return what the vertex signs. No real receipt has this kind."""
    if (file := declared.file) is None:
        raise ValueError("the declaration is not about an automatic backup")
    times = declared.since, declared.destroyed_at, declared.serial
    facts = msgspec.msgpack.encode((file.state, file.uncopied, declared.count, declared.disputes, *times))
    body = {"facts": facts, FIELD: file.vertex}
    return Receipt(1, "AUTOMATIC BACKUP", declared.gid, declared.gid, 0, b"", declared.party, body)
