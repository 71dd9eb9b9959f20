"""One party's parameters for a reshare, and the hello that states them.

An existing party is in the old and the new quorum. A joining party is only in the new one, a departing party only in
the old one.
"""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import Literal

from mpc.errors import Malformed
from mpc.hashing import TH
from mpc.identity import Identity, verify
from mpc.params import RESHARE_PROTOCOL
from mpc.proofs import prove_share, verify_share
from mpc.schemes import group_of
from mpc.shares import Share, check_quorum
from mpc.wire import (
    MAX_K,
    MAX_RECEIPT_BYTES,
    MAX_RECEIPTS,
    Description,
    Hello,
    ReshareExtra,
    ReshareFields,
    decode,
    encode,
)

Role = Literal["existing", "joining", "departing"]

DEALS = "+deals"


def deletions_range(n: int, t: int) -> range:
    """Return the allowed values of ``d``, the number of old parties that must delete their shares in a reshare.

    The old quorum has ``n`` parties, and any ``t`` of them can sign. The lowest value, n − t + 1, is the default: after
    so many deletions the remaining old shares can't sign.
    """
    least = n - t + 1
    return range(least, least + min(n - t, t - 1) + 1)


@dataclass(frozen=True)
class ReshareConfig:
    """One party's parameters for a reshare. Raises ValueError if they are invalid.

    * ``store_by``, ``vote_by``: time limits in seconds for storing the new shares and for the old parties' votes
    * ``d``: how many old parties must delete their shares. If it is None, an old party states the lowest allowed
      number, and a joining party accepts the number that the old parties state
    * ``old_quorum``: the description of the old quorum, needed only by an old party that has lost its share
    * ``expected_pubkey``, ``old_threshold``: the old quorum's public key and threshold, as a joining party expects them
    * ``rules``: the policies that a dealer sends to every joining party, at most 65,536 bytes
    * ``kits``: the encoded certificates of all recovery kits of the key that this party knows
    """

    room: str
    size: int
    scheme: str
    new_identities: tuple[bytes, ...]
    new_t: int
    store_by: int
    vote_by: int
    role: Role
    deals: bool
    d: int | None = None
    highest_k: int = 0
    receipts: tuple[bytes, ...] = ()
    expected_pubkey: bytes | None = None
    old_threshold: int | None = None
    old_quorum: Description | None = field(default=None)
    rules: bytes = b""
    kits: tuple[bytes, ...] = ()

    def __post_init__(self) -> None:
        group_of(self.scheme)
        check_quorum(self.new_t, self.new_identities)
        object.__setattr__(self, "new_identities", tuple(sorted(self.new_identities)))
        if self.size < len(self.new_identities):
            raise ValueError("the room is too small for the new quorum")
        if self.role not in ("existing", "joining", "departing") or (self.deals and self.role == "joining"):
            raise ValueError("the role must be existing, joining or departing, and a joining party can't deal")
        if min(self.store_by, self.vote_by) <= 0 or not 0 <= self.highest_k <= MAX_K:
            raise ValueError("store_by and vote_by must be positive, and highest_k less than 2^31 − 1")
        if len(self.receipts) > MAX_RECEIPTS or any(len(receipt) > MAX_RECEIPT_BYTES for receipt in self.receipts):
            raise ValueError("too many receipts for a hello, or one is too long")

    def description(self, me: bytes, old: Share | None) -> Description | None:
        """Return this party's description of the old quorum, or None for a joining party, which knows no old quorum.

        Raises ValueError if role, share and identities contradict each other.
        """
        quorum = old.description() if old else self.old_quorum
        if self.role == "joining":
            if quorum or me not in self.new_identities:
                raise ValueError("a joining party must be one of the new quorum, and have no old share")
            return None
        if quorum is None or me not in quorum.identities or quorum.scheme != self.scheme:
            raise ValueError("an old party needs its share or its old quorum's description")
        if (self.role == "existing") != (me in self.new_identities):
            raise ValueError("an existing party must be in both quorums, a departing one only in the old")
        if self.deals and (old is None or old.identity != me):
            raise ValueError("a party that deals needs its old share")
        if self.d is not None and self.d not in deletions_range(len(quorum.identities), quorum.t):
            raise ValueError("deletions_required is out of range for this quorum")
        return quorum


