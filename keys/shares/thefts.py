"""The ledger's record that a thief has a share.

A theft is an entry of its own, and nothing ends it, because the holder's erasure doesn't reach the thief's copy. It
counts towards an old quorum. It never changes a holder's status in a reshare, because the holder may still have its
share. Like a loss, it is not sent to peers: each company records it itself, or by approving a renewal's move.
"""

from django.conf import settings
from django.db import transaction

from audit import services as audit
from audit.models import Holding
from keys import clock
from keys.models import KeyShare
from keys.shares.copies import generation_of
from keys.shares.holdings import Generation


def record_own_theft(share: KeyShare, *, actor: str) -> bool:
    """Record that this vertex's share was stolen. Return False if that is already recorded.

    The share may be in use, waiting or erased. Raise ValueError if it has no generation yet.
    """
    if share.gid is None:
        raise ValueError(f"the share {share.id} has no generation, so there is nothing to steal")
    return record_theft(generation_of(share), bytes(share.identity.public), holder=settings.VERTEX_NAME, actor=actor)


@transaction.atomic
def record_theft(generation: Generation, party: bytes, *, holder: str, actor: str) -> bool:
    """Record that a party's share was stolen. Return False if that is already recorded.

    `holder` is the verified name of the party's vertex, or empty.
    """
    place = {"key_id": generation.key_id, "gid": generation.gid}
    shares = Holding.objects.filter(**place, kind__in=(Holding.Kind.SHARE, Holding.Kind.PARKED))
    now = clock.now()
    row, is_new = Holding.objects.get_or_create(
        **place,
        party=party,
        kind=Holding.Kind.STOLEN,
        defaults={
            "origin": generation.origin,
            "threshold": generation.threshold,
            "is_old": generation.is_old or shares.filter(is_old=True).exists(),
            "holder": holder,
            "since": now,
            "stolen_at": now,
        },
    )
    if is_new:
        audit.record(
            action="holding.stolen", actor=actor, subject=generation.origin.hex(), data={"party": row.keygen_id}
        )
    return is_new
