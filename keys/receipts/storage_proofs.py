"""`STORED` receipts: a party's signed statement, with a Schnorr proof, that it has stored its share."""

import os
from collections.abc import Mapping
from functools import lru_cache

from keys.models import Statement
from keys.receipts import audit_heads, receipts, vertex_signatures
from keystore import keystore
from mpc.errors import Malformed
from mpc.identity import Identity
from mpc.proofs import prove_share, verify_share
from mpc.schemes import group_of
from mpc.shares import Share


def prove_possession(share: Share, digest: bytes) -> bytes:
    """Return a Schnorr proof (65 bytes) that this party knows its secret share.

    Pass a share that was read back from storage, so that the proof also shows that it was stored. The proof is valid
    only for the key generation or reshare whose description has the hash ``digest``.
    """
    return prove_share(share.group, share.scalar, share.identity, digest, lambda _, size: os.urandom(size))


def verify_possession(receipt: receipts.Receipt, *, scheme: str, public_share: bytes) -> bool:
    """Return whether a `STORED` receipt proves that its signer knows its secret share.

    ``public_share`` (33 bytes) is the public point that belongs to this share.
    """
    proof = receipt.body.get("proof")
    if not isinstance(proof, bytes):
        return False
    return _verify_proof(scheme, public_share, receipt.party, receipt.digest, proof)


@lru_cache(maxsize=4096)
def _verify_proof(scheme: str, public_share: bytes, party: bytes, digest: bytes, proof: bytes) -> bool:
    """Verify the proof in a `STORED` receipt. Cached, because the same proofs are verified again and again."""
    group = group_of(scheme)
    try:
        point = group.decode(public_share)
    except Malformed:
        return False
    return verify_share(group, point, party, digest, proof)


def _journal_name(party: bytes, sid: bytes) -> str:
    return f"stored/{party.hex()}/{sid.hex()}"


def has_issued_keygen_receipt(party: bytes, sid: bytes) -> bool:
    """Return whether the keystore's journal has this party's `STORED` receipt for a key generation."""
    return keystore().journal.read(_journal_name(party, sid)) is not None


def issue_keygen_receipt(*, identity: Identity, share: Share, sid: bytes, digest: bytes) -> bytes:
    """Return this party's `STORED` receipt for a key generation, encoded.

    The receipt is signed once and kept in the keystore's journal, so that repeated calls return the same bytes.
    """
    name = _journal_name(identity.public, sid)
    journal = keystore().journal
    known = journal.read(name)
    if known is None:
        body = {"proof": prove_possession(share, digest), audit_heads.FIELD: audit_heads.publish_head()}
        vertex = vertex_signatures.own_key()
        known = vertex_signatures.issue(
            identity, vertex, kind=receipts.STORED, subject=sid, gid=share.gid, k=0, digest=digest, body=body
        )
        journal.create(name, known)
    return known


def is_keygen_receipt(receipt: receipts.Receipt) -> bool:
    """Return whether a receipt has the form of receipts about key generations: `STORED`, with reshare attempt 0.

    Callers must drop receipts that name a key generation but have another form. Otherwise the code for reshares could
    act on them.
    """
    return receipt.kind == receipts.STORED and receipt.k == 0


def own_keygen_receipt(*, party: bytes, sid: bytes) -> receipts.Receipt | None:
    """Return the `STORED` receipt that this vertex's party signed for a key generation, or None."""
    own = (receipt for _, receipt in receipts.find(sid) if receipt.party == party and is_keygen_receipt(receipt))
    return next(own, None)


def keygen_statement(*, party: bytes, sid: bytes) -> Statement | None:
    """Return the description of a key generation that this party has confirmed in its own receipt, or None.

    Other stored descriptions don't count, because anybody can make a false description that passes all checks.
    """
    own = own_keygen_receipt(party=party, sid=sid)
    return Statement.objects.filter(digest=own.digest).first() if own is not None else None


def stored_parties(*, subject: bytes, scheme: str, digest: bytes, public_shares: Mapping[bytes, bytes]) -> set[bytes]:
    """Return the identities of the parties whose `STORED` receipts prove that they have stored their share.

    Ignore receipts with another ``digest`` (hash of the key generation's or reshare's description).
    """
    return {
        receipt.party
        for _, receipt in receipts.find(subject)
        if receipt.kind == receipts.STORED
        and receipt.digest == digest
        and receipt.party in public_shares
        and verify_possession(receipt, scheme=scheme, public_share=public_shares[receipt.party])
    }
