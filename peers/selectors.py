"""Queries about peers for the API and the console. They change nothing."""

import re
from collections.abc import Collection
from datetime import datetime
from uuid import UUID

from django.db.models import Exists, OuterRef, QuerySet
from django.db.models.functions import Lower

from keys.cards.signed import digits_of
from keys.models import ApiUser, KeyShare, Policy
from peers import queries
from peers.models import FormerCard, Peer, PeerParty, RemovedParty, RemovedPeer
from vertex.errors import ApiError
from vertex.locks import locked_fairly

NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,63}")
SUBJECT = "peer:"  # with the peer's name, this is the subject of events and decisions about a peer
_UNKNOWN = "there is no peer with this name: GET /peers lists the peers"


def all_peers() -> QuerySet[Peer]:
    """Return all peers with their counts, in the order of their names."""
    return Peer.objects.select_related("activity").order_by(Lower("name"))


def find_peer(name: str, *, lock: bool = False) -> Peer | None:
    """Return the peer with this name, ignoring case, or None. `lock` locks the peer's row until the commit."""
    rows = locked_fairly(Peer) if lock else all_peers()
    return rows.filter(name__iexact=name).first() if NAME.fullmatch(name) else None


def get_peer(name: str, *, lock: bool = False) -> Peer:
    """Return a peer as `find_peer` does. Raise `not_found` if there is none."""
    if (peer := find_peer(name, lock=lock)) is None:
        raise ApiError("not_found", _UNKNOWN)
    return peer


def removed_peers() -> QuerySet[RemovedPeer]:
    """Return the removed peers whose cards operators have not accepted again, in the order of their names."""
    return RemovedPeer.objects.exclude(identity_key__in=Peer.objects.values("identity_key")).order_by(Lower("name"))


def removed_parties() -> QuerySet[RemovedParty]:
    """Return the parties of removed peers that no peer has proved since."""
    return RemovedParty.objects.exclude(Exists(PeerParty.objects.filter(party=OuterRef("party"))))


def find_company(name: str, *, lock: bool = False) -> Peer | RemovedPeer | None:
    """Return the peer with this name, or the removed peer with a name such as "c (removed)", or None."""
    if NAME.fullmatch(name) or not name.isprintable():
        return find_peer(name, lock=lock)
    return removed_peers().filter(name__iexact=name).first()


def get_company(name: str, *, lock: bool = False) -> Peer | RemovedPeer:
    """Return the result of `find_company`. Raise `not_found` if there is none."""
    if (company := find_company(name, lock=lock)) is not None:
        return company
    if removed := [f'"{peer.name}"' for peer in removed_peers() if peer.former_name.lower() == name.lower()]:
        raise ApiError("not_found", f"this peer was removed, and its name is now {' or '.join(removed)}")
    raise ApiError("not_found", _UNKNOWN)


def keys_with_removed_holders() -> dict[UUID, datetime]:
    """Return the shares in use whose quorum has a removed peer, each with the time of that removal."""
    held = removed_parties().exclude(key_id=None).values_list("key_id", "party", "peer__removed_at")
    removed = {(key_id, bytes(party).hex()): at for key_id, party, at in held}
    shares = KeyShare.objects.filter(identity__in={key_id for key_id, _ in removed}, state__in=KeyShare.SIGNING)
    return {
        share_id: removed[key_id, party]
        for share_id, key_id, parties in shares.values_list("id", "identity", "parties")
        for party in parties
        if (key_id, party) in removed
    }


def former_cards() -> list[FormerCard]:
    """Return the last row of each identity key that a peer has had and none has now, in the order of their names."""
    last = {row.digits: row for row in queries.former_cards()}
    present = set(map(digits_of, Peer.objects.values_list("identity_key", flat=True))) if last else set()
    return sorted((row for row in last.values() if row.digits not in present), key=lambda row: row.name.lower())


def policies_naming(name: str) -> QuerySet[Policy]:
    """Return the policies whose `callers` contain this name, which must be the peer's own spelling."""
    return Policy.objects.filter(callers__contains=[name]).order_by("name")


def policies_by_use(name: str, *, limit: int) -> list[tuple[Policy, bool]]:
    """Return the policies that name a peer, and whether a key in use or a user has each. Such policies come first."""
    keys = KeyShare.objects.filter(policy=OuterRef("pk"), state__in=KeyShare.SIGNING)
    users = ApiUser.objects.filter(default_policy=OuterRef("pk"))
    policies = policies_naming(name).annotate(is_used=Exists(keys) | Exists(users)).prefetch_related("rules")
    return [(policy, policy.is_used) for policy in policies.order_by("-is_used", "name")[:limit]]


def subject_names(ids: Collection[str]) -> dict[str, str]:
    """Return the peer's name for each subject of an event or decision that is about a peer."""
    return {subject: subject.removeprefix(SUBJECT) for subject in ids if subject.startswith(SUBJECT)}
