"""The statements by which the holders of a key inform each other for which vertices they sign.

They travel with the letters about parties, which are repeated until they are answered. A statement binds nobody,
because each vertex decides by its own policies.
"""

from collections import defaultdict
from collections.abc import Collection, Iterable
from datetime import datetime, timedelta
from typing import Any, NamedTuple

from django.db.models import Q, QuerySet

from keys import clock
from keys.models import KeyShare
from keys.policies.callers import callers_by_share
from keys.policies.signed_by import shares_with_rule
from peers.letters.kinds import MAX_LISTED, Stated
from peers.letters.opening import MAX_SKEW, ReceivedLetter
from peers.models.peers import CallersChange, Peer, PeerParty
from peers.plans.members import Members
from peers.queries import holders_of


def on_callers_changed(*, shares: QuerySet[KeyShare], **_: Any) -> None:
    """Record that the other holders of these shares' keys need new statements."""
    held = shares.filter(state__in=(*KeyShare.SIGNING, KeyShare.State.QUARANTINED)).values_list("id", flat=True)
    CallersChange.objects.bulk_create((CallersChange(share_id=share_id) for share_id in held), batch_size=1_000)


def ask_again_about(parties: Iterable[bytes | memoryview], shares: QuerySet[KeyShare]) -> None:
    """Repeat the letters about those of these shares whose key has one of these parties."""
    if listed := [bytes(party).hex() for party in parties]:
        on_callers_changed(shares=shares.filter(parties__has_any_keys=listed))


def statements_for(peer: str, parties: Collection[bytes]) -> list[Stated]:
    """Return the statements about those of these parties that are this vertex's, and share a key with the peer now."""
    now = clock.now()  # before the policies are read, so that a later statement has a later time
    own = KeyShare.objects.filter(identity__public__in=parties, state__in=KeyShare.SIGNING)
    shares = list(own.select_related("identity", "user").defer("sealed_share"))
    others = {bytes.fromhex(party) for share in shares for party in share.parties}
    held = {party.hex() for party in held_by(peer, others)}
    shared = [share for share in shares if held.intersection(share.parties)][:MAX_LISTED]
    if not shared:
        return []
    callers, members, groups = callers_by_share(shared), Members.read(), defaultdict(list)
    with_rule = shares_with_rule([share.id for share in shared])
    for share in shared:
        vertices = tuple(members.vertices(callers[share.id]))
        groups[vertices, share.id in with_rule].append(bytes(share.identity.public).hex())
    return [Stated(alike, list(vertices), now, has_rule) for (vertices, has_rule), alike in groups.items()]


def held_by(peer: str, parties: Collection[bytes]) -> set[bytes]:
    """Return those parties that belong to the peer with this name."""
    return {party for party, name in holders_of(parties) if name == peer}


def store(received: ReceivedLetter, statements: Iterable[Stated]) -> None:
    """Store a peer's statements about its own parties, unless later ones are stored. The relay can reorder letters."""
    for stated in statements:
        if abs(stated.at - received.now) <= timedelta(seconds=MAX_SKEW):
            rows = PeerParty.objects.filter(peer=received.peer, party__in=list(map(bytes.fromhex, stated.parties)))
            older = rows.filter(Q(stated_at=None) | Q(stated_at__lt=stated.at))
            older.update(callers=sorted(set(stated.callers)), has_signed_by=stated.has_signed_by, stated_at=stated.at)


class LastStatement(NamedTuple):
    """The peer that holds a party, and what it has last stated. `callers` is None if it has made no statement."""

    peer: Peer
    callers: list[str] | None
    has_signed_by: bool
    stated_at: datetime | None


def last_statements(parties: Iterable[str]) -> dict[str, LastStatement]:
    """Return the last statements about those parties (hex) that belong to peers."""
    rows = PeerParty.objects.filter(party__in=list(map(bytes.fromhex, parties))).select_related("peer")
    return {
        bytes(row.party).hex(): LastStatement(row.peer, row.callers, row.has_signed_by, row.stated_at)
        for row in rows
        if row.peer is not None
    }
