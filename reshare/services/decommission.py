"""Destruction of a party's identity key, once no other party can need its signature any more.

Until every new party of a reshare has signed COMPLETED, others may need receipts that only this party can sign.

The identity key is also kept if the user has deleted the share. The next reshare may need this party's CONFIRMED and
DELETED receipts to complete.
"""

from uuid import UUID

from django.db import transaction
from django.db.models import Q

from audit import services as audit
from audit.holdings import awaited
from audit.models import Holding
from keys.erasures.queries import record_erasure
from keys.models import Erasure, KeyShare, PartyIdentity
from keystore import keystore
from reshare.evidence import acceptor_record
from reshare.models import Reshare
from vertex.errors import ApiError, get_or_refuse

GONE = (KeyShare.State.ERASED, KeyShare.State.DISCARDED)


def why_needed(identity: PartyIdentity) -> str | None:
    """Return the reason why this party's identity key must not be destroyed, or None.

    Operators can't overrule this reason.
    """
    living = KeyShare.objects.filter(identity=identity).exclude(state__in=GONE).first()
    if living is not None:
        return f"share {living.id} is {living.state}"
    undecided = Reshare.objects.filter(identity=identity, state__in=(Reshare.State.WAITING, *Reshare.OPEN)).first()
    if undecided is not None:
        return f"reshare {undecided.id} is {undecided.state}: it may need this party's signature"
    return None


def why_kept(identity: PartyIdentity) -> str | None:
    """Return the reason why other parties may still need this party's identity key, or None.

    Operators may overrule this reason.
    """
    waiting = Reshare.objects.filter(identity=identity, ended_at=None).first()
    if waiting is not None:
        return f"not every party of the new quorum has signed that reshare {waiting.id} is complete ({waiting.state})"
    if awaited().filter(Q(kind__in=Holding.COPIES) | Q(key_absent=True), key_id=identity.id, party=identity.public):
        return (
            "the ledger still lists copies of this party's shares, and the identity key is needed to sign their "
            "destruction: record their destruction first"
        )
    for gid in sorted(_sharings(identity)):
        if not _is_over(identity, gid):
            return (
                f"no reshare of generation {gid.hex()} is complete and known to all parties. The next reshare needs "
                "this party's CONFIRMED and DELETED receipts, which the vertex signs automatically even though the "
                "share is gone. Keep the identity key until then. If every party has deleted its share of this key, "
                "no reshare can follow, and you can destroy the identity key with --abandon. If a reshare does "
                "follow, its new shares may never become active, and the key would be lost"
            )
    return None


def _sharings(identity: PartyIdentity) -> set[bytes]:
    """Return the `gid` of every generation of which this party had a share, according to the database or the journal.

    Restoring a database does not change the journal.
    """
    erased = KeyShare.objects.filter(identity=identity, state=KeyShare.State.ERASED, gid__isnull=False)
    recorded = {gid for party, gid in acceptor_record.all_records() if party == bytes(identity.public)}
    return recorded | {bytes(gid or b"") for gid in erased.values_list("gid", flat=True)}


def _is_over(identity: PartyIdentity, gid: bytes) -> bool:
    """Return whether a reshare has replaced the shares of this generation and all parties know that.

    For a party that was only to join, it is enough that its attempt has ended.
    """
    ended = Reshare.objects.filter(identity=identity, gid=gid, ended_at__isnull=False)
    return ended.filter(Q(completed_at__isnull=False) | Q(role=Reshare.Role.JOINING)).exists()


def decommission(*, key_id: UUID, actor: str, abandon: bool = False) -> bool:
    """Destroy the identity key of the party that this share belongs to. Return False if that key is gone already.

    Raise ApiError `deletion_not_ready` if the key is still needed. With `abandon`, destroy it even if other
    parties may need it. Call this only in workers and commands, because it opens the keystore.
    """
    share = get_or_refuse(KeyShare.objects.all(), "key_id_not_exists", "there is no such key", id=key_id)
    with transaction.atomic():
        identity = PartyIdentity.objects.select_for_update().get(id=share.identity_id)
        if (needed := why_needed(identity)) is not None:
            raise ApiError("deletion_not_ready", needed)
        if identity.data_key is None:
            return False
        reason = why_kept(identity)
        if reason is not None and not abandon:
            raise ApiError("deletion_not_ready", reason)
        keystore().keys.destroy(identity.data_key)
        record_erasure(Erasure.Cause.IDENTITY)
        identity.sealed_secret = identity.data_key = None
        identity.save(update_fields=["sealed_secret", "data_key"])
        data = {"identity": bytes(identity.public).hex(), "abandoned": reason}
        audit.record(action="identity.destroyed", actor=actor, subject=str(share.id), data=data)
    return True


def decommissioned(identity: PartyIdentity) -> bool:
    """Return whether the party's identity key is destroyed, even if a restored database still names that key."""
    return identity.data_key is None or not keystore().keys.exists(identity.data_key)