def make_hello(
    me: Identity,
    config: ReshareConfig,
    old: Description | None,
    nonce: bytes,
    ephemeral: bytes,
    share: Share | None = None,
) -> Hello:
    """Return this party's hello for a reshare. An old party also signs the description of the old quorum in it.

    An old party always states how many shares must be deleted, so that no joining party can choose this number. A
    dealer proves its old ``share``.
    """
    d = config.d
    if d is None and old is not None:
        d = deletions_range(len(old.identities), old.t).start
    fields = ReshareFields(
        room=config.room,
        scheme=config.scheme,
        size=config.size,
        new_identities=config.new_identities,
        new_t=config.new_t,
        store_by=config.store_by,
        vote_by=config.vote_by,
        deletions_required=d,
        gid=old.gid if old else None,
        old_identities=old.identities if old else None,
        old_t=old.t if old else None,
        public_key=old.public_key if old else None,
        public_shares=old.public_shares if old else None,
        chain_code_hash=old.chain_code_hash if old else None,
    )
    extra = ReshareExtra(
        highest_k=config.highest_k,
        receipts=config.receipts,
        description=me.sign("description", encode(old)) if old else b"",
        proof=_prove_old_share(share, config.room, nonce, ephemeral) if share else b"",
    )
    role = config.role + (DEALS if config.deals else "")
    return Hello(RESHARE_PROTOCOL, nonce, ephemeral, role, encode(fields), encode(extra))


def _prove_old_share(share: Share, room: str, nonce: bytes, ephemeral: bytes) -> bytes:
    """Return the proof for a hello. The hello's nonce hedges the proof's, which also hashes share and context."""
    context = _proof_context(share.gid, room, nonce, ephemeral)
    return prove_share(group_of(share.scheme), share.scalar, share.identity, context, lambda label, size: nonce)


def proves_old_share(sender: bytes, hello: Hello, old: Description, room: str) -> bool:
    """Return whether an old party's hello proves that the owner of its ephemeral key knows that party's share."""
    group = group_of(old.scheme)
    public_share = group.decode(old.public_shares[old.identities.index(sender)])
    context = _proof_context(old.gid, room, hello.nonce, hello.ephemeral)
    return verify_share(group, public_share, sender, context, decode(ReshareExtra, hello.extra).proof)


def _proof_context(gid: bytes, room: str, nonce: bytes, ephemeral: bytes) -> bytes:
    return TH("hello/share", gid, room.encode(), nonce, ephemeral)


def verify_description(sender: bytes, hello: Hello) -> Description | None:
    """Return the description of the old quorum in a hello if the sender belongs to that quorum and has signed it.

    Otherwise return None. Raises Malformed if the hello does not parse.
    """
    fields, extra = decode(ReshareFields, hello.fields), decode(ReshareExtra, hello.extra)
    stated = description_in(fields)
    if stated is None or sender not in stated.identities:
        return None
    return stated if verify(sender, "description", (encode(stated),), extra.description) else None


def description_in(fields: ReshareFields) -> Description | None:
    """Return the description of the old quorum in the fields of a hello, or None if a part of it is missing."""
    parts = (
        fields.gid,
        fields.old_t,
        fields.old_identities,
        fields.public_key,
        fields.public_shares,
        fields.chain_code_hash,
    )
    gid, t, identities, public_key, public_shares, chain_code_hash = parts
    if gid is None or t is None or identities is None or public_key is None:
        return None
    if public_shares is None or chain_code_hash is None:
        return None
    return Description(fields.scheme, gid, t, identities, public_key, public_shares, chain_code_hash)


def accepts_hello(config: ReshareConfig, old: Description | None, sender: bytes, hello: Hello) -> bool:
    """Return whether to accept a hello.

    A joining party must be in the new quorum. An old party must have signed a description of the old quorum. If this
    party knows the old quorum, the sender must also be in one of the two quorums.
    """
    try:
        stated = verify_description(sender, hello)
    except Malformed:
        return False
    if hello.role == "joining":
        return sender in config.new_identities
    return stated is not None and (old is None or sender in old.identities or sender in config.new_identities)
