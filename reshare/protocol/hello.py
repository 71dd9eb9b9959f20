"""The data in a reshare's hello message: the highest known ballot number, receipts, and the old quorum."""

from keys.keygen.receipts import sid_of
from keys.models import KeyShare
from keys.receipts import receipts
from keys.receipts.storage_proofs import keygen_statement
from mpc.keygen import verify_preimage
from mpc.wire import MAX_K_STEP, MAX_RECEIPT_BYTES, Description
from reshare.evidence import acceptor_record, preimages
from reshare.evidence.counting import attempt_of, held_rule_receipts
from reshare.evidence.queries import attempts_that_made
from reshare.models import Reshare
from reshare.protocol import queries
from reshare.rule.facts import tolerated_liars


def highest_k(row: Reshare) -> int:
    """Return the highest ballot number (`k`) that this party knows for its old shares. A joining party returns 0.

    Dishonest parties may sign numbers that are too high. So ignore numbers more than MAX_K_STEP above this party's own.
    If f parties may be dishonest, also ignore the f highest numbers of other parties.
    """
    if row.old_share is None or row.old_share.gid is None:
        return 0
    me, gid = bytes(row.identity.public), bytes(row.old_share.gid)
    record = acceptor_record.read(me, gid)
    attempts = queries.begun_attempts(row.identity_id, gid)
    known = [attempt_of(attempt) for attempt in attempts]
    by_party: dict[bytes, int] = {}
    for attempt, stored_attempt in zip(known, attempts, strict=True):
        for fact in held_rule_receipts(attempt.rid, stored_attempt):
            if fact.party in attempt.old and fact.party != me:
                by_party[fact.party] = max(fact.k, by_party.get(fact.party, 0))
    issued = [receipt.k for receipt in record.issued]
    promised = [record.promised.k] if record.promised is not None else []
    own = max([0, *issued, *promised, *(attempt.k for attempt in known)])
    near = sorted((k for k in by_party.values() if k <= own + MAX_K_STEP), reverse=True)
    return max([own, *near[tolerated_liars(known) :][:1]])


def completion_receipts(row: Reshare) -> list[bytes]:
    """Return the DELETED receipts that completed the previous reshare, for parties that lack them."""
    if row.old_share is None or row.old_share.gid is None:
        return []
    return [
        encoded
        for rid in attempts_that_made(bytes(row.old_share.gid))
        for encoded, receipt in receipts.find(rid)
        if receipt.kind == receipts.DELETED and len(encoded) <= MAX_RECEIPT_BYTES
    ]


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
