"""The removal of a peer, and the record that its relay access has ended. One operator decides each.

Locks are taken in this order: the peer, standing approvals, policies, holdings, the event log.
"""

from django.db import transaction

from audit import services as audit
from audit.holdings import standing
from audit.models import Holding
from audit.services.people import PROPOSE, check_permission
from keys import clock
from keys.models import KeyShare
from peers import queries
from peers.cards import keep_card, read_card
from peers.former_names import names_by_digits
from peers.models import Peer, RemovedParty, RemovedPeer
from peers.parties.statements import ask_again_about
from peers.remaining import keys_held_by, parties_of
from peers.selectors import get_company, get_peer
from peers.services.suspending import end_grants
from peers.signals import peer_barred
from reshare.ledger.decisions import first_holdings
from vertex.errors import ApiError


@transaction.atomic
def peer_remove(*, name: str, actor: str, despite_keys: bool = False) -> RemovedPeer:
    """Remove a peer with its permissions, so that a later peer of this name inherits nothing. Keys stay as they are.

    Raise `bad_request_params` with the names of the keys that it still holds, unless `despite_keys` is set.
    """
    check_permission(actor, PROPOSE)
    with audit.recorded_last():
        peer = get_peer(name, lock=True)
        keys = keys_held_by(parties_of(peer))
        if keys.count and not despite_keys:
            raise ApiError(
                "bad_request_params",
                f"{peer.name} still has {keys.text}: {keys.names}. It would keep its shares, but could no longer sign "
                "with this vertex or erase them on request. Reshare without it first, or confirm with `despite_keys`",
            )
        end_grants(peer, actor=actor)
        keep_card(peer)
        parties = list(map(bytes, (peer.parties.all() | peer.former_parties.all()).values_list("party", flat=True)))
        removed = _keep_name(peer, parties)
        peer_barred.send(sender=Peer, peer=peer)
        ask_again_about(parties, KeyShare.objects.all())  # one may be restored under another name
        peer.delete()
        data = {"card": peer.card, "keys": keys.count}
        audit.record(action="peer.removed", actor=actor, subject=peer.actor, data=data)
    return removed


def _keep_name(peer: Peer, parties: list[bytes]) -> RemovedPeer:
    """Record a peer as removed, and give its parties and their holdings the name that tells it from a namesake."""
    is_revoked = peer.relay_revoked_at and (peer.activity.last_contact or peer.created_at) <= peer.relay_revoked_at
    removed = RemovedPeer.objects.create(
        id=peer.id,
        name=names_by_digits()[read_card(peer.card).digits],
        card=peer.card,
        identity_key=peer.identity_key,
        relay_revoked_at=peer.relay_revoked_at if is_revoked else None,
        created_at=peer.created_at,
    )
    earlier = RemovedPeer.objects.filter(identity_key=peer.identity_key).exclude(id=peer.id)
    RemovedParty.objects.filter(peer__in=earlier).update(peer=removed)
    earlier.delete()
    key_ids = {bytes(party): key_id for _, key_id, party in queries.shares_with_parties(parties)}
    rows = [RemovedParty(party=party, peer=removed, key_id=key_ids.get(party)) for party in parties]
    RemovedParty.objects.filter(party__in=parties).delete()
    RemovedParty.objects.bulk_create(rows, batch_size=1_000)
    held = standing().filter(party__in=parties)
    locked = first_holdings(held, held.count(), lock=True)
    Holding.objects.filter(id__in=[row.id for row in locked]).update(holder=removed.name)
    return removed


@transaction.atomic
def relay_revoked(*, name: str, actor: str, reason: str = "") -> None:
    """Record an operator's statement that a peer or removed peer has no API key for this vertex's relays any more."""
    check_permission(actor, PROPOSE)
    company = get_company(name, lock=True)
    company.relay_revoked_at = clock.now()
    company.save(update_fields=["relay_revoked_at"])
    audit.record(action="peer.relay_revoked", actor=actor, subject=company.actor, data={"reason": reason})
