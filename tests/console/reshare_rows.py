"""Stored reshares in which one holder has not erased its old share."""

from secrets import token_bytes
from uuid import uuid4

from django.utils import timezone

from audit.models import Deletion
from keys.models import ProtocolSession, Receipt
from keys.receipts.signed import DELETED, issue
from keys.shares.identities import identity_open
from reshare.engine.deletions import open_row
from reshare.models import Reshare


def reshare(key, state="complete", params=None, **fields):
    """Return an attempt after which only c has not erased its old share."""
    share, now = key.share, timezone.now()
    place = {"room": str(uuid4()), "deadline": now, "params": params or {}}
    session = ProtocolSession.objects.create(kind="reshare", share=share, **place)
    attempt = {
        "rid": token_bytes(32),
        "gid": share.gid,
        "k": 1,
        "digest": bytes(32),
        "public_key": share.public_key,
        "began_at": now,
    }
    quorums = {"old_parties": share.parties, "new_parties": share.parties, "old_threshold": 2, "new_threshold": 2}
    own = {"user": share.user, "identity": share.identity, "old_share": share, "session": session, "role": "existing"}
    row = Reshare.objects.create(**attempt | quorums | own | fields, scheme="ecdsa", state=state, deletions_required=2)
    for party in share.parties:
        open_row(row, bytes.fromhex(party), None)
    erase_all_but_c(key, row)
    return row


def erase_all_but_c(key, row):
    Deletion.objects.exclude(party=key.parties["c"].public).update(state="erased", erased_at=timezone.now())
    for party in (identity_open(key.share.identity), key.parties["b"]) if row.state == "complete" else ():
        about = {"kind": DELETED, "subject": row.rid, "gid": row.gid}
        encoded = issue(party, **about, k=1, digest=bytes(32))
        Receipt.objects.create(**about, fingerprint=token_bytes(32), party=party.public, encoded=encoded)
