"""The description of the old quorum, for a party whose old share is gone.

Such a party takes part in a reshare only to get a new share.
"""

from keys.keygen.receipts import sid_of
from keys.models import KeyShare
from keys.receipts.storage_proofs import keygen_statement
from mpc.keygen import verify_preimage
from mpc.wire import Description
from reshare.evidence import preimages
from reshare.models import Reshare


def old_quorum_of(share: KeyShare) -> Description | None:
    """Return the description of the quorum that a share belonged to, or None if no record of it is left.

    It comes from the signed description of the key generation or reshare that made the share.
    """
    made = Reshare.objects.filter(new_gid=share.gid, digest__isnull=False).first()
    if made is not None:
        return _from_reshare(made)
    sid = sid_of(share)
    statement = keygen_statement(party=bytes(share.identity.public), sid=sid) if sid is not None else None
    known = verify_preimage(bytes(statement.preimage)).description if statement is not None else None
    return known if known is not None and preimages.matches_share(known, share) else None


def _from_reshare(made: Reshare) -> Description | None:
    statement = preimages.statement_of(made)
    if statement is None:
        return None
    return Description(
        scheme=made.scheme,
        gid=statement.gid_new,
        t=statement.new_t,
        identities=statement.new_identities,
        public_key=statement.public_key,
        public_shares=tuple(point.to_bytes() for point in statement.public_shares),
        chain_code_hash=statement.old.chain_code_hash,
    )
