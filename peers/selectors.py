"""Queries about peers for the API and the console. They change nothing."""

import re
from collections.abc import Collection

from django.db.models import Exists, OuterRef, QuerySet
from django.db.models.functions import Lower

from keys.cards.signed import digits_of
from keys.models import ApiUser, KeyShare, Policy
from peers.models import FormerCard, Peer
from vertex.errors import ApiError
from vertex.locks import locked_fairly

NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9_.-]{0,63}")
SUBJECT = "peer:"  # with the peer's name, this is the subject of events and decisions about a peer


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
        raise ApiError("not_found", "there is no peer with this name: GET /peers lists the peers")
    return peer


def former_cards() -> list[FormerCard]:
    """Return the last row of each identity key that a peer has had and none has now, in the order of their names."""
    last = {row.digits: row for row in FormerCard.objects.order_by("ended_at")}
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


def keys_shared_with(peer: Peer, *, among: int) -> list[KeyShare]:
    """Return the keys in use of which a peer holds a party, the newest first.

    Search only the newest `among` keys, because no index finds keys by their parties.
    """
    in_use = KeyShare.objects.filter(state__in=KeyShare.SIGNING)
    keys = list(in_use.only("name", "scheme", "created_at", "threshold", "parties").order_by("-created_at")[:among])
    listed = {bytes.fromhex(party) for key in keys for party in key.parties}
    held = {bytes(party).hex() for party in peer.parties.filter(party__in=listed).values_list("party", flat=True)}
    return [key for key in keys if held.intersection(key.parties)]


def subject_names(ids: Collection[str]) -> dict[str, str]:
    """Return the peer's name for each subject of an event or decision that is about a peer."""
    return {subject: subject.removeprefix(SUBJECT) for subject in ids if subject.startswith(SUBJECT)}
