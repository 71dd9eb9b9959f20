"""The check that a share would still sign after a restart. A holder must pass it before it vouches for the share."""

from typing import NamedTuple
from uuid import UUID

from keys.models import KeyShare, Scheme
from keys.shares import queries
from keys.shares.identities import identity_open
from keys.shares.storage import ShareUnusable, pair_open, share_open, share_read
from keystore import Keys, RootKeyLost, keystore
from mpc.identity import Identity, encode_keygen_id
from mpc.shares import Share


class ReadBack(NamedTuple):
    """A party's secrets, as they were just read from the database and the keystore."""

    identity: Identity
    share: Share


class PairStateMissing(ShareUnusable):
    """The error for an intact share that lacks a pair state. Operators can repair that once the share is active."""


def read_back(share_id: UUID, *, with_pairs: bool = True) -> ReadBack:
    """Decrypt a share, its identity key and its pair states from storage, bypassing all caches. Only for workers.

    Raises ShareUnusable if one of them is certainly unreadable, and KeystoreUnavailable if the keystore can't tell.
    """
    row = share_read(share_id)
    try:
        keys = keystore().uncached_keys()
    except RootKeyLost as error:
        raise ShareUnusable(f"the share of key {share_id} would not survive a restart: {error}") from error
    found = ReadBack(identity_open(row.identity, keys), share_open(row, keys))
    # Once a share is in use, a missing pair state is a ban, which operators can lift.
    if with_pairs and row.scheme == Scheme.ECDSA and row.state in (KeyShare.State.QUARANTINED, KeyShare.State.PARKED):
        _check_pairs(found.share, share_id, keys)
    return found


def _check_pairs(share: Share, share_id: UUID, keys: Keys) -> None:
    opened = {bytes(row.peer) for row in queries.pairs_of(share_id) if pair_open(row, gid=share.gid, keys=keys)}
    if missing := set(share.identities) - opened - {share.identity}:
        peers = ", ".join(map(encode_keygen_id, sorted(missing)))
        raise PairStateMissing(f"the share of key {share_id} lacks the pairwise secrets for signing with {peers}")
