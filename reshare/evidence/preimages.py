"""Signed descriptions of reshare attempts. The code calls them preimages, because receipts contain their hashes.

A STORED receipt is checked against the new public shares in the description.
"""

from functools import lru_cache
from typing import Any

from django.db import transaction

from keys.models import KeyShare, Statement
from keys.receipts import receipts
from mpc.errors import ProtocolError
from mpc.reshare import HelloComplete, ReshareStatement, verify_preimage
from mpc.shares import chain_code_hash
from mpc.wire import Description
from reshare.evidence import queries
from reshare.models import Reshare
from vertex.errors import ApiError


@lru_cache(maxsize=256)
def verified_statement(preimage: bytes) -> ReshareStatement:
    """Return the verified content of an attempt's signed description. Raise ApiError `bad_receipt` if it is invalid."""
    try:
        return verify_preimage(preimage)
    except ProtocolError as error:
        raise ApiError("bad_receipt", f"the attempt's description (preimage) is invalid: {error}") from error


def statement_of(row: Reshare) -> ReshareStatement | None:
    """Return the verified description of an attempt, or None if it is not known here."""
    try:
        return _statement_by_digest(bytes(row.digest)) if row.digest is not None else None
    except Statement.DoesNotExist:
        return None


@lru_cache(maxsize=256)
def _statement_by_digest(digest: bytes) -> ReshareStatement:
    """Return the verified description with this digest.

    Raise Statement.DoesNotExist if it is not stored yet. Don't return None instead, because the cache would keep that
    result even after the description is stored.
    """
    for row in queries.statements_with_digest(digest):
        return verified_statement(bytes(row.preimage))
    raise Statement.DoesNotExist


def absent_parties(row: Reshare) -> set[bytes]:
    """Return the old parties that neither dealt nor get a new share. They are unknown until the description is."""
    if set(row.old_parties) <= set(row.new_parties) or (statement := statement_of(row)) is None:
        return set()
    return set(statement.old.identities) - {*statement.dealers, *statement.new_identities}


def stored_preimage(rid: bytes) -> bytes | None:
    """Return the stored signed description of an attempt, or None if there is none.

    A dishonest party can make a second valid description of an attempt. Prefer the one whose digest this vertex has
    accepted.
    """
    return queries.preimages_accepted_or_first([rid]).get(rid)


def public_share(statement: ReshareStatement, party: bytes) -> bytes | None:
    """Return a new party's public share (33 bytes), or None if the party is not in the new quorum."""
    if party not in statement.new_identities:
        return None
    return statement.public_shares[statement.new_identities.index(party)].to_bytes()


def store_preimage(row: Reshare, preimage: bytes) -> bool:
    """Store the signed description of an attempt whose protocol this party did not finish itself.

    Return False if the description is invalid or about another attempt, or if the attempt has a digest already. A party
    must never accept a second digest for one attempt.
    """
    if Reshare.objects.filter(id=row.id, digest__isnull=False).exists():
        return False
    try:
        statement = verified_statement(preimage)
    except ApiError:
        return False
    if not matches_attempt(statement, row):
        return False
    with transaction.atomic():
        # An aborted attempt is evaluated again, because its new shares can now be listed.
        known = {"digest": statement.digest, "new_gid": statement.gid_new, "receipts_applied": 0}
        if not Reshare.objects.filter(id=row.id, digest=None).update(**known):
            return False
        receipts.store_statement(subject=statement.rid, digest=statement.digest, preimage=preimage)
    return True


def matches_share(old: Description, share: KeyShare) -> bool:
    """Return whether `old` describes the quorum to which this share belongs.

    The public shares need no comparison, because the dealers have proved that they belong to the public key.
    """
    return (
        old.gid == bytes(share.gid or b"")
        and old.scheme == share.scheme
        and old.t == share.threshold
        and [party.hex() for party in old.identities] == share.parties
        and old.public_key == bytes(share.public_key or b"")
        and old.chain_code_hash == chain_code_hash(bytes(share.chain_code or b""))
    )


def attempt_columns(attempt: ReshareStatement | HelloComplete) -> dict[str, Any]:
    """Return values for an attempt's database columns, from its signed description or its hello messages."""
    return {
        "scheme": attempt.old.scheme,
        "k": attempt.k,
        "gid": attempt.old.gid,
        "public_key": attempt.public_key,
        "old_parties": [party.hex() for party in attempt.old.identities],
        "old_threshold": attempt.old.t,
        "new_parties": [party.hex() for party in attempt.new_identities],
        "new_threshold": attempt.new_t,
        "deletions_required": attempt.d,
    }


def unsaved_row(statement: ReshareStatement) -> Reshare:
    """Return a row for an attempt that replaces no share on this vertex. The row is not saved."""
    return Reshare(rid=statement.rid, digest=statement.digest, new_gid=statement.gid_new, **attempt_columns(statement))


def matches_attempt(statement: ReshareStatement, row: Reshare) -> bool:
    """Return whether a signed description is about the attempt in this row. All fields that both have must be equal."""
    return (
        statement.rid == bytes(row.rid or b"")
        and statement.k == row.k
        and statement.public_key == bytes(row.public_key or b"")
        and statement.old.gid == bytes(row.gid or b"")
        and [party.hex() for party in statement.old.identities] == row.old_parties
        and [party.hex() for party in statement.new_identities] == row.new_parties
        and statement.old.t == row.old_threshold
        and statement.new_t == row.new_threshold
        and statement.d == row.deletions_required
    )
